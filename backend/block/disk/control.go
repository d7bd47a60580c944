package disk

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"drystone.example/drystone/backend/model"
)

// do runs a change of durable state in a batch and waits until it is durable. If the context ends first, the change may
// still become durable later.
func (d *Disk) do(ctx context.Context, size int, run func(b *batch) error) error {
	select {
	case err := <-d.begin(size, run):
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// begin is like do, but does not wait. The channel gets the result.
func (d *Disk) begin(size int, run func(b *batch) error) <-chan error {
	return d.enqueue(&control{size: size, run: run, done: make(chan error, 1)})
}

func (d *Disk) enqueue(c *control) <-chan error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.users++ // until the control is done, even if its caller stops waiting
	d.control = append(d.control, c)
	d.work.Signal()
	return c.done
}

// Prepare makes a promise for a volume durable: the disk refuses every other generation. It returns the versions that
// are uncertain. A lower generation than the promised one is refused with model.Fenced. The same generation may be
// promised repeatedly, to read a long answer in pieces. A repeated promise never lowers the number of the last message.
// If p.After is set, the disk must have promised before. It refuses with ErrGap if it has lost that promise.
func (d *Disk) Prepare(ctx context.Context, p Prepare) (Promise, error) {
	if p.Generation == 0 || p.Volume == 0 {
		return Promise{}, model.Errorf(model.Invalid, "a promise needs a volume and a generation")
	}
	size := rowRecSize
	if p.Origin != nil {
		if err := p.Origin.check(p.Volume); err != nil {
			return Promise{}, err
		}
		size += originRecSize * len(p.Origin.Columns)
	}
	if err := d.enter(ctx); err != nil {
		return Promise{}, err
	}
	defer d.exit()
	err := d.do(ctx, size, func(b *batch) error {
		r := d.rowOf(p.Volume)
		s := b.state(r)
		switch {
		case p.Generation < s.generation:
			return model.Errorf(model.Fenced, "volume %s is promised to generation %d, not %d",
				p.Volume, s.generation, p.Generation)
		case p.Generation == s.generation:
			s.last = max(s.last, p.Last)
			r.heard = r.heard || p.Last > 0 // a new row, for a disk without an active member
		case p.After != nil:
			return ErrGap
		default:
			s.generation, s.last = p.Generation, p.Last
			r.heard = true
		}
		if p.Origin != nil && s.promises == 0 {
			if err := d.noteOrigin(b, p.Volume, p.Origin); err != nil {
				return err
			}
		}
		s.promises++
		b.setState(r, s)
		return nil
	})
	if err != nil {
		return Promise{}, err
	}
	if p.Origin != nil {
		select {
		case d.heirs <- struct{}{}:
		default:
		}
	}
	return d.promise(ctx, p.Volume, p.After)
}

// promise returns the uncertain versions that follow after, or the first ones if after is nil. The versions do not
// change between two pieces, because the disk refuses the previous holder by now, and the new holder sends no ops
// before it has the whole answer.
func (d *Disk) promise(ctx context.Context, vol model.VolumeID, after *ColumnVersion) (Promise, error) {
	d.mu.Lock()
	r := d.rowOf(vol)
	out := Promise{Watermark: r.state.watermark}
	keys := r.uncertain.keys()
	if after == nil {
		out.Applied, out.Settled = r.uncertain.applied, r.uncertain.columns()
		out.Crashed = d.crashed && !r.served
	}
	d.mu.Unlock()
	if after != nil {
		at, told := slices.BinarySearchFunc(keys, madeKey{after.Column, after.Page, after.Epoch}, madeKey.compare)
		if keys = keys[at:]; told {
			keys = keys[1:]
		}
	}
	if out.More = len(keys) > MaxListing; out.More {
		keys = keys[:MaxListing]
	}
	for _, k := range keys {
		v := Version{Page: k.page, Epoch: k.epoch}
		lk, i := leafOf(pageKey{vol, k.column, k.page})
		l, err := d.awaitLeaf(ctx, lk)
		if err != nil {
			return Promise{}, err
		}
		d.mu.Lock()
		l.pins--
		if at, ok := find(l.pages[i], k.epoch); ok {
			v = l.pages[i][at].export(k.page)
		}
		d.mu.Unlock()
		out.Uncertain = append(out.Uncertain, ColumnVersion{Column: k.column, Version: v})
	}
	return out, nil
}

// List lists the versions of a column on this disk.
func (d *Disk) List(ctx context.Context, l List) (Listing, error) {
	if err := d.enter(ctx); err != nil {
		return Listing{}, err
	}
	defer d.exit()
	d.mu.Lock()
	err := d.readable(l.Volume, l.Generation)
	d.mu.Unlock()
	if err != nil {
		return Listing{}, err
	}
	to := uint64(l.To)
	if to == 0 {
		to = math.MaxUint32 + 1
	}
	return d.awaitList(ctx, l, to)
}

// MaxListing limits the number of versions in one answer.
const MaxListing = 4096

// list lists the versions of pages [l.From, to). The column first inherits the listed pages.
func (d *Disk) list(l List, to uint64) (Listing, error) {
	limit := l.Max
	if limit <= 0 || limit > MaxListing {
		limit = MaxListing
	}
	end := to
	if !l.bounded() { // inherited versions have epoch 0, which is never within bounds
		var err error
		if end, err = d.inheritRange(l, to, limit); err != nil {
			return Listing{}, err
		}
	}
	out, err := d.listHeld(l, end, limit)
	if err == nil && out.Done && end < to {
		out.Done, out.Next = false, uint32(end)
	}
	return out, err
}

// listHeld lists the versions of pages [l.From, to). Pages that changed since the last checkpoint come from memory, the
// others from the store. Memory is read first: if a page is evicted from memory meanwhile, the store already has it
// when the store is read.
func (d *Disk) listHeld(l List, to uint64, limit int) (Listing, error) {
	changed, end := d.changedPages(l, to, limit)
	var out Listing
	last := int64(-1) // page of the last version in out
	full := func(page uint32) bool {
		return len(out.Versions) >= limit && int64(page) != last
	}
	stop := uint64(0)
	take := func(page uint32, vs ...version) bool {
		if full(page) {
			stop = uint64(page)
			return false
		}
		for i := range vs {
			out.Versions = append(out.Versions, vs[i].export(page))
			last = int64(page)
		}
		return true
	}
	next := 0 // index in changed
	end, err := d.store.scanFor(l, end, func(page uint32, v version) bool {
		for next < len(changed) && changed[next].page < page {
			if !take(changed[next].page, changed[next].versions...) {
				return false
			}
			next++
		}
		if next < len(changed) && changed[next].page == page {
			return true // memory has newer versions
		}
		return take(page, v)
	})
	for ; err == nil && stop == 0 && next < len(changed) && uint64(changed[next].page) < end; next++ {
		take(changed[next].page, changed[next].versions...)
	}
	if err != nil {
		d.mu.Lock()
		d.fail(err)
		d.mu.Unlock()
		return Listing{}, err
	}
	if stop > 0 {
		end = stop
	}
	if out.Done = end == to; !out.Done {
		out.Next = uint32(end)
	}
	return out, nil
}

type changedPage struct {
	page     uint32
	versions []version
}

// changedPages returns, in order, the pages that are newer in memory than in the store. The list is complete up to page
// end. A page that l does not ask for is listed without versions: that hides its older versions in the store.
func (d *Disk) changedPages(l List, to uint64, limit int) (out []changedPage, end uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var leaves []*leaf
	for _, lf := range d.pages.clock {
		if lf.key.vol == l.Volume && lf.key.column == l.Column && lf.dirty|lf.flushing != 0 &&
			uint64(lf.key.number)*leafPages < to && lf.key.number >= l.From/leafPages {
			leaves = append(leaves, lf)
		}
	}
	slices.SortFunc(leaves, func(a, b *leaf) int {
		return int(int64(a.key.number) - int64(b.key.number))
	})
	for _, lf := range leaves {
		if len(out) > limit {
			return out, uint64(lf.key.number) * leafPages
		}
		for i := range lf.pages {
			page := lf.key.number*leafPages + uint32(i)
			if (lf.dirty|lf.flushing)&(1<<i) == 0 || page < l.From || uint64(page) >= to {
				continue
			}
			one := changedPage{page: page}
			if l.wants(lf.pages[i]) {
				one.versions = append(one.versions, lf.pages[i]...)
			}
			out = append(out, one)
		}
	}
	return out, to
}

// Held lists, in no order, the columns that the disk has versions of or has yet to inherit.
func (d *Disk) Held(ctx context.Context) ([]Held, error) {
	if err := d.enter(ctx); err != nil {
		return nil, err
	}
	defer d.exit()
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []Held
	for vol, r := range d.rows {
		for column, h := range r.columns {
			out = append(out, Held{
				Volume: vol, Column: column, Promises: r.state.promises,
				Bytes: model.Bytes(h.pages) * model.PageSize,
			})
		}
	}
	for k := range d.origins.columns {
		r := d.rowOf(k.vol)
		if _, listed := r.columns[k.column]; !listed {
			out = append(out, Held{Volume: k.vol, Column: k.column, Promises: r.state.promises})
		}
	}
	return out, nil
}

// dropChunk is how many versions one batch drops.
const dropChunk = 500

// Drop frees all versions of a column. It returns model.Conflict if the volume's number of promises
// is not the given one any more. An interrupted Drop may be repeated.
func (d *Disk) Drop(ctx context.Context, vol model.VolumeID, column uint32, promises uint64) error {
	if err := d.enter(ctx); err != nil {
		return err
	}
	defer d.exit()
	return d.drop(ctx, vol, column, func(s rowState) error {
		if s.promises != promises {
			return model.Errorf(model.Conflict, "volume %s was promised again meanwhile, so its data stays", vol)
		}
		return nil
	})
}

func (d *Disk) drop(ctx context.Context, vol model.VolumeID, column uint32,
	allowed func(rowState) error,
) error {
	k := columnKey{vol, column}
	if err := d.dropOrigin(ctx, k, allowed); err != nil {
		return err
	}
	l := List{Volume: vol, Column: column, Max: dropChunk}
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		found, err := d.list(l, math.MaxUint32+1)
		if err != nil {
			return err
		}
		for len(found.Versions) > 0 {
			n := min(dropChunk, len(found.Versions))
			if err := d.dropVersions(ctx, vol, column, found.Versions[:n], allowed); err != nil {
				return err
			}
			found.Versions = found.Versions[n:]
		}
		if found.Done {
			break
		}
		l.From = found.Next
	}
	const size = 16 + originRecSize
	return d.do(ctx, size, func(b *batch) error {
		err := allowed(d.stateOf(b, vol))
		if err == nil {
			d.forgetOrigin(b, k)
			b.add(record{kind: recSettled, pageKey: pageKey{vol: vol, column: column}})
		}
		return err
	})
}

func (d *Disk) dropVersions(ctx context.Context, vol model.VolumeID, column uint32, vs []Version,
	allowed func(rowState) error,
) error {
	var pinned []*leaf
	defer func() { d.unpinLeaves(pinned) }()
	for _, v := range vs {
		k, _ := leafOf(pageKey{vol, column, v.Page})
		if n := len(pinned); n > 0 && pinned[n-1].key == k {
			continue
		}
		l, err := d.pinLeaf(k)
		if err != nil {
			return err
		}
		pinned = append(pinned, l)
	}
	const size = 40 + 2*refsRecSize // of a record and its counts
	for {
		if err := d.inheritBeforeDrop(pinned); err != nil {
			return err
		}
		// The change relies on the leaves, so they stay pinned until it is done.
		err := d.do(context.WithoutCancel(ctx), len(vs)*size, func(b *batch) error {
			if err := cmp.Or(allowed(d.stateOf(b, vol)), d.checkHeirs(pinned)); err != nil {
				return err
			}
			for _, v := range vs {
				d.removeVersion(b, pageKey{vol, column, v.Page}, v.Epoch, model.Stamp{})
			}
			return nil
		})
		if !errors.Is(err, errHeirs) {
			return err
		}
	}
}

// stateOf returns the state of a volume's row with the changes of this batch, or zero if there is
// no row.
func (d *Disk) stateOf(b *batch, vol model.VolumeID) rowState {
	if r := d.rows[vol]; r != nil {
		return b.state(r)
	}
	return rowState{}
}

// DropVolume frees all data of a deleted volume and forgets the disk's promise for it. Without a promise the disk
// refuses every message for the volume.
func (d *Disk) DropVolume(ctx context.Context, vol model.VolumeID) error {
	if err := d.enter(ctx); err != nil {
		return err
	}
	defer d.exit()
	// The promise is removed first, so that nothing can be written afterwards.
	err := d.do(ctx, 12, func(b *batch) error {
		if d.stateOf(b, vol) != (rowState{}) {
			b.setState(d.rowOf(vol), rowState{}) // the zero state means no row
		}
		return nil
	})
	if err != nil {
		return err
	}
	d.mu.Lock()
	columns := d.columnsOf(vol)
	d.mu.Unlock()
	for _, c := range columns {
		err := d.drop(ctx, vol, c, func(s rowState) error {
			if s.generation != 0 {
				return model.Errorf(model.Conflict, "a new holder uses volume %s on this disk, so the rest of its data stays", vol)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
