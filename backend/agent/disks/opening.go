package disks

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

const (
	// levelOpenings is the cluster's level from which the record has openings. All nodes can then open a
	// disk with versions in two places.
	levelOpenings = 2
	// openingEvery is how often an open disk is claimed again.
	openingEvery = 24 * time.Hour
	// lastOpening is how long a daemon tries to claim its disks once more before it ends.
	lastOpening = time.Second
)

// openClaimed opens a claimed disk. When it returns, the disk and the record both name the claim. This distinguishes
// the disk from older copies of it.
func (a *Agent) openClaimed(ctx context.Context, rec model.Disk, at location) (*disk.Disk, error) {
	d, err := a.openAt(ctx, at)
	if err != nil {
		return nil, err
	}
	if err := a.noteOpening(ctx, d, rec); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// noteOpening stores the claim of an open disk, first on the disk and then in the record. So after any interruption,
// an opening in the record is on the disk too.
func (a *Agent) noteOpening(ctx context.Context, d *disk.Disk, rec model.Disk) error {
	if rec.Claimed == 0 {
		return nil // some node of the cluster does not support openings yet
	}
	o := disk.Opening{Node: a.Self, Claimed: rec.Claimed, Known: rec.Claimed}
	if err := d.SetOpening(ctx, o); err != nil {
		return err
	}
	_, err := a.Meta.Apply(ctx, model.System, command.DiskOpened{Disk: rec.ID, Node: a.Self, Claims: rec.Claims})
	return err
}

// renewOpening claims an open disk once more. All copies of the disk that were made before can then be recognized as
// older.
func (a *Agent) renewOpening(ctx context.Context, d *disk.Disk, rec model.Disk) error {
	mine, err := command.Apply(ctx, a.Meta, model.System, command.DiskFound{
		Disk: rec.ID, Node: a.Self, Claims: rec.Claims, Path: rec.Path, Journal: rec.Journal, Opened: rec.Opened,
	})
	if err == nil {
		err = a.noteOpening(ctx, d, mine)
	}
	if err != nil {
		return fmt.Errorf("claim open disk %s: %w", rec.ID, err)
	}
	a.open.noteClaim(rec.ID)
	return nil
}

// renewOpenings claims the open disks that have an old opening in the record, or none. It also informs all open disks
// up to which index this node has the record.
func (a *Agent) renewOpenings(ctx context.Context, view *state.View) error {
	if view.Level() < levelOpenings {
		return nil
	}
	var errs []error
	for id, d := range a.open.all() {
		d.Know(view.Index())
		errs = append(errs, a.calls.do("claim "+id.String(), closeMost, func() error {
			if err := d.AllowSplit(ctx); err != nil {
				return err
			}
			rec, err := view.Disk(id)
			if err == nil && rec.Node == a.Self && (rec.Opened == 0 || a.open.claimDue(id)) {
				return a.renewOpening(ctx, d, rec)
			}
			return nil
		}))
	}
	return errors.Join(errs...)
}

// Close closes the disks when the daemon ends. If the cluster can be reached, it claims them once more, so that
// copies that were made while the disks were open can be recognized as older.
func (a *Agent) Close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastOpening)
	defer cancel()
	var wait sync.WaitGroup
	var mu sync.Mutex
	var errs []error
	view := a.Meta.Local()
	for id, d := range a.open.all() {
		wait.Go(func() {
			a.cfg.Server.Remove(id)
			rec, err := view.Disk(id)
			if err == nil && rec.Node == a.Self && rec.Opened != 0 && a.Meta.Lease().Valid() {
				err := a.calls.do("claim "+id.String(), 2*lastOpening, func() error { return a.renewOpening(ctx, d, rec) })
				if err != nil {
					a.Log.Debug("disk is closed without a new claim", "disk", id, "err", err)
				}
			}
			if err := a.close(d); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, fmt.Errorf("close disk %s: %w", id, err))
			}
		})
	}
	wait.Wait()
	return errors.Join(errs...)
}
