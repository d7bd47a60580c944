package placement

import (
	"math"

	"drystone.example/drystone/backend/model"
)

// RoomForNew returns an error if no new volumes, clones, images or snapshots may be made on a pool. No other code
// decides this. From model.FullNoNew percent on, the present data needs the rest of the pool. If one disk no longer
// accepts new data (model.FullCritical), guests can still overwrite their data there. After a snapshot they would have
// to wait, because overwriting then needs new space. Disks that are away do not count. The error has the code
// model.NoSpace.
func RoomForNew(disks []Disk) error {
	if err := RoomToKeep(disks); err != nil {
		return err
	}
	var size, free model.Bytes
	for _, d := range disks {
		if d.Up {
			size, free = size+d.Size, free+d.Free
		}
	}
	if more := missing(size, free, model.FullNoNew); more > 0 {
		return model.Errorf(model.NoSpace, "the pool is %d %% full, and from %d %% on new volumes and snapshots are refused: "+
			"%d MiB more must be free; add disks, or delete volumes or snapshots", Full(size-free, size), model.FullNoNew, more)
	}
	return nil
}

// RoomToKeep returns an error if a pool has no room for a clone that keeps present data, such as the data of a failover
// that is undone. Such a clone takes no space at first. It is possible until a disk takes no new data. The error has the
// code model.NoSpace.
func RoomToKeep(disks []Disk) error {
	for _, d := range disks {
		if !d.Up {
			continue
		}
		if more := missing(d.Size, d.Free, model.FullCritical); more > 0 {
			return model.Errorf(model.NoSpace, "disk %s is %d %% full and takes no new data, so new volumes and snapshots are refused: "+
				"%d MiB more must be free on it; add disks, or delete volumes or snapshots", d.ID, Full(d.Size-d.Free, d.Size), more)
		}
	}
	return nil
}

// RoomFor returns an error if a pool has no room for an amount of data, with all its copies. The error has
// the code model.NoSpace.
func RoomFor(disks []Disk, data model.Bytes) error {
	var room model.Bytes
	for _, d := range disks {
		if d.Up {
			room += max(0, d.Free-d.Size*(100-model.FullCritical)/100)
		}
	}
	if data <= room {
		return nil
	}
	return model.Errorf(model.NoSpace, "this needs %d MiB with all its copies, and the pool has room for %d MiB; "+
		"add disks, or delete volumes or snapshots", data>>20, room>>20)
}

// Full returns the used share in percent, rounded. Rounding matters for a full disk: it may have a little
// space left that is too small for the last refused write. Size must not be zero.
func Full(used, size model.Bytes) int { return int(math.Round(100 * float64(used) / float64(size))) }

// missing returns how many MiB more must be free to get below a limit in percent, rounded up; zero: none.
func missing(size, free model.Bytes, limit int) int64 {
	if size <= 0 || Full(size-free, size) < limit {
		return 0
	}
	want := size - model.Bytes(float64(size)*(float64(limit)-0.5)/100)
	return int64(max(want-free, 0)>>20) + 1
}
