package main

import (
	"cmp"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/client"
)

// secretVariable is the environment variable that may hold the secret of an access key.
const secretVariable = "DRYSTONE_S3_SECRET_KEY" //nolint:gosec // it is a name, and no secret

func newBackup(a *app) *cobra.Command {
	return group("backup", "Backups of machines in a folder or an S3 bucket",
		newBackupTarget(a), newBackupNow(a), newBackupList(a), newBackupRestore(a), newBackupRevert(a), newBackupDelete(a))
}

func newBackupTarget(a *app) *cobra.Command {
	return group("target", "Folders and S3 buckets that backups are written to",
		newBackupTargetAdd(a), newBackupTargetList(a), newBackupTargetEdit(a), newBackupTargetVerify(a), newBackupTargetRemove(a))
}

func newBackupTargetAdd(a *app) *cobra.Command {
	var spec schema.BackupTargetSpec
	var secretFile, keyFile string
	c := &cobra.Command{
		Use: "add NAME (--folder PATH | --s3 URL --access-key KEY)", Short: "Add a folder or an S3 bucket for backups",
		Long: `Add a folder or an S3 bucket for backups.

The recovery key is shown once. Keep it outside the cluster: it opens the backups on any other
cluster, and without it nobody can read them when this cluster is lost. With --key-file, backups
that exist at the target already are attached.

A folder must exist on every node, such as an NFS share, below a folder that export_dirs lists in
node.json. The secret of the access key is asked for, or read from --secret-key-file or from
` + secretVariable + `.`,
		Example: "  drystone backup target add nas --folder /mnt/nas/drystone\n" +
			"  drystone backup target add cloud --s3 https://s3.example.com/backups --access-key AK123",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if (spec.Folder == "") == (spec.URL == "") {
				return usagef("give either --folder or --s3")
			}
			if spec.URL != "" && spec.AccessKey == "" {
				return usagef("a bucket needs --access-key")
			}
			spec.Name = args[0]
			if keyFile != "" {
				key, err := a.readInput(keyFile, 4<<10)
				if err != nil {
					return err
				}
				if spec.RecoveryKey = strings.TrimSpace(string(key)); spec.RecoveryKey == "" {
					return usagef("%s is empty", keyFile)
				}
			}
			if spec.URL != "" {
				if spec.SecretKey, err = a.secretKey(secretFile); err != nil {
					return err
				}
			}
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.AddBackupTarget(cmd.Context(), spec)
				if err != nil {
					return err
				}
				return show(a, t, printNewTarget)
			})
		},
	}
	c.Flags().StringVar(&spec.Folder, "folder", "", "the folder, an absolute path that every node has")
	c.Flags().StringVar(&spec.URL, "s3", "", "the bucket, as https://SERVER/BUCKET or https://SERVER/BUCKET/PREFIX")
	c.Flags().StringVar(&spec.Region, "region", "", "the region of the bucket (default: as reported by the server)")
	c.Flags().StringVar(&spec.AccessKey, "access-key", "", "the access key of the S3 server")
	c.Flags().StringVar(&secretFile, "secret-key-file", "", "a file with the secret of the access key; - is standard input")
	c.Flags().StringVar(&keyFile, "key-file", "", "a file with the recovery key of existing backups at the target; - is standard input")
	return c
}

func newBackupTargetEdit(a *app) *cobra.Command {
	var change schema.BackupTargetChange
	var secretFile string
	c := &cobra.Command{
		Use: "edit TARGET --access-key KEY", Short: "Replace the access key of an S3 bucket",
		Long: `Replace the access key of an S3 bucket. The new key is tried first.

The secret of the key is asked for, or read from --secret-key-file or from ` + secretVariable + `.`,
		Example: "  drystone backup target edit cloud --access-key AK456",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if change.AccessKey == "" {
				return usagef("give the new key with --access-key")
			}
			if change.SecretKey, err = a.secretKey(secretFile); err != nil {
				return err
			}
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.ChangeBackupTarget(cmd.Context(), args[0], change)
				if err != nil {
					return err
				}
				return a.printMessage("backups at %s use the new access key; delete the old one at the S3 server", t.Name)
			})
		},
	}
	c.Flags().StringVar(&change.AccessKey, "access-key", "", "the new access key")
	c.Flags().StringVar(&secretFile, "secret-key-file", "", "a file with the secret of the access key; - is standard input")
	return c
}

// secretKey reads the secret of an access key. The secret is never an argument, because other users can
// see those.
func (a *app) secretKey(file string) (secret string, err error) {
	if file != "" {
		var text []byte
		text, err = a.readInput(file, 4<<10)
		secret = string(text)
	} else if secret = os.Getenv(secretVariable); secret == "" {
		secret, err = a.readPassword("Secret of the access key: ")
	}
	if secret = strings.TrimSpace(secret); err == nil && secret == "" {
		err = usagef("the secret of the access key is missing: it is read from a prompt, --secret-key-file or %s", secretVariable)
	}
	return secret, err
}

func printNewTarget(w io.Writer, t schema.NewBackupTarget) {
	if t.RecoveryKey == "" {
		say(w, "the backups at %s are attached as %s; drystone backup list shows them\n", targetPlace(t.BackupTarget), t.Name)
		return
	}
	say(w, "backups can go to %s: drystone vm protect VM --schedule daily --backup %s\n\n", t.Name, t.Name)
	say(w, "Recovery key: %s\n\n", t.RecoveryKey)
	say(w, "Keep it outside this cluster. It is not shown again, and without it nobody can restore\nthe backups when the cluster is lost.\n")
}

func targetPlace(t schema.BackupTarget) string { return cmp.Or(t.Folder, t.URL) }

func newBackupTargetList(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the folders and buckets for backups", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				targets, err := c.BackupTargets(cmd.Context())
				if err != nil {
					return err
				}
				return list(a, targets, "There are no backup targets.", "NAME PLACE VERIFIED MACHINES", func(t schema.BackupTarget) []string {
					return []string{t.Name, targetPlace(t), verified(t), dash(strings.Join(t.Machines, ","))}
				})
			})
		},
	}
}

// verified describes the last verification of a backup target and its result.
func verified(t schema.BackupTarget) string {
	if t.Verified == nil {
		return "never"
	}
	return t.Verified.Local().Format(time.DateTime) + when(t.Damage != "", " (damaged)")
}

func newBackupTargetVerify(a *app) *cobra.Command {
	c := &cobra.Command{
		Use: "verify TARGET", Short: "Read all backups at a target, and list the damaged ones",
		Long: `Read all backups at a target, and list the damaged ones.

The next backup of each machine sends the damaged data again, if the machine still has it.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.VerifyBackupTarget(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return a.await(cmd.Context(), c, t, "all backups at %s are whole\n")
			})
		},
	}
	a.noWaitFlag(c)
	return c
}

func newBackupTargetRemove(a *app) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "remove TARGET", Short: "Remove a backup target; the backups there stay", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.BackupTarget(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if err := a.confirm(yes, "remove, with the key that opens its backups, the target", t.Name); err != nil {
					return err
				}
				if err := c.DeleteBackupTarget(cmd.Context(), t.ID.String()); err != nil {
					return err
				}
				return a.printMessage("backup target %s is forgotten; the backups are still at %s, and open with their recovery key", t.Name, targetPlace(t))
			})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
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
