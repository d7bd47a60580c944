package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

const rollWorkers = 8

// rollForward makes the active members of some columns equal. It looks at each version that one of them lists as
// uncertain. Then it seals the columns.
func (t *takeover) rollForward(ctx context.Context, columns []int) error {
	pages := t.pages(columns)
	group, all := errgroup.WithContext(ctx)
	group.SetLimit(rollWorkers)
	for _, p := range pages {
		group.Go(func() error { return t.rollPage(all, p) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if n := len(pages); n > 0 {
		t.v.log.Info("copies made equal in a takeover", "volume", t.v.id, "generation", t.v.gen, "pages", n)
	}
	return t.retryUntilComplete(ctx, "seal its columns", func() error {
		return t.v.seal(ctx, t.toSeal(columns))
	})
}

// toSeal returns the columns to seal. Those with uncertain versions are sealed even if nothing was copied now: an earlier
// takeover may have copied them and died before its seal.
func (t *takeover) toSeal(among []int) (columns []int) {
	if t.v.known().Origin.Volume != 0 {
		return among
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.promises {
		for i := range p.Uncertain {
			c := int(p.Uncertain[i].Column)
			if n := len(columns); (n == 0 || columns[n-1] != c) && slices.Contains(among, c) {
				columns = append(columns, c)
			}
		}
	}
	slices.Sort(columns)
	return slices.Compact(columns)
}

// A rolledPage is a page with uncertain versions.
type rolledPage struct {
	pageKey
	epochs []model.Epoch
	// open holds the epochs whose version every active member lists as uncertain. So no member knows
	// whether the last change to that version was acknowledged.
	open map[model.Epoch]bool
	held []map[model.Epoch]disk.Version // the versions of the page on each row, by epoch
}

// pages returns the pages to make equal, in order: those that active members list, unless all of them list the same.
func (t *takeover) pages(columns []int) []rolledPage {
	v := t.v
	type key struct {
		pageKey
		epoch model.Epoch
	}
	type seen struct {
		version disk.Version
		members int
		differ  bool
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	union := map[key]*seen{}
	for id, p := range t.promises {
		for i := range p.Uncertain {
			u := &p.Uncertain[i]
			if u.Page == disk.SealPage || !slices.Contains(columns, int(u.Column)) {
				continue
			}
			m := v.columns[u.Column].member(id)
			if m == nil || m.state != model.Active || m.row == nil {
				continue
			}
			k := key{pageKey{int(u.Column), u.Page}, u.Epoch}
			s := union[k]
			if s == nil {
				s = &seen{version: u.Version}
				union[k] = s
			}
			s.members++
			s.differ = s.differ || !s.version.Equal(u.Version)
		}
	}
	byPage := map[pageKey]*rolledPage{}
	for k, s := range union {
		all := s.members == v.columns[k.column].count(model.Active)
		if all && !s.differ {
			continue
		}
		p := byPage[k.pageKey]
		if p == nil {
			p = &rolledPage{pageKey: k.pageKey, open: map[model.Epoch]bool{}}
			byPage[k.pageKey] = p
		}
		p.epochs, p.open[k.epoch] = append(p.epochs, k.epoch), all
	}
	out := make([]rolledPage, 0, len(byPage))
	for _, p := range byPage {
		slices.Sort(p.epochs)
		out = append(out, *p)
	}
	slices.SortFunc(out, func(a, b rolledPage) int {
		return cmp.Or(cmp.Compare(a.column, b.column), cmp.Compare(a.page, b.page))
	})
	return out
}

// rollPage makes a page equal on all members that are still active.
func (t *takeover) rollPage(ctx context.Context, p rolledPage) error {
	what := fmt.Sprintf("make its copies of page %d of column %d equal", p.page, p.column)
	return t.retryUntilComplete(ctx, what, func() error { return t.rollOnce(ctx, p) })
}

// retryUntilComplete repeats try until it has worked on all members that are still active.
func (t *takeover) retryUntilComplete(ctx context.Context, what string, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		switch model.CodeOf(err) { //nolint:exhaustive // the others are worth another attempt
		case model.Fenced, model.Corrupt:
			return err
		}
		if ended := t.v.Err(); ended != nil {
			return ended
		}
		select {
		case <-time.After(prepareEvery):
		case <-ctx.Done():
			return model.Errorf(model.Unavailable, "volume %s cannot %s: %w", t.v.id, what, err)
		}
	}
}

// rollOnce gives all active members the newest version of each epoch of a page.
func (t *takeover) rollOnce(ctx context.Context, p rolledPage) error {
	v := t.v
	rows := v.promisedRows(p.column)
	held := make([]map[model.Epoch]disk.Version, len(rows))
	for i, r := range rows {
		var err error
		if held[i], err = v.listPage(ctx, r, p.column, p.page); err != nil {
			v.suspect(r, err)
			return fmt.Errorf("list on disk %s: %w", r.id, err)
		}
	}
	p.held = held
	for _, e := range slices.Backward(p.epochs) { // a newer version may hide older ones
		have := make([]disk.Version, len(rows))
		for i := range rows {
			have[i] = held[i][e]
		}
		if err := t.rollEpoch(ctx, p, e, rows, have); err != nil {
			return err
		}
	}
	return nil
}

// rollEpoch gives all members the newest version that one of them has in an epoch.
//
// Invariant: two members have one stamp and different data in one case only. A write to some blocks of the
// page waited for room on one member, while a later write to other blocks reached both (full.go). Then both
// have all acknowledged data, and the difference was neither acknowledged nor read. So either version may
// be chosen, and the one with more blocks is, if it can be read. A held write keeps the watermark below
// that stamp, so every active member lists the version as uncertain. If one of them does not, the copies
// have diverged, and nothing is changed.
func (t *takeover) rollEpoch(ctx context.Context, p rolledPage, e model.Epoch, rows []*row, have []disk.Version) (err error) {
	choices := newest(have)
	if len(choices) > 1 && !p.open[e] {
		return t.v.diverged(p.pageKey, e, rows)
	}
	for _, want := range choices {
		var sources, behind []*row
		for i, r := range rows {
			if have[i] == want {
				sources = append(sources, r)
			} else {
				behind = append(behind, r)
			}
		}
		if len(behind) == 0 {
			return nil
		}
		err = t.v.copyVersion(ctx, p.column, want, sources, behind)
		if model.CodeOf(err) != model.Corrupt {
			return err
		}
	}
	return t.restoreNewestVersion(ctx, p, choices[0], rows, have)
}

// restoreNewestVersion gives all active members the newest version of a page although no member has all of that
// version whole, so that damage never keeps a volume from being taken over. A block that no
// member has whole is replaced by the block that another active member shows in its older version.
//
// Invariant: an active member has the last acknowledged content of each block, or a newer one, unless its disk has lost
// the end of its journal. So the older block may be read. The repaired version gets a new stamp, because otherwise the
// next takeover could not tell it from the damaged one.
func (t *takeover) restoreNewestVersion(ctx context.Context, p rolledPage, want disk.Version, rows []*row, have []disk.Version) error {
	v := t.v
	var sources, behind []*row
	for i, r := range rows {
		if have[i] == want {
			sources = append(sources, r)
		} else {
			behind = append(behind, r)
		}
	}
	j := v.newJob()
	j.data = iobuf.Get(int(model.PageSize))
	lost, mended, err := v.assemble(ctx, p.column, want, sources, behind, j.data.Bytes)
	targets := append(behind, mended...)
	if made := want; err == nil && lost != 0 {
		if lost, err = t.restoreLostBlocks(ctx, p, &made, lost, rows, have, j.data.Bytes); made != want {
			v.mu.Lock()
			v.number++
			made.Stamp = model.Stamp{Generation: v.gen, Number: v.number}
			v.mu.Unlock()
			want, targets = made, rows
		}
	}
	if err != nil {
		j.drop()
		return err
	}
	return v.copyPieces(ctx, j, p.column, want, lost, targets)
}

// restoreLostBlocks replaces the lost blocks of a version by those that other members show in their older
// versions. It returns the blocks that are still lost.
func (t *takeover) restoreLostBlocks(ctx context.Context, p rolledPage, made *disk.Version, lost uint16,
	rows []*row, have []disk.Version, page []byte,
) (still uint16, err error) {
	want := *made
	for at, r := range rows {
		if have[at] == want {
			continue
		}
		shows := seenFrom(inOrder(p.held[at]), want.Epoch)
		for i := range want.Sums {
			if lost>>i&1 == 0 {
				continue
			}
			block := page[i*blockSize : (i+1)*blockSize]
			if shows.Mask>>i&1 != 0 {
				err = t.v.readBlock(ctx, p.column, shows, i, []*row{r}, block)
			}
			switch {
			case model.CodeOf(err) == model.Corrupt:
				clear(block)
				err = nil
				continue
			case err != nil:
				return 0, err
			}
			made.Mask = made.Mask&^(1<<i) | shows.Mask&(1<<i)
			made.Sums[i] = shows.Sums[i]
			lost &^= 1 << i
		}
	}
	return lost, nil
}

// newest returns the different versions that have the newest stamp, the one with most blocks first. The result does not
// depend on the order in all.
func newest(all []disk.Version) (out []disk.Version) {
	for _, have := range all {
		switch {
		case len(out) == 0 || have.Stamp.After(out[0].Stamp):
			out = append(out[:0], have)
		case have.Stamp == out[0].Stamp && !slices.Contains(out, have):
			out = append(out, have)
		}
	}
	slices.SortFunc(out, func(a, b disk.Version) int {
		return cmp.Or(cmp.Compare(popcount(b.Mask), popcount(a.Mask)), cmp.Compare(b.Mask, a.Mask),
			slices.Compare(b.Sums[:], a.Sums[:]))
	})
	return out
}

// diverged returns the error for two members with one stamp and different sums, which must never happen. It is unknown
// which copy is right, so they are not made equal.
func (v *Volume) diverged(p pageKey, e model.Epoch, rows []*row) error {
	names := make([]string, 0, len(rows))
	for _, r := range rows {
		names = append(names, r.id.String())
	}
	return model.Errorf(model.Corrupt, "page %d of column %d, epoch %d, of volume %s has the same stamp but different data on disks %s",
		p.page, p.column, e, v.id, strings.Join(names, " and "))
}
