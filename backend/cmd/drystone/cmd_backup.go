package main

import (
	"cmp"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/client"
)

func newBackup(a *app) *cobra.Command {
	return group("backup", "Backups of machines in a folder or an S3 bucket",
		newBackupTarget(a), newBackupNow(a), newBackupList(a), newBackupRestore(a), newBackupRevert(a), newBackupDelete(a))
}

func newBackupNow(a *app) *cobra.Command {
	var spec schema.BackupSpec
	c := &cobra.Command{
		Use: "now VM", Short: "Create a backup of a machine as it is now", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.BackupVM(cmd.Context(), args[0], spec)
				if err != nil {
					return err
				}
				return a.await(cmd.Context(), c, t, "there is a backup of machine %s\n")
			})
		},
	}
	a.noWaitFlag(c)
	c.Flags().StringVar(&spec.Target, "to", "", "the backup target (default: that of the machine's scheduled backups, or the only one)")
	return c
}

func newBackupList(a *app) *cobra.Command {
	var from string
	c := &cobra.Command{
		Use: "list [VM]", Short: "List the backups of a machine, or of all", Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				found, err := c.Backups(cmd.Context(), strings.Join(args, ""), from)
				if err != nil {
					return err
				}
				return show(a, found, printBackups)
			})
		},
	}
	c.Flags().StringVar(&from, "from", "", "only backups at this backup target")
	return c
}

func printBackups(w io.Writer, found schema.Backups) {
	for _, p := range found.Problems {
		say(w, "%s\n", p)
	}
	if len(found.Items) == 0 {
		if len(found.Problems) == 0 {
			say(w, "There are no backups.\n")
		}
		return
	}
	say(w, "MACHINE\tSNAPSHOT\tTAKEN\tSIZE\tSENT\tTARGET\n")
	for _, b := range found.Items {
		taken := b.Taken.Local().Format(time.DateTime)
		if b.Problem != "" {
			say(w, "%s\tdamaged\t%s\t-\t-\t%s\n", cmp.Or(b.Name, b.VM.String()), taken, b.Target)
			continue
		}
		say(w, "%s\t%s\t%s\t%s\t%s\t%s\n", b.Name, b.Snapshot, taken, size(b.Size), size(b.Sent), b.Target)
	}
}

func newBackupRestore(a *app) *cobra.Command {
	var spec schema.BackupRestore
	c := &cobra.Command{
		Use: "restore VM[@SNAPSHOT] NEW", Short: "Restore a machine from a backup",
		Long: `Restore a machine from a backup, from the newest one if no snapshot is given.

All data is written, read back and compared before the machine appears. It has its own identity and
addresses (MAC), and can run beside the original. With --keep-identity it replaces a machine that is
lost.

To restore an existing machine in place, use drystone backup revert.`,
		Example: "  drystone backup restore web web-test --start",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			machine, snapshot, at := strings.Cut(args[0], "@")
			if machine == "" || at && snapshot == "" {
				return usagef("%q is not VM or VM@SNAPSHOT", args[0])
			}
			spec.Machine, spec.Snapshot, spec.Name = machine, snapshot, args[1]
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.RestoreBackup(cmd.Context(), spec)
				if err != nil {
					return err
				}
				return a.await(cmd.Context(), c, t, "machine %s is restored"+when(spec.Start, ", and started")+"\n")
			})
		},
	}
	a.noWaitFlag(c)
	c.Flags().StringVar(&spec.Target, "from", "", "the backup target (default: any)")
	c.Flags().BoolVar(&spec.Start, "start", false, "start the machine afterwards")
	c.Flags().BoolVar(&spec.KeepIdentity, "keep-identity", false, "replace a lost machine, with its identifier and its MAC addresses")
	c.Flags().BoolVar(&spec.Disconnected, "disconnected", false, "leave its network cards disconnected")
	return c
}
