package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/guests"
	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/depot"
	"drystone.example/drystone/backend/protection/outbox"
)

// The kinds of the tasks that verify a backup target, and that restore a machine from a backup.
const (
	VerifyKind  = "backup.verify"
	RestoreKind = "vm.restore"
)

const (
	verifyLook = 10 * time.Minute // how often a node looks whether a verification is due
	// verifyPause is the shortest time between two verifications of a target that a node begins by itself. The last one may
	// have failed, a user may have cancelled it, or a clock may be wrong.
	verifyPause = 12 * time.Hour
)

// verifications are those that a node has begun by itself.
type verifications struct {
	work  sync.WaitGroup
	ended sync.Map // model.BackupTargetID → time.Time of the last one; zero while it runs
}

// runVerifications verifies backup targets when that is due, until ctx ends.
func (m *Maker) runVerifications(ctx context.Context) {
	var v verifications
	defer v.work.Wait()
	local.Every(ctx, verifyLook, func(now time.Time) { m.beginVerifications(ctx, &v, now) })
}

// beginVerifications begins the verifications that are due. Targets do not wait for each other.
func (m *Maker) beginVerifications(ctx context.Context, v *verifications, now time.Time) {
	for _, t := range m.dueVerifications(ctx, now) {
		last, _ := v.ended.Load(t.ID)
		if ended, is := last.(time.Time); is && (ended.IsZero() || time.Since(ended) < verifyPause) {
			continue
		}
		v.ended.Store(t.ID, time.Time{})
		v.work.Go(func() {
			ctx, task := m.Agent.Tasks.Begin(ctx, "", VerifyKind, t.Name)
			task.End(m.Verify(ctx, model.System, t, task.Progress))
			v.ended.Store(t.ID, time.Now())
		})
	}
}

// dueVerifications returns the targets that this node should verify now. None is due while a machine is restored, which
// needs the line more, nor while any node verifies it.
func (m *Maker) dueVerifications(ctx context.Context, now time.Time) []model.BackupTarget {
	view := m.Meta.Local()
	due := slices.DeleteFunc(view.BackupTargets(), func(t model.BackupTarget) bool {
		next := t.NextVerification(now)
		return next.IsZero() || next.After(now) || outbox.Chosen(view, uint64(t.ID), m.Up) != m.Self
	})
	if len(due) == 0 {
		return nil
	}
	for node, report := range m.Agent.Reports(ctx) {
		for _, task := range report.Tasks {
			if task.Running && m.Up(node) {
				due = slices.DeleteFunc(due, func(t model.BackupTarget) bool {
					return task.Kind == RestoreKind || task.Kind == guests.RevertKind || task.Kind == VerifyKind && task.Object == t.Name
				})
			}
		}
	}
	return due
}

// Verify reads all data at a backup target, and records the result. Its error names the damaged backups.
func (m *Maker) Verify(ctx context.Context, by model.Actor, t model.BackupTarget, progress func(done, total model.Bytes)) error {
	d, err := m.Open(ctx, t)
	if err != nil {
		return err
	}
	defer d.Close() //nolint:errcheck // only marks were written
	findings, err := d.Verify(ctx, progress)
	if err != nil {
		return err
	}
	found := command.BackupVerified{Target: t.ID}
	damage := damages(findings)
	if damage != nil {
		found.Damage = local.Sentence(damage)
	}
	for _, f := range findings {
		m.Log.Warn("object of a backup target is damaged", "target", t.Name, "object", f.Object, "missing", f.Missing, "backups", len(f.Backups))
	}
	_, err = m.Meta.Apply(ctx, by, found)
	return errors.Join(damage, err)
}

// damages returns an error that names the damaged backups, or nil.
func damages(findings []depot.Finding) error {
	const most = 20
	if len(findings) == 0 {
		return nil
	}
	var names []string
	for _, f := range findings {
		for _, h := range f.Backups {
			name := cmp.Or(h.Name, h.VM.String()) + "@" + cmp.Or(h.Snapshot, h.ID.String())
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	what := fmt.Sprintf("damaged or missing objects: %d, the first is %s", len(findings), findings[0].Object)
	if len(names) == 0 {
		return model.Errorf(model.Corrupt, "%s; no backup needs them", what)
	}
	more := ""
	if len(names) > most {
		more = fmt.Sprintf(" and %d more", len(names)-most)
		names = names[:most]
	}
	return model.Errorf(model.Corrupt, "%s; these backups cannot be restored whole: %s%s", what, strings.Join(names, ", "), more)
}
