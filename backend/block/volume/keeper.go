package volume

import (
	"context"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// The intervals of keep. It sleeps while no request is under way, all members are active, and all disks have the newest
// watermark.
const (
	watchEvery = 250 * time.Millisecond // how often deadlines are checked while something is under way
	careEvery  = time.Second            // how often members that are not active are looked at
	idleAfter  = time.Second            // how long after the last message the members are told the watermark
	rejoinMin  = time.Second
	rejoinMax  = time.Minute
	flapWindow = 10 * time.Minute // a disk that was in use for that long waits only rejoinMin again
)

// A patience says how long a disk is left out after its members were dropped.
type patience struct {
	until time.Time
	early time.Time // when its members last joined again before until (lastgood.go)
	wait  time.Duration
	slow  []time.Time // when they were dropped for being slow, within the last hour
	why   Slow        // why it was last dropped as slow
}

// keep runs the timed work of a volume. It sends broken rows again, notices members that are overdue, tells the
// members the watermark when the volume falls idle, and looks after members that are not active. It never waits for a
// disk or for raft.
func (v *Volume) keep(ctx context.Context) {
	timer := time.NewTimer(watchEvery)
	defer timer.Stop()
	for {
		next := v.tick(time.Now())
		if !timer.Stop() {
			select {
			case <-timer.C:
			default:
			}
		}
		if next > 0 {
			timer.Reset(next)
		}
		select {
		case <-ctx.Done():
			return
		case <-v.keeper:
		case <-timer.C:
		}
	}
}

// tick does the work that is due, and returns how long until more may be due; zero means that there is no work until
// keep is woken.
func (v *Volume) tick(now time.Time) time.Duration {
	v.mu.Lock()
	next := time.Duration(0)
	soon := func(d time.Duration) {
		if d = max(d, time.Millisecond); next == 0 || d < next {
			next = d
		}
	}
	var rows, resumed []*row
	for _, r := range v.rows {
		if v.watchRow(r, now, soon) {
			resumed = append(resumed, r)
		}
	}
	if len(v.held) > 0 {
		if rows = v.resendHeldGroups(now); len(v.held) > 0 {
			soon(roomEvery)
		}
	}
	if v.firstOpen != nil {
		soon(watchEvery)
	} else if v.unmarked && v.serving {
		if wait := idleAfter - now.Sub(v.lastSent); wait > 0 {
			soon(wait)
		} else {
			rows = append(rows, v.mark(now)...)
			soon(watchEvery)
		}
	}
	if wait := v.filledBy.Sub(now); !v.filledBy.IsZero() && wait > 0 {
		soon(wait)
	} else if !v.filledBy.IsZero() {
		v.change = true
	}
	slow := v.judgeDiskSpeeds(now)
	absent := v.caredFor(now)
	if len(absent) > 0 {
		soon(careEvery)
	}
	v.watched = next > 0
	v.pump(rows)
	for _, r := range resumed {
		v.resume(r)
	}
	if slow {
		v.locate()
	}
	if len(absent) > 0 {
		v.maintainMembers(absent, now)
	}
	return next
}

// watchRow has a disk dropped if its answer is overdue. It reports whether a broken row is to be resumed now. For a
// broken row, it also calls soon with the time until the next check. v.mu is held.
func (v *Volume) watchRow(r *row, now time.Time, soon func(time.Duration)) (resume bool) {
	if r.state == broken && r.quiet() {
		wait := r.retryAt.Sub(now)
		if resume = wait <= 0; resume {
			wait = resendMax // in case it cannot be sent yet
		}
		soon(wait)
	}
	if !r.stuck.IsZero() {
		soon(weighEvery)
	}
	silent := time.Duration(0)
	if r.first != nil {
		silent = now.Sub(r.silentSince())
	}
	switch {
	case silent >= v.cfg.Timeout:
		if r.failure == nil {
			r.fail(model.Errorf(model.Unavailable, "disk %s has not answered for %s", r.id, v.cfg.Timeout))
		}
		v.change = true // asks again, because plan may have postponed the drop
	case silent >= v.cfg.Timeout/2:
		v.change = true // gives runMemberUpdates time to find out which other members are alive
	case r.failure != nil:
		v.change = true
	}
	return resume
}

// mark tells all members the watermark; v.mu is held.
func (v *Volume) mark(now time.Time) []*row {
	j := v.newJob()
	rows := v.markWith(j, now)
	j.drop() // no caller waits for the job
	return rows
}

// Probe sends a message to every member, so that a lost one is noticed although nothing is written.
func (v *Volume) Probe() {
	v.mu.Lock()
	if !v.serving || v.closing || v.err != nil {
		v.unlock()
		return
	}
	v.pump(v.mark(time.Now()))
}

func (v *Volume) markWith(j *job, now time.Time) []*row {
	v.unmarked = false
	rows := make([]*row, 0, len(v.rows))
	for _, r := range v.rows {
		rows = append(rows, r)
	}
	return v.sendMarks(j, rows, now)
}

// sendMarks puts a Mark into each row and returns the rows to pump; v.mu is held.
func (v *Volume) sendMarks(j *job, rows []*row, now time.Time) []*row {
	if len(rows) == 0 {
		return nil
	}
	for _, r := range rows {
		j.parts = append(j.parts, part{kind: disk.Mark, only: r})
	}
	v.begin(j, now)
	return append([]*row(nil), j.rows...)
}

// caredFor returns the disks for maintainMembers to look at: those of all members, or none if the volume is whole. If
// it is too early for that, caredFor returns only one disk, so that keep's timer continues to run. v.mu is held.
func (v *Volume) caredFor(now time.Time) (ids []model.DiskID) {
	if !v.serving || v.whole || v.err != nil {
		return nil
	}
	seen := map[model.DiskID]bool{}
	for c := range v.columns {
		for _, m := range v.columns[c].members {
			if !seen[m.disk] {
				seen[m.disk] = true
				ids = append(ids, m.disk)
			}
		}
	}
	if len(ids) > 0 && now.Before(v.nextCare) {
		return ids[:1] // too early
	}
	return ids
}

// maintainMembers lets stale members join again if their disk is in reach, and asks joining members for their promise.
// At most every ten seconds, it also looks for substitutes.
func (v *Volume) maintainMembers(ids []model.DiskID, now time.Time) {
	v.mu.Lock()
	early := now.Before(v.nextCare)
	if !early {
		v.nextCare = now.Add(careEvery)
	}
	v.mu.Unlock()
	if early {
		return
	}
	reach := make(map[model.DiskID]Reach, len(ids))
	for _, id := range ids {
		reach[id] = v.cfg.Disks.Reach(id)
	}
	v.mu.Lock()
	v.reach = reach
	for c := range v.columns {
		for _, m := range v.columns[c].members {
			p := v.patience[m.disk]
			if m.state == model.Stale && reach[m.disk] == Up && (p == nil || !now.Before(p.until)) {
				m.returns = true
				v.change = true
			}
			if m.state == model.Joining && m.row == nil && m.refused == nil {
				v.obtainPromise(m)
			}
			// A leaving member can be removed as soon as the others are healthy. A surplus one, which a cancelled move
			// has left, can be removed now.
			surplus := v.columns[c].staying() >= v.rec.Copies && len(v.columns[c].members) > v.rec.Copies
			v.change = v.change || m.leaving || surplus
		}
	}
	if !now.Before(v.nextSearch) && v.short() {
		v.nextSearch = now.Add(10 * careEvery)
		v.search, v.change = true, true
	}
	poke(v.filler)
	v.unlock()
}

// short reports whether a column has fewer members that stay or join than it should have copies.
func (v *Volume) short() bool {
	for c := range v.columns {
		col := &v.columns[c]
		n := col.staying() + col.count(model.Joining)
		for _, m := range col.members {
			if m.state == model.Joining && v.paused(m.disk) {
				n--
			}
		}
		if n < v.rec.Copies {
			return true
		}
	}
	return false
}

// lost notes that a disk's members were dropped, and decides how long the disk is left out. why is set if the disk was
// slow. v.mu is held.
func (v *Volume) lost(id model.DiskID, why *Slow, now time.Time) {
	p := v.patience[id]
	if p == nil {
		p = &patience{}
		v.patience[id] = p
	}
	if now.Sub(p.until) > flapWindow {
		p.wait = 0
	}
	least, most := rejoinMin, rejoinMax
	if why != nil {
		p.why, p.slow = *why, append(p.slow, now)
		least, most = slowRejoinMin, slowRejoinMax
		if v.timesSlow(id, now) >= slowTimes {
			least = slowDamped
		}
	}
	p.wait = min(max(2*p.wait, least), most)
	p.until = now.Add(p.wait)
}
