package volume

import (
	"context"
	"errors"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A revert makes each page read in the present epoch as in a snapshot's epoch. The record has begun an
// epoch for it. Until the revert is done, nothing ends that epoch and no guest writes in it. So every older
// version stays, and with them all other snapshots.
//
// Invariant: a revert writes new versions, with stamps of their own. With the stamp of the copied version,
// a takeover could take a version from an earlier revert for the newer one.
//
// A page is done if both epochs see the same data. So a new holder knows which pages are left.

// errAlike says that there is nothing to do for a page.
var errAlike = errors.New("the page is as it should be")

// revert makes one pass over the volume, after which each page reads as in the epoch that r names. Then it records that
// the revert is done.
func (v *Volume) revert(ctx context.Context, r model.Revert) error {
	v.tendingIs(func(t *Tending) { *t = Tending{Reverts: true} })
	if !r.Running {
		if err := v.recordCleanup(ctx, model.Tended{Begun: r.Began}); err != nil {
			return err
		}
	}
	goOn := func() bool { now := v.known().Revert; return now.Began == r.Began && now.Running }
	present := v.known().Epoch
	todo := func(have []disk.Version) bool { return !alike(seenFrom(have, present), seenFrom(have, r.Epoch)) }
	since := []epochRange{{r.Epoch, present}} // both epochs see the same version of all other pages
	whole, err := v.eachPage(ctx, since, goOn, todo, func(ctx context.Context, c int, page uint32) error {
		return v.revertPage(ctx, r, c, page)
	})
	if err != nil || !whole {
		return err
	}
	if err := v.recordCleanup(ctx, model.Tended{Reverted: r.Began}); err != nil {
		return err
	}
	v.log.Info("volume reverted", "volume", v.id, "snapshot", r.Snapshot, "epoch", r.Epoch)
	return nil
}

// seenFrom returns the version of a page that an epoch sees, or a zero Version if there is none.
func seenFrom(have []disk.Version, e model.Epoch) disk.Version {
	if seen := visible(have, e); seen != nil {
		return *seen
	}
	return disk.Version{}
}

// alike reports whether two versions read the same.
func alike(a, b disk.Version) bool { return a.Mask == b.Mask && a.Sums == b.Sums }

func (v *Volume) revertPage(ctx context.Context, r model.Revert, c int, page uint32) error {
	began := time.Now()
	lo := v.pageAt(c, page)
	j := v.newJob()
	copied := model.Bytes(0)
	err := v.issue(ctx, j, lo, lo+int64(model.PageSize), func(ctx context.Context) (err error) {
		copied, err = v.restore(ctx, r, j, c, page)
		return err
	})
	switch {
	case errors.Is(err, errAlike):
		return nil
	case err != nil:
		return err
	}
	return v.throttle(ctx, copied, time.Since(began))
}

// restore makes the part that gives a page the snapshot's data; the page is locked.
func (v *Volume) restore(ctx context.Context, r model.Revert, j *job, c int, page uint32) (model.Bytes, error) {
	have, err := v.versions(ctx, c, page)
	if err != nil {
		return 0, err
	}
	rec := v.known()
	then := seenFrom(have, r.Epoch)
	var lost uint16
	if rec.Revert.Began != r.Began || alike(seenFrom(have, rec.Epoch), then) {
		return 0, errAlike // or the revert was replaced by another one
	}
	if then.Mask != 0 {
		buf := iobuf.Get(int(model.PageSize))
		rows := v.activeRows(c)
		err := v.fetch(ctx, c, then, rows, buf.Bytes)
		if model.CodeOf(err) == model.Corrupt { // the other blocks can still be reverted
			lost, _, err = v.assemble(ctx, c, then, rows, nil, buf.Bytes)
		}
		if err != nil {
			buf.Release()
			return 0, err
		}
		j.data = buf
		j.sums = compact(buf.Bytes, &then, j.sums)
	}
	made := disk.Version{Page: page, Epoch: rec.Epoch, Stamp: then.Stamp, Mask: then.Mask, Sums: then.Sums}
	j.parts = append(j.parts, part{
		kind: disk.Copy, column: c, page: page, version: made, lost: lost, fresh: true,
	})
	return model.Bytes(popcount(then.Mask)) * model.BlockSize, nil
}
