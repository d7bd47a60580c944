package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// Taking a volume over.
//
// A column is served when two conditions hold. Each active member has promised to refuse other holders, or
// was dropped from the record. And every write that may be unacknowledged is equal on all of them
// (tests/model: prepare, roll forward, serve).
//
// The volume is served when all its columns can be. If no active member of a column answers for a while,
// the volume is served without that column. Requests to the column wait until an active member is back and
// the column is taken over.
//
// Invariant: until all columns with a disk as an active member are served, the disk is sent no watermark
// above the one it reported. So after an interrupted takeover the next one finds the same state.

// The pace of a takeover.
const (
	prepareEvery = 100 * time.Millisecond // between two attempts
	prepareLate  = time.Second            // the same, after a part of the volume is served
	lostEndPoll  = 10 * time.Millisecond  // between two looks whether a member was dropped
	// partlyAfter is a number of timeouts. When no disk has answered for that long, the volume is served
	// without the columns that wait for one.
	partlyAfter = 3
)

// A takeover holds the promises of the disks.
type takeover struct {
	v    *Volume
	news chan struct{} // of capacity 1: a disk has promised, or has no member left

	mu       sync.Mutex
	promises map[model.DiskID]disk.Promise
	heard    time.Time // when a disk answered last
}

// takeOver makes the volume ready to serve. Columns without any promise are taken over later, in the
// background.
func (v *Volume) takeOver(ctx context.Context) error {
	t := &takeover{
		v: v, news: make(chan struct{}, 1), heard: time.Now(),
		promises: map[model.DiskID]disk.Promise{},
	}
	for _, id := range v.activeDisks() {
		v.work.Go(func() { t.promise(id) })
	}
	if err := t.take(ctx); err != nil {
		return err
	}
	if err := v.TakenOver(); err != nil {
		v.log.Warn("volume is served without some of its columns", "volume", v.id, "columns", v.unserved.Load(), "err", err)
		v.work.Go(func() { t.takeRest(v.ctx) })
	}
	return nil
}

// take waits until columns can be taken over, and takes them over.
func (t *takeover) take(ctx context.Context) error {
	columns, err := t.next(ctx)
	for err == nil && t.dropLostEnds(columns) {
		if err = sleep(ctx, lostEndPoll); err == nil {
			columns, err = t.next(ctx)
		}
	}
	if err == nil {
		err = t.rollForward(ctx, columns)
	}
	if err != nil {
		return err
	}
	return t.v.serve(columns)
}

// takeRest takes over the columns that are not served yet.
func (t *takeover) takeRest(ctx context.Context) {
	said := ""
	for t.v.unserved.Load() > 0 && ctx.Err() == nil {
		err := t.take(ctx)
		if err == nil || ctx.Err() != nil {
			continue
		}
		if err.Error() != said {
			said = err.Error()
			t.v.log.Error("columns are not served yet", "volume", t.v.id, "err", err)
		}
		select {
		case <-time.After(fillRetry):
		case <-ctx.Done():
		}
	}
}

// activeDisks lists the disks with active members. It marks them as promising, so that obtainPromise does not ask
// them for a joining member's promise as well.
func (v *Volume) activeDisks() (ids []model.DiskID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for c := range v.columns {
		for _, m := range v.columns[c].members {
			if m.state == model.Active {
				ids = append(ids, m.disk)
				v.promising[m.disk] = true
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// promise asks one disk until it has promised and listed all its uncertain versions, or has no member left.
// The list comes in pieces, and each piece has the whole timeout. So a list of any length can be taken
// over.
func (t *takeover) promise(id model.DiskID) {
	v := t.v
	began := time.Now()
	var refused time.Time
	var told []disk.ColumnVersion
	var first disk.Promise
	for {
		p, d, local, err := t.ask(v.ctx, id, told)
		if errors.Is(err, disk.ErrGap) {
			told = nil // the disk was opened again and has lost its promise
		}
		if err == nil {
			t.mu.Lock()
			t.heard = time.Now()
			t.mu.Unlock()
			if len(told) == 0 {
				first = p // the others have only more versions
			}
			told = append(told, p.Uncertain...)
			if p.More {
				began, refused = time.Now(), time.Time{}
				continue
			}
			first.Uncertain = told
			t.promised(id, d, local, first)
			return
		}
		switch {
		case model.CodeOf(err) == model.Fenced:
			v.Fence(err)
			return
		case !errors.Is(err, syscall.ECONNREFUSED):
			refused = time.Time{}
		case refused.IsZero():
			refused = time.Now()
		}
		late := time.Since(began) >= v.cfg.Timeout ||
			!refused.IsZero() && time.Since(refused) >= refusedFor ||
			v.cfg.Disks.Reach(id) == Failed
		if late && !t.dropSilentDisk(id, err) {
			return
		}
		select {
		case <-time.After(v.prepareAgain()):
		case <-v.done:
			return
		}
	}
}

// prepareAgain is how long to wait before a disk is asked again.
func (v *Volume) prepareAgain() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.serving {
		return prepareLate
	}
	return prepareEvery
}

// ask asks a disk for its promise and for the uncertain versions that follow those in told.
func (t *takeover) ask(ctx context.Context, id model.DiskID, told []disk.ColumnVersion) (disk.Promise, Disk, bool, error) {
	v := t.v
	d, local, err := v.cfg.Disks.Disk(id)
	if err != nil {
		return disk.Promise{}, nil, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
	defer cancel()
	ask := disk.Prepare{Volume: v.id, Generation: v.gen}
	if n := len(told); n > 0 {
		ask.After = &told[n-1]
	} else {
		ask.Origin = t.origin(id)
	}
	p, err := d.Prepare(ctx, ask)
	return p, d, local, err
}

// origin returns the origin for a disk's part of a clone, or nil if the volume is no clone. It names only the columns
// of active members, which have all of the origin. Other members are filled.
func (t *takeover) origin(id model.DiskID) *disk.Origin {
	v := t.v
	v.mu.Lock()
	defer v.mu.Unlock()
	o := v.rec.Origin
	if o.Volume == 0 {
		return nil
	}
	out := &disk.Origin{Volume: o.Volume, Epoch: o.Epoch}
	for c := range v.columns {
		if m := v.columns[c].member(id); m != nil && m.state == model.Active {
			out.Columns = append(out.Columns, uint32(c))
		}
	}
	return out
}

// promised begins the disk's row for its active members. Its joining members need a promise given after
// they joined (obtainPromise).
func (t *takeover) promised(id model.DiskID, d Disk, local bool, p disk.Promise) {
	v := t.v
	t.mu.Lock()
	t.promises[id] = p
	t.mu.Unlock()
	v.mu.Lock()
	defer v.unlock()
	delete(v.promising, id)
	poke(t.news)
	if v.err != nil {
		return
	}
	var r *row
	for c := range v.columns {
		m := v.columns[c].member(id)
		if m == nil || m.state != model.Active {
			continue
		}
		if r == nil {
			r = v.newRow(id, d, local, 0)
			r.heard, r.settling, r.told = time.Now(), true, p.Watermark
		}
		if m.row = r; p.Crashed && !v.columns[c].served {
			m.doubt = time.Now()
		}
		for _, o := range v.columns[c].members {
			o.refused = nil // other disks that are away may be about to return as well
		}
		if p.Watermark.After(v.columns[c].told) {
			v.columns[c].told = p.Watermark
		}
	}
	v.change = true // others may be dropped now
}

// dropSilentDisk asks for a disk to be dropped. It reports whether the disk still has an active member.
func (t *takeover) dropSilentDisk(id model.DiskID, err error) bool {
	v := t.v
	v.mu.Lock()
	defer v.unlock()
	active := false
	for c := range v.columns {
		if m := v.columns[c].member(id); m != nil && m.state != model.Stale {
			m.refused, active = err, active || m.state == model.Active
		}
	}
	if v.change = true; !active {
		delete(v.promising, id)
		poke(t.news)
	}
	return active
}

// next waits for columns that can be taken over, and returns them. It waits for all columns at first. When no disk has
// answered for long, it leaves out the columns without any promise, and those where all promises are in doubt. It returns
// no columns only if some are in doubt and the volume is not served yet.
func (t *takeover) next(ctx context.Context) ([]int, error) {
	v := t.v
	for {
		t.mu.Lock()
		silence := time.Since(t.heard)
		t.mu.Unlock()
		v.mu.Lock()
		v.endDoubts(time.Now())
		ready, pending, silent, doubtful := v.promisedColumns()
		if err := v.err; err != nil {
			v.mu.Unlock()
			return nil, err
		}
		if silent > 0 && !v.partly && silence >= partlyAfter*v.cfg.Timeout {
			v.partly, v.change = true, true // disks that other columns wait for may be dropped now
			pending++
		}
		// The active members are known only when no proposal is under way.
		busy := v.proposing || v.unsure != nil || v.change
		partly, serving := v.partly, v.serving
		v.unlock()
		if (len(ready) > 0 || doubtful && !serving) && pending == 0 && !busy && (silent == 0 || partly) {
			return ready, nil
		}
		select {
		case <-t.news:
		case <-time.After(prepareEvery):
		case <-v.done:
		case <-ctx.Done():
			return nil, v.waitsFor(ctx.Err())
		}
	}
}

// promisedColumns sorts the columns that are not served yet. ready lists those where all active members have promised,
// pending counts those where one is well and others have not promised, and silent those where none is well. doubtful
// reports whether some of the silent ones have a member in doubt. Other columns of such a member are not ready either:
// the next holder takes messages of this one as proof that the disk has lost nothing (disk/tail.go). v.mu is held.
func (v *Volume) promisedColumns() (ready []int, pending, silent int, doubtful bool) {
	waits := map[model.DiskID]bool{}
	for c := range v.columns {
		col := &v.columns[c]
		rows := 0
		for _, m := range col.members {
			if m.state == model.Active && m.row != nil {
				rows++
			}
		}
		switch {
		case col.served:
		case rows > 0 && rows == col.count(model.Active):
			ready = append(ready, c)
		case len(col.healthyMembers()) > 0:
			pending++
		default:
			silent++
			for _, m := range col.members {
				if !m.doubt.IsZero() {
					waits[m.disk], doubtful = true, true
				}
			}
		}
	}
	ready = slices.DeleteFunc(ready, func(c int) bool {
		return slices.ContainsFunc(v.columns[c].members, func(m *member) bool { return m.state == model.Active && waits[m.disk] })
	})
	return ready, pending, silent, doubtful
}

// serve begins to serve columns that were taken over.
func (v *Volume) serve(columns []int) error {
	v.mu.Lock()
	if err := v.err; err != nil {
		v.unlock()
		return err
	}
	for _, c := range columns {
		for _, m := range v.columns[c].members {
			must.That(m.row != nil || m.state != model.Active, "disk %s is served without a promise", m.disk)
			m.doubt, m.has = time.Time{}, nil
		}
		v.columns[c].served = true
	}
	for c := range v.columns {
		for _, m := range v.columns[c].members {
			if m.state == model.Joining && m.row == nil {
				v.obtainPromise(m)
			}
		}
	}
	for id, r := range v.rows {
		r.settling = slices.ContainsFunc(v.columns, func(col column) bool {
			m := col.member(id)
			return !col.served && m != nil && m.state == model.Active
		})
	}
	v.serving, v.wake = true, true
	v.unserved.Add(-int32(len(columns)))
	close(v.more)
	v.more = make(chan struct{})
	v.pump(v.mark(time.Now())) // so that all disks show the next holder that this one has served
	return nil
}

// TakenOver returns nil as soon as the whole volume is served, and from then on. Before that, it returns an error that
// names the disks for which some columns wait.
func (v *Volume) TakenOver() error {
	if v.unserved.Load() == 0 {
		return nil
	}
	return v.waitsFor(nil)
}

// waitsFor returns an error that says why a part of the volume is not served.
func (v *Volume) waitsFor(cause error) error {
	why := "volume " + v.id.String() + " is being taken over"
	if column, disks := v.silentColumn(); len(disks) > 0 {
		why = "volume " + v.id.String() + " waits: " + v.awaited(column, disks)
	}
	if cause != nil {
		return model.Errorf(model.Unavailable, "%s: %w", why, cause)
	}
	return model.Errorf(model.Unavailable, "%s", why)
}

// silentColumn returns a column where no active member is well, and the disks that it waits for. It returns no disks if
// there is no such column.
func (v *Volume) silentColumn() (column int, disks []model.DiskID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for c := range v.columns {
		if col := &v.columns[c]; len(col.healthyMembers()) == 0 {
			for _, m := range col.members {
				if m.state == model.Active && m.doubt.IsZero() {
					disks = append(disks, m.disk)
				}
			}
			return c, disks
		}
	}
	return 0, nil
}

// awaited names the disks that a column waits for. It leaves out failed disks, unless all have failed.
func (v *Volume) awaited(column int, disks []model.DiskID) string {
	all := slices.Clone(disks)
	if disks = slices.DeleteFunc(disks, func(id model.DiskID) bool { return v.cfg.Disks.Reach(id) == Failed }); len(disks) == 0 {
		disks = all
	}
	names := make([]string, len(disks))
	for i, id := range disks {
		names[i] = v.cfg.Disks.Name(id)
	}
	last := "the last disk"
	if len(names) > 1 {
		last = "the last disks"
	}
	return fmt.Sprintf("column %d waits for %s, %s with all of its data", column, strings.Join(names, " or "), last)
}

// await waits until a column is served. A write that was sent to no member must never count as done.
func (v *Volume) await(ctx context.Context, column int) error {
	for v.unserved.Load() > 0 {
		v.mu.Lock()
		served, more := v.columns[column].served, v.more
		v.mu.Unlock()
		if served {
			return nil
		}
		select {
		case <-more:
		case <-v.done:
			return v.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// activeRows returns the rows of the active members of a column, local ones first. It returns none while
// the column is not served, because its members may differ.
func (v *Volume) activeRows(c int) []*row {
	v.mu.Lock()
	served := v.columns[c].served
	v.mu.Unlock()
	if !served {
		return nil
	}
	return v.promisedRows(c)
}

// promisedRows returns the rows of the active members of a column, local ones first.
func (v *Volume) promisedRows(c int) (rows []*row) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, m := range v.columns[c].members {
		if m.state == model.Active && m.row != nil {
			rows = append(rows, m.row)
		}
	}
	slices.SortStableFunc(rows, func(a, b *row) int { return rank(a) - rank(b) })
	return rows
}

// rank orders rows for reading: those that are well, then local ones.
func rank(r *row) (n int) {
	if r.state != live || r.failure != nil {
		n += 2
	}
	if !r.local {
		n++
	}
	return n
}

// listPage returns a disk's versions of one page, by epoch.
func (v *Volume) listPage(ctx context.Context, r *row, c int, page uint32) (map[model.Epoch]disk.Version, error) {
	l, err := v.list(ctx, r, disk.List{Column: uint32(c), From: page, To: page + 1, Max: 1})
	if err != nil {
		return nil, err
	}
	out := make(map[model.Epoch]disk.Version, len(l.Versions))
	for _, have := range l.Versions {
		if have.Page == page {
			out[have.Epoch] = have
		}
	}
	return out, nil
}

func (v *Volume) list(ctx context.Context, r *row, l disk.List) (disk.Listing, error) {
	l.Volume, l.Generation = v.id, v.gen
	ctx, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
	defer cancel()
	out, err := v.diskOf(r).List(ctx, l)
	return out, v.stopIfFenced(err)
}

func (v *Volume) diskOf(r *row) Disk {
	v.mu.Lock()
	defer v.mu.Unlock()
	return r.disk
}

// stopIfFenced ends the volume if an answer says that it is fenced.
func (v *Volume) stopIfFenced(err error) error {
	if err != nil && model.CodeOf(err) == model.Fenced {
		v.mu.Lock()
		v.end(err)
		v.unlock()
	}
	return err
}

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
