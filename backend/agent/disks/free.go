package disks

import (
	"context"
	"sync/atomic"
	"time"

	"drystone.example/drystone/backend/model"
)

// freeFor is how long the list of free devices is used again.
const freeFor = 5 * time.Second

// freeDevices lists the devices of this node that could become disks. To examine them, the node opens each one. So there is
// one examination at a time, whose result all requests of the next seconds get.
type freeDevices struct {
	turn  chan struct{} // held by the request that reads or changes the fields below
	found []model.FreeDisk
	until time.Time
	after int64 // value of added when the devices were examined

	added atomic.Int64 // disks that were added to the pool
}

func newFreeDevices() freeDevices { return freeDevices{turn: make(chan struct{}, 1)} }

func (f *freeDevices) list(ctx context.Context, examine func(context.Context) []model.FreeDisk) ([]model.FreeDisk, error) {
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	added := f.added.Load()
	if added == f.after && time.Now().Before(f.until) {
		return f.found, nil
	}
	found := examine(ctx)
	if ctx.Err() == nil { // otherwise devices may be missing
		f.found, f.after, f.until = found, added, time.Now().Add(freeFor)
	}
	return found, nil
}
