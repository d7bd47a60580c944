package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/client"
)

func newReplica(a *app) *cobra.Command {
	return group("replica", "Replicas: copies of machines of other clusters",
		newReplicaList(a), newReplicaShow(a), newReplicaRestore(a), newReplicaTakeover(a),
		newReplicaFollow(a), newReplicaReclaim(a), newReplicaDelete(a))
}

func newReplicaList(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the replicas", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				replicas, err := c.Replicas(cmd.Context())
				if err != nil {
					return err
				}
				return list(a, replicas, "There are no copies of machines of other clusters.", "NAME FROM SIZE NEWEST SNAPSHOTS", func(r schema.Replica) []string {
					return []string{r.Name, dash(r.PeerName), size(r.Size), newestOf(r), strconv.Itoa(len(r.Snapshots))}
				})
			})
		},
	}
}

func newestOf(r schema.Replica) string {
	switch {
	case r.Running:
		return "taken over"
	case r.Newest == nil:
		return "arriving"
	}
	return ago(*r.Newest)
}

func newReplicaShow(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "show REPLICA", Short: "Show a replica, with its snapshots", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				r, err := c.Replica(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return show(a, r, func(w io.Writer, r schema.Replica) {
					fields(w, "Name", r.Name, "ID", r.ID.String(), "From", r.PeerName, "CPUs", strconv.Itoa(r.CPUs), "Memory", size(r.Memory),
						"Size", size(r.Size), "Newest", newestOf(r))
					say(w, "\nSNAPSHOT\tMADE\tFILE-SYSTEMS\n")
					for _, s := range r.Snapshots {
						whole := "as after a power cut"
						if s.Quiesced {
							whole = "whole"
						}
						say(w, "%s\t%s\t%s\n", s.Name, s.Created.Local().Format(time.DateTime), whole)
					}
				})
			})
		},
	}
}

// restore makes a machine from a replica, and starts it if start is set.
func (a *app) restore(cmd *cobra.Command, ref string, spec schema.ReplicaRestore, start bool, done string) error {
	name, snapshot, at := strings.Cut(ref, "@")
	if at && snapshot == "" {
		return usagef("the name of the snapshot is missing: give REPLICA@SNAPSHOT, or REPLICA for the newest")
	}
	spec.Snapshot = snapshot
	return a.withClient(cmd, func(c *client.Client) error {
		vm, err := c.RestoreReplica(cmd.Context(), name, spec)
		if err != nil {
			return err
		}
		if start {
			made := vm.Name
			if vm, err = a.startNow(cmd.Context(), c, vm); err != nil {
				return fmt.Errorf("machine %s was created, but not started: %w", made, err)
			}
		}
		return show(a, vm, func(w io.Writer, vm schema.VM) {
			say(w, "machine %s %s%s\n", vm.Name, done, when(start, ", and started"))
		})
	})
}

func newReplicaRestore(a *app) *cobra.Command {
	var start bool
	var spec schema.ReplicaRestore
	c := &cobra.Command{
		Use: "restore REPLICA[@SNAPSHOT] NEW", Short: "Create a new machine from a replica",
		Long: `Create a new machine from a replica, to test it or to get data back.

The machine has its own name, addresses (MAC) and identity, and can run beside the one at
the other cluster. No data is copied. Further snapshots still arrive.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			spec.Name = args[1]
			return a.restore(cmd, args[0], spec, start, "was created from the copy")
		},
	}
	a.noWaitFlag(c)
	c.Flags().BoolVar(&start, "start", false, "start the machine afterwards")
	c.Flags().BoolVar(&spec.Disconnected, "disconnected", false, "leave its network cards disconnected")
	return c
}

func newReplicaTakeover(a *app) *cobra.Command {
	spec := schema.ReplicaRestore{Takeover: true}
	var yes, off bool
	c := &cobra.Command{
		Use: "takeover REPLICA[@SNAPSHOT]", Short: "Start a machine here because the other cluster is lost",
		Long: `Start a machine here because the other cluster is lost.

This is drystone dr unplanned for one machine, also for one of a group. drystone dr show VM shows
the failover, and drystone dr commit VM or drystone dr undo VM ends it.

The machine keeps its name, its identity and its addresses, and continues from the newest snapshot
that has arrived, or from the given one. Later data is missing.

If the other cluster answers that its machine is on, the machine is not taken over. If the other
cluster does not answer, make sure that the machine does not run there.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.confirm(yes, "start here, in place of the machine at the other cluster,", args[0]); err != nil {
				return err
			}
			return a.restore(cmd, args[0], spec, !off, "takes the place of the one at the other cluster")
		},
	}
	a.noWaitFlag(c)
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&off, "off", false, "do not start it")
	c.Flags().BoolVar(&spec.Force, "force", false, "take over though the machine is on at the other cluster, or that cluster cannot be asked")
	c.Flags().BoolVar(&spec.Disconnected, "disconnected", false, "leave its network cards disconnected")
	return c
}

func newReplicaDelete(a *app) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "delete REPLICA", Short: "Delete a replica, with all its snapshots", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				r, err := c.Replica(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if err := a.confirm(yes, "delete the copy of machine", r.Name); err != nil {
					return err
				}
				if err := c.DeleteReplica(cmd.Context(), r.ID.String()); err != nil {
					return err
				}
				return a.printMessage("the copy of machine %s is deleted", r.Name)
			})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}

func newReplicaFollow(a *app) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "follow VM", Short: "Turn a machine that another cluster has taken over into a replica of the machine there",
		Long: `Turn a machine that another cluster has taken over into a replica of the machine there.

The present data of the machine here is kept in a new machine, which is off: VM-lost-NUMBER. If a
failover has moved the machine, this commits the failover, as drystone dr commit does at the other
cluster.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				if err := a.confirm(yes, "continue with the data of the other cluster for machine", args[0]); err != nil {
					return err
				}
				r, err := c.FollowVM(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return show(a, r, func(w io.Writer, r schema.Replica) {
					say(w, "machine %s is the copy of the one at %s now\n", r.Name, r.PeerName)
				})
			})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}

func newReplicaReclaim(a *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "reclaim VM", Short: "Let a machine start here again, with its old data, after another cluster has taken it over",
		Long: `Let a machine start here again, with its old data, after another cluster has taken it over.

The machine must be off at the other cluster. If a failover has moved the machine, this undoes the
failover: the machine starts here if it was on in its last snapshot, and the data from the other
cluster is kept there in a machine that is off. If the other cluster is lost, use --force.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				vm, err := c.ReclaimVM(cmd.Context(), args[0], force)
				if err != nil {
					return err
				}
				return show(a, vm, func(w io.Writer, vm schema.VM) {
					say(w, "machine %s belongs to this cluster again%s\n", vm.Name, when(vm.Schedule == "", ", and follows no schedule"))
				})
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "even if the other cluster does not answer, or its machine is on")
	return c
}
