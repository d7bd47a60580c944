package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/model"
)

// A replay collects the journaled blocks that may not be in place yet: for each block, where in the
// area its newest content lies. When a version leaves a place, the blocks for that place are
// forgotten, as in an overlay. So nothing is written to a place that another page owns by now.
type replay struct {
	pending map[place]*pendingBlocks
	payload int64 // where the payload of the present batch begins in the area
	doubt   error // the journal contradicts the map
}

type pendingBlocks struct {
	mask uint16
	at   [model.BlocksPerPage]int64
	sum  [model.BlocksPerPage]uint32
}

func newReplay() *replay { return &replay{pending: make(map[place]*pendingBlocks)} }

// forgetPending drops the pending writes of some blocks of a place.
func (d *Disk) forgetPending(p place, mask uint16) {
	if d.replaying == nil {
		d.overlay.forget(p, mask)
		return
	}
	if b := d.replaying.pending[p]; b != nil {
		if b.mask &^= mask; b.mask == 0 {
			delete(d.replaying.pending, p)
		}
	}
}

// putPending adds a block that waits to be written in place. index is its number in the batch's
// payload.
func (d *Disk) putPending(p place, block int, buf *iobuf.Buffer, index int, r *record) {
	if d.replaying == nil {
		d.overlay.put(p, block, blockRef{buf: buf, index: uint32(index)})
		return
	}
	b := d.replaying.pending[p]
	if b == nil {
		b = new(pendingBlocks)
		d.replaying.pending[p] = b
	}
	b.mask |= 1 << block
	b.at[block] = d.replaying.payload + int64(index*blockSize)
	b.sum[block] = r.ver.sums[block]
}

// replayLoaders is how many leaves a replay reads at once. Nothing else uses the disk meanwhile.
const replayLoaders = 32

// fetchLeaves loads the part of the map that the journal will change, in order of key and many
// leaves at once. One after the other, in the journal's order, they would take minutes. release
// unpins them.
func (d *Disk) fetchLeaves(ctx context.Context, from position) (release func(), err error) {
	wanted := make(map[leafKey]struct{})
	r := ringReader{area: d.area, j: d.journal, buf: iobuf.Aligned(4 * maxBatch)}
	_, err = d.journal.walk(&r, func(p position, records []record, _ int64) {
		for i := range records {
			if k := records[i].kind; p.lsn >= from.lsn && (k.makes() || k == recGone) {
				lk, _ := leafOf(records[i].pageKey)
				wanted[lk] = struct{}{}
			}
		}
	})
	if err != nil {
		return nil, err
	}
	keys := slices.SortedFunc(maps.Keys(wanted), leafKey.compare)
	leaves, errs := make([]*leaf, len(keys)), make([]error, replayLoaders)
	var next atomic.Int64
	var wait sync.WaitGroup
	for i := range errs {
		wait.Go(func() {
			for errs[i] == nil {
				at := int(next.Add(1)) - 1
				if at >= len(keys) {
					return
				}
				if errs[i] = ctx.Err(); errs[i] == nil {
					leaves[at], errs[i] = d.store.load(keys[at])
				}
			}
		})
	}
	wait.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range leaves {
		l.pins++
		d.pages.insert(l)
	}
	return func() { d.unpinLeaves(leaves) }, nil
}

// replayBatch installs the records of one batch.
func (d *Disk) replayBatch(records []record, payload int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replaying.payload = payload
	for i := range records {
		r := &records[i]
		for _, p := range r.ver.places() {
			if r.kind.makes() && p != noPlace && uint32(p) >= d.super.pages {
				return model.Errorf(model.Corrupt, "the journal names place %d, which is beyond the end of the disk", p)
			}
		}
		if r.kind.makes() || r.kind == recGone {
			k, _ := leafOf(r.pageKey)
			if d.pages.get(k) == nil {
				l, err := d.store.load(k) // fetchLeaves did not load it: its read of the journal returned other records
				if err != nil {
					return err
				}
				l.pins++ // insert may evict; this leaf is about to be dirty
				d.pages.insert(l)
				l.pins--
			}
		}
		d.installRecord(r, nil)
	}
	return d.replaying.doubt
}

// A movement is one block on its way from the journal to its place.
type movement struct {
	place place
	block int
	at    int64
	sum   uint32
}

// finishReplay writes the pending blocks in place, now that the final map is known. It goes in
// order of the journal, some blocks at a time.
func (d *Disk) finishReplay() error {
	var all []movement
	for p, b := range d.replaying.pending {
		for left := b.mask; left != 0; left &= left - 1 {
			i := bits.TrailingZeros16(left)
			all = append(all, movement{p, i, b.at[i], b.sum[i]})
		}
	}
	slices.SortFunc(all, func(a, b movement) int { return cmp.Compare(a.at, b.at) })
	const together = 64
	for len(all) > 0 {
		n := min(together, len(all))
		if err := d.moveBlocks(all[:n]); err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

func (d *Disk) moveBlocks(ms []movement) error {
	buf := iobuf.Get(len(ms) * blockSize)
	defer buf.Release()
	runs := make([]diskRun, 0, len(ms))
	for i, m := range ms {
		runs = appendRun(runs, diskRun{off: m.at, buf: buf.Bytes[i*blockSize:][:blockSize]})
	}
	if err := d.readRuns(toTheEnd, runs); err != nil {
		return err
	}
	done := make(chan error, len(ms))
	under := 0
	for i, m := range ms {
		b := buf.Bytes[i*blockSize:][:blockSize]
		if sumOf(b) != m.sum {
			continue // the block was good a moment ago; a later read will report the damage
		}
		under++
		d.area.Start(&uring.Request{
			Kind: uring.Write, Off: d.offset(m.place, m.block), Bufs: [][]byte{b},
			Done: func(err error) { done <- err },
		})
	}
	var failed error
	for range under {
		if err := <-done; err != nil {
			failed = fmt.Errorf("write in place: %w", err)
		}
	}
	return failed
}
