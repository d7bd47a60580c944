package volumes

import (
	"context"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/volume"
	"drystone.example/drystone/backend/model"
)

// callCompareHeld asks the holder of a volume to compare its copies. The holder answers when the comparison has
// ended.
const callCompareHeld = "volume.compare"

// The pause between attempts to compare a volume whose holder changes, and how long these attempts continue.
const (
	comparedAgain   = 500 * time.Millisecond
	comparePatience = time.Minute
)

// compareAtHolder compares the copies of a volume on the node that holds it. If the holder changes, the comparison
// starts again on the next holder.
func (a *Agent) compareAtHolder(ctx context.Context, rec model.Volume, w *local.Work) (found volume.Comparison, err error) {
	for end := time.Now().Add(comparePatience); ; {
		now, err := a.currentRecord(ctx, rec.ID)
		switch {
		case err != nil:
		case a.heldElsewhere(now):
			err = a.Wire.Call(ctx, now.Holder, callCompareHeld, volumeCall{rec.ID}, &found)
		default:
			found, err = a.compareHere(ctx, now, w.Progress)
		}
		switch model.CodeOf(err) { //nolint:exhaustive // the others do not pass with time
		case model.Unavailable, model.Conflict, model.Fenced:
		default:
			return found, err
		}
		if time.Now().After(end) {
			return found, err
		}
		select {
		case <-ctx.Done():
			return found, ctx.Err()
		case <-time.After(comparedAgain):
		}
	}
}

// compareHold is how long a comparison waits for a volume. Its disks may never return, and other volumes wait meanwhile.
const compareHold = 2 * time.Minute

// compareHere compares the copies of a volume on this node. If this node does not hold the volume yet, it holds it
// for maintenance meanwhile.
func (a *Agent) compareHere(ctx context.Context, rec model.Volume, progress func(done, total model.Bytes)) (found volume.Comparison, err error) {
	h := a.holds.serving(rec.ID)
	if h == nil || !a.holds.inUse(h) { // Acquire waits for a hold that is being closed
		try, cancel := context.WithTimeout(ctx, compareHold)
		h, err = a.Acquire(try, rec.ID, model.ForMaintenance)
		if cancel(); err != nil {
			return found, err
		}
		defer a.Release(h)
	}
	return a.compareHeld(ctx, h, progress)
}

func (a *Agent) compareHeld(ctx context.Context, h *Hold, progress func(done, total model.Bytes)) (found volume.Comparison, err error) {
	snapshots := func(ctx context.Context) ([]model.Epoch, error) {
		view, err := a.Meta.View(ctx)
		if err != nil {
			return nil, err
		}
		var epochs []model.Epoch
		for _, s := range view.SnapshotsOf(h.id) {
			epochs = append(epochs, s.Epoch)
		}
		return epochs, nil
	}
	wanted := model.Errorf(model.Unavailable, "the comparison was interrupted, because volume %s is needed for other work", h.id)
	err = h.whileUnwanted(ctx, wanted, func(ctx context.Context) (err error) {
		found, err = h.volume.Compare(ctx, snapshots, progress)
		return err
	})
	return found, err
}

func (a *Agent) handleCompareHeld(ctx context.Context, _ model.NodeID, call volumeCall) (volume.Comparison, error) {
	h := a.holds.serving(call.Volume)
	if h == nil || !a.holds.inUse(h) {
		return volume.Comparison{}, model.Errorf(model.Unavailable, "this node is opening or closing volume %s", call.Volume)
	}
	return a.compareHeld(ctx, h, func(_, _ model.Bytes) {})
}
