package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/client"
	"drystone.example/drystone/backend/model"
)

// rebootMost is how long a node may be away. Large servers take minutes to check their memory.
const rebootMost = 20 * time.Minute

func newNodeReboot(a *app) *cobra.Command {
	yes := false
	c := &cobra.Command{
		Use: "reboot NODE", Short: "Migrate all machines away from a node, reboot it, and move them back",
		Long: `Migrates all machines that run on a node to other nodes, reboots the node, and moves them
back. A machine that cannot move is shut down with the node, and starts again on this or another node.

The reboot is refused while other nodes need this one: if a node is away or being rebooted, or copies are incomplete.
The command waits until the node is back. The reboot continues if the command is interrupted.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				n, err := c.Node(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				does := fmt.Sprintf("move the %d machines of the node away, as far as others have room, shut the rest down, and reboot it", n.VMsRunning)
				if err := a.confirm(yes, does, n.Name); err != nil {
					return err
				}
				t, err := c.RebootNode(cmd.Context(), n.ID.String())
				if err != nil {
					return err
				}
				if a.noWait {
					return show(a, n, func(w io.Writer, n schema.Node) { say(w, "node %s is being rebooted\n", n.Name) })
				}
				if n, err = a.awaitReboot(cmd.Context(), c, n, t); err != nil {
					return err
				}
				return show(a, n, func(w io.Writer, n schema.Node) { say(w, "node %s is back\n", n.Name) })
			})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	a.noWaitFlag(c)
	return c
}

// A rebootTeller returns the present state of a node and of its tasks.
type rebootTeller interface {
	tasker
	Node(ctx context.Context, ref string) (schema.Node, error)
}

// awaitReboot waits until a node has rebooted and may run machines as before. The command may be connected to
// that very node, which then does not answer for a while.
func (a *app) awaitReboot(ctx context.Context, c rebootTeller, was schema.Node, t schema.Task) (schema.Node, error) {
	news := a.progressPrinter()
	told := false // the node was asked to reboot; then the drain's task ends
	for heard := time.Now(); ; {
		tasks, err := c.Tasks(ctx)
		if err == nil {
			i := slices.IndexFunc(tasks.Items, func(o schema.Task) bool { return o.ID == t.ID })
			if i >= 0 && (tasks.Items[i].State == schema.TaskFailed || tasks.Items[i].State == schema.TaskCancelled) {
				return was, failure(tasks.Items[i])
			}
			if i >= 0 && tasks.Items[i].State == schema.TaskRunning {
				heard = time.Now()
			}
			told = told || i >= 0 && tasks.Items[i].State == schema.TaskDone && was.Maintenance == nil
		}
		n, err := c.Node(ctx, was.ID.String())
		switch {
		case ctx.Err() != nil:
			return was, fmt.Errorf("wait for node %s: %w", was.Name, ctx.Err())
		case err != nil && model.CodeOf(err) != model.Unavailable && !errors.Is(err, context.DeadlineExceeded):
			return was, err
		case err == nil && n.Up && (told || n.Since.After(t.Started)) && (n.Maintenance == nil || was.Maintenance != nil):
			return n, nil
		case err == nil && n.Up:
			news("node %s: %d machines are still to be moved", n.Name, left(n))
		case time.Since(heard) > rebootMost:
			return was, model.Errorf(model.Unavailable, "node %s is not back after %v", was.Name, rebootMost)
		default:
			news("node %s reboots", was.Name)
		}
		select {
		case <-time.After(taskPoll):
		case <-ctx.Done():
		}
	}
}
