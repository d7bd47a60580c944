package schema

import (
	"time"

	"drystone.example/drystone/backend/model"
)

// A BackupTarget is a folder or an S3 bucket for backups of machines.
type BackupTarget struct {
	ID        model.BackupTargetID `json:"id"`
	Name      string               `json:"name"`
	Folder    string               `json:"folder,omitempty" doc:"absolute path of the folder, the same on every node; absent: the target is a bucket"`
	URL       string               `json:"url,omitempty" doc:"https://SERVER/BUCKET/PREFIX"`
	Region    string               `json:"region,omitempty"`
	AccessKey string               `json:"access_key,omitempty"`
	Machines  []string             `json:"machines" doc:"names of the machines whose scheduled snapshots are backed up there"`
	Added     time.Time            `json:"added"`
	Verified  *time.Time           `json:"verified,omitempty" doc:"when all backups there were last verified; absent: never"`
	Damage    string               `json:"damage,omitempty" doc:"the damage that the last verification found; absent: none"`

	VerifyDays       int        `json:"verify_days" doc:"days between two verifications that run by themselves; -1: there are none"`
	NextVerification *time.Time `json:"next_verification,omitempty" doc:"absent: only on request"`

	Proxy string      `json:"proxy,omitempty" doc:"absent: the nodes reach the S3 server directly"`
	OwnCA bool        `json:"own_ca,omitempty" doc:"authorities of your own are trusted for the S3 server"`
	Limit model.Bytes `json:"limit_bytes,omitempty" doc:"bytes per second that each node sends at most; absent: no limit"`
}

// BackupTargetOptions are the settings of a backup target that can be changed at any time. Absent ones stay as they are.
type BackupTargetOptions struct {
	VerifyDays *int         `json:"verify_days,omitempty" minimum:"-1" maximum:"365" doc:"days between two verifications that run by themselves; -1: none; 0: the default, 30"`
	Proxy      *string      `json:"proxy,omitempty" maxLength:"500" doc:"http://SERVER:PORT of a proxy for the S3 server; empty: none"`
	CA         *string      `json:"ca,omitempty" maxLength:"65536" doc:"certificates of authorities that are trusted for the S3 server, as PEM; empty: only those of the system"`
	Limit      *model.Bytes `json:"limit_bytes,omitempty" minimum:"0" doc:"bytes per second that each node sends to the S3 server at most; 0: no limit"`
}

// A BackupUsage is how much is at a backup target.
type BackupUsage struct {
	Used model.Bytes  `json:"used_bytes" doc:"space that the backups use"`
	Free *model.Bytes `json:"free_bytes,omitempty" doc:"free space of the file system; absent for a bucket"`
}

// A BackupTargetSpec asks for a backup target.
type BackupTargetSpec struct {
	BackupTargetOptions

	Name        string `json:"name" minLength:"1" maxLength:"63"`
	Folder      string `json:"folder,omitempty" maxLength:"1024" doc:"absolute path below a folder that export_dirs lists in node.json of each node"`
	URL         string `json:"url,omitempty" maxLength:"500" doc:"https://SERVER/BUCKET or https://SERVER/BUCKET/PREFIX"`
	Region      string `json:"region,omitempty" maxLength:"40" doc:"absent: the server reports it"`
	AccessKey   string `json:"access_key,omitempty" maxLength:"256"`
	SecretKey   string `json:"secret_key,omitempty" maxLength:"256" doc:"secret of the access key; no answer contains it"`
	RecoveryKey string `json:"recovery_key,omitempty" maxLength:"256" doc:"recovery key of existing backups at the target; absent: there are no backups"`
}

// A BackupTargetChange changes the settings of a backup target, or replaces the access key of a bucket.
type BackupTargetChange struct {
	BackupTargetOptions

	AccessKey string `json:"access_key,omitempty" maxLength:"256" doc:"absent: the key stays"`
	SecretKey string `json:"secret_key,omitempty" maxLength:"256" doc:"secret of the access key; no answer contains it"`
}

// A NewBackupTarget is a backup target that was just added.
type NewBackupTarget struct {
	BackupTarget

	RecoveryKey string   `json:"recovery_key,omitempty" doc:"opens the backups on any cluster; no other answer contains it; absent: the request contained it"`
	Warnings    []string `json:"warnings,omitempty" doc:"settings of the bucket that destroy backups or cost space"`
}

// A Backup is a machine at one moment, at a backup target.
type Backup struct {
	ID       string      `json:"id"`
	Target   string      `json:"target" doc:"name of the backup target"`
	VM       model.VMID  `json:"vm"`
	Name     string      `json:"name" doc:"name of the machine at that time"`
	Cluster  string      `json:"cluster" doc:"name of the cluster that made the backup"`
	Snapshot string      `json:"snapshot"`
	Taken    time.Time   `json:"taken"`
	Quiesced bool        `json:"quiesced" doc:"the guest's file systems were frozen for the snapshot"`
	Size     model.Bytes `json:"size_bytes" doc:"size of the machine's disks"`
	Sent     model.Bytes `json:"sent_bytes" doc:"data that was written for this backup"`
	Problem  string      `json:"problem,omitempty" doc:"why the backup cannot be read"`
}

// Backups lists the backups at the targets that answer.
type Backups struct {
	Items    []Backup `json:"items" doc:"oldest first"`
	Problems []string `json:"problems" doc:"why some backup targets are left out"`
}

// A BackupSpec asks for a backup of a machine in its present state.
type BackupSpec struct {
	Target string `json:"target,omitempty" maxLength:"63" doc:"name or identifier of a backup target; absent: the target of the machine's scheduled backups, or the only target"`
}

// A BackupRevertSpec says how a machine is reverted to a backup.
type BackupRevertSpec struct {
	VMRevertSpec

	Target string `json:"target,omitempty" maxLength:"63" doc:"name or identifier of a backup target; absent: any target"`
}

// A BackupRestore describes the machine to create from a backup.
type BackupRestore struct {
	Machine      string `json:"machine" minLength:"1" maxLength:"63" doc:"name or identifier of the machine in the backup"`
	Snapshot     string `json:"snapshot,omitempty" maxLength:"63" doc:"name of the snapshot, or identifier of the backup; absent: the newest"`
	Target       string `json:"target,omitempty" maxLength:"63" doc:"name or identifier of a backup target; absent: any target"`
	Name         string `json:"name" minLength:"1" maxLength:"63" doc:"name of the new machine"`
	KeepIdentity bool   `json:"keep_identity,omitempty" doc:"the new machine replaces the machine in the backup, with its identifier and its MAC addresses"`
	Disconnected bool   `json:"disconnected,omitempty" doc:"leave its network cards disconnected"`
	Start        bool   `json:"start,omitempty" doc:"start the machine afterwards"`
}
