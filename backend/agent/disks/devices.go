package disks

import (
	"context"
	"errors"
	"fmt"

	"drystone.example/drystone/backend/block/device"
	"drystone.example/drystone/backend/model"
)

// addDevice makes a disk of a whole block device and puts it into the pool.
func (a *Agent) addDevice(ctx context.Context, by model.Actor, n NewDisk) (model.Disk, error) {
	if n.Size > 0 || n.Sparse {
		return model.Disk{}, model.Errorf(model.Invalid,
			"the size of a block device cannot be chosen; leave the size out")
	}
	dev, err := device.Look(n.Path)
	if err != nil {
		return model.Disk{}, err
	}
	// A disk in the record is never wiped, in service or not: it may have the last copy of some data. This node's
	// record may be old, so the record is read linearizably.
	view, err := a.Meta.View(ctx)
	if err != nil {
		return model.Disk{}, err
	}
	if rec, err := view.Disk(dev.Disk.Disk); err == nil && dev.Disk.Cluster == a.Cluster {
		return model.Disk{}, model.Errorf(model.Conflict, "%s holds disk %s, which is in the pool already", dev.Path, rec.ID)
	}
	d, err := device.Create(ctx, dev, device.Options{
		Options: a.diskOptions(), Mounts: a.cfg.Mounts, Wipe: n.Wipe,
	})
	if err != nil {
		return model.Disk{}, fmt.Errorf("make disk: %w", err)
	}
	a.free.added.Add(1)
	rec, kept, err := a.adopt(ctx, by, d, dev.Path, true)
	if !kept {
		err = errors.Join(err, device.Erase(context.WithoutCancel(ctx), dev))
	}
	return rec, err
}
