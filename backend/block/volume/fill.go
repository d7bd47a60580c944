package volume

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

const (
	fillWorkers = 8
	fillRetry   = time.Second
	listMax     = 2048
	barrierPoll = 10 * time.Millisecond
	careful     = 5 * time.Second // how often to look again for something to fill
	// gatherTime is how long a filled member waits for others, so that one commit makes all of them active.
	// Filling a member that lacks little takes milliseconds.
	gatherTime = 250 * time.Millisecond
)

// A fill is the progress of one joining member. Its fields are guarded by Volume.mu.
//
// Invariant: a reached page equals that of the active members, and the member gets every write to it. Writes to other
// pages are not sent to the member, because the walk will copy those pages. The walk passes a page in two cases only.
// The page was made equal while no write to it was in flight. Or it was found equal after all writes that were not sent
// to the member had ended, and no such write followed.
type fill struct {
	column   int
	member   *member
	barrier  uint64                // messages up to this number may not have been sent to the member
	missed   uint32                // the lowest page with a write after barrier that was not sent
	cursor   uint32                // the walk has reached all pages below it
	ahead    map[uint32]*[4]uint64 // other pages that were reached, 256 to an entry
	cleared  bool                  // makeRoom has removed the versions that only the member has
	finished bool
	sealed   bool // it is finished, and may become active (seal.go)
	began    time.Time
	retryAt  time.Time
}

func (f *fill) has(page uint32) bool {
	if f.finished || page < f.cursor {
		return true
	}
	w := f.ahead[page/256]
	return w != nil && w[page%256/64]>>(page%64)&1 != 0
}

func (f *fill) add(page uint32) {
	if f.has(page) {
		return
	}
	if f.ahead == nil {
		f.ahead = map[uint32]*[4]uint64{}
	}
	w := f.ahead[page/256]
	if w == nil {
		w = new([4]uint64)
		f.ahead[page/256] = w
	}
	w[page%256/64] |= 1 << (page % 64)
}

// moveTo notes that the walk has reached every page below to.
func (f *fill) moveTo(to uint32) {
	f.cursor = max(f.cursor, to)
	for k := range f.ahead {
		if (k+1)*256 <= f.cursor {
			delete(f.ahead, k)
		}
	}
}

// takes reports whether a part is sent to the member. That is so if the walk has reached its pages. split has cut the
// parts so that the walk has reached either all pages of a part or none. If it has reached none, takes notes the missed
// write for the walk. A part that is sent again is not split, so the walk may have reached only some of its pages. It
// is sent too, and the walk still copies the other pages.
func (f *fill) takes(p *part) bool {
	from, end := p.pages()
	for page := from; page < end; page++ {
		if f.has(page) {
			return true
		}
	}
	if from == end {
		return true
	}
	f.missed = min(f.missed, from)
	return false
}

// noPage is above every page.
const noPage = math.MaxUint32

// pages returns the pages [from, end) that a part touches.
func (p *part) pages() (from, end uint32) {
	switch {
	case p.kind == disk.Copy || p.kind == disk.Remove:
		return p.page, p.page + 1
	case p.count == 0:
		return 0, 0
	}
	return p.block.Page(), (p.block + layout.Block(p.count) - 1).Page() + 1
}

// fillAll fills joining members, one column at a time.
func (v *Volume) fillAll(ctx context.Context) {
	for ctx.Err() == nil {
		f, wait := v.nextFill(time.Now())
		if f == nil {
			v.filledAll()
			v.forgetTombs(ctx)
			var timer <-chan time.Time
			if wait > 0 {
				timer = time.After(wait)
			}
			select {
			case <-ctx.Done():
			case <-v.filler:
			case <-timer:
			}
			continue
		}
		err := v.resyncMember(ctx, f)
		if err == nil {
			v.askForLost(ctx, f.column)
			err = v.sealFill(ctx, f)
		}
		if err != nil && ctx.Err() == nil {
			v.log.Info("filling interrupted", "volume", v.id, "column", f.column, "disk", f.member.disk, "err", err)
			v.mu.Lock()
			f.retryAt = time.Now().Add(fillRetry)
			if errors.Is(err, errClosed) && v.holdsUp(f.member.row) {
				v.refuse(f.column, f.member.disk, err) // the write that waits for the fill would never end
			}
			v.unlock()
		}
	}
}

// filledAll lets runMemberUpdates propose the filled members at once, because no other member will be filled soon.
func (v *Volume) filledAll() {
	v.mu.Lock()
	v.change = v.change || !v.filledBy.IsZero()
	v.unlock()
}

// nextFill picks the member to fill. The column with the fewest active members comes first, and a returning
// member comes before a new one. A column where no active member answers comes last, because there is
// nothing to copy from. If members can be filled only later, nextFill returns how long to wait.
func (v *Volume) nextFill(now time.Time) (best *fill, wait time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.serving || v.closing {
		return nil, 0
	}
	rating := 0
	for c := range v.columns {
		col := &v.columns[c]
		for _, m := range col.members {
			if !col.served || m.fill == nil || m.fill.sealed {
				continue
			}
			ready := v.readyAt(col, m)
			if d := ready.Sub(now); d > 0 {
				if wait == 0 || d < wait {
					wait = min(d, careful)
				}
				continue
			}
			r := 2 * col.count(model.Active)
			if m.cutoff.IsZero() {
				r++
			}
			if !col.undecided(nil) {
				r += math.MaxInt / 2
			}
			if best == nil || r < rating {
				best, rating = m.fill, r
			}
		}
	}
	return best, wait
}

// readyAt returns when a joining member may be filled. A new member waits for Grace, because a former member may come
// back, and lacks less data. It waits longer while the disk of a stale member is expected back from maintenance
// (Rests). That state is limited in time: Disks.Reach returns Failed if the node stays away too long. v.mu is held.
func (v *Volume) readyAt(col *column, m *member) time.Time {
	at := m.fill.retryAt
	if p := v.patience[m.disk]; p != nil {
		at = later(at, p.until) // it has joined early, only to be read from (lastgood.go)
	}
	if !m.cutoff.IsZero() {
		return at
	}
	for _, o := range col.members {
		back := o.state == model.Stale && v.reach[o.disk] != Failed || o.state == model.Joining && !o.cutoff.IsZero()
		if grace := m.fill.began.Add(v.cfg.Grace); o != m && back && grace.After(at) {
			at = grace
		}
		if o.state == model.Stale && v.reach[o.disk] == Rests {
			at = later(at, time.Now().Add(careful))
		}
	}
	return at
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// current reports whether the member of a fill is still to be filled.
func (v *Volume) current(f *fill) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.alive(f)
}

func (v *Volume) alive(f *fill) bool {
	return v.err == nil && !v.closing && f.member.fill == f && f.member.row.state != dead &&
		slices.Contains(v.columns[f.column].members, f.member)
}

// resyncMember makes a joining member equal to the active ones, in order of the pages. It looks at every page that
// either side has. If a write touched a stretch and was not sent to the member, resyncMember compares the stretch
// again. That ends, because copied pages are reached and get all later writes.
func (v *Volume) resyncMember(ctx context.Context, f *fill) error {
	for v.current(f) && !f.finished {
		v.mu.Lock()
		from := f.cursor
		f.barrier, f.missed = v.number, noPage
		v.mu.Unlock()
		if err := v.passBarrier(ctx, f); err != nil {
			return err
		}
		pages, to, done, err := v.compare(ctx, f, from)
		if err != nil {
			return err
		}
		err = v.fillPages(ctx, f, pages, v.equalise)
		if model.CodeOf(err) == model.NoSpace {
			if err = v.makeRoom(ctx, f, err); err == nil {
				continue
			}
		}
		if err != nil {
			return err
		}
		if v.passed(f, to, done) && done {
			return nil
		}
	}
	return nil
}

// passed notes that the walk has reached all pages below to, or all pages if done. It reports false if a
// write to one of them was not sent to the member.
func (v *Volume) passed(f *fill, to uint32, done bool) bool {
	v.mu.Lock()
	defer v.unlock()
	if f.missed != noPage && (done || f.missed < to) {
		return false
	}
	if f.moveTo(to); done && v.alive(f) {
		f.finished, f.ahead = true, nil
	}
	return true
}

// passBarrier waits until all writes that may not have been sent to the member have reached the active
// ones. A listing of the active members then includes them. A write that waits for room does not count: it
// changes nothing until it is sent again.
//
// passBarrier gives up after Timeout. If the last active member of a column is away, a write to it ends only when that
// member is back. The filling of other columns must not wait for that.
func (v *Volume) passBarrier(ctx context.Context, f *fill) error {
	for began := time.Now(); ; {
		v.mu.Lock()
		passed := !v.inFlight(f.column, f.barrier) || !v.alive(f)
		v.mu.Unlock()
		if passed {
			return nil
		}
		if time.Since(began) >= v.cfg.Timeout {
			return model.Errorf(model.Unavailable, "writes to column %d have not ended for %s", f.column, v.cfg.Timeout)
		}
		select {
		case <-time.After(barrierPoll):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// inFlight reports whether a message that changes a column, sent with a number up to last, is under way to
// a member; v.mu is held.
//
// Invariant: only messages of a column change what a disk lists of it, and a Mark changes nothing. So if
// inFlight is false, a listing includes everything up to last, whatever is under way in other columns.
func (v *Volume) inFlight(column int, last uint64) bool {
	for g := v.firstOpen; g != nil && g.number <= last; g = g.next {
		if g.changes(column) && !g.held && g.sent <= last {
			return true
		}
	}
	return false
}

// compare lists a stretch of pages on an active member and on the joining one, and returns the pages that
// differ. The other pages stay equal until a write touches them, which the fill notes.
func (v *Volume) compare(ctx context.Context, f *fill, from uint32) (pages []uint32, to uint32, done bool, err error) {
	here, err := v.listAny(ctx, f.column, disk.List{Column: uint32(f.column), From: from, Max: listMax})
	if err != nil {
		return nil, 0, false, err
	}
	to, done = here.Next, here.Done
	if done {
		to = 0
	}
	var there []disk.Version
	for at := from; ; {
		l, err := v.list(ctx, f.member.row, disk.List{Column: uint32(f.column), From: at, To: to, Max: listMax})
		if err != nil {
			v.suspect(f.member.row, err)
			return nil, 0, false, err
		}
		there = append(there, l.Versions...)
		if l.Done || to != 0 && l.Next >= to {
			break
		}
		at = l.Next
	}
	for i, k := 0, 0; i < len(here.Versions) || k < len(there); {
		var a, b disk.Version
		switch {
		case k == len(there) || i < len(here.Versions) && before(here.Versions[i], there[k]):
			a = here.Versions[i]
			i++
		case i == len(here.Versions) || before(there[k], here.Versions[i]):
			b = there[k]
			k++
		default:
			a, b = here.Versions[i], there[k]
			i, k = i+1, k+1
		}
		page := max(a.Page, b.Page)
		if page != disk.SealPage && differs(a, b) && (len(pages) == 0 || pages[len(pages)-1] != page) {
			pages = append(pages, page)
		}
	}
	return pages, to, done, nil
}

func before(a, b disk.Version) bool {
	return a.Page < b.Page || a.Page == b.Page && a.Epoch < b.Epoch
}

// differs reports whether two versions must be made equal. By the rule of tests/model (copies), that is so for every
// difference, whichever side is newer, and also if one side has no version. The cutoff of a returning member proves
// nothing, because its disk may have lost data.
func differs(from, to disk.Version) bool {
	return from != to
}

// listAny lists pages of a column on the first active member that answers.
func (v *Volume) listAny(ctx context.Context, c int, l disk.List) (disk.Listing, error) {
	err := error(model.Errorf(model.Unavailable, "column %d has no active member in reach", c))
	for _, r := range v.activeRows(c) {
		var out disk.Listing
		if out, err = v.list(ctx, r, l); err == nil {
			return out, nil
		}
		v.suspect(r, err)
	}
	return disk.Listing{}, err
}

// A fillStep does something for one page of a joining member. The page is locked by the caller. A fillStep returns how
// many bytes it has copied or read.
type fillStep func(ctx context.Context, f *fill, page uint32) (model.Bytes, error)

// fillPages does a step for several pages at a time.
func (v *Volume) fillPages(ctx context.Context, f *fill, pages []uint32, do fillStep) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(fillWorkers)
	for _, page := range pages {
		group.Go(func() error { return v.fillPage(ctx, f, page, do) })
	}
	return group.Wait()
}

// fillPage does a step for one page. Then it pauses to keep to the fill rate.
func (v *Volume) fillPage(ctx context.Context, f *fill, page uint32, do fillStep) error {
	if err := ctx.Err(); err != nil {
		return err // another page has failed
	}
	began := time.Now()
	copied, err := v.fillLocked(ctx, f, page, do)
	if err != nil || copied == 0 {
		return err
	}
	return v.throttle(ctx, copied, time.Since(began))
}

// fillLocked does a step under the lock of its page. A write that waits for room lends its own lock (full.go).
func (v *Volume) fillLocked(ctx context.Context, f *fill, page uint32, do fillStep) (model.Bytes, error) {
	s := v.pageSpan(f.column, page)
	s.use, s.column = filling, f.column
	soon, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
	defer cancel()
	if err := v.spans.acquire(soon, &s); err != nil {
		return 0, err
	}
	defer v.spans.release(&s)
	return do(ctx, f, page)
}

// equalise is the fillStep that makes a page equal to that of the active members.
func (v *Volume) equalise(ctx context.Context, f *fill, page uint32) (copied model.Bytes, err error) {
	v.mu.Lock()
	skip := !v.alive(f) || f.has(page)
	v.mu.Unlock()
	if skip {
		return 0, nil
	}
	rows := v.activeRows(f.column)
	target := f.member.row
	there, err := v.listPage(ctx, target, f.column, page)
	if err != nil {
		v.suspect(target, err)
		return 0, err
	}
	here, err := v.listFirst(ctx, rows, f.column, page)
	if err != nil {
		return 0, err
	}
	all := epochs(here, there)
	// Versions that only the joining member has are removed last: they may hold a block that the active
	// members have lost.
	slices.SortStableFunc(all, func(a, b model.Epoch) int { return bit(here[a].Stamp.IsZero()) - bit(here[b].Stamp.IsZero()) })
	for _, e := range all {
		from, to := here[e], there[e]
		switch {
		case !differs(from, to):
			continue
		case from.Stamp.IsZero():
			err = v.removeVersion(ctx, f.column, page, e, target)
		default:
			err = v.copyAll(ctx, f.column, from, rows, []*row{target})
			copied += model.Bytes(popcount(from.Mask)) * model.BlockSize
		}
		if err != nil {
			return copied, err
		}
	}
	v.stats.copied.Add(int64(copied))
	v.mu.Lock()
	if v.alive(f) {
		f.add(page)
	}
	v.mu.Unlock()
	return copied, nil
}

// listFirst lists a page on the first row that answers.
func (v *Volume) listFirst(ctx context.Context, rows []*row, c int, page uint32) (map[model.Epoch]disk.Version, error) {
	err := error(model.Errorf(model.Unavailable, "column %d has no active member in reach", c))
	for _, r := range rows {
		var out map[model.Epoch]disk.Version
		if out, err = v.listPage(ctx, r, c, page); err == nil {
			return out, nil
		}
		v.suspect(r, err)
	}
	return nil, err
}

// epochs returns the epochs of either side, oldest first.
func epochs(a, b map[model.Epoch]disk.Version) (out []model.Epoch) {
	for e := range a {
		out = append(out, e)
	}
	for e := range b {
		if _, both := a[e]; !both {
			out = append(out, e)
		}
	}
	slices.Sort(out)
	return out
}

// throttle limits filling to FillRate, and to half of the time while the guest uses the volume.
func (v *Volume) throttle(ctx context.Context, copied model.Bytes, took time.Duration) error {
	return v.pace(ctx, &v.fillNext, v.cfg.FillRate, copied, took)
}

// pace limits background work to rate, and to half of the time while the guest uses the volume. next is when the rate
// allows more work.
func (v *Volume) pace(ctx context.Context, next *time.Time, rate, did model.Bytes, took time.Duration) error {
	now := time.Now()
	v.mu.Lock()
	if next.Before(now) {
		*next = now
	}
	*next = next.Add(time.Duration(did) * time.Second / time.Duration(rate))
	pause := next.Sub(now)
	v.mu.Unlock()
	if v.spans.busy() > fillWorkers {
		pause = max(pause, took)
	}
	if pause < time.Millisecond {
		return nil
	}
	select {
	case <-time.After(pause):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func bit(is bool) int {
	if is {
		return 1
	}
	return 0
}
