package disk

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"math/bits"
	"slices"
	"sync"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/model"
)

// The first write to a page in a new epoch would have to copy the whole page: 64 KiB for a write of 4 KiB. So a version
// may be split over two places. The blocks that were written in its epoch (own) lie in its place. The others lie in its
// base, the place of the version that it was made from. Like every other version, a split one has its own mask, stamp
// and sums.
//
// Invariants:
//
//   - S1. A version names one place or two, each for at least one block. A place is counted with
//     exactly as many versions as name it, as place or as base, at every power cut. In a batch the
//     count is raised before the version is set, and lowered after the version is gone.
//   - S2. A place is written to only while a single version names it, and only where that version
//     has blocks from then on. So the blocks read from a base never change, whatever happens to the
//     version that the base came from.
//   - S3. No version depends on another: a named place stays, whatever is removed, replaced or
//     dropped.
//   - S4. A block that does not match its sum never goes into the journal, because replay
//     would end there. A damaged block stays where it is, and damaged.
//   - S5. A disk has split versions only after both copies of its superblock say version 2.
//     Programs of version 1 refuse it then.
//
// A base that only one split version names wastes space: the page takes two places for one. merge then puts the blocks
// of one place into the other, through the journal. That changes only where the version lies. Pages can miss their
// merge, because the disk was closed or because the last other version belonged to a clone. A scrub finds these pages.

// ownMost limits the own blocks of a new split version. If a write has more blocks, the whole page is copied.
const ownMost = 8

// split reports whether the version lies in two places.
func (v *version) split() bool { return v.own != 0 }

// at returns the place of a block.
func (v *version) at(block int) place {
	if v.split() && v.own>>block&1 == 0 {
		return v.base
	}
	return v.place
}

// within returns the version's blocks that lie in a place.
func (v *version) within(p place) uint16 {
	switch {
	case !v.split() && p == v.place:
		return v.mask
	case !v.split():
		return 0
	case p == v.place:
		return v.own
	case p == v.base:
		return v.mask &^ v.own
	}
	return 0
}

// places returns the places that the version names; noPlace stands for none.
func (v *version) places() [2]place {
	if v.split() {
		return [2]place{v.place, v.base}
	}
	return [2]place{v.place, noPlace}
}

// names reports whether the version names a place.
func (v *version) names(p place) bool {
	return p != noPlace && (p == v.place || v.split() && p == v.base)
}

// join puts the version into one place.
func (v *version) join(p place) { v.place, v.base, v.own = p, 0, 0 }

// build splits the version: its own blocks lie in p, the others stay where they are.
func (v *version) build(p place, own uint16) {
	if !v.split() {
		v.base = v.place
	}
	v.place, v.own = p, own
}

// settle drops a place in which the version has no block.
func (v *version) settle() {
	if !v.split() {
		return
	}
	switch v.own &= v.mask; v.own {
	case 0:
		v.join(v.base)
	case v.mask:
		v.join(v.place)
	}
}

// AllowSplit allows versions in two places from now on. Programs of version 1 refuse the disk
// afterwards.
func (d *Disk) AllowSplit(ctx context.Context) error {
	if err := d.enter(ctx); err != nil {
		return err
	}
	defer d.exit()
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.err == nil && !d.splits {
		d.format, d.wanted = superSplit, true
		d.chores.Signal()
		if err := d.awaitCheckpoint(ctx); err != nil {
			return err
		}
	}
	return d.refusal()
}

// makesSplit reports whether the first Write to a page in its epoch makes a split version. Such a Write
// reads and copies nothing. The mutex is held.
func (d *Disk) makesSplit(t *task, p *part, source *version) bool {
	return d.splits && t.op.Kind == Write && source.epoch != t.op.Epoch && p.n <= ownMost && source.own&^p.mask() == 0
}

// carries reports whether a Write has to copy only the own blocks of a split version that must not
// be changed in place.
func (t *task) carries(p *part, source *version) bool {
	return t.op.Kind == Write && source.split() && bits.OnesCount16(source.own|p.mask()) <= ownMost
}

// readSome reads some blocks of a version to their positions in a page, and returns the damaged
// ones. same is false if the version was replaced meanwhile.
func (d *Disk) readSome(k pageKey, v version, some uint16, page []byte) (bad uint16, same bool, err error) {
	var parts []pageRead
	for first, n := range runsOf(some) {
		parts = append(parts, pageRead{
			key: k, epoch: v.epoch, exact: true, first: first, n: n, dst: page[first*blockSize:][:n*blockSize],
		})
	}
	if err = d.readOwn(parts); err != nil {
		return 0, false, err
	}
	same = true
	for i := range parts {
		bad |= parts[i].bad
		same = same && parts[i].ver == v
	}
	return bad, same, nil
}

// runsOf yields each run of adjacent blocks in a mask: its first block and its length.
func runsOf(mask uint16) iter.Seq2[int, int] {
	return func(yield func(first, n int) bool) {
		for left := mask; left != 0; {
			first := bits.TrailingZeros16(left)
			n := bits.TrailingZeros16(^(left >> first))
			left &^= uint16((1<<n - 1) << first)
			if !yield(first, n) {
				return
			}
		}
	}
}

// writeSome writes some blocks of a page to a fresh place, durably.
func (d *Disk) writeSome(p place, some uint16, page []byte) error {
	done := make(chan error, model.BlocksPerPage)
	under := 0
	for first, n := range runsOf(some) {
		under++
		d.area.Start(&uring.Request{
			Kind: uring.Write, Durable: true, Off: d.offset(p, first), Bufs: [][]byte{page[first*blockSize:][:n*blockSize]},
			Done: func(err error) { done <- err },
		})
	}
	var failed error
	for range under {
		if err := <-done; err != nil {
			failed = fmt.Errorf("write blocks: %w", err)
		}
	}
	if failed == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail(failed)
	return d.refusal()
}

const (
	// mergesMost limits how many pages are queued to be merged. findMerges finds the others, and looks at mergeScan
	// versions at a time.
	mergesMost = 1 << 17
	mergeScan  = 1 << 14
	// mergeTogether is how many pages are merged at once: as many as fit into a few batches. mergeBusy is the same while
	// the disk has other work, because a request may have to wait behind all of them.
	mergeTogether = 16
	mergeBusy     = 4
	// mergeRest is the shortest pause. Shorter ones are added up.
	mergeRest = 4 * time.Millisecond
	// mergeNap is the pause after a round in which every page was written to meanwhile.
	mergeNap = 100 * time.Millisecond
)

// mayMerge queues a page to be merged if one of its versions is split. The mutex is held.
func (d *Disk) mayMerge(k pageKey, vs []version) {
	for i := range vs {
		if vs[i].split() {
			d.queueMerge(k)
			return
		}
	}
}

// queueMerge queues a page to be merged. If the queue is full, findMerges looks for the page later. The mutex is held.
func (d *Disk) queueMerge(k pageKey) (queued bool) {
	if queued = len(d.merges) < d.mergesMost; queued {
		d.merges[k] = struct{}{}
	} else {
		d.mergeLater(k)
	}
	select {
	case d.merging <- struct{}{}:
	default:
	}
	return queued
}

// mergeLater notes that pages of a column, from the given one on, may have to be merged but are not queued. The mutex is
// held.
func (d *Disk) mergeLater(k pageKey) {
	c := columnKey{k.vol, k.column}
	if first, noted := d.unqueued[c]; !noted || k.page < first {
		d.unqueued[c] = k.page
	}
}

// findMerges queues pages that found the queue full. It reports whether there may have been any. It finds pages that
// have changed since the last checkpoint in memory, and the others in the store.
func (d *Disk) findMerges() bool {
	if err := d.enter(context.Background()); err != nil {
		return false // the disk is closing or has failed
	}
	defer d.exit()
	d.mu.Lock()
	var c columnKey
	from, some := uint32(0), len(d.unqueued) > 0
	for c, from = range d.unqueued {
		delete(d.unqueued, c)
		break
	}
	for _, l := range d.pages.clock {
		if !some || l.key.vol != c.vol || l.key.column != c.column {
			continue
		}
		for left := l.dirty | l.flushing; left != 0; left &= left - 1 {
			i := bits.TrailingZeros16(left)
			if slices.ContainsFunc(l.pages[i], d.isLone) {
				d.queueMerge(l.key.page(i))
			}
		}
	}
	d.mu.Unlock()
	if !some {
		return false
	}
	seen := 0
	err := d.store.scan(c.vol, c.column, from, math.MaxUint32+1, func(page uint32, v version) bool {
		seen++
		if !v.split() && seen < mergeScan {
			return true
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		k := pageKey{c.vol, c.column, page}
		if seen >= mergeScan {
			d.mergeLater(k)
			return false
		}
		return !d.isLone(v) || d.queueMerge(k)
	})
	if err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.fail(err)
	}
	return true
}

// isLone reports whether a version lies in two places and shares neither. The mutex is held.
func (d *Disk) isLone(v version) bool {
	return v.split() && d.refs.of(v.base) < 2 && d.refs.of(v.place) < 2
}

// takeMerges returns some of the pages that wait to be merged.
func (d *Disk) takeMerges(most int) (out []pageKey) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for k := range d.merges {
		if len(out) == most {
			break
		}
		delete(d.merges, k)
		out = append(out, k)
	}
	return out
}

// mergeAll is the goroutine that merges pages. While the disk has other work, it merges few pages at once, and takes at
// most half of the time.
func (d *Disk) mergeAll() {
	others, together := d.requests(), mergeTogether
	debt := time.Duration(0)
	for {
		begun := time.Now()
		pages := d.takeMerges(together)
		if len(pages) == 0 && !d.findMerges() {
			select {
			case <-d.merging:
				continue
			case <-d.stop:
				return
			case <-d.failed:
				return
			}
		}
		again := make([]bool, len(pages))
		var wait sync.WaitGroup
		for i, k := range pages {
			wait.Go(func() { again[i] = d.mergePage(k) })
		}
		wait.Wait()
		together = mergeTogether
		if now := d.requests(); now != others {
			others, together = now, mergeBusy
			debt += time.Since(begun)
		}
		if len(pages) > 0 && !slices.Contains(again, false) {
			debt = max(debt, mergeNap)
		}
		pause := time.Duration(0)
		if debt >= mergeRest {
			pause, debt = debt, 0
		}
		if !d.giveWay(pause) {
			return
		}
	}
}

// giveWay pauses the merges. It also waits while a checkpoint is due, so that others never have to wait for memory. It
// returns false if the disk is closing.
func (d *Disk) giveWay(pause time.Duration) bool {
	for pause > 0 || d.needsCheckpoint() {
		select {
		case <-time.After(cmp.Or(pause, inheritNap)):
			pause = 0
		case <-d.stop:
			return false
		}
	}
	return true
}

// mergePage merges the split versions of a page that share no place. It reports whether the page was written to
// meanwhile, and was queued again.
func (d *Disk) mergePage(k pageKey) (again bool) {
	if err := d.enter(context.Background()); err != nil {
		return false // the disk is closing or has failed
	}
	defer d.exit()
	lk, i := leafOf(k)
	l, err := d.pinLeaf(lk)
	if err != nil {
		return false
	}
	defer d.unpinLeaves([]*leaf{l})
	d.mu.Lock()
	alone := slices.DeleteFunc(slices.Clone(l.pages[i]), func(v version) bool { return !d.isLone(v) })
	d.mu.Unlock()
	for _, v := range alone {
		again = !d.merge(k, v) || again
	}
	if again {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mayMerge(k, l.pages[i])
	}
	return again
}

// merge moves the blocks of a split version from the place with fewer of them to the other place. It
// returns false if the version was replaced meanwhile.
func (d *Disk) merge(k pageKey, v version) (same bool) {
	to, some := v.base, v.own
	if others := v.mask &^ v.own; bits.OnesCount16(others) < bits.OnesCount16(some) {
		to, some = v.place, others
	}
	buf := iobuf.Get(pageSize)
	defer buf.Release()
	bad, same, err := d.readSome(k, v, some, buf.Bytes)
	if err != nil || !same || bad != 0 {
		return same
	}
	c := &control{size: maxRecordSize, blocks: bits.OnesCount16(some), done: make(chan error, 1)}
	c.run = func(b *batch) error {
		vs := d.versions(b, k)
		at, there := find(vs, v.epoch)
		if same = there && vs[at] == v; !same || d.shareCount(b, v.base) > 1 || d.shareCount(b, v.place) > 1 {
			return nil
		}
		r := record{kind: recVersion, pageKey: k, ver: v, data: some, first: len(b.blocks)}
		r.ver.join(to)
		for left := some; left != 0; left &= left - 1 {
			b.blocks = append(b.blocks, buf.Bytes[bits.TrailingZeros16(left)*blockSize:][:blockSize])
		}
		d.set(b, r)
		return nil
	}
	if err := <-d.enqueue(c); err != nil {
		return true // the disk has failed
	}
	return same
}
