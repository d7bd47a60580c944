package backup

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent"
	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/schedule"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/depot"
	"drystone.example/drystone/backend/protection/outbox"
)

const (
	machinesOnce = 2 // machines that a node backs up to one target at the same time
	firstsOnce   = 1 // at most this many of them have no backup yet
	writesMost   = 4 // backups written at the same time, with those that users start; each needs up to 80 MiB of memory
	lookEvery    = 5 * time.Second
	cleanEvery   = time.Hour // how often Clean is called; Clean does nothing if its last run is less than a day old
)

// Kind is the kind of the tasks that make a backup.
const Kind = "vm.backup"

// Config has the dependencies of a Maker.
type Config struct {
	Self    model.NodeID
	Meta    *meta.Record
	Agent   *agent.Agent
	Up      func(model.NodeID) bool // reports whether a node seems to be up; it may be wrong
	Open    func(context.Context, model.BackupTarget) (*depot.Depot, error)
	Scratch string // a folder for boot files during a transfer
	Log     *slog.Logger
}

// A Maker makes backups.
type Maker struct {
	Config

	turns chan struct{} // slots for backups that are being written

	mu      sync.Mutex                             // guards the fields below; no code blocks while it holds mu
	queues  map[model.BackupTargetID]*outbox.Queue // one for each target, because a target may not answer
	cleaned map[model.BackupTargetID]time.Time
}

// New makes a Maker. It follows schedules only while Run runs.
func New(c Config) *Maker {
	return &Maker{
		Config: c, turns: make(chan struct{}, writesMost),
		queues: map[model.BackupTargetID]*outbox.Queue{}, cleaned: map[model.BackupTargetID]time.Time{},
	}
}

// queue returns the queue of a target.
func (m *Maker) queue(at model.BackupTargetID) *outbox.Queue {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.queues[at] == nil {
		m.queues[at] = outbox.New(machinesOnce, firstsOnce)
	}
	return m.queues[at]
}

// Run makes backups of scheduled snapshots and verifies the targets, until ctx ends.
func (m *Maker) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { m.runVerifications(ctx) })
	for {
		for _, p := range m.due(m.Meta.Local()) {
			work.Go(func() {
				err := m.follow(ctx, p)
				m.ended(ctx, p, err)
			})
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(lookEvery):
		}
	}
}

// due returns the machines to back up now, those that have waited longest first. It enters them in the queue, and the
// caller must call ended for each.
func (m *Maker) due(view *state.View) (list []model.Protection) {
	for _, p := range view.Protections() {
		vm, err := view.VM(p.VM)
		if err != nil || p.Backups.Target == 0 || !outbox.Mine(view, vm, m.Self, m.Up) {
			continue
		}
		if newest, found := outbox.Newest(view, vm, true); found && newest.ID() != p.Backups.Sent {
			list = append(list, p)
		}
	}
	served := func(p model.Protection) time.Time { return m.queue(p.Backups.Target).Served(p.VM, p.Backups.SentOf) }
	slices.SortStableFunc(list, func(a, b model.Protection) int { return served(a).Compare(served(b)) })
	return slices.DeleteFunc(list, func(p model.Protection) bool { return !m.queue(p.Backups.Target).Begin(p.VM, p.Backups.Sent == 0) })
}

func (m *Maker) ended(ctx context.Context, p model.Protection, err error) {
	failed := err != nil && ctx.Err() == nil
	if failed {
		why := local.Sentence(err)
		if now, gone := m.Meta.Local().Protection(p.VM); gone == nil && now.Backups.Problem != why {
			m.Log.Warn("backup failed and will be tried again", "vm", p.VM, "target", p.Backups.Target, "err", err)
			m.note(ctx, command.ProtectionNote{VM: p.VM, Backup: p.Backups.Target, Problem: why})
		}
	}
	m.queue(p.Backups.Target).End(p.VM, p.Backups.Sent == 0, failed)
}

func (m *Maker) note(ctx context.Context, n command.ProtectionNote) {
	if _, err := m.Meta.Apply(ctx, model.System, n); err != nil {
		m.Log.Debug("result of a backup was not recorded", "vm", n.VM, "err", err)
	}
}

// follow backs up the newest scheduled snapshot of a machine. Then it deletes the backups that the machine's
// schedule does not keep.
func (m *Maker) follow(ctx context.Context, p model.Protection) (err error) {
	view, err := m.Meta.View(ctx)
	if err != nil {
		return err
	}
	target, err := view.BackupTarget(p.Backups.Target)
	if err != nil {
		return err
	}
	vm, err := view.VM(p.VM)
	if err != nil {
		return err
	}
	newest, found := outbox.Newest(view, vm, true)
	if !found {
		return nil
	}
	note := command.ProtectionNote{VM: vm.ID, Backup: target.ID}
	sending := note
	if sending.Sending = newest.ID(); p.Backups.Sending != sending.Sending {
		if _, err := m.Meta.Apply(ctx, model.System, sending); err != nil {
			return err
		}
	}
	ctx, work := m.Agent.Tasks.Begin(ctx, "", Kind, vm.Name)
	defer func() { work.End(err) }()
	d, err := m.Open(ctx, target)
	if err != nil {
		return err
	}
	defer d.Close() //nolint:errcheck // all data is durable already
	if _, err := m.Write(ctx, target.ID, d, view, vm, newest, newest.Name, work.Progress); err != nil {
		return err
	}
	note.Sent = newest.ID()
	if _, err := m.Meta.Apply(ctx, model.System, note); err != nil {
		return err
	}
	m.tidy(ctx, d, view, p)
	return nil
}

// tidy deletes the backups of a machine that its schedule does not keep, and cleans the target. A failure is
// only logged, because the next backup tries again.
func (m *Maker) tidy(ctx context.Context, d *depot.Depot, view *state.View, p model.Protection) {
	rec, err := view.Schedule(p.Schedule)
	if err == nil {
		var s *schedule.Schedule
		if s, err = schedule.Parse(rec); err == nil {
			err = d.Expire(ctx, p.VM, s.Drop)
		}
	}
	if err != nil {
		m.Log.Warn("old backups were not deleted", "vm", p.VM, "err", err)
	}
	m.mu.Lock()
	due := time.Since(m.cleaned[p.Backups.Target]) > cleanEvery
	if due {
		m.cleaned[p.Backups.Target] = time.Now()
	}
	m.mu.Unlock()
	if !due {
		return
	}
	cleaned, err := d.Clean(ctx)
	m.reportLost(ctx, p.Backups.Target, cleaned.Missing)
	if err != nil {
		m.Log.Warn("backup target was not cleaned", "target", p.Backups.Target, "err", err)
	} else if cleaned.Deleted > 0 {
		m.Log.Info("backup target was cleaned", "target", p.Backups.Target, "deleted", cleaned.Deleted)
	}
}
