package disk

import (
	"math/bits"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/model"
)

// A batch is one write to the journal. It has all changes that became ready while the previous batch was being written.
// Each change is made from the durable state and the batch's earlier changes. Readers see none of them before the batch
// is durable.
type batch struct {
	records []record
	size    int      // of the header and the encoded records, in bytes
	blocks  [][]byte // payload

	rows  map[*row]rowState
	order []*row // of rows
	pages map[pageKey][]version
	refs  map[place]uint32

	noted   bool // the batch has a clone's origin; it takes no more tasks, because they would not see the origin
	answers []answer

	controls []answer
	prepare  []*task // tasks that need I/O first (prepareTask); their rows are blocked until then

	header []byte
}

// An answer is a result that is reported after the batch was written.
type answer struct {
	task *task
	done func(error)
	err  error
}

// A control is a change of durable state other than an op. run is called under the disk's mutex
// when a batch has room for it.
type control struct {
	size   int // most bytes that its records take
	blocks int // most blocks of payload that it adds
	run    func(b *batch) error
	done   chan error
}

func newBatch() *batch {
	return &batch{
		rows: make(map[*row]rowState), pages: make(map[pageKey][]version),
		refs: make(map[place]uint32), header: iobuf.Aligned(maxHeader),
	}
}

func (b *batch) reset() {
	clear(b.records)
	b.records, b.size, b.blocks = b.records[:0], batchHeader, b.blocks[:0]
	clear(b.rows)
	clear(b.pages)
	clear(b.refs)
	clear(b.order)
	clear(b.answers)
	b.order, b.answers, b.controls, b.prepare = b.order[:0], b.answers[:0], nil, nil
	b.noted = false
}

// rowRecSize is the size of a row's record. These records come last in a batch, so fits keeps room for one per row.
const rowRecSize = 52

// fits reports whether the batch has room for this many bytes of records and blocks of payload, and for the reference
// counts and row records that may follow from them.
func (b *batch) fits(bytes, blocks int) bool {
	return b.size+bytes+3*refsRecSize+(len(b.rows)+2)*rowRecSize <= maxHeader &&
		len(b.blocks)+blocks <= maxPayload
}

func (b *batch) add(r record) {
	b.size += r.size()
	b.records = append(b.records, r)
}

// state returns a row's state with the changes of this batch.
func (b *batch) state(r *row) rowState {
	if s, ok := b.rows[r]; ok {
		return s
	}
	return r.state
}

func (b *batch) setState(r *row, s rowState) {
	if _, ok := b.rows[r]; !ok {
		b.order = append(b.order, r)
	}
	b.rows[r] = s
}

// commit is the goroutine that writes the journal.
func (d *Disk) commit() {
	b := newBatch()
	for d.composeBatch(b) {
		buf, err := d.writeBatch(b)
		d.installBatch(b, buf, err)
		for _, a := range b.controls {
			a.done(a.err)
		}
		for i := range b.answers {
			b.answers[i].task.done(b.answers[i].err)
		}
		d.finishBatch(b)
	}
}

// composeBatch waits for work and fills the batch with it. It returns false when the disk is closing and
// no work is left.
func (d *Disk) composeBatch(b *batch) bool {
	b.reset()
	d.mu.Lock()
	defer d.mu.Unlock()
	for !d.mayCompose() {
		if d.closing && d.users == 0 {
			return false
		}
		d.work.Wait()
	}
	for len(d.control) > 0 && !b.noted && b.fits(d.control[0].size, d.control[0].blocks) {
		c := d.control[0]
		d.control = d.control[1:]
		err := d.refusal()
		if err == nil {
			err = c.run(b)
		}
		b.controls = append(b.controls, answer{done: func(err error) { c.done <- err }, err: err})
	}
	full := false
	rows := d.ready
	for i, r := range rows {
		if full = b.noted || d.composeRow(b, r); full {
			d.ready = append(d.ready[:0], rows[i:]...)
			break
		}
		r.ready = false
	}
	if !full {
		clear(d.ready)
		d.ready = d.ready[:0]
	}
	for _, r := range b.order {
		rec := record{kind: recRow, pageKey: pageKey{vol: r.vol}, row: b.rows[r]}
		if rec.row == (rowState{}) {
			rec.kind = recRowGone
		}
		b.add(rec)
	}
	for _, t := range b.prepare {
		t.row.blocked = true
	}
	return true
}

// mayCompose reports whether there is work, and room for it in the journal and in memory.
func (d *Disk) mayCompose() bool {
	if len(d.ready)+len(d.control) == 0 {
		return false
	}
	if d.err != nil {
		return true // the work is refused
	}
	if d.journal.room() && d.overlay.bytes < overlayLimit && !d.pages.isTooDirty() {
		return true
	}
	d.wantCheckpoint()
	return false
}

// composeRow applies the ready tasks at the head of a row, in order. It returns true if the batch
// is full.
func (d *Disk) composeRow(b *batch, r *row) (full bool) {
	n := 0
	for n < len(r.queue) && r.queue[n].wait == 0 && !full {
		t := r.queue[n]
		out, err := d.composeTask(b, t)
		switch out {
		case batchFull:
			full = true
		case unprepared:
			b.prepare = append(b.prepare, t)
			full = false
		case applied:
			b.answers = append(b.answers, answer{task: t, err: err})
			n++
			continue
		}
		break
	}
	rest := copy(r.queue, r.queue[n:])
	clear(r.queue[rest:])
	r.queue = r.queue[:rest]
	return full
}

// An outcome is the result of composing a task.
type outcome int

const (
	applied    outcome = iota // the task is in the batch, or refused
	batchFull                 // the task, or its rest, needs a later batch
	unprepared                // the task needs a read or a write first
)

// composeTask checks a task and puts it into the batch.
func (d *Disk) composeTask(b *batch, t *task) (outcome, error) {
	op, s := t.op, b.state(t.row)
	if op.Number == s.last && s.generation == op.Generation {
		t.row.heard = true // the holder repeats the last op that this disk applied: the row has no gap
	}
	switch {
	case d.err != nil:
		return applied, d.refusal()
	case s.generation > op.Generation:
		return applied, model.Errorf(model.Fenced,
			"volume %s is promised to generation %d, not %d", op.Volume, s.generation, op.Generation)
	case s.generation < op.Generation:
		return applied, ErrGap // the disk has lost its promise, and all that followed
	case t.err != nil:
		return applied, t.err
	case op.Number <= s.last:
		return applied, nil // a repeated op was applied the first time
	case op.Prev != s.last:
		return applied, ErrGap
	}
	t.row.heard = true
	t.row.served = t.row.served || op.Watermark.Generation == op.Generation
	if op.Settled > 0 {
		t.row.uncertain.settleColumn(op.Column, model.Stamp{Generation: op.Generation, Number: op.Settled})
	}
	if !b.fits(rowRecSize, 0) {
		return batchFull, nil
	}
	if d.mustInherit(t) {
		return unprepared, nil
	}
	var out outcome
	var err error
	switch op.Kind {
	case Write:
		out, err = d.composeWrite(b, t)
	case Discard:
		out = d.composeDiscard(b, t)
	case Copy:
		out = d.composeCopy(b, t)
	case Remove:
		out = d.composeRemove(b, t)
	case Mark:
	}
	if out != applied || err != nil {
		return out, err
	}
	s.last = op.Number
	if op.Watermark.After(s.watermark) {
		s.watermark = op.Watermark
	}
	b.setState(t.row, s)
	return applied, nil
}

// versions returns a page's versions, including the changes of this batch. The page's leaf must be in memory. Tasks
// ensure that by pinning their leaves.
func (d *Disk) versions(b *batch, k pageKey) []version {
	if vs, ok := b.pages[k]; ok {
		return vs
	}
	lk, i := leafOf(k)
	l := d.pages.leaves[lk]
	must.That(l != nil, "the map of page %d of column %d is not in memory", k.page, k.column)
	return l.pages[i]
}

// set puts a page's version into the batch. It replaces the page's version of the same epoch, if there is one.
func (d *Disk) set(b *batch, r record) {
	if r.ver.split() {
		r.kind = r.kind.split()
	}
	vs := d.versions(b, r.pageKey)
	i, ok := find(vs, r.ver.epoch)
	if !ok {
		out := make([]version, 0, len(vs)+1)
		out = append(append(out, vs[:i]...), r.ver)
		b.pages[r.pageKey] = append(out, vs[i:]...)
		b.add(r)
		return
	}
	out, staged := b.pages[r.pageKey]
	if !staged {
		out = append([]version(nil), vs...)
		b.pages[r.pageKey] = out
	}
	old := out[i]
	out[i] = r.ver
	b.add(r)
	for _, p := range old.places() {
		if !r.ver.names(p) {
			d.lowerShareCount(b, p)
		}
	}
}

// removeVersion removes a page's version of an epoch.
func (d *Disk) removeVersion(b *batch, k pageKey, e model.Epoch, op model.Stamp) {
	vs := d.versions(b, k)
	i, ok := find(vs, e)
	if !ok {
		return
	}
	old := vs[i]
	out := append([]version(nil), vs[:i]...)
	b.pages[k] = append(out, vs[i+1:]...)
	b.add(record{kind: recGone, pageKey: k, ver: version{epoch: e}, op: op})
	for _, p := range old.places() {
		d.lowerShareCount(b, p)
	}
}

// shareCount returns how many versions share a place. Zero and one both mean that the place is not shared.
func (d *Disk) shareCount(b *batch, p place) uint32 {
	if n, ok := b.refs[p]; ok {
		return n
	}
	return d.refs.of(p)
}

// lowerShareCount lowers the count of a shared place that a version no longer names. It must be called after the
// version's change was added to the batch. When that change is installed, the count is still above one, so the place is
// not freed.
func (d *Disk) lowerShareCount(b *batch, p place) {
	if n := d.shareCount(b, p); n > 1 {
		b.refs[p] = n - 1
		b.add(record{kind: recRefs, ver: version{place: p}, refs: n - 1})
	}
}

// share puts a version into the batch that lies in the places of another version. The new version must not replace that
// other version. The counts are raised first, so that a place never has more versions than its count says.
func (d *Disk) share(b *batch, r record) {
	for _, p := range r.ver.places() {
		if p != noPlace {
			d.raiseShareCount(b, p)
		}
	}
	r.kind = recShared
	d.set(b, r)
}

// raiseShareCount raises the count of a place by one. It must be called before the new version names the place.
func (d *Disk) raiseShareCount(b *batch, p place) {
	n := max(d.shareCount(b, p), 1) + 1
	b.refs[p] = n
	b.add(record{kind: recRefs, ver: version{place: p}, refs: n})
}

// writeBatch makes the batch durable and returns the buffer with its payload, or
// nil if it has none.
func (d *Disk) writeBatch(b *batch) (*iobuf.Buffer, error) {
	if len(b.records) == 0 {
		return nil, nil
	}
	must.That(len(b.blocks) <= maxPayload, "a batch of %d blocks", len(b.blocks)) // replay could not read a larger one
	h := header{salt: d.super.salt, lsn: d.journal.head.lsn, payload: len(b.blocks)}
	n := encodeBatch(b.header, h, b.records)
	bufs := [2][]byte{b.header[:n]}
	vec := bufs[:1]
	var buf *iobuf.Buffer
	if len(b.blocks) > 0 {
		buf = iobuf.Get(len(b.blocks) * blockSize)
		for i, from := range b.blocks {
			copy(buf.Bytes[i*blockSize:], from)
		}
		bufs[1] = buf.Bytes
		vec = bufs[:2]
	}
	at := d.journal.start + d.journal.head.offset
	err := d.area.Do(&uring.Request{Kind: uring.Write, Durable: true, Off: at, Bufs: vec})
	d.counters.batches.Add(1)
	d.counters.journalBytes.Add(uint64(n + len(b.blocks)*blockSize))
	return buf, err
}

// installBatch applies a durable batch to the state in memory, so that readers see it. If err is set, the batch could
// not be written, and installBatch fails the disk.
func (d *Disk) installBatch(b *batch, buf *iobuf.Buffer, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		d.fail(err)
		err = d.refusal()
		for i := range b.answers {
			b.answers[i].err = err
		}
		for i := range b.controls {
			b.controls[i].err = err
		}
	} else if len(b.records) > 0 {
		whole := (b.size + blockSize - 1) / blockSize * blockSize
		d.journal.head = d.journal.after(d.journal.head, whole+len(b.blocks)*blockSize)
		for i := range b.records {
			d.installRecord(&b.records[i], buf)
		}
		d.changed()
	}
	if buf != nil {
		buf.Release()
	}
	for i := range b.answers {
		d.letGo(b.answers[i].task)
	}
	for _, t := range b.prepare { // all earlier ops of its row are visible now
		d.tasks.Go(func() { d.prepareTask(t) })
	}
}

// letGo releases a task's leaves, its match, and the places that it took or reserved and did not use.
func (d *Disk) letGo(t *task) {
	for _, l := range t.leaves {
		l.pins--
	}
	t.leaves = nil
	d.dropMatch(t)
	d.space.reserved -= t.reserved
	t.reserved = 0
	d.giveBackParts(t)
}

// giveBackParts frees the task's fresh places that no version names.
func (d *Disk) giveBackParts(t *task) {
	for i := range t.parts {
		if p := t.parts[i].place; p != noPlace {
			t.parts[i].place = noPlace
			d.space.giveBack(p)
		}
	}
}

// finishBatch ends the tasks of a batch after their callbacks have returned, and begins others in their place.
func (d *Disk) finishBatch(b *batch) {
	now := time.Now()
	d.mu.Lock()
	d.users -= len(b.controls)
	for i := range b.answers {
		t := b.answers[i].task
		d.users--
		d.queued--
		d.queuedBytes -= t.size
		d.counters.writeNanos.Add(uint64(now.Sub(t.begun)))
		if b.answers[i].err == nil {
			d.counters.writes.Add(1)
			d.counters.writeBytes.Add(uint64(t.size))
		}
		if t.row.idle() {
			delete(d.rows, t.row.vol)
		}
	}
	writes := d.beginLater()
	d.room.Broadcast()
	d.mu.Unlock()
	d.startAll(writes)
}

// installRecord applies a durable record to the map in memory. buf holds the data
// of the batch; it is nil when the journal is replayed.
func (d *Disk) installRecord(r *record, buf *iobuf.Buffer) {
	switch r.kind {
	case recVersion, recShared, recSplit, recSplitShared:
		d.installVersion(r, buf)
	case recGone:
		d.installGone(r)
	case recRow:
		d.rowOf(r.vol).follow(r.row)
	case recRowGone:
		row := d.rowOf(r.vol)
		row.state, row.known, row.dirty = rowState{}, false, true
		row.uncertain = uncertain{}
	case recRefs:
		d.setShareCount(r.ver.place, r.refs)
	case recSettled:
		row := d.rowOf(r.vol)
		row.dirty = true
		row.uncertain.drop(r.column)
	case recOrigin:
		d.origins.put(columnKey{r.vol, r.column}, r.origin, r.ver.epoch)
	case recInherited:
		d.origins.inherited(leafKey{r.vol, r.column, r.page / leafPages})
	}
}

func (d *Disk) installVersion(r *record, buf *iobuf.Buffer) {
	lk, i := leafOf(r.pageKey)
	l := d.pages.leaves[lk]
	must.That(l != nil, "the map of page %d was dropped while it was changed", r.page)
	l.keep(i)
	vs := l.pages[i]
	at, ok := find(vs, r.ver.epoch)
	was := version{place: noPlace}
	if len(d.damaged) > 0 {
		d.rewritten(r, vs)
	}
	if ok {
		was = vs[at]
		if change := r.ver.occupies() - vs[at].occupies(); change != 0 {
			d.count(r.pageKey, 0, change)
		}
		vs[at] = r.ver
	} else {
		vs = append(vs, version{})
		copy(vs[at+1:], vs[at:])
		vs[at] = r.ver
		l.pages[i] = vs
		d.count(r.pageKey, 1, r.ver.occupies())
	}
	d.pages.touch(l, i)
	for _, p := range r.ver.places() {
		if p != noPlace && !was.names(p) && d.space != nil {
			d.space.name(p)
		}
	}
	if d.freePlaces(&was, &r.ver) {
		d.mayMerge(r.pageKey, l.pages[i])
	}
	if r.lost != 0 {
		top := l.pages[i][len(l.pages[i])-1].epoch
		d.setDamage(damageKey{r.vol, madeKey{r.column, r.page, r.ver.epoch}}, damage{r.lost, r.ver.epoch < top})
	}
	if p := r.ver.place; p != noPlace {
		switch {
		case r.kind.shares(): // the pending blocks of the place are this version's too
		case !was.names(p): // the place is new for this version, so its pending blocks are outdated
			d.forgetPending(p, wholePage)
		case d.refs.of(p) < 2: // in a shared place, other versions may need the other blocks
			d.forgetPending(p, ^r.ver.within(p))
		}
		block := r.first
		for left := r.data; left != 0; left &= left - 1 {
			d.putPending(p, bits.TrailingZeros16(left), buf, block, r)
			block++
		}
	}
	row := d.rowOf(r.vol)
	row.touched(madeKey{r.column, r.page, r.ver.epoch}, r.op, r.ver.stamp)
	if r.page == SealPage {
		row.uncertain.raise(r.column, r.ver.stamp)
	}
}

func (d *Disk) installGone(r *record) {
	lk, i := leafOf(r.pageKey)
	l := d.pages.leaves[lk]
	must.That(l != nil, "the map of page %d was dropped while it was changed", r.page)
	row := d.rowOf(r.vol)
	mk := madeKey{r.column, r.page, r.ver.epoch}
	if at, ok := find(l.pages[i], r.ver.epoch); ok {
		l.keep(i)
		was, pages := l.pages[i][at], l.pages[i][at].occupies()
		l.pages[i] = append(l.pages[i][:at], l.pages[i][at+1:]...)
		l.gone = append(l.gone, goneVersion{i, r.ver.epoch})
		d.count(r.pageKey, -1, -pages)
		d.pages.touch(l, i)
		if d.freePlaces(&was, &version{place: noPlace}) {
			d.mayMerge(r.pageKey, l.pages[i])
		}
		if len(d.damaged) > 0 {
			d.dropped(r.pageKey, r.ver.epoch, l.pages[i])
		}
	}
	row.touched(mk, r.op, model.Stamp{}) // settles nothing, because a Remove may have been sent to this disk alone
}

// freePlaces gives back the places that the old version named and the new one does not. It reports
// whether there were any.
func (d *Disk) freePlaces(was, now *version) (left bool) {
	for _, p := range was.places() {
		if p != noPlace && !now.names(p) {
			d.freePlace(p)
			left = true
		}
	}
	return left
}

// freePlace frees a place that a version no longer names, unless another version names it.
func (d *Disk) freePlace(p place) {
	if d.refs.of(p) > 1 {
		return // another version lies there too
	}
	d.forgetPending(p, wholePage)
	switch {
	case d.space == nil: // rebuildSpace counts the places later
	case d.replaying != nil && !d.space.has(p):
		d.replaying.doubt = model.Errorf(model.Corrupt, "a version was in place %d, which is marked as free", p)
	default:
		d.space.giveBack(p)
	}
}
