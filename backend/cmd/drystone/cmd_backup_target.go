package main

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/charset"
	"drystone.example/drystone/backend/client"
	"drystone.example/drystone/backend/model"
)

// secretVariable is the environment variable that may hold the secret of an access key.
const secretVariable = "DRYSTONE_S3_SECRET_KEY" //nolint:gosec // it is a name, and no secret

func newBackupTarget(a *app) *cobra.Command {
	return group("target", "Folders and S3 buckets that backups are written to",
		newBackupTargetAdd(a), newBackupTargetList(a), newBackupTargetEdit(a), newBackupTargetVerify(a), newBackupTargetRemove(a))
}

// targetFlags are the flags for the settings of a backup target. The word none removes a setting.
type targetFlags struct{ verify, proxy, caFile, limit string }

func (f *targetFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&f.verify, "verify-days", "", "days between two verifications that run by themselves, or none (default: 30)")
	c.Flags().StringVar(&f.proxy, "proxy", "", "a proxy for the S3 server, as http://SERVER:PORT, or none")
	c.Flags().StringVar(&f.caFile, "ca-file", "", "a file with the certificate of your own authority for the S3 server, or none")
	c.Flags().StringVar(&f.limit, "limit", "", "bytes per second that each node sends to the S3 server at most, such as 2M, or none")
}

// options returns the settings that the flags name.
func (f *targetFlags) options(a *app) (o schema.BackupTargetOptions, err error) {
	const none = "none"
	if f.verify == none {
		o.VerifyDays = new(model.VerifyNever)
	} else if f.verify != "" {
		days, err := strconv.Atoi(f.verify)
		if o.VerifyDays = &days; err != nil || days < 1 || days > model.MaxVerifyDays {
			return o, usagef("--verify-days takes a number from 1 to %d, or none", model.MaxVerifyDays)
		}
	}
	if f.proxy != "" {
		o.Proxy = new(when(f.proxy != none, f.proxy))
	}
	if f.limit == none {
		o.Limit = new(model.Bytes)
	} else if f.limit != "" {
		limit, err := parseSize(f.limit)
		if o.Limit = &limit; err != nil {
			return o, err
		}
	}
	if f.caFile == none {
		o.CA = new("")
	} else if f.caFile != "" {
		text, err := a.readAuthority(f.caFile)
		if o.CA = &text; err != nil {
			return o, err
		}
	}
	return o, nil
}

// readAuthority reads a file with certificates, and returns them as PEM. Windows exports them as DER by default.
func (a *app) readAuthority(file string) (string, error) {
	data, err := a.readInput(file, model.MaxRoots)
	if err != nil {
		return "", err
	}
	if _, err := x509.ParseCertificate(data); err == nil {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: data})), nil
	}
	text, err := charset.Decode(file, data)
	if err != nil || !strings.Contains(text, "BEGIN CERTIFICATE") {
		return "", usagef("%s contains no certificate in the format PEM or DER", file)
	}
	return text, nil
}

func newBackupTargetAdd(a *app) *cobra.Command {
	var spec schema.BackupTargetSpec
	var secretFile, keyFile string
	var flags targetFlags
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
			if spec.BackupTargetOptions, err = flags.options(a); err != nil {
				return err
			}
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
	flags.register(c)
	return c
}

func newBackupTargetEdit(a *app) *cobra.Command {
	var change schema.BackupTargetChange
	var secretFile string
	var flags targetFlags
	c := &cobra.Command{
		Use: "edit TARGET", Short: "Change the settings or the access key of a backup target",
		Long: `Change the settings or the access key of a backup target. A new key, proxy or authority is tried first.

The secret of the key is asked for, or read from --secret-key-file or from ` + secretVariable + `.`,
		Example: "  drystone backup target edit cloud --access-key AK456\n" +
			"  drystone backup target edit cloud --verify-days 90 --limit 2M",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if change.BackupTargetOptions, err = flags.options(a); err != nil {
				return err
			}
			if change == (schema.BackupTargetChange{}) || secretFile != "" && change.AccessKey == "" {
				return usagef("give a new key with --access-key, or one of --verify-days, --proxy, --ca-file and --limit")
			}
			if change.AccessKey != "" {
				if change.SecretKey, err = a.secretKey(secretFile); err != nil {
					return err
				}
			}
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.ChangeBackupTarget(cmd.Context(), args[0], change)
				if err != nil {
					return err
				}
				return show(a, t, func(w io.Writer, t schema.BackupTarget) {
					say(w, "backup target %s is changed%s\n", t.Name, when(change.AccessKey != "", "; delete the old access key at the S3 server"))
				})
			})
		},
	}
	c.Flags().StringVar(&change.AccessKey, "access-key", "", "the new access key")
	c.Flags().StringVar(&secretFile, "secret-key-file", "", "a file with the secret of the access key; - is standard input")
	flags.register(c)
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
	for _, text := range t.Warnings {
		say(w, "warning: %s\n", text)
	}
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
				return list(a, targets, "There are no backup targets.", "NAME PLACE VERIFIED MACHINES SETTINGS", func(t schema.BackupTarget) []string {
					return []string{t.Name, targetPlace(t), verified(t), dash(strings.Join(t.Machines, ",")), settingsOf(t)}
				})
			})
		},
	}
}

// settingsOf lists the settings of a backup target for people.
func settingsOf(t schema.BackupTarget) string {
	text := "verified on request"
	if t.VerifyDays > 0 {
		text = "verified every " + when(t.VerifyDays == 1, "day") + when(t.VerifyDays > 1, strconv.Itoa(t.VerifyDays)+" days")
	}
	return text + when(t.Proxy != "", ", proxy "+t.Proxy) + when(t.OwnCA, ", own authority") + when(t.Limit != 0, ", at most "+size(t.Limit)+"/s")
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
		Long: `Read all backups at a target, and list the damaged ones. The newest backup of each machine is
also restored on trial. This happens by itself every 30 days.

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
