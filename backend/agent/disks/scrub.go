package disks

import (
	"context"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// Each node scrubs its disks once a week: it reads all their data and compares it with the checksums. A damaged page
// is reported to the holder of its volume. Only the holder can replace the page without a conflict with a write. If
// the volume has no holder, this node holds it for maintenance meanwhile.

const (
	scrubKind = "disk.scrub" // kind of the task

	scrubEvery = 7 * 24 * time.Hour
	// scrubSpread is the time over which the scrubs of disks that were added together are spread.
	scrubSpread = 24 * time.Hour
	// A node looks for disks to scrub ScrubFirst after its start, because a pass may have been interrupted, and every
	// ScrubLook after that.
	ScrubFirst = 5 * time.Minute
	ScrubLook  = time.Hour
	// scrubRetry is the pause after a cancelled or failed pass.
	scrubRetry = 24 * time.Hour
)

const callScrub = "disk.scrub"

// Repairs repairs the damaged pages that one pass over a disk finds.
type Repairs interface {
	// Repair asks the holder of a volume to rewrite a damaged page. The error has the code model.Corrupt if no good
	// copy is left.
	Repair(ctx context.Context, disk model.DiskID, at disk.ScrubPoint) error
	// Rest is called every second. It releases a volume that was not used for a while.
	Rest(now time.Time)
	End()
}

// scrubPauses remembers the pauses of disks after a failed pass.
type scrubPauses struct {
	mu   sync.Mutex // guards rest; nothing blocks under it
	rest map[model.DiskID]time.Time
}

func (s *scrubPauses) put(id model.DiskID, until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rest == nil {
		s.rest = map[model.DiskID]time.Time{}
	}
	s.rest[id] = until
}

func (s *scrubPauses) isPaused(id model.DiskID, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Before(s.rest[id])
}

// scrubDue reports whether a pass over a disk should begin or continue.
func scrubDue(rec model.Disk, u model.DiskUsage, now time.Time) bool {
	switch {
	case u.Scrub.Running:
		return false
	case !u.Scrub.Began.IsZero():
		return true
	}
	last := rec.Added
	if u.Scrubbed.After(last) || last.After(now) && !u.Scrubbed.IsZero() {
		last = u.Scrubbed
	}
	spread := time.Duration(uint64(rec.ID) % uint64(scrubSpread))
	return now.Sub(last).Abs() >= scrubEvery-spread // if a clock was ahead, the difference counts
}

// runScrubs begins the passes that are due until ctx ends.
func (a *Agent) runScrubs(ctx context.Context) {
	for wait := ScrubFirst; ; wait = ScrubLook {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		now := time.Now()
		for id, d := range a.open.all() {
			rec, err := a.Meta.Local().Disk(id)
			if err != nil || a.scrubPauses.isPaused(id, now) || !scrubDue(rec, d.Usage(), now) {
				continue
			}
			if _, err := a.beginScrub(d, ""); err != nil {
				a.Log.Debug("disk was not scrubbed", "disk", id, "err", err)
			}
		}
	}
}

// beginScrub begins a pass over a disk of this node, as a task.
func (a *Agent) beginScrub(d *disk.Disk, actor string) (local.Task, error) {
	if d.Usage().Scrub.Running {
		return local.Task{}, model.Errorf(model.Conflict, "disk %s is being scrubbed already", d.ID())
	}
	ctx, w := a.Tasks.Begin(a.Ctx, actor, scrubKind, d.ID().String())
	task := w.Task()
	a.Work.Go(func() { w.End(a.scrubDisk(ctx, d, w)) })
	return task, nil
}

// scrubDisk makes a pass, or continues an interrupted one. Its error is meant for users: the pass did not end, or
// damage is left.
func (a *Agent) scrubDisk(ctx context.Context, d *disk.Disk, w *local.Work) error {
	var lost, left int
	repairs := a.cfg.Repairs()
	defer repairs.End()
	var progress sync.WaitGroup
	ended := make(chan struct{})
	progress.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				s := d.Usage().Scrub
				w.Progress(s.Done, s.Total)
				repairs.Rest(time.Now())
			case <-ended:
				return
			}
		}
	})
	err := d.Scrub(ctx, func(ctx context.Context, at disk.ScrubPoint) {
		err := repairs.Repair(ctx, d.ID(), at)
		switch {
		case err == nil || ctx.Err() != nil:
			return
		case model.CodeOf(err) == model.Corrupt:
			lost++
			a.Log.Error("data lost: no good copy", "disk", d.ID(), "volume", at.Volume, "column", at.Column, "page", at.Page, "err", err)
		default:
			left++
			a.Log.Warn("damaged page not repaired", "disk", d.ID(), "volume", at.Volume, "column", at.Column, "page", at.Page, "err", err)
		}
	})
	close(ended)
	progress.Wait()
	switch {
	case err != nil:
		if a.Ctx.Err() == nil {
			a.scrubPauses.put(d.ID(), time.Now().Add(scrubRetry))
		}
		return err
	case lost > 0:
		return model.Errorf(model.Corrupt,
			"%d pages have no good copy any more, and reads of them fail; the log of the node names them", lost)
	case left > 0:
		return model.Errorf(model.Unavailable, "%d damaged pages could not be repaired yet; the node's log names them", left)
	}
	return nil
}

type scrubCall struct {
	Disk  model.DiskID `json:"disk"`
	Actor string       `json:"actor,omitempty"` // the user that asked for it
}

// Scrub begins a pass over a disk of any node, or continues an interrupted one, and returns its task. The error has
// the code model.Conflict if a pass is running already.
func (a *Agent) Scrub(ctx context.Context, by model.Actor, rec model.Disk) (local.Task, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var out local.Task
	err := a.Wire.Call(ctx, rec.Node, callScrub, scrubCall{rec.ID, by.Person()}, &out)
	return out, err
}

func (a *Agent) handleScrub(_ context.Context, _ model.NodeID, call scrubCall) (local.Task, error) {
	d, open := a.open.get(call.Disk)
	if !open {
		return local.Task{}, model.Errorf(model.Unavailable, "disk %s is not in service", call.Disk)
	}
	return a.beginScrub(d, call.Actor)
}
