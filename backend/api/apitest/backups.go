package apitest

import (
	"context"
	"strings"
	"time"

	"drystone.example/drystone/backend/api"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// AddBackupTarget records a backup target. It writes nothing to the target.
func (s *Service) AddBackupTarget(ctx context.Context, by model.Actor, spec schema.BackupTargetSpec) (model.BackupTarget, model.Secret, error) {
	key := model.NewSecret("drykey1-test")
	t, err := command.Apply(ctx, s.record, by, command.BackupTargetSet{
		Target: model.BackupTarget{
			ID: model.NewID[model.BackupTargetID](), Name: spec.Name, Folder: spec.Folder, URL: spec.URL, AccessKey: spec.AccessKey, Depot: spec.Name,
		},
		SecretKey: command.Keep(model.NewSecret(spec.SecretKey)), RecoveryKey: command.Keep(key),
	})
	if err != nil {
		return model.BackupTarget{}, model.Secret{}, err
	}
	return t, key, nil
}

// BucketWarnings finds nothing.
func (s *Service) BucketWarnings(context.Context, model.BackupTarget) []string { return nil }

// ChangeBackupTarget records the key. It does not try it.
func (s *Service) ChangeBackupTarget(ctx context.Context, by model.Actor, t model.BackupTarget, change schema.BackupTargetChange) (model.BackupTarget, error) {
	t.AccessKey = change.AccessKey
	return command.Apply(ctx, s.record, by, command.BackupTargetSet{
		Target: t, SecretKey: command.Keep(model.NewSecret(change.SecretKey)), RecoveryKey: command.Keep(t.RecoveryKey),
	})
}

// VerifyBackupTarget returns a completed task.
func (s *Service) VerifyBackupTarget(_ context.Context, _ model.Actor, t model.BackupTarget) (schema.Task, error) {
	return backupTask("backup.verify", t.Name), nil
}

func backupTask(kind, object string) schema.Task {
	return schema.Task{ID: model.NewID[model.TaskID](), Kind: kind, Object: object, State: schema.TaskDone, Started: time.Now(), Ended: time.Now(), CancelRole: model.Admin}
}

// BackupUsage always returns the same values.
func (s *Service) BackupUsage(context.Context, model.BackupTarget) (schema.BackupUsage, error) {
	return schema.BackupUsage{Used: 1 << 30}, nil
}

// DeleteBackup treats each backup as the newest of its machine.
func (s *Service) DeleteBackup(_ context.Context, _ model.Actor, _ model.BackupTarget, _ string, newest bool) error {
	if !newest {
		return model.Errorf(model.Conflict, "it is the newest backup of the machine")
	}
	return nil
}

// ListBackups returns one backup of the machine web at each target.
func (s *Service) ListBackups(_ context.Context, machine, _ string) (schema.Backups, error) {
	out := schema.Backups{Items: []schema.Backup{}, Problems: []string{}}
	for _, t := range s.record.Local().BackupTargets() {
		if machine == "" || strings.EqualFold(machine, "web") {
			out.Items = append(out.Items, schema.Backup{
				ID: strings.Repeat("0", 32), Target: t.Name, VM: 1, Name: "web", Snapshot: "auto-2026-12-01-0000", Taken: t.Added, Size: 10 << 30, Sent: 1 << 30,
			})
		}
	}
	return out, nil
}

// BackupVM returns a completed task.
func (s *Service) BackupVM(_ context.Context, _ model.Actor, id model.VMID, _ string) (schema.Task, error) {
	vm, err := s.record.Local().VM(id)
	return backupTask("vm.backup", vm.Name), err
}

// RevertToBackup returns a completed task, and changes nothing.
func (s *Service) RevertToBackup(_ context.Context, _ model.Actor, _ string, r api.VMRevert) (schema.Task, error) {
	vm, err := s.record.Local().VM(r.VM)
	return backupTask("vm.revert", vm.Name), err
}

// RestoreBackup returns a completed task, and makes nothing.
func (s *Service) RestoreBackup(_ context.Context, _ model.Actor, spec schema.BackupRestore) (schema.Task, error) {
	return backupTask("vm.restore", spec.Name), nil
}
