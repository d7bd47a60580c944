package volume

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// Room for a fill.
//
// A fill copies first and removes last, because an old version may have the last good copy of a block. So it cannot
// begin on a disk that is full of old versions. If a disk has no room for a copy, the fill first removes the versions
// that only this disk has. It does so once. If that is not enough, the member is dropped.
//
// Invariant: such a version is removed only if the active members have their own versions of the page undamaged.

// makeRoom removes the versions that only a joining member has. If there are none, the member is dropped, and makeRoom
// returns why its disk has refused a copy.
func (v *Volume) makeRoom(ctx context.Context, f *fill, why error) error {
	if !f.cleared {
		removed, err := v.removeAllSurplus(ctx, f)
		if err != nil && model.CodeOf(err) != model.NoSpace {
			return err
		}
		if f.cleared = err == nil; f.cleared && removed > 0 {
			return nil
		}
	}
	v.mu.Lock()
	v.refuse(f.column, f.member.disk, why)
	v.unlock()
	return why
}

// removeAllSurplus does the work of makeRoom, and returns how many versions it has removed. It gives up with
// model.NoSpace after Timeout if a guest's write waits for the disk. The write goes on when the member is dropped.
func (v *Volume) removeAllSurplus(ctx context.Context, f *fill) (int64, error) {
	began := time.Now()
	var removed atomic.Int64
	step := func(ctx context.Context, f *fill, page uint32) (model.Bytes, error) {
		v.mu.Lock()
		late := time.Since(began) >= v.cfg.Timeout && v.holdsUp(f.member.row)
		v.mu.Unlock()
		if late {
			return 0, model.Errorf(model.NoSpace, "a write has waited too long for room on disk %s", f.member.disk)
		}
		n, read, err := v.removeSurplus(ctx, f, page)
		removed.Add(n)
		return read, err
	}
	v.mu.Lock()
	next := f.cursor
	v.mu.Unlock()
	for done := false; !done; {
		var pages []uint32
		var err error
		if pages, next, done, err = v.surplusPages(ctx, f, next); err != nil {
			return removed.Load(), err
		}
		if err := v.fillPages(ctx, f, pages, step); err != nil {
			return removed.Load(), err
		}
	}
	return removed.Load(), nil
}

// holdsUp reports whether a write waits for room on a disk; v.mu is held.
func (v *Volume) holdsUp(r *row) bool {
	return slices.ContainsFunc(v.held, func(g *group) bool { return slices.Contains(g.refusing, r) })
}

// surplusPages lists a stretch of pages of which a joining member has versions that the active ones do not have. The
// time for that depends on how much the joining member has.
func (v *Volume) surplusPages(ctx context.Context, f *fill, from uint32) (pages []uint32, next uint32, done bool, err error) {
	there, err := v.list(ctx, f.member.row, disk.List{Column: uint32(f.column), From: from, Max: listMax})
	if err != nil || len(there.Versions) == 0 {
		return nil, there.Next, there.Done, err
	}
	type key struct {
		page  uint32
		epoch model.Epoch
	}
	here := map[key]bool{}
	last := there.Versions[len(there.Versions)-1].Page
	for l := (disk.Listing{Next: there.Versions[0].Page}); !l.Done && l.Next <= last; {
		if l, err = v.listAny(ctx, f.column, disk.List{Column: uint32(f.column), From: l.Next, To: last + 1, Max: listMax}); err != nil {
			return nil, 0, false, err
		}
		for i := range l.Versions {
			here[key{l.Versions[i].Page, l.Versions[i].Epoch}] = true
		}
	}
	for i := range there.Versions {
		have := &there.Versions[i]
		if have.Page != disk.SealPage && !here[key{have.Page, have.Epoch}] && !slices.Contains(pages[max(0, len(pages)-1):], have.Page) {
			pages = append(pages, have.Page)
		}
	}
	return pages, there.Next, there.Done, nil
}

// removeSurplus removes the versions of a page that only a joining member has. It returns their number, and how many
// bytes it has read. The page is locked by the caller.
func (v *Volume) removeSurplus(ctx context.Context, f *fill, page uint32) (removed int64, read model.Bytes, err error) {
	rows, target := v.activeRows(f.column), f.member.row
	there, err := v.listPage(ctx, target, f.column, page)
	if err != nil {
		v.suspect(target, err)
		return 0, 0, err
	}
	here, err := v.listFirst(ctx, rows, f.column, page)
	if err != nil || !v.current(f) {
		return 0, 0, err
	}
	buf := iobuf.Get(int(model.PageSize))
	defer buf.Release()
	for _, have := range here {
		if have.Mask == 0 {
			continue
		}
		read += model.PageSize
		if err := v.fetch(ctx, f.column, have, rows, buf.Bytes); model.CodeOf(err) == model.Corrupt {
			return 0, read, nil
		} else if err != nil {
			return 0, read, err
		}
	}
	for e := range there {
		if _, both := here[e]; both {
			continue
		}
		if err := v.removeVersion(ctx, f.column, page, e, target); err != nil {
			return removed, read, err
		}
		removed++
	}
	return removed, read, nil
}
