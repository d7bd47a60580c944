package client

import (
	"context"
	"net/http"
	"net/url"

	"drystone.example/drystone/backend/api/schema"
)

// BackupTargets lists the backup targets.
func (c *Client) BackupTargets(ctx context.Context) (schema.List[schema.BackupTarget], error) {
	return get[schema.List[schema.BackupTarget]](ctx, c, "/backup-targets")
}

// BackupTarget returns a backup target.
func (c *Client) BackupTarget(ctx context.Context, ref string) (schema.BackupTarget, error) {
	return get[schema.BackupTarget](ctx, c, joinPath("backup-targets", ref))
}

// AddBackupTarget adds a place for backups.
func (c *Client) AddBackupTarget(ctx context.Context, spec schema.BackupTargetSpec) (schema.NewBackupTarget, error) {
	return post[schema.NewBackupTarget](ctx, c, "/backup-targets", spec)
}

// ChangeBackupTarget changes the settings or the access key of a backup target.
func (c *Client) ChangeBackupTarget(ctx context.Context, ref string, change schema.BackupTargetChange) (out schema.BackupTarget, err error) {
	return out, c.call(ctx, http.MethodPatch, joinPath("backup-targets", ref), change, &out)
}

// DeleteBackupTarget removes a backup target. The backups there stay.
func (c *Client) DeleteBackupTarget(ctx context.Context, ref string) error {
	return c.remove(ctx, joinPath("backup-targets", ref))
}

// VerifyBackupTarget begins to read and compare all backups at a target.
func (c *Client) VerifyBackupTarget(ctx context.Context, ref string) (schema.Task, error) {
	return post[schema.Task](ctx, c, joinPath("backup-targets", ref, "verify"), nil)
}

// BackupUsage measures the space used at a backup target.
func (c *Client) BackupUsage(ctx context.Context, ref string) (schema.BackupUsage, error) {
	return get[schema.BackupUsage](ctx, c, joinPath("backup-targets", ref, "usage"))
}

// DeleteBackup deletes a backup; the newest of its machine at the target only with newest.
func (c *Client) DeleteBackup(ctx context.Context, target, id string, newest bool) error {
	path := joinPath("backup-targets", target, "backups", id)
	if newest {
		path += "?newest=true"
	}
	return c.remove(ctx, path)
}

// Backups lists the backups of a machine at a target. An empty machine or target stands for all.
func (c *Client) Backups(ctx context.Context, machine, target string) (schema.Backups, error) {
	return get[schema.Backups](ctx, c, "/backups?"+url.Values{"machine": {machine}, "target": {target}}.Encode())
}

// BackupVM begins a backup of a machine in its present state.
func (c *Client) BackupVM(ctx context.Context, ref string, spec schema.BackupSpec) (schema.Task, error) {
	return post[schema.Task](ctx, c, joinPath("vms", ref, "backups"), spec)
}

// RevertToBackup begins to revert a machine to a backup. name is the backup's snapshot or its identifier.
func (c *Client) RevertToBackup(ctx context.Context, vm, name string, spec schema.BackupRevertSpec) (schema.Task, error) {
	return post[schema.Task](ctx, c, joinPath("vms", vm, "backups", name, "revert"), spec)
}

// RestoreBackup begins to create a machine from a backup.
func (c *Client) RestoreBackup(ctx context.Context, spec schema.BackupRestore) (schema.Task, error) {
	return post[schema.Task](ctx, c, "/backups/restore", spec)
}
