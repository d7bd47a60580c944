package disk

import (
	"math"
	"math/bits"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

// Limits of the ops that the disk works on at one time, and of one op.
const (
	maxQueued      = 1024
	maxQueuedBytes = 32 << 20
	maxBlocks      = 2048 // of one Write or Read: 8 MiB
)

const wholePage = 1<<model.BlocksPerPage - 1

// A task is an op on its way to the journal.
type task struct {
	op    *Op
	done  func(error)
	row   *row
	begun time.Time
	size  int // bytes of data, kept here because the caller gets the op back before the task ends

	// The disk's mutex guards all fields below.
	wait   int   // number of loads and writes that must end before the op can be applied
	err    error // the op fails with this error
	leaves []*leaf
	parts  []part
	next   int // number of parts that earlier batches applied
	// Of a Copy: its match, and how often it looked for one.
	match *match
	looks int
	// lazy is set if few places were free on arrival. Then the task takes its places only when the op is applied.
	lazy     bool
	reserved int // places set aside for it

	// Of a Discard: it is cut into chunks, each applied by a batch of its own.
	cursor uint64 // page up to which parts reach
	more   bool   // there are pages at or after the cursor
	listed bool   // parts has the present chunk
}

// A part is a task's change of one page.
type part struct {
	page  uint32
	first int   // block in the page
	n     int   // blocks
	off   int   // offset of its data within the op's, in bytes
	place place // fresh, with all of the page's new content, or noPlace
	from  version
	moved bool // place was filled with the blocks of from and of the op

	carried bool // place has only the own blocks of from
}

func (p *part) mask() uint16 { return uint16((1<<p.n - 1) << p.first) }

// Apply queues an op and returns at once, however busy the disk is. done is called exactly once: by a goroutine of the
// disk when the op is durable or refused, or by Apply itself if the disk is closed. done must not block. It may call
// Apply. Ops of one volume are applied in the order of the calls. The caller must not change op and op.Data before done
// is called; the disk needs neither afterwards.
//
// The queue has no limit of its own. Its callers limit it: a holder by the window of a row, and the server by that of a
// connection.
func (d *Disk) Apply(op *Op, done func(error)) {
	t := &task{op: op, done: done, begun: time.Now(), size: len(op.Sums) * blockSize}
	t.err = op.check()
	if t.err == nil {
		t.parts = op.parts()
	}

	d.mu.Lock()
	if d.closing {
		d.mu.Unlock()
		done(ErrClosed)
		return
	}
	d.users++
	t.row = d.rowOf(op.Volume)
	var writes []*uring.Request
	if len(d.turns) == 0 && d.mayBegin(t) {
		writes = d.beginTask(t)
	} else {
		if len(t.row.later) == 0 {
			d.turns = append(d.turns, t.row)
		}
		t.row.later = append(t.row.later, t)
	}
	d.mu.Unlock()
	d.startAll(writes)
}

// mayBegin reports whether the disk may work on one more task now. The mutex is held.
func (d *Disk) mayBegin(t *task) bool {
	return d.queued == 0 || d.queued < maxQueued && d.queuedBytes+t.size <= maxQueuedBytes
}

// beginTask puts a task into its row's queue, and returns the writes that must be started for it. The mutex is held.
func (d *Disk) beginTask(t *task) (writes []*uring.Request) {
	d.queued++
	d.queuedBytes += t.size
	t.row.queue = append(t.row.queue, t)
	if t.err == nil && d.err == nil {
		d.pinLeaves(t)
		writes = d.placeData(t)
	}
	if len(t.row.queue) == 1 && t.wait == 0 {
		d.makeReady(t.row)
	}
	return writes
}

// beginLater begins tasks that had to wait, and returns the writes that must be started for them. It takes one task of
// each row in turn, so that a volume with much to write does not hold up the others. The mutex is held.
func (d *Disk) beginLater() (writes []*uring.Request) {
	for len(d.turns) > 0 && d.mayBegin(d.turns[0].later[0]) {
		r := d.turns[0]
		t := r.later[0]
		d.turns, r.later = d.turns[1:], r.later[1:]
		if len(r.later) > 0 {
			d.turns = append(d.turns, r)
		}
		writes = append(writes, d.beginTask(t)...)
	}
	return writes
}

// startAll starts some writes. The mutex is not held.
func (d *Disk) startAll(writes []*uring.Request) {
	for _, w := range writes {
		d.area.Start(w)
	}
}

// check validates an op without looking at the disk's content. It verifies the sums, so that data damaged in transit is
// never stored.
func (op *Op) check() error {
	blocks := 0
	switch op.Kind {
	case Write:
		if op.Count == 0 || op.Count > maxBlocks || uint64(op.Block) > maxBlock-op.Count {
			return model.Errorf(model.Invalid, "invalid write of %d blocks at block %d", op.Count, op.Block)
		}
		blocks = int(op.Count)
	case Discard:
		if uint64(op.Block) > maxBlock || op.Count > maxBlock-uint64(op.Block) {
			return model.Errorf(model.Invalid, "invalid discard of %d blocks at block %d", op.Count, op.Block)
		}
	case Copy:
		blocks = bits.OnesCount16(op.Version.Mask)
	case Remove, Mark:
	default:
		return model.Errorf(model.Invalid, "unknown kind of op: %d", op.Kind)
	}
	if op.Generation == 0 || op.Number == 0 {
		return model.Errorf(model.Invalid, "an op needs a generation and a number")
	}
	if len(op.Sums) != blocks {
		return model.Errorf(model.Invalid, "the op has %d checksums for %d blocks", len(op.Sums), blocks)
	}
	if blocks == 0 {
		return nil
	}
	end := op.DataOff + blocks*blockSize
	if op.Data == nil || op.DataOff < 0 || end > len(op.Data.Bytes) ||
		!iobuf.IsAligned(op.Data.Bytes[op.DataOff:]) {
		return model.Errorf(model.Invalid, "the data of %d blocks is missing or not aligned", blocks)
	}
	lost := op.lostBlocks()
	for i, sum := range op.Sums {
		if lost>>i&1 == 0 && sumOf(op.block(i)) != sum {
			return model.Errorf(model.Corrupt, "block %d of the data does not match its checksum", i)
		}
	}
	return nil
}

// lostBlocks returns Lost in the order of the data.
func (op *Op) lostBlocks() (lost uint16) {
	if op.Kind != Copy || op.Lost == 0 {
		return 0
	}
	i := 0
	for left := op.Version.Mask; left != 0; left &= left - 1 {
		lost |= op.Lost >> bits.TrailingZeros16(left) & 1 << i
		i++
	}
	return lost
}

// maxBlock is the number of blocks a column can have.
const maxBlock = uint64(math.MaxUint32) * uint64(model.BlocksPerPage)

// block returns the i-th block of the op's data.
func (op *Op) block(i int) []byte {
	return op.Data.Bytes[op.DataOff+i*blockSize:][:blockSize]
}

// parts divides a Write into one part for each page. A Copy or Remove has a single part.
func (op *Op) parts() []part {
	switch op.Kind {
	case Copy, Remove:
		return []part{{page: op.Page, n: model.BlocksPerPage, place: noPlace}}
	case Write:
	case Discard, Mark:
		return nil
	}
	out := make([]part, 0, (int(op.Count)+2*model.BlocksPerPage-2)/model.BlocksPerPage)
	for i := 0; i < int(op.Count); {
		b := op.Block + layout.Block(i)
		n := min(model.BlocksPerPage-b.InPage(), int(op.Count)-i)
		out = append(out, part{
			page: b.Page(), first: b.InPage(), n: n, off: i * blockSize, place: noPlace,
		})
		i += n
	}
	return out
}

// pinLeaves pins the leaves of the pages that a task touches, and loads those that are missing.
func (d *Disk) pinLeaves(t *task) {
	last := -1
	for i := range t.parts {
		if n := int(t.parts[i].page / leafPages); n != last {
			last = n
			t.wait++
			d.withLeaf(leafKey{t.op.Volume, t.op.Column, uint32(n)}, func(l *leaf, err error) {
				if err == nil {
					l.pins++
					t.leaves = append(t.leaves, l)
				}
				d.goOn(t, err)
			})
		}
	}
}

// goOn notes that the task waits for one step less. After the last step, the task can be applied as soon as it is the
// first one in its row. An error fails the disk. The mutex is held.
func (d *Disk) goOn(t *task, err error) {
	if err != nil {
		d.fail(err)
	}
	t.wait--
	if r := t.row; t.wait == 0 && len(r.queue) > 0 && r.queue[0] == t {
		d.makeReady(r)
	}
}

// makeReady hands a row to commit, because the row's first op can be applied.
func (d *Disk) makeReady(r *row) {
	if !r.ready && !r.blocked {
		r.ready = true
		d.ready = append(d.ready, r)
		d.work.Signal()
	}
}

// placeData takes places for a task and returns the writes that fill them. Whole pages go straight to fresh places. If
// too few places are free, it takes none. Then the task gets its places when it is applied.
func (d *Disk) placeData(t *task) []*uring.Request {
	whole, partial := 0, 0
	switch t.op.Kind {
	case Write:
		for i := range t.parts {
			if t.parts[i].n == model.BlocksPerPage {
				whole++
			} else {
				partial++
			}
		}
	case Copy:
		if t.op.Version.Mask != 0 {
			whole = 1
		}
	case Discard, Remove, Mark:
		return nil
	}
	if d.space.available() < whole+partial {
		t.lazy = true
		return nil
	}
	t.reserved = partial
	d.space.reserved += partial
	if t.op.Kind == Copy {
		if whole == 0 {
			return nil
		}
		if t.mayShare() && len(d.relatives(t)) > 0 {
			t.reserved++
			d.space.reserved++
			d.seekMatch(t)
			return nil
		}
		t.parts[0].place = d.space.take()
		return []*uring.Request{d.pageWrite(t, t.parts[0].place, t.op.wholeVersion())}
	}
	var out []*uring.Request
	for i := 0; i < len(t.parts); {
		if t.parts[i].n != model.BlocksPerPage {
			i++
			continue
		}
		left := 0
		for i+left < len(t.parts) && t.parts[i+left].n == model.BlocksPerPage {
			left++
		}
		p, got := d.space.takeRun(left)
		for j := range got {
			t.parts[i+j].place = p + place(j)
		}
		from := t.op.DataOff + t.parts[i].off
		out = append(out, d.pageWrite(t, p, t.op.Data.Bytes[from:][:got*pageSize]))
		i += got
	}
	return out
}

// pageWrite returns the durable write of fresh places. The task waits for it.
func (d *Disk) pageWrite(t *task, p place, data []byte) *uring.Request {
	t.wait++
	return &uring.Request{
		Kind: uring.Write, Durable: true, Off: d.offset(p, 0), Bufs: [][]byte{data},
		Done: func(err error) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.goOn(t, err)
		},
	}
}

// offset returns the position in the area of a block of a place.
func (d *Disk) offset(p place, block int) int64 {
	return d.pagesStart + int64(p)*int64(pageSize) + int64(block*blockSize)
}

// wholeVersion returns the data of a Copy with each block at its position.
func (op *Op) wholeVersion() []byte {
	if op.Version.Mask == wholePage {
		return op.Data.Bytes[op.DataOff:][:pageSize]
	}
	page := iobuf.Aligned(pageSize)
	i := 0
	for left := op.Version.Mask; left != 0; left &= left - 1 {
		copy(page[bits.TrailingZeros16(left)*blockSize:], op.block(i))
		i++
	}
	return page
}

// withLeaf calls f with a leaf: at once if the leaf is in memory, and otherwise when it is loaded.
// The disk's mutex is held while f runs.
func (d *Disk) withLeaf(k leafKey, f func(*leaf, error)) {
	if l := d.leaf(k); l != nil {
		d.pages.hits++
		f(l, nil)
		return
	}
	d.pages.misses++
	if load := d.pages.loading[k]; load != nil {
		load.waiters = append(load.waiters, f)
		return
	}
	load := &leafLoad{waiters: []func(*leaf, error){f}}
	d.pages.loading[k] = load
	d.users++ // its callers may give up, and a leaf that inherits needs commit
	d.tasks.Go(func() {
		defer d.exit()
		l, err := d.load(k)
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.pages.loading, k)
		for _, f := range load.waiters {
			f(l, err)
		}
		if l != nil {
			l.pins--
		}
	})
}

// leaf returns a leaf that is in memory and has inherited, or nil.
func (d *Disk) leaf(k leafKey) *leaf {
	if d.origins.of(k) != nil {
		return nil
	}
	return d.pages.get(k)
}

// load brings a leaf into memory, pins it, and makes it inherit. The caller ensures that each leaf has at most one load
// at a time.
func (d *Disk) load(k leafKey) (*leaf, error) {
	d.mu.Lock()
	l := d.pages.get(k)
	if l != nil {
		l.pins++
	}
	d.mu.Unlock()
	if l == nil {
		d.loaders <- struct{}{}
		fresh, err := d.store.load(k)
		<-d.loaders
		if err != nil {
			return nil, err
		}
		l = fresh
		d.mu.Lock()
		l.pins++ // insert may evict
		d.pages.insert(l)
		d.mu.Unlock()
	}
	return l, d.inheritLeaf(k)
}
