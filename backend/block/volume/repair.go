package volume

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

const (
	maxRepairs    = 16
	repairTimeout = 30 * time.Second
)

// repair rewrites, in the background, the pages of an extent that were damaged on a member's disk. If a page cannot be
// repaired now, the next read tries again.
func (v *Volume) repair(x layout.Extent, bad *row) {
	last := (x.Start + layout.Block(x.Count) - 1).Page()
	v.mu.Lock()
	defer v.mu.Unlock()
	for page := x.Start.Page(); page <= last; page++ {
		k := pageKey{x.Column, page}
		if v.repairing[k] || len(v.repairing) >= maxRepairs || v.err != nil || v.closing {
			continue
		}
		v.repairing[k] = true
		v.work.Go(func() {
			ctx, cancel := context.WithTimeout(v.ctx, repairTimeout)
			defer cancel()
			n, err := v.repairPage(ctx, k, bad)
			if err != nil && v.ctx.Err() == nil {
				v.tellUnrepaired.Do(func() {
					v.log.Warn("damaged page not repaired", "volume", v.id, "column", k.column, "page", k.page, "disk", bad.id, "err", err)
				})
			} else if n > 0 {
				v.log.Info("damaged page repaired", "volume", v.id, "column", k.column, "page", k.page, "disk", bad.id)
			}
			v.mu.Lock()
			delete(v.repairing, k)
			v.mu.Unlock()
		})
	}
}

// Repair rewrites the damaged versions of one page on one disk, while requests go on, and returns their
// number. Each comes from another active member that has the same version, or is combined from all of them.
// Repair fails with model.Corrupt if no member has a version whole any more: that version stays as it is,
// and reads of it fail. It fails with model.Conflict if the disk is no active member of the column.
func (v *Volume) Repair(ctx context.Context, column int, page uint32, id model.DiskID) (int, error) {
	if err := v.leased(ctx); err != nil {
		return 0, err
	}
	type result struct {
		repaired int
		err      error
	}
	done := make(chan result, 1)
	v.mu.Lock()
	err := v.err
	if err == nil && v.closing {
		err = errClosed
	}
	if column < 0 || column >= len(v.columns) { // page is not checked: a snapshot may have more than the volume
		err = model.Errorf(model.Invalid, "volume %s has no column %d", v.id, column)
	}
	var bad *row
	if err == nil {
		if m := v.columns[column].member(id); m == nil || m.state != model.Active || m.row == nil {
			err = model.Errorf(model.Conflict, "disk %s is no active member of column %d", id, column)
		} else {
			bad = m.row
			v.work.Go(func() {
				ctx, cancel := context.WithTimeout(v.ctx, repairTimeout)
				defer cancel()
				n, err := v.repairPage(ctx, pageKey{column, page}, bad)
				done <- result{n, err}
			})
		}
	}
	v.mu.Unlock()
	if err != nil {
		return 0, err
	}
	select {
	case r := <-done:
		return r.repaired, r.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// repairPage reads each version of the page on the bad disk, and replaces damaged ones by the same version
// of another active member. The page is locked, so that all members have the same versions.
func (v *Volume) repairPage(ctx context.Context, k pageKey, bad *row) (repaired int, err error) {
	s := v.pageSpan(k.column, k.page)
	if err := v.spans.acquire(ctx, &s); err != nil {
		return 0, err
	}
	defer v.spans.release(&s)
	var sources []*row
	member := false
	for _, r := range v.activeRows(k.column) {
		if member = member || r == bad; r != bad {
			sources = append(sources, r)
		}
	}
	switch {
	case !member:
		return 0, nil
	case len(sources) == 0 && !v.hasOthers(k.column):
		return 0, model.Errorf(model.Unavailable, "no other disk has column %d now", k.column)
	}
	mine, err := v.listPage(ctx, bad, k.column, k.page)
	if err != nil {
		return 0, err
	}
	theirs := mine
	if len(sources) > 0 {
		if theirs, err = v.listFirst(ctx, sources, k.column, k.page); err != nil {
			return 0, err
		}
	}
	var lost error
	for _, e := range epochs(mine, nil) {
		if mine[e].Mask == 0 {
			continue
		}
		done, err := v.repairVersion(ctx, k, mine[e], theirs[e], sources, bad)
		switch {
		case model.CodeOf(err) == model.Corrupt: // continue: other versions of the page may be repaired
			v.stats.lost.Add(1)
			lost = err
		case err != nil:
			return repaired, err
		case done:
			repaired++
			v.stats.repaired.Add(1)
		}
	}
	return repaired, lost
}

// repairVersion replaces one version, if it is damaged. The page is locked.
func (v *Volume) repairVersion(ctx context.Context, k pageKey, mine, theirs disk.Version,
	sources []*row, bad *row,
) (done bool, err error) {
	all := append(slices.Clone(sources), bad)
	if mine.Stamp == theirs.Stamp && mine != theirs {
		return false, v.diverged(k, mine.Epoch, all)
	}
	buf := iobuf.Get(int(model.PageSize))
	defer buf.Release()
	err = v.fetchFrom(ctx, bad, k.column, mine, buf.Bytes)
	switch {
	case err == nil:
		return false, nil
	case model.CodeOf(err) != model.Corrupt:
		return false, err
	case mine != theirs:
		return false, model.Errorf(model.Corrupt, "no other disk has that version of the page: %w", err)
	}
	switch err := v.copyVersion(ctx, k.column, theirs, all, []*row{bad}); {
	case model.CodeOf(err) == model.Corrupt:
		whole, failed := v.salvage(ctx, k.column, theirs, all, bad)
		if whole {
			return true, failed
		}
		return false, cmp.Or(failed, err)
	case err != nil:
		return false, err
	}
	return true, nil
}

// salvage repairs as many blocks as possible of a version that no active member has whole. Without that, a block that
// is damaged only on this disk would be lost when the other members go. So would a block that only a member being
// filled, or an older epoch, still has. salvage reports whether the version is whole now. all are the active members.
// The page is locked.
func (v *Volume) salvage(ctx context.Context, c int, want disk.Version, all []*row, bad *row) (whole bool, err error) {
	buf := iobuf.Get(blockSize)
	defer buf.Release()
	have := v.holdingsOf(ctx, c, want.Page)
	for i := range want.Sums {
		if want.Mask>>i&1 == 0 {
			continue
		}
		if err := v.readOne(ctx, c, want, i, bad, buf.Bytes); err == nil {
			continue
		} else if model.CodeOf(err) != model.Corrupt {
			return false, err
		}
		if v.readBlock(ctx, c, want, i, all, buf.Bytes) == nil || v.readBySum(ctx, c, want, i, have, buf.Bytes) {
			lost, err := v.copyLost(ctx, c, want, all, []*row{bad})
			return lost == 0 && err == nil, err
		}
	}
	return false, nil
}

// hasOthers reports whether a column has members in reach that are not active. They may have good copies.
func (v *Volume) hasOthers(c int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(v.columns[c].members, func(m *member) bool {
		return m.fill != nil || m.state == model.Stale && v.cfg.Disks.Reach(m.disk) == Up
	})
}
