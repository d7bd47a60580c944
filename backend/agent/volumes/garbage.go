package volumes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// How often a node looks for data that the record no longer names: soon after a change of the record, and once an
// hour in case it missed a change.
const (
	garbageSoon  = 5 * time.Second
	garbageEvery = time.Hour
	garbageRetry = 30 * time.Second // while the holder of a volume does not have its newest record
)

// collectGarbage frees data on this node's disks: the data of deleted volumes, and columns of which the disk is no
// longer a member. It reports whether some data cannot be freed yet because a holder has an older record.
//
// Invariant: data is freed only if the record does not name it, and no holder with an older record may still read it.
// First the disk lists its data, with the number of its promises for each volume. Then the record is read,
// linearizably. Data that this record does not name is freed, unless the disk has made a promise since the list. A
// disk that becomes a member after that read makes a promise before anything is written to it. In the record this
// member has the cutoff zero, so it is filled completely, and the loss of its older data costs only time.
//
// Data that a clone needs from its origin stays while the record names the origin. After that the clone's disks know
// which of the data they need. The holder is asked for its record after the record was read. It ignores answers that
// still arrive from a disk that is no longer a member (volume.readFrom).
//
// A disk that does not answer does not hold up the others.
func (a *Agent) collectGarbage(ctx context.Context) (waits bool, err error) {
	var mu sync.Mutex // guards the results
	var errs []error
	a.disks.Each("free data", func(d *disk.Disk) {
		w, err := a.collectGarbageOn(ctx, d)
		mu.Lock()
		defer mu.Unlock()
		waits, errs = waits || w, append(errs, err)
	})
	mu.Lock()
	defer mu.Unlock()
	return waits, errors.Join(errs...)
}

// collectGarbageOn is collectGarbage for one disk.
func (a *Agent) collectGarbageOn(ctx context.Context, d *disk.Disk) (waits bool, err error) {
	held, err := d.Held(ctx)
	if err != nil {
		return false, fmt.Errorf("list the volumes on disk %s: %w", d.ID(), err)
	}
	if len(held) == 0 {
		return false, nil
	}
	view, err := a.Meta.View(ctx)
	if err != nil {
		return false, err
	}
	var errs []error
	var usage map[model.NodeID]local.Report
	for _, h := range held {
		if view.Pinned(h.Volume, d.ID()) {
			continue
		}
		rec, err := view.SharedVolume(h.Volume)
		if err == nil && rec.Holder != 0 && usage == nil {
			usage = a.Reports(ctx)
		}
		switch {
		case view.VolumeDeleted(h.Volume):
			if err = d.DropVolume(ctx, h.Volume); err != nil {
				err = fmt.Errorf("free volume %s on disk %s: %w", h.Volume, d.ID(), err)
			}
		case err != nil: // the volume neither exists nor was deleted: that is unexpected, so its data stays
			err = fmt.Errorf("look up volume %s on disk %s: %w", h.Volume, d.ID(), err)
		case isMember(rec, h, d.ID()):
		case !knowsRecord(rec, usage):
			waits = true
		default:
			err = freeColumn(ctx, d, h)
		}
		errs = append(errs, err)
	}
	return waits, errors.Join(errs...)
}

// isMember reports whether a record has a disk as a member of the column that the disk holds.
func isMember(rec model.Volume, h disk.Held, id model.DiskID) bool {
	if int(h.Column) >= len(rec.Columns) {
		return false
	}
	_, member := rec.Columns[h.Column].Member(id)
	return member
}

// knowsRecord reports whether the holder of a volume, if there is one, knows this record.
func knowsRecord(rec model.Volume, usage map[model.NodeID]local.Report) bool {
	h := usage[rec.Holder].Holds[rec.ID]
	return rec.Holder == 0 || h.Generation == rec.Generation && h.Revision >= rec.Revision
}

// freeColumn frees a column on a disk, unless the disk has made a promise for the volume since the list.
func freeColumn(ctx context.Context, d *disk.Disk, h disk.Held) error {
	err := d.Drop(ctx, h.Volume, h.Column, h.Promises)
	if err != nil && model.CodeOf(err) != model.Conflict {
		return fmt.Errorf("free column %d of volume %s on disk %s: %w", h.Column, h.Volume, d.ID(), err)
	}
	return nil
}

// runGarbageCollection runs collectGarbage when records of volumes have changed, until ctx ends.
func (a *Agent) runGarbageCollection(ctx context.Context) {
	for {
		view := a.Meta.Local()
		waits, err := a.collectGarbage(ctx)
		if err != nil && ctx.Err() == nil && model.CodeOf(err) != model.Unavailable {
			a.Log.Warn("space was not freed", "err", err)
		}
		most := garbageEvery
		if waits {
			most = garbageRetry
		}
		if !a.AwaitChange(ctx, view, state.Volumes, garbageSoon, most) {
			return
		}
	}
}
