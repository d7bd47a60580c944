package command

import "drystone.example/drystone/backend/model"

// BackupTargetSet adds a backup target, or replaces the one with the same identifier.
type BackupTargetSet struct {
	Returns[model.BackupTarget]
	Target      model.BackupTarget `json:"target"` // Added is set from the envelope
	SecretKey   Secret             `json:"secret_key,omitzero"`
	RecoveryKey Secret             `json:"recovery_key"`
}

// BackupTargetDelete removes a backup target from the record. The backups there stay. It is refused while a
// machine is backed up to the target. Returns the model.BackupTarget as it was.
type BackupTargetDelete struct {
	Returns[model.BackupTarget]
	Target model.BackupTargetID `json:"target"`
}

// VMRestore creates a machine from its description in a backup. The new machine is off. Its volumes and networks are
// this cluster's, and the volumes belong to no other machine.
type VMRestore struct {
	Returns[model.VM]
	Machine model.VM `json:"machine"`
	Seed    *Seed    `json:"seed,omitempty"`
}

// VMOverwrite restores volumes of a machine in place from a backup. The machine must be off. There are two steps. The
// first step makes snapshots of all these volumes at the same moment, named KeepName. Then the volumes' holder writes
// the data of the backup. The second step, with Done, reports that the holder has compared the data. Until then, each
// volume counts as being reverted to its new snapshot. If the holder is lost, the volume really is reverted to it.
type VMOverwrite struct {
	Returns[model.VM]
	VM       model.VMID          `json:"vm"`
	KeepName string              `json:"keep_name,omitempty"`
	Volumes  []VMOverwriteVolume `json:"volumes"`
	Done     bool                `json:"done,omitempty"`
	Backup   string              `json:"backup,omitempty"` // with Done: the name of the backup's snapshot
}

// A VMOverwriteVolume is one volume of a VMOverwrite. Size is the volume's size in the backup.
type VMOverwriteVolume struct {
	SnapshotCut

	Size model.Bytes `json:"size"`
}

// BackupDelete records that a user deletes a backup of a machine. The record has no backups, so this only
// writes to the audit log.
type BackupDelete struct {
	Returns[Nothing]
	Target  model.BackupTargetID `json:"target"`
	Machine string               `json:"machine"` // the machine's name in the backup
	Backup  string               `json:"backup"`  // the name of the backup's snapshot
}

// BackupVerified records that all backups at a target were read, or with Partly that damage was found by other means.
type BackupVerified struct {
	Returns[model.BackupTarget]
	Target model.BackupTargetID `json:"target"`
	Damage string               `json:"damage,omitempty"` // for people; empty: all backups are intact
	Partly bool                 `json:"partly,omitempty"`
}

// Kind implements Command, here and below.
func (BackupTargetSet) Kind() Kind    { return KindBackupTargetSet }
func (BackupTargetDelete) Kind() Kind { return KindBackupTargetDelete }
func (VMRestore) Kind() Kind          { return KindVMRestore }
func (VMOverwrite) Kind() Kind        { return KindVMOverwrite }
func (BackupDelete) Kind() Kind       { return KindBackupDelete }
func (BackupVerified) Kind() Kind     { return KindBackupVerified }

// Object implements Command, here and below.
func (c BackupTargetSet) Object() string    { return "backup target " + c.Target.ID.String() }
func (c BackupTargetDelete) Object() string { return "backup target " + c.Target.String() }
func (c VMRestore) Object() string          { return "vm " + c.Machine.ID.String() }
func (c VMOverwrite) Object() string        { return "vm " + c.VM.String() }
func (c BackupDelete) Object() string       { return "backup " + c.Machine + "@" + c.Backup }
func (c BackupVerified) Object() string     { return "backup target " + c.Target.String() }
