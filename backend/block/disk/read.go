package disk

import (
	"context"
	"fmt"
	"math/bits"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

// A pageRead is a read of some blocks of one page.
type pageRead struct {
	key   pageKey
	epoch model.Epoch
	exact bool // the version of epoch itself, not the newest at or below it
	first int
	n     int
	dst   []byte        // n blocks
	into  *iobuf.Buffer // has dst, if the caller may give up; otherwise nil
	out   []byte        // gets a copy of dst; nil: there is none

	// planPart sets the fields below.
	found   bool
	ver     version
	pending uint16     // blocks that are not in place yet
	refs    []blockRef // content of the pending blocks, in order
	bad     uint16     // damaged blocks, found by fetch
	covered bool       // the page has a newer version
}

func (p *pageRead) mask() uint16 { return uint16((1<<p.n - 1) << p.first) }

func (p *pageRead) block(i int) []byte { return p.dst[(i-p.first)*blockSize:][:blockSize] }

// Read fills dst (Count blocks) and sums (Count) with the blocks of r. An absent block is zeros, with the sum of zeros.
// If blocks are damaged, Read returns a *CorruptError, and dst still has all other blocks. If ctx ends first, Read
// returns at once, and nothing writes to dst afterwards.
func (d *Disk) Read(ctx context.Context, r Read, dst []byte, sums []uint32) error {
	if err := r.check(len(dst), len(sums)); err != nil {
		return err
	}
	b := iobuf.Get(len(dst))
	defer b.Release()
	return d.readInto(ctx, r, b, dst, sums)
}

func (r *Read) check(bytes, sums int) error {
	if r.Count <= 0 || r.Count > maxBlocks || uint64(r.Block) > maxBlock-uint64(r.Count) ||
		bytes != r.Count*blockSize || sums != r.Count {
		return model.Errorf(model.Invalid, "invalid read of %d blocks at block %d", r.Count, r.Block)
	}
	return nil
}

// ReadBuffer is like Read, but makes no copy. If ctx ends first, the device may still write to the buffer. So the disk
// retains it, and the caller can only release it.
func (d *Disk) ReadBuffer(ctx context.Context, r Read, into *iobuf.Buffer, sums []uint32) error {
	if err := r.check(len(into.Bytes), len(sums)); err != nil {
		return err
	}
	return d.readInto(ctx, r, into, nil, sums)
}

// readInto reads into a buffer, and copies the data to out unless that is nil.
func (d *Disk) readInto(ctx context.Context, r Read, into *iobuf.Buffer, out []byte, sums []uint32) error {
	begun := time.Now()
	if err := d.enter(ctx); err != nil {
		return err
	}
	defer d.exit()
	var few [2]pageRead
	parts := few[:0]
	for i := 0; i < r.Count; {
		b := r.Block + layout.Block(i)
		n := min(model.BlocksPerPage-b.InPage(), r.Count-i)
		p := pageRead{
			key: pageKey{r.Volume, r.Column, b.Page()}, epoch: r.Epoch,
			first: b.InPage(), n: n, dst: into.Bytes[i*blockSize:][:n*blockSize], into: into,
		}
		if out != nil {
			p.out = out[i*blockSize:][:n*blockSize]
		}
		parts = append(parts, p)
		i += n
	}
	if err := d.readPages(ctx, parts, r.Volume, r.Generation); err != nil {
		return err
	}
	var bad []layout.Block
	i := 0
	for p := range parts {
		for b := range parts[p].n {
			at := parts[p].first + b
			sums[i] = zeroSum
			if parts[p].ver.mask&(1<<at) != 0 {
				sums[i] = parts[p].ver.sums[at]
			}
			if parts[p].bad&(1<<at) != 0 {
				bad = append(bad, r.Block+layout.Block(i))
			}
			i++
		}
	}
	d.counters.reads.Add(1)
	d.counters.readBytes.Add(uint64(len(into.Bytes)))
	d.counters.readNanos.Add(uint64(time.Since(begun)))
	if len(bad) > 0 {
		return &CorruptError{Volume: r.Volume, Column: r.Column, Blocks: bad}
	}
	return nil
}

// ReadVersion reads exactly one version of a page into dst (64 KiB): each block at its position in
// the page, absent ones as zeros. It returns model.NotFound if the disk does not have that version,
// and a *CorruptError if it is damaged. If ctx ends first, ReadVersion returns at once, and nothing
// writes to dst afterwards.
func (d *Disk) ReadVersion(ctx context.Context, vol model.VolumeID, gen model.Generation,
	column, page uint32, epoch model.Epoch, dst []byte,
) (Version, error) {
	if len(dst) != pageSize {
		return Version{}, model.Errorf(model.Invalid, "the buffer for a page has %d bytes, not %d", len(dst), pageSize)
	}
	if err := d.enter(ctx); err != nil {
		return Version{}, err
	}
	defer d.exit()
	b := iobuf.Get(pageSize)
	defer b.Release()
	one := []pageRead{{
		key: pageKey{vol, column, page}, epoch: epoch, exact: true, n: model.BlocksPerPage, dst: b.Bytes, into: b, out: dst,
	}}
	if err := d.readPages(ctx, one, vol, gen); err != nil {
		return Version{}, err
	}
	p := &one[0]
	if !p.found {
		return Version{}, model.Errorf(model.NotFound,
			"page %d of column %d of volume %s has no version in epoch %d", page, column, vol, epoch)
	}
	if p.bad != 0 {
		err := &CorruptError{Volume: vol, Column: column}
		for left := p.bad; left != 0; left &= left - 1 {
			err.Blocks = append(err.Blocks,
				layout.FirstBlock(page)+layout.Block(bits.TrailingZeros16(left)))
		}
		return p.ver.export(page), err
	}
	return p.ver.export(page), nil
}

func (v *version) export(page uint32) Version {
	return Version{Page: page, Epoch: v.epoch, Stamp: v.stamp, Mask: v.mask, Sums: v.sums}
}

// readWhole reads a version in order to copy it. A damaged block stays damaged: it keeps the sum
// that it does not match.
func (d *Disk) readWhole(k pageKey, v version, dst []byte) error {
	one := []pageRead{{key: k, epoch: v.epoch, exact: true, n: model.BlocksPerPage, dst: dst}}
	return d.readOwn(one)
}

// readOwn reads pages for the disk's own work.
func (d *Disk) readOwn(parts []pageRead) error { return d.readPages(toTheEnd, parts, 0, 0) }

// maxAttempts bounds how often a read starts again because its page was replaced meanwhile.
const maxAttempts = 16

// readPages reads and verifies some pages of one volume. If vol is zero, the disk reads for its own work and needs no
// promise. If ctx ends first, readPages gives up.
func (d *Disk) readPages(ctx ending, parts []pageRead, vol model.VolumeID, gen model.Generation) error {
	if vol != 0 && d.givenUp.Load() >= givenUpMost {
		return model.Errorf(model.Unavailable, "disk %s has too many reads that it has not answered in time", d.super.disk)
	}
	if err := d.fetchOnce(ctx, parts, vol, gen); err != nil {
		return err
	}
	for i := range parts {
		if parts[i].bad == 0 {
			continue
		}
		if err := d.confirmDamage(ctx, &parts[i], vol, gen); err != nil {
			return err
		}
	}
	d.noteDamage(parts)
	return nil
}

// confirmDamage reads a page again that seems damaged, because it may have been replaced while it was read. A block
// counts as damaged if the same version does not match its sums twice.
func (d *Disk) confirmDamage(ctx ending, p *pageRead, vol model.VolumeID, gen model.Generation) error {
	for range maxAttempts {
		was := *p
		if err := d.readAgain(ctx, p, vol, gen); err != nil {
			return err
		}
		if p.bad == 0 || p.ver == was.ver && p.pending == was.pending {
			return nil
		}
	}
	return model.Errorf(model.Unavailable, "a page was replaced too often while it was read")
}

func (d *Disk) readAgain(ctx ending, p *pageRead, vol model.VolumeID, gen model.Generation) error {
	p.bad = 0
	one := []pageRead{*p}
	err := d.fetchOnce(ctx, one, vol, gen)
	*p = one[0]
	return err
}

// fetchOnce reads some pages once and notes which blocks seem damaged.
func (d *Disk) fetchOnce(ctx ending, parts []pageRead, vol model.VolumeID, gen model.Generation) error {
	if err := d.pinVersions(ctx, parts, vol, gen); err != nil {
		return err
	}
	defer d.unpinVersions(parts)
	return d.fetch(ctx, parts)
}

// pinVersions finds the versions to read and pins their places, all at one moment.
func (d *Disk) pinVersions(ctx ending, parts []pageRead, vol model.VolumeID, gen model.Generation) error {
	var held []*leaf
	defer func() {
		if held != nil {
			d.unpinLeaves(held)
		}
	}()
	for {
		missing, err := d.tryPlan(parts, vol, gen)
		if err != nil || missing == nil {
			return err
		}
		l, err := d.awaitLeaf(ctx, *missing)
		if err != nil {
			return err
		}
		held = append(held, l)
	}
}

// tryPlan plans the read if all leaves are in memory. Otherwise it returns the first one that is
// missing.
func (d *Disk) tryPlan(parts []pageRead, vol model.VolumeID,
	gen model.Generation,
) (missing *leafKey, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.refusal(); err != nil {
		return nil, err
	}
	if vol != 0 {
		if err := d.readable(vol, gen); err != nil {
			return nil, err
		}
	}
	for i := range parts {
		k, _ := leafOf(parts[i].key)
		if d.leaf(k) == nil {
			return &k, nil
		}
	}
	for i := range parts {
		d.planPart(&parts[i])
	}
	return nil, nil
}

func (d *Disk) planPart(p *pageRead) {
	k, i := leafOf(p.key)
	vs := d.pages.leaves[k].pages[i]
	p.found, p.pending, p.refs, p.bad = false, 0, p.refs[:0], 0
	var v *version
	if at, ok := find(vs, p.epoch); ok {
		v = &vs[at]
	} else if !p.exact {
		v = visible(vs, p.epoch)
	}
	if v == nil {
		p.ver = version{place: noPlace}
		return
	}
	p.found, p.ver = true, *v
	p.covered = v.epoch != vs[len(vs)-1].epoch
	if v.place == noPlace {
		return
	}
	for _, at := range v.places() {
		if at == noPlace {
			continue
		}
		if !d.space.has(at) { // the place could be given to another page at any moment
			d.fail(model.Errorf(model.Corrupt, "place %d is marked as free, but page %d of column %d of volume %s lies there",
				at, p.key.page, p.key.column, p.key.vol))
		}
		d.space.pin(at)
		p.pending |= d.overlay.mask(at) & v.within(at) & p.mask()
	}
	for left := p.pending; left != 0; left &= left - 1 {
		b := bits.TrailingZeros16(left)
		ref, _ := d.overlay.get(v.at(b), b)
		p.refs = append(p.refs, ref)
	}
}

// unpinVersions unpins the places.
func (d *Disk) unpinVersions(parts []pageRead) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range parts {
		if !parts[i].found {
			continue
		}
		for _, p := range parts[i].ver.places() {
			if p != noPlace {
				d.space.unpin(p)
			}
		}
	}
}

// A diskRun is one read from the area, of blocks that lie side by side.
type diskRun struct {
	off  int64
	buf  []byte
	into *iobuf.Buffer // has buf, if the caller may give up; otherwise nil
	err  error
}

// fetch reads the planned blocks and marks those that do not match their sums.
func (d *Disk) fetch(ctx ending, parts []pageRead) error {
	var few [4]diskRun
	runs := few[:0]
	for i := range parts {
		p := &parts[i]
		ref := 0
		for b := p.first; b < p.first+p.n; b++ {
			switch bit := uint16(1) << b; {
			case p.ver.mask&bit == 0:
				clear(p.block(b))
			case p.pending&bit != 0:
				copy(p.block(b), p.refs[ref].bytes())
				p.refs[ref].buf.Release()
				ref++
			default:
				runs = appendRun(runs, diskRun{off: d.offset(p.ver.at(b), b), buf: p.block(b), into: p.into})
			}
		}
		p.refs = p.refs[:0]
	}
	if err := d.readRuns(ctx, runs); err != nil {
		return err
	}
	for i := range parts {
		p := &parts[i]
		for left := p.ver.mask & p.mask(); left != 0; left &= left - 1 {
			b := bits.TrailingZeros16(left)
			if sumOf(p.block(b)) != p.ver.sums[b] {
				p.bad |= 1 << b
			}
		}
		copy(p.out, p.dst) // now, while it is in the processor's cache
	}
	return nil
}

// appendRun adds a block to the last run if it follows that run on the disk and in memory.
// Otherwise it begins a new run.
func appendRun(runs []diskRun, block diskRun) []diskRun {
	if n := len(runs); n > 0 {
		last := &runs[n-1]
		end := len(last.buf)
		if last.off+int64(end) == block.off && cap(last.buf) >= end+blockSize &&
			&last.buf[:end+1][end] == &block.buf[0] {
			last.buf = last.buf[:end+blockSize]
			return runs
		}
	}
	return append(runs, block)
}

// readRuns reads all runs at the same time. An unreadable block is filled with content that does
// not match its sum. If ctx ends first, readRuns gives up.
func (d *Disk) readRuns(ctx ending, runs []diskRun) error {
	var few [4]*areaRead
	under := few[:0]
	for i := range runs {
		under = append(under, d.startRead(runs[i].off, runs[i].buf, runs[i].into))
	}
	for i := range under {
		if err := d.awaitRead(ctx, under[i], &runs[i].err); err != nil {
			for _, q := range under[i+1:] {
				d.giveUp(q)
			}
			return err
		}
	}
	for i := range runs {
		if runs[i].err != nil {
			if err := d.readBlocks(ctx, &runs[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// readBlocks repeats a failed run block by block, so that only unreadable blocks are missing.
//
// Invariant: an unreadable block counts as damaged only if the device still answers other reads. If the device is gone,
// the data on it may be good, and may be the only copy. Then the disk fails, and its holder waits for it or asks others.
func (d *Disk) readBlocks(ctx ending, r *diskRun) error {
	unreadable := false
	for at := 0; at < len(r.buf); at += blockSize {
		b := r.buf[at:][:blockSize]
		var failed error
		if err := d.awaitRead(ctx, d.startRead(r.off+int64(at), b, r.into), &failed); err != nil {
			return err
		}
		if failed != nil {
			clear(b)
			b[0] = 0xff // the sum must not match, even if the content was zeros
			unreadable = true
		}
	}
	if unreadable {
		return d.checkDevice(ctx)
	}
	return nil
}

// checkDevice fails the disk if neither copy of its superblock can be read.
func (d *Disk) checkDevice(ctx ending) error {
	b := iobuf.Get(superSize)
	defer b.Release()
	var failed error
	for _, off := range superOffsets {
		if err := d.awaitRead(ctx, d.startRead(off, b.Bytes, b), &failed); err != nil || failed == nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail(fmt.Errorf("read the device: %w", failed))
	return d.refusal()
}
