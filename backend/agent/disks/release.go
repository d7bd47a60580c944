package disks

import (
	"context"
	"fmt"
	"slices"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// releaseForeign releases disks that were removed from the pool, or that belong to another node now. It does not
// change the data on them.
//
// Invariant: a disk is released only after a linearizable read of the record that does not give the disk
// to this node, with no disk being added meanwhile. A disk that is being added is remembered and served
// before it is in the record.
func (a *Agent) releaseForeign(ctx context.Context) error {
	left := func(view *state.View) func(model.DiskID) bool {
		return func(id model.DiskID) bool {
			rec, err := view.Disk(id)
			return model.CodeOf(err) == model.NotFound || err == nil && rec.Node != a.Self
		}
	}
	if !slices.ContainsFunc(a.open.known(), left(a.Meta.Local())) {
		return nil
	}
	if err := a.lockPaths(ctx); err != nil {
		return err
	}
	defer func() { <-a.pathsLock }()
	view, err := a.Meta.View(ctx)
	if err != nil {
		return err
	}
	for _, id := range a.open.known() {
		if !left(view)(id) {
			continue
		}
		if err := a.releaseDisk(id); err != nil {
			return fmt.Errorf("release disk %s: %w", id, err)
		}
	}
	return nil
}

// releaseDisk closes a disk and forgets its location. The caller holds a.pathsLock.
func (a *Agent) releaseDisk(id model.DiskID) error {
	path := a.open.pathOf(id)
	paths := slices.DeleteFunc(slices.Clone(a.cfg.Paths), func(p string) bool { return p == path })
	devices := slices.DeleteFunc(slices.Clone(a.cfg.Devices), func(d model.DiskID) bool { return d == id })
	if err := a.cfg.Save(paths, devices); err != nil {
		return fmt.Errorf("save the list of disks: %w", err)
	}
	a.cfg.Paths, a.cfg.Devices = paths, devices
	d, open := a.open.get(id)
	a.open.forget(id)
	a.Log.Info("disk has left this node", "disk", id, "path", path)
	if !open {
		return nil
	}
	return a.closeDisk(d)
}

// closeDisk stops serving a disk and closes it.
func (a *Agent) closeDisk(d *disk.Disk) error {
	a.cfg.Server.Remove(d.ID())
	if err := a.close(d); err != nil {
		return fmt.Errorf("close: %w", err)
	}
	return nil
}

// closeMost is how long others wait until a disk is closed. Before it closes, the disk writes the data that is only in its
// memory.
const closeMost = 20 * time.Second

// close closes a disk that is not served any more. It does not wait long for a device that does not answer. Then the
// disk's file stays locked until the device answers or the daemon ends.
func (a *Agent) close(d *disk.Disk) error {
	most := closeMost
	if a.silences.of(d.ID(), time.Now()).Lasts {
		most = time.Second
	}
	return a.calls.do("close "+d.ID().String(), most, d.Close)
}
