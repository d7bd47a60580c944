package disks

import (
	"context"
	"sync"
	"time"

	"drystone.example/drystone/backend/block/device"
	"drystone.example/drystone/backend/model"
)

// How often the devices report their health, and how soon a new device is asked for it.
const (
	healthEvery = time.Hour
	healthOfNew = 10 * time.Second
	healthMost  = time.Minute // others wait for one device
)

// deviceHealth holds the last health reports of this node's devices.
type deviceHealth struct {
	mu  sync.Mutex // nothing blocks under it
	all map[model.DiskID]model.Hardware
}

func (h *deviceHealth) of(id model.DiskID) model.Hardware {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.all[id]
}

func (h *deviceHealth) put(id model.DiskID, now model.Hardware) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all[id] = now
}

// runHealthChecks reads the health of each device with a disk: soon after the disk is opened, and every hour.
func (a *Agent) runHealthChecks(ctx context.Context) {
	asked := map[model.DiskID]time.Time{}
	for {
		for id := range a.open.all() {
			path := a.open.pathOf(id)
			if at, ok := asked[id]; ok && time.Since(at) < healthEvery {
				continue
			}
			asked[id] = time.Now()
			err := a.calls.do("health of "+path, healthMost, func() error {
				if device.Is(path) {
					a.checkHealth(ctx, id, path)
				}
				return nil
			})
			if err != nil {
				a.Log.Debug("a device does not report its health", "disk", id, "path", path, "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(healthOfNew):
		}
	}
}

func (a *Agent) checkHealth(ctx context.Context, id model.DiskID, path string) {
	dev, err := device.Look(path)
	if err != nil || dev.Disk.Disk != id {
		return // the device was removed, and another one has its name now
	}
	h := dev.Hardware(ctx)
	if h.Health == model.HealthFailing && a.health.of(id).Health != model.HealthFailing {
		a.Log.Warn("a device reports that it is about to fail", "disk", id, "path", path, "model", h.Model, "serial", h.Serial)
	}
	a.health.put(id, h)
}
