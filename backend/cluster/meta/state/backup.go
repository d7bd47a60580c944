package state

import (
	"cmp"
	"errors"
	"strings"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

var backupTargetKind = &kind[model.BackupTargetID, backupTargetRow]{
	name: "backup_targets", noun: "backup target",
	key: func(t backupTargetRow) model.BackupTargetID { return t.ID }, text: model.BackupTargetID.String,
	title: func(t backupTargetRow) string { return t.Name },
	order: func(a, b backupTargetRow) int { return cmp.Compare(a.Name, b.Name) },
}

func backupTargetObject(t model.BackupTarget) string {
	return "backup target " + t.ID.String() + " " + t.Name
}

func (x *tx) backupTargetSet(c command.BackupTargetSet) (*model.BackupTarget, error) {
	t := c.Target
	t.SecretKey, t.RecoveryKey = c.SecretKey.Secret, c.RecoveryKey.Secret
	x.object = backupTargetObject(t)
	if err := t.Validate(); err != nil {
		return nil, err
	}
	if t.ID == 0 || t.Depot == "" || t.RecoveryKey.Reveal() == "" {
		return nil, model.Errorf(model.Invalid, "a backup target needs identifiers and a recovery key")
	}
	was, known := x.targets.get(t.ID)
	if !known && x.targets.rows.len() >= model.MaxBackupTargets {
		return nil, model.Errorf(model.Conflict, "a cluster has at most %d backup targets", model.MaxBackupTargets)
	}
	for _, other := range x.targets.sorted() {
		switch {
		case other.ID == t.ID:
		case lower(other.Name) == lower(t.Name):
			return nil, model.Errorf(model.Conflict, "there is already a backup target named %q", other.Name)
		case other.Depot == t.Depot:
			return nil, model.Errorf(model.Conflict, "the backup target %q already uses this location", other.Name)
		}
	}
	t.Verified, t.Damage = was.Verified, was.Damage
	if t.Added = was.Added; !known {
		t.Added = x.at
	}
	row := backupTargetRow{BackupTarget: t, Secret: t.SecretKey.Reveal(), Key: t.RecoveryKey.Reveal()}
	return &t, put(x, &x.targets, row)
}

func (x *tx) backupTargetDelete(c command.BackupTargetDelete) (*model.BackupTarget, error) {
	t, err := x.targets.find(c.Target)
	if err != nil {
		return nil, err
	}
	x.object = backupTargetObject(t.BackupTarget)
	for _, p := range x.protections.sorted() {
		if vm, _ := x.vms.get(p.VM); p.Backups.Target == t.ID {
			return nil, model.Errorf(model.Conflict,
				"the backup target %q is in use: end the backups of the machine %q with: drystone vm protect %s --no-backup",
				t.Name, vm.Name, vm.Name)
		}
	}
	drop(x, &x.targets, t.ID)
	return &t.BackupTarget, nil
}

// backupDelete only writes to the audit log.
func (x *tx) backupDelete(c command.BackupDelete) error {
	t, err := x.targets.find(c.Target)
	if err != nil {
		return err
	}
	if err := errors.Join(model.ValidateName("machine", c.Machine), model.ValidateName("snapshot", c.Backup)); err != nil {
		return err
	}
	x.object = "backup " + c.Machine + "@" + c.Backup + " at " + t.Name
	x.fact = true
	return nil
}

func (x *tx) backupVerified(c command.BackupVerified) (*model.BackupTarget, error) {
	t, err := x.targets.find(c.Target)
	if err != nil {
		return nil, err
	}
	x.object = backupTargetObject(t.BackupTarget)
	if t.Damage = c.Damage; !c.Partly {
		t.Verified = x.at
	}
	if len(t.Damage) > model.MaxProblem {
		t.Damage = strings.ToValidUTF8(t.Damage[:model.MaxProblem], "")
	}
	return new(t.model()), put(x, &x.targets, t)
}

// backupNote carries out a ProtectionNote about a backup target.
func (x *tx) backupNote(c command.ProtectionNote) (*model.Protection, error) {
	p, err := x.protections.find(c.VM)
	if err != nil {
		return nil, err
	}
	b := &p.Backups
	if b.Target != c.Backup {
		return nil, model.Errorf(model.Conflict, "the machine has another backup target now")
	}
	at, err := x.sentOf(c)
	if err != nil {
		return nil, err
	}
	if c.Sent != 0 && c.Sent != b.Sent {
		b.Sent, b.SentOf, b.Sending, b.Problem = c.Sent, at, 0, ""
	}
	b.Problem, b.Sending = cmp.Or(problem(c), b.Problem), cmp.Or(c.Sending, b.Sending)
	return &p, put(x, &x.protections, p)
}

func (x *tx) vmRestore(c command.VMRestore) (*model.VM, error) {
	vm := elsewhere(c.Machine)
	vm.Created, vm.Status.Since = x.at, x.at
	x.object = vmObject(vm)
	if was, there := x.vms.get(vm.ID); there || vm.ID == 0 {
		return nil, model.Errorf(model.Conflict, "this cluster already has the machine, as %q", was.Name)
	}
	if r, copied := x.replicas.get(vm.ID); copied {
		return nil, model.Errorf(model.Conflict, "this cluster has a copy of the machine %s from another cluster; take the copy over instead, or delete the copy", r.Name)
	}
	if err := x.storeCloudInit(&vm, c.Seed); err != nil {
		return nil, err
	}
	if err := x.validVM(vm); err != nil {
		return nil, err
	}
	return &vm, put(x, &x.vms, vm)
}

// BackupTargets returns the backup targets, in order of name.
func (v *View) BackupTargets() (out []model.BackupTarget) {
	for _, t := range v.targets.sorted() {
		out = append(out, t.model())
	}
	return out
}

// BackupTarget returns a backup target, or model.NotFound.
func (v *View) BackupTarget(id model.BackupTargetID) (model.BackupTarget, error) {
	t, err := v.targets.find(id)
	return t.model(), err
}

// FindBackupTarget returns the backup target with an identifier or a name.
func (v *View) FindBackupTarget(ref string) (model.BackupTarget, error) {
	t, err := resolve(v.targets, ref)
	return t.model(), err
}
