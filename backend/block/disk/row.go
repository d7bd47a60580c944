package disk

import (
	"cmp"
	"maps"
	"slices"

	"drystone.example/drystone/backend/model"
)

// A row is the state of one volume on this disk: its promise, the last op applied, and the ops that
// wait.
type row struct {
	vol   model.VolumeID
	state rowState // the durable state

	queue   []*task // in the order of Apply
	later   []*task // those after queue, which cannot begin yet
	ready   bool    // on Disk.ready, because the first op may be applied
	blocked bool    // the first op is being prepared
	dirty   bool    // differs from the store
	known   bool    // the volume has been promised
	heard   bool    // since Open, a new holder got a promise, or the present one continued the row without a gap
	served  bool    // since Open, a holder has served the volume with this disk

	match     model.VolumeID // the volume that a Copy matched last
	columns   map[uint32]holding
	uncertain uncertain
}

func newRow(vol model.VolumeID) *row {
	return &row{vol: vol, columns: make(map[uint32]holding)}
}

// A holding counts the versions that the disk has of one column.
type holding struct {
	versions int
	pages    int // versions with a place; a shared place counts for each of them
}

// count notes that a version of a column came or went. n is the change of the number of versions,
// pages that of the versions with a place. Both are from minus one to one.
func (r *row) count(column uint32, n, pages int) {
	h := r.columns[column]
	h.versions += n
	h.pages += pages
	if h.versions == 0 {
		delete(r.columns, column)
		return
	}
	r.columns[column] = h
}

// occupies returns 1 if the version has a place, and 0 otherwise.
func (v *version) occupies() int {
	if v.place == noPlace {
		return 0
	}
	return 1
}

// touched notes that an op changed a version. A zero op stands for the disk's own work, which makes no version
// uncertain. An op may take several batches, and only the last one has the row's new state. A checkpoint between two of
// these batches must store the versions touched so far, because replay will not see the earlier batches.
func (r *row) touched(k madeKey, op, stamp model.Stamp) {
	if op.IsZero() {
		return
	}
	r.uncertain.add(uncertainOp{k, op, stamp})
	r.dirty = true
}

// follow takes over a row's state from the journal.
func (r *row) follow(s rowState) {
	r.uncertain.promise(r.state, s)
	r.state, r.known, r.dirty = s, true, true
	r.uncertain.settle(s.watermark)
}

// readable returns the reason why a generation may not read a volume, or nil.
//
// Invariant: a disk may have lost ops that it acknowledged before it was opened (tail.go). A holder
// that simply continues must not read older data from such a disk. So reads are refused until the
// disk has found that its row has no gap.
func (d *Disk) readable(vol model.VolumeID, gen model.Generation) error {
	switch r := d.rows[vol]; {
	case gen == 0 || r != nil && r.state.generation > gen:
		return model.Errorf(model.Fenced, "volume %s is not promised to generation %d", vol, gen)
	case r == nil || r.state.generation < gen:
		return model.Errorf(model.Unavailable, "disk %s has no promise to generation %d of volume %s, or has lost it", d.super.disk, gen, vol)
	case !r.heard:
		return model.Errorf(model.Unavailable, "disk %s was reopened and has had no message for volume %s since", d.super.disk, vol)
	}
	return nil
}

// idle reports whether a row has no state and no work, so that it may be forgotten.
func (r *row) idle() bool {
	return !r.known && len(r.queue)+len(r.later) == 0 && len(r.columns) == 0 && !r.dirty
}

// uncertain has the versions that ops above the watermark made. made has the op that touched each
// of them last. fifo has the ops in order of arrival, so that a new watermark can remove the oldest.
type uncertain struct {
	made map[madeKey]model.Stamp
	gone map[madeKey]struct{} // those in made that were removed
	fifo []uncertainOp
	head int // fifo begins here

	sorted []madeKey // the keys of made, in order; nil: not sorted yet

	// settled has the columns in which ops above the watermark are settled, each with its newest settled stamp. It is
	// lost at a restart. Then the disk also reports versions that are not uncertain, which does no harm. sweep removes
	// the settled versions from made.
	settled map[uint32]model.Stamp
	kept    int // length of fifo after the last sweep

	tail
}

type madeKey struct {
	column, page uint32
	epoch        model.Epoch
}

type uncertainOp struct {
	madeKey
	op    model.Stamp
	stamp model.Stamp // of the version that the op made; for a Copy it is older than op
}

func (u *uncertain) add(o uncertainOp) {
	if u.made == nil {
		u.made = make(map[madeKey]model.Stamp)
	}
	u.made[o.madeKey], u.sorted = o.op, nil
	if o.stamp.IsZero() {
		if u.gone == nil {
			u.gone = make(map[madeKey]struct{})
		}
		u.gone[o.madeKey] = struct{}{}
	} else {
		delete(u.gone, o.madeKey)
	}
	stay := u.kept // the ops on removed versions are not counted in made
	if len(u.gone) == 0 {
		stay = min(stay, len(u.made))
	}
	if n := len(u.fifo) - u.head; n > 64 && n > 2*stay {
		u.sweep()
	}
	u.fifo = append(u.fifo, o)
}

// sweep removes settled ops, and ops on versions that a later op replaced. An op on a version that was removed later
// stays until it is settled, because nothing else shows then that there was a write.
func (u *uncertain) sweep() {
	u.compact()
	u.fifo = slices.DeleteFunc(u.fifo, func(o uncertainOp) bool {
		if u.made[o.madeKey] != o.op {
			return !u.isGone(o.madeKey)
		}
		over := !o.op.After(u.settled[o.column])
		if over {
			u.raise(o.column, o.stamp)
			u.forget(o.madeKey)
		}
		return over
	})
	u.kept = len(u.fifo)
}

// settleColumn notes that all ops on a column up to a stamp are settled.
func (u *uncertain) settleColumn(column uint32, upTo model.Stamp) {
	if u.settled == nil {
		u.settled = make(map[uint32]model.Stamp)
	}
	u.settled[column], u.sorted = upTo, nil
}

func (u *uncertain) isGone(k madeKey) bool {
	_, gone := u.gone[k]
	return gone
}

func (u *uncertain) forget(k madeKey) {
	delete(u.made, k)
	delete(u.gone, k)
}

// settle forgets the ops at or below the watermark. It does not count an op as settled if a later op has replaced its
// version: that version is uncertain, and a disk without room may have neither of them.
func (u *uncertain) settle(watermark model.Stamp) {
	for u.head < len(u.fifo) && !u.fifo[u.head].op.After(watermark) {
		o := u.fifo[u.head]
		last := u.made[o.madeKey] == o.op
		if last || u.isGone(o.madeKey) {
			u.raise(o.column, o.stamp)
		}
		if last {
			u.forget(o.madeKey)
			u.sorted = nil
		}
		u.head++
	}
	if u.head > len(u.fifo)/2 {
		u.compact()
	}
}

func (u *uncertain) compact() {
	u.fifo = u.fifo[:copy(u.fifo, u.fifo[u.head:])]
	u.head = 0
}

// load restores the entries that a checkpoint kept.
func (u *uncertain) load(ops []uncertainOp) {
	slices.SortFunc(ops, func(a, b uncertainOp) int { return a.op.Compare(b.op) })
	for _, o := range ops {
		if !u.tail.load(o) {
			o.stamp = o.op // the version's own stamp may be older; then a holder may examine more than it needs to
			u.add(o)
		}
	}
}

// drop forgets the uncertain versions of a column.
func (u *uncertain) drop(column uint32) {
	maps.DeleteFunc(u.made, func(k madeKey, _ model.Stamp) bool { return k.column == column })
	maps.DeleteFunc(u.gone, func(k madeKey, _ struct{}) bool { return k.column == column })
	delete(u.newest, column)
	u.sorted = nil
}

// keys returns the uncertain versions in order of column, page and epoch. The slice must not be
// changed, because answers are cut from it piece by piece.
func (u *uncertain) keys() []madeKey {
	if u.sorted == nil {
		u.sweep()
		u.sorted = slices.SortedFunc(maps.Keys(u.made), madeKey.compare)
	}
	return u.sorted
}

func (k madeKey) compare(o madeKey) int {
	return cmp.Or(cmp.Compare(k.column, o.column), cmp.Compare(k.page, o.page), cmp.Compare(k.epoch, o.epoch))
}
