package volume

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

const (
	// readPatience is how long a read waits for one member before it asks another one. If no member answers, it asks
	// all of them again. Then it waits for each of them as long as it has waited in total. So it gets an answer from a
	// disk that needs minutes for each request, if there is no other copy.
	readPatience = time.Second
	// readRetry is how long a read waits before it asks all members again.
	readRetry = 100 * time.Millisecond
)

// A reading holds the memory that one read needs. It is reused.
type reading struct {
	span  span
	sums  []uint32
	epoch model.Epoch // to read as of; zero: the present one
}

// ReadAt fills p with the data at off. Offset and length are multiples of model.SectorSize. Whole blocks are read
// without an additional copy if p is aligned to iobuf.Align. After ReadAt has returned, nothing writes to p any more. If
// ctx ends first, ReadAt returns after readPatience at the latest.
func (v *Volume) ReadAt(ctx context.Context, p []byte, off int64) error {
	if err := v.within(off, int64(len(p))); err != nil {
		return err
	}
	return v.readAt(ctx, p, off, 0)
}

// readAt reads the data as of an epoch. The range must lie within the volume as it was then.
func (v *Volume) readAt(ctx context.Context, p []byte, off int64, epoch model.Epoch) error {
	began := time.Now()
	n := int64(len(p))
	if err := v.leased(ctx); err != nil {
		return err
	}
	if n == 0 {
		return v.Flush(ctx)
	}
	for {
		var err error
		if aligned(off, n) && iobuf.IsAligned(p) {
			err = v.readLocked(ctx, p, off, epoch)
		} else {
			err = v.readUnaligned(ctx, p, off, epoch)
		}
		if err != nil {
			return err
		}
		if v.cfg.Lease.Valid() {
			v.stats.reads.add(n, time.Since(began))
			return nil
		}
		if err := v.leased(ctx); err != nil { // the data may be stale by now
			return err
		}
	}
}

// readUnaligned reads the whole blocks around an unaligned range into a buffer, and copies the range to p.
func (v *Volume) readUnaligned(ctx context.Context, p []byte, off int64, epoch model.Epoch) error {
	for len(p) > 0 {
		lo := off / int64(blockSize) * int64(blockSize)
		n := min(int64(len(p)), lo+maxPiece-off)
		hi := (off + n + int64(blockSize) - 1) / int64(blockSize) * int64(blockSize)
		buf := iobuf.Get(int(hi - lo))
		err := v.readLocked(ctx, buf.Bytes, lo, epoch)
		if err == nil {
			copy(p[:n], buf.Bytes[off-lo:])
		}
		buf.Release()
		if err != nil {
			return err
		}
		p, off = p[n:], off+n
	}
	return nil
}

// readLocked reads whole blocks under a shared lock. It waits for writes in flight, and new writes wait for it. So no
// write is seen before it is acknowledged.
func (v *Volume) readLocked(ctx context.Context, p []byte, off int64, epoch model.Epoch) error {
	rd, ok := v.readings.Get().(*reading)
	if !ok {
		rd = &reading{}
	}
	defer v.readings.Put(rd)
	rd.span.lo, rd.span.hi, rd.epoch = off, off+int64(len(p)), epoch
	if err := v.spans.acquire(ctx, &rd.span); err != nil {
		return err
	}
	defer v.spans.release(&rd.span)
	return v.readInto(ctx, p, off, rd)
}

// readBlocks reads whole blocks; the caller holds their lock.
func (v *Volume) readBlocks(ctx context.Context, p []byte, off int64) error {
	return v.readInto(ctx, p, off, &reading{})
}

func (v *Volume) readInto(ctx context.Context, p []byte, off int64, rd *reading) error {
	if blocks := len(p) / blockSize; cap(rd.sums) < blocks {
		rd.sums = make([]uint32, blocks)
	} else {
		rd.sums = rd.sums[:blocks]
	}
	columns := len(v.columns)
	unit := int64(model.StripeUnit)
	if off/unit == (off+int64(len(p))-1)/unit {
		at := model.Bytes(off)
		row := at / model.StripeUnit / model.Bytes(columns)
		return v.readExtent(ctx, layout.Extent{
			Column: int(at / model.StripeUnit % model.Bytes(columns)),
			Start:  layout.Block((row*model.StripeUnit + at%model.StripeUnit) / model.BlockSize),
			Count:  len(p) / blockSize,
		}, p, rd.sums, rd.epoch)
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, x := range layout.Split(columns, model.Bytes(off), model.Bytes(len(p))) {
		at, first := int(x.Offset), int(x.Offset)/blockSize
		group.Go(func() error {
			return v.readExtent(ctx, x, p[at:at+x.Count*blockSize], rd.sums[first:first+x.Count], rd.epoch)
		})
	}
	return group.Wait()
}

// A reader is an active member that was chosen to read from.
type reader struct {
	row   *row
	disk  Disk
	local bool
	epoch model.Epoch
}

// readExtent asks one active member after the other until one has the whole extent undamaged. It waits for
// members that do not answer, and fails if all others have it damaged.
func (v *Volume) readExtent(
	ctx context.Context, x layout.Extent, p []byte, sums []uint32, epoch model.Epoch,
) error {
	if err := v.await(ctx, x.Column); err != nil {
		return err
	}
	var bad, silent []*row
	var damage error
	began, patience := time.Now(), readPatience
	for {
		rd, err := v.choose(x.Column, bad, silent)
		switch {
		case err != nil:
			return err
		case rd.row == nil && len(silent) == 0:
			return v.readEach(ctx, x, p, sums, epoch, bad, damage)
		case rd.row == nil: // all members were asked: ask the silent ones again after a pause
			silent, patience = nil, max(readPatience, time.Since(began))
			select {
			case <-time.After(readRetry):
			case <-v.done:
				return v.Err()
			case <-ctx.Done():
				return ctx.Err()
			}
			continue
		}
		if epoch != 0 {
			rd.epoch = epoch
		}
		err = v.readFrom(ctx, patience, &rd, x, p, sums)
		switch {
		case err == nil:
			for _, r := range bad {
				v.repair(x, r)
			}
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case model.CodeOf(err) == model.Corrupt:
			damage = err
			bad = append(bad, rd.row)
			v.tellDamaged.Do(func() {
				v.log.Warn("damaged data", "volume", v.id, "column", x.Column, "disk", rd.row.id, "err", err)
			})
		default:
			silent = append(silent, rd.row)
			v.suspect(rd.row, err)
		}
	}
}

// readEach reads an extent block by block when every active member has some of it damaged. They may be
// damaged in different places, and a member that is being filled, or an older epoch, may have a good copy.
// A block without a good copy is lost, and the read fails with damage.
func (v *Volume) readEach(ctx context.Context, x layout.Extent, p []byte, sums []uint32,
	epoch model.Epoch, bad []*row, damage error,
) error {
	if len(bad) == 0 { // no member was asked
		return model.Errorf(model.Unavailable, "column %d has no active member", x.Column)
	}
	if x.Count > 1 {
		for i := range x.Count {
			one := layout.Extent{Column: x.Column, Start: x.Start + layout.Block(i), Count: 1}
			if err := v.readExtent(ctx, one, p[i*blockSize:(i+1)*blockSize], sums[i:i+1], epoch); err != nil {
				return err
			}
		}
		return nil
	}
	if v.readElsewhere(ctx, x, p, sums, epoch, bad) {
		for _, r := range bad {
			v.repair(x, r)
		}
		return nil
	}
	v.stats.lost.Add(1)
	v.tellLost.Do(func() {
		v.log.Error("data lost: no good copy", "volume", v.id, "column", x.Column, "block", uint64(x.Start), "err", damage)
	})
	return damage
}

// reads reports whether a column may be read from a row. A disk that is no active member any more may have
// freed the data during the read, and then returns zeros.
func (c *column) reads(r *row) bool {
	for _, m := range c.members {
		if m.row == r {
			return m.state == model.Active
		}
	}
	return false
}

// choose picks an active member that is in neither list. It prefers members that are well, then local ones, then the
// least busy. If there is none, it returns no row and no error.
func (v *Volume) choose(c int, bad, silent []*row) (best reader, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err != nil {
		return reader{}, v.err
	}
	var now time.Time
	score := 0
	for _, m := range v.columns[c].members {
		r := m.row
		if m.state != model.Active || r == nil || contains(bad, r) || contains(silent, r) {
			continue
		}
		s := r.reading
		if !r.local {
			s += 1 << 16
		}
		if v.columns[c].pinned {
			s = 0
		}
		if !r.shunned.IsZero() || r.state != live || r.failure != nil {
			if now.IsZero() {
				now = time.Now()
			}
			if r.state != live || r.failure != nil || !r.stuck.IsZero() || now.Before(r.shunned) {
				s += 1 << 20
			}
		}
		if best.row == nil || s < score {
			best, score = reader{r, r.disk, r.local, v.rec.Epoch}, s
		}
	}
	if best.row != nil {
		best.row.reading++
	}
	return best, nil
}

func contains(list []*row, r *row) bool {
	for _, o := range list {
		if o == r {
			return true
		}
	}
	return false
}

// readFrom asks one member, and gives up after the given time.
func (v *Volume) readFrom(ctx context.Context, patience time.Duration, rd *reader, x layout.Extent,
	p []byte, sums []uint32,
) error {
	began := time.Now()
	ctx, cancel := v.limit(ctx, patience, began)
	defer cancel()
	q := disk.Read{
		Volume: v.id, Generation: v.gen, Column: uint32(x.Column),
		Block: x.Start, Count: x.Count, Epoch: rd.epoch,
	}
	err := rd.disk.Read(ctx, q, p, sums)
	now := time.Now()
	v.mu.Lock()
	rd.row.reading--
	switch {
	case err == nil:
		rd.row.readIn(now, now.Sub(began))
	case errors.Is(ctx.Err(), context.DeadlineExceeded) && rd.row.stuck.IsZero() && v.err == nil:
		rd.row.stuck = began
		v.work.Go(func() { v.readStuck(rd.row, rd.disk, q) })
	}
	still := v.columns[x.Column].reads(rd.row)
	v.unlock()
	if err != nil {
		return v.stopIfFenced(err)
	}
	if !still {
		return model.Errorf(model.Unavailable, "disk %s is no active member any more", rd.row.id)
	}
	if rd.local {
		return nil // the disk has verified the sums in the memory of this process
	}
	for i, want := range sums {
		block := p[i*blockSize : (i+1)*blockSize]
		if got := sumOf(block); got != want && (want != 0 || got != sumOfZeros) {
			return &disk.CorruptError{
				Volume: v.id, Column: uint32(x.Column),
				Blocks: []layout.Block{x.Start + layout.Block(i)},
			}
		}
	}
	return nil
}

// limit returns the context of a read that asks one member. It ends with the volume too, so that Close never waits for
// a disk.
func (v *Volume) limit(ctx context.Context, patience time.Duration, now time.Time) (context.Context, func()) {
	if patience == readPatience {
		return v.soon(now), func() {}
	}
	limited, cancel := context.WithTimeout(v.ctx, patience)
	stop := context.AfterFunc(ctx, cancel)
	return limited, func() {
		stop()
		cancel()
	}
}

// A deadline is a context that many reads share.
type deadline struct {
	ctx   context.Context //nolint:containedctx // ends by itself
	until time.Time       // reads that begin later need another one
}

// soon returns a context that ends readPatience after now, or up to a quarter later. Reads that begin at nearly the same
// time share it, because to make a context takes longer than all other work of the holder for a read.
func (v *Volume) soon(now time.Time) context.Context {
	if d := v.deadline.Load(); d != nil && now.Before(d.until) {
		return d.ctx
	}
	const shared = readPatience / 4
	ctx, cancel := context.WithTimeout(v.ctx, readPatience+shared)
	context.AfterFunc(ctx, cancel) // reads use it until its time is over
	v.deadline.Store(&deadline{ctx, now.Add(shared)})
	return ctx
}

// readStuck repeats a read that a disk did not answer in time, and waits for its end. Until then, all reads avoid the
// disk. Otherwise one of them would have to wait each time to find out whether the disk answers again.
func (v *Volume) readStuck(r *row, d Disk, q disk.Read) {
	buf := iobuf.Get(q.Count * blockSize)
	defer buf.Release()
	err := d.Read(v.ctx, q, buf.Bytes, make([]uint32, q.Count))
	now := time.Now()
	v.mu.Lock()
	if err == nil {
		r.readIn(now, now.Sub(r.stuck))
	}
	r.stuck = time.Time{}
	v.unlock()
}

// sumOfZeros is the sum of a block of zeros.
var sumOfZeros = sumOf(make([]byte, blockSize))
