package volumes

import (
	"context"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/disks"
	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/volume"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// Once a day the copies of each volume are compared without reading the data (see volume.Compare). The holder of the
// volume does that. If there is no holder, the node of the first active member that is up holds the volume for
// maintenance, and gives way to other users. The result is stored in the volume's record.

const (
	compareKind   = "volume.scrub" // name of the task's kind, and of the call
	compareEvery  = 24 * time.Hour
	compareSpread = 4 * time.Hour // spreads the comparisons of volumes that were created together
)

// comparisons has the volumes whose copies are being compared here.
type comparisons struct {
	mu  sync.Mutex // guards all; nothing blocks under it
	all map[model.VolumeID]bool
}

func (c *comparisons) begin(id model.VolumeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = map[model.VolumeID]bool{}
	}
	was := c.all[id]
	c.all[id] = true
	return !was
}

func (c *comparisons) end(id model.VolumeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.all, id)
}

// compareDue reports whether the copies of a volume should be compared again.
func compareDue(rec model.Volume, now time.Time) bool {
	last := rec.Scrub.Ended
	if last.IsZero() {
		last = rec.Created
	}
	spread := time.Duration(uint64(rec.ID) % uint64(compareSpread))
	return now.Sub(last).Abs() >= compareEvery-spread // if a clock was ahead, the difference counts
}

// runComparisons compares the volumes that are due, one after the other, until ctx ends.
func (a *Agent) runComparisons(ctx context.Context) {
	for wait := disks.ScrubFirst; ; wait = disks.ScrubLook {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		for _, rec := range a.Meta.Local().Volumes() {
			if ctx.Err() != nil || !compareDue(rec, time.Now()) || !a.isComparer(rec) || !a.comparing.begin(rec.ID) {
				continue
			}
			work, w := a.Tasks.Begin(ctx, "", compareKind, rec.Name)
			w.End(a.compareVolume(work, rec, w))
		}
	}
}

// isComparer reports whether this node has to compare the copies of a volume.
func (a *Agent) isComparer(rec model.Volume) bool {
	if rec.Holder != 0 {
		return rec.Holder == a.Self
	}
	view := a.Meta.Local()
	for _, c := range rec.Columns {
		for _, m := range c.Members {
			d, err := view.Disk(m.Disk)
			if err != nil || m.State != model.Active {
				continue
			}
			if d.Node == a.Self || a.Up(d.Node) {
				return d.Node == a.Self
			}
		}
	}
	return false
}

// compareVolume compares the copies of a volume. Its error is meant for users.
func (a *Agent) compareVolume(ctx context.Context, rec model.Volume, w *local.Work) error {
	defer a.comparing.end(rec.ID)
	found, err := a.compareAtHolder(ctx, rec, w)
	if err != nil {
		return err
	}
	return a.recordComparison(ctx, rec, found)
}

// recordComparison records the result of a comparison, and returns an error if the result needs attention.
func (a *Agent) recordComparison(ctx context.Context, rec model.Volume, found volume.Comparison) error {
	if _, err := a.Meta.Apply(ctx, model.System, command.VolumeScrubbed{Volume: rec.ID, Scrub: model.VolumeScrub{
		Compared: found.Compared, Skipped: found.Skipped, Different: found.Different, Diverged: found.Diverged,
	}}); err != nil {
		return err
	}
	switch {
	case found.Diverged > 0:
		return model.Errorf(model.Corrupt,
			"%d pages of volume %s have different copies of the same version, and the right one is unknown; see the node's log",
			found.Diverged, rec.Name)
	case found.Different > 0:
		return model.Errorf(model.Corrupt,
			"%d pages of volume %s had different copies, which should never happen; they are equal now; see the node's log",
			found.Different, rec.Name)
	case found.Skipped > 0:
		return model.Errorf(model.Unavailable,
			"only one copy of some parts of volume %s can be reached, so these parts were not compared", rec.Name)
	}
	return nil
}

// Compare begins to compare the copies of a volume on its holder, or on this node if there is no holder, and returns
// the task. The error has the code model.Conflict if a comparison is running already.
func (a *Agent) Compare(ctx context.Context, by model.Actor, rec model.Volume) (local.Task, error) {
	node := rec.Holder
	if node == 0 {
		node = a.Self
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var out local.Task
	err := a.Wire.Call(ctx, node, compareKind, scrubVolumeCall{rec.ID, by.Person()}, &out)
	return out, err
}

type scrubVolumeCall struct {
	Volume model.VolumeID `json:"volume"`
	Actor  string         `json:"actor,omitempty"` // the user that asked for it
}

func (a *Agent) handleCompare(ctx context.Context, _ model.NodeID, call scrubVolumeCall) (local.Task, error) {
	view, err := a.Meta.View(ctx)
	if err != nil {
		return local.Task{}, err
	}
	rec, err := view.Volume(call.Volume)
	switch {
	case err != nil:
		return local.Task{}, err
	case !a.comparing.begin(rec.ID):
		return local.Task{}, model.Errorf(model.Conflict, "the copies of volume %s are being compared already", rec.Name)
	}
	work, w := a.Tasks.Begin(a.Ctx, call.Actor, compareKind, rec.Name)
	task := w.Task()
	a.Work.Go(func() { w.End(a.compareVolume(work, rec, w)) })
	return task, nil
}
