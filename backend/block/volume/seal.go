package volume

import (
	"context"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A disk may lose the last messages that it has confirmed. A takeover notices that if another member knows of a settled
// message above the last one that the disk has (lostend.go). Messages to one disk alone, such as the copies of a fill,
// are known to no other member. So the holder seals a column after them, before anything relies on them.
//
// Invariant: when a column is sealed up to a number, each of its active members has a message above that number, and
// then each of them knows the number. So a disk that later loses a message up to there is noticed, and a healthy disk
// never looks as if it had lost one.

// unsealed is the stamp of the first message of a seal. It is below every settled stamp, so it raises none.
var unsealed = model.Stamp{Number: 1}

// seal seals columns on the active members, and on those that are about to be active. It returns when each member has
// the seal or was dropped.
func (v *Volume) seal(ctx context.Context, columns []int) error {
	v.mu.Lock()
	upTo := model.Stamp{Generation: v.gen, Number: v.number}
	v.mu.Unlock()
	for _, stamp := range []model.Stamp{unsealed, upTo} {
		j := v.newJob()
		v.mu.Lock()
		for _, c := range columns {
			for _, m := range v.columns[c].members {
				if m.row == nil || m.state != model.Active && (m.fill == nil || !m.fill.finished) {
					continue
				}
				j.parts = append(j.parts, part{
					kind: disk.Copy, column: c, page: disk.SealPage, only: m.row,
					version: disk.Version{Page: disk.SealPage, Epoch: 1, Stamp: stamp},
				})
			}
		}
		v.mu.Unlock()
		if len(j.parts) == 0 {
			j.drop()
			return nil
		}
		if err := v.run(ctx, j); err != nil {
			return err
		}
	}
	return nil
}

// sealFill seals the column of a member that has everything, so that the member may become active. It gives up after
// Timeout, if only others have not answered: the last active member may be gone, and the new one is to replace it. It
// waits while the new member's disk may have lost data of other columns (promisedColumns).
func (v *Volume) sealFill(ctx context.Context, f *fill) error {
	v.mu.Lock()
	ready := v.alive(f) && f.finished
	if ready && f.member.row.settling {
		ready, f.retryAt = false, time.Now().Add(fillRetry)
	}
	v.mu.Unlock()
	if !ready {
		return nil
	}
	soon, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
	defer cancel()
	err := v.seal(soon, []int{f.column})
	v.mu.Lock()
	defer v.unlock()
	if err != nil && (soon.Err() == nil || f.member.row.first != nil) {
		return err
	}
	f.sealed = true
	if v.filledBy.IsZero() {
		v.filledBy, v.wake = time.Now().Add(gatherTime), true
	}
	return nil
}
