package disks

import (
	"context"
	"sync"
	"time"

	"drystone.example/drystone/backend/block/device"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/model"
)

// The calls for work on disks, which only the disk's node can do. The node that received the request has checked the
// permission.
const (
	callAddDisk = "disk.add"
	callFree    = "disk.free"
)

type addDiskCall struct {
	Actor model.Actor `json:"actor"`
	NewDisk
}

// AddOn adds a disk on any node.
func (a *Agent) AddOn(ctx context.Context, by model.Actor, node model.NodeID, n NewDisk) (model.Disk, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	var out model.Disk
	err := a.Wire.Call(ctx, node, callAddDisk, addDiskCall{by, n}, &out)
	return out, err
}

func (a *Agent) handleAdd(ctx context.Context, _ model.NodeID, c addDiskCall) (model.Disk, error) {
	return a.Add(ctx, c.Actor, c.NewDisk)
}

// Free asks every node that is up for the devices that could become disks. A node that does not
// answer within a few seconds is left out.
func (a *Agent) Free(ctx context.Context) map[model.NodeID][]model.FreeDisk {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out := map[model.NodeID][]model.FreeDisk{}
	var mu sync.Mutex
	var wait sync.WaitGroup
	for _, n := range a.Meta.Local().Nodes() {
		if n.ID != a.Self && !a.Up(n.ID) {
			continue
		}
		wait.Go(func() {
			var found []model.FreeDisk
			if err := a.Wire.Call(ctx, n.ID, callFree, struct{}{}, &found); err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[n.ID] = found
		})
	}
	wait.Wait()
	return out
}

func (a *Agent) handleFree(ctx context.Context, _ model.NodeID, _ wire.None) ([]model.FreeDisk, error) {
	return a.free.list(ctx, device.Free)
}
