package api

import (
	"cmp"
	"context"
	"time"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

func backupTargetOf(view *state.View, t model.BackupTarget) schema.BackupTarget {
	o := schema.BackupTarget{
		ID: t.ID, Name: t.Name, Folder: t.Folder, URL: t.URL, Region: t.Region, AccessKey: t.AccessKey,
		Machines: []string{}, Added: t.Added, Damage: t.Damage,
		VerifyDays: cmp.Or(t.VerifyEvery(), model.VerifyNever), Proxy: t.Proxy, OwnCA: t.Authorities != "", Limit: t.Limit,
	}
	if next := t.NextVerification(time.Now()); !next.IsZero() {
		o.NextVerification = &next
	}
	if !t.Verified.IsZero() {
		o.Verified = &t.Verified
	}
	for _, p := range view.Protections() {
		if vm, err := view.VM(p.VM); err == nil && p.Backups.Target == t.ID {
			o.Machines = append(o.Machines, vm.Name)
		}
	}
	return o
}

func (s *Server) listBackupTargets(ctx context.Context, _ *none) (*out[schema.List[schema.BackupTarget]], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	list := []schema.BackupTarget{}
	for _, t := range view.BackupTargets() {
		list = append(list, backupTargetOf(view, t))
	}
	return answer(schema.ListOf(list), nil)
}

func (s *Server) getBackupTarget(ctx context.Context, in *byRef) (*out[schema.BackupTarget], error) {
	view, t, err := s.backupTarget(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(backupTargetOf(view, t), nil)
}

func (s *Server) backupTarget(ctx context.Context, ref string) (*state.View, model.BackupTarget, error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, model.BackupTarget{}, err
	}
	t, err := view.FindBackupTarget(ref)
	return view, t, err
}

type backupTargetInput struct {
	Body schema.BackupTargetSpec
}

func (s *Server) addBackupTarget(ctx context.Context, in *backupTargetInput) (*out[schema.NewBackupTarget], error) {
	t, key, err := s.Service.AddBackupTarget(ctx, actorOf(ctx), in.Body)
	if err != nil {
		return nil, err
	}
	return answer(schema.NewBackupTarget{
		BackupTarget: backupTargetOf(s.Record.Local(), t), RecoveryKey: key.Reveal(), Warnings: s.Service.BucketWarnings(ctx, t),
	}, nil)
}

type backupTargetChangeInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Body schema.BackupTargetChange
}

func (s *Server) changeBackupTarget(ctx context.Context, in *backupTargetChangeInput) (*out[schema.BackupTarget], error) {
	view, t, err := s.backupTarget(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	t, err = s.Service.ChangeBackupTarget(ctx, actorOf(ctx), t, in.Body)
	return answer(backupTargetOf(view, t), err)
}

func (s *Server) deleteBackupTarget(ctx context.Context, in *byRef) (*done, error) {
	_, t, err := s.backupTarget(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	_, err = s.Record.Apply(ctx, actorOf(ctx), command.BackupTargetDelete{Target: t.ID})
	return finished(err)
}

func (s *Server) verifyBackupTarget(ctx context.Context, in *byRef) (*out[schema.Task], error) {
	_, t, err := s.backupTarget(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(s.Service.VerifyBackupTarget(ctx, actorOf(ctx), t))
}

func (s *Server) getBackupUsage(ctx context.Context, in *byRef) (*out[schema.BackupUsage], error) {
	_, t, err := s.backupTarget(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(s.Service.BackupUsage(ctx, t))
}

type backupDeleteInput struct {
	Target string `path:"ref" minLength:"1" maxLength:"63"`
	ID     string `path:"id" minLength:"32" maxLength:"32" doc:"identifier of the backup"`
	Newest bool   `query:"newest" doc:"delete the backup even if it is the newest of its machine at this target"`
}

func (s *Server) deleteBackup(ctx context.Context, in *backupDeleteInput) (*done, error) {
	_, t, err := s.backupTarget(ctx, in.Target)
	if err != nil {
		return nil, err
	}
	return finished(s.Service.DeleteBackup(ctx, actorOf(ctx), t, in.ID, in.Newest))
}

type backupsInput struct {
	Machine string `query:"machine" maxLength:"63" doc:"name or identifier of a machine; absent: all"`
	Target  string `query:"target" maxLength:"63" doc:"name or identifier of a backup target; absent: all"`
}

func (s *Server) listBackups(ctx context.Context, in *backupsInput) (*out[schema.Backups], error) {
	return answer(s.Service.ListBackups(ctx, in.Machine, in.Target))
}

type backupInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Body schema.BackupSpec
}

func (s *Server) backupVM(ctx context.Context, in *backupInput) (*out[schema.Task], error) {
	id, err := s.vmID(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(s.Service.BackupVM(ctx, actorOf(ctx), id, in.Body.Target))
}

type backupRevertInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Name string `path:"name" minLength:"1" maxLength:"63" doc:"name of the snapshot in the backup, or identifier of the backup"`
	Body schema.BackupRevertSpec
}

func (s *Server) revertToBackup(ctx context.Context, in *backupRevertInput) (*out[schema.Task], error) {
	keep, err := keptName(in.Body.RevertSpec)
	if err != nil {
		return nil, err
	}
	id, err := s.vmID(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(s.Service.RevertToBackup(ctx, actorOf(ctx), in.Body.Target, VMRevert{
		VM: id, Snapshot: in.Name, Keep: keep, Stop: in.Body.Stop, Start: in.Body.Start,
	}))
}

type backupRestoreInput struct {
	Body schema.BackupRestore
}

func (s *Server) restoreBackup(ctx context.Context, in *backupRestoreInput) (*out[schema.Task], error) {
	if err := model.ValidateName("machine", in.Body.Name); err != nil {
		return nil, err
	}
	return answer(s.Service.RestoreBackup(ctx, actorOf(ctx), in.Body))
}
