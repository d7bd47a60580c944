package volume

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A disk that answers late holds up every guest of the volumes striped over it, because a write waits for
// all members. It is dropped like a disk that does not answer, and comes back by itself.
//
// A disk is slow only in comparison with the others. If all disks are slow, none is dropped.
//
// Invariant: a disk is dropped for being slow only if each of its columns has all other copies, at least
// one, on members that are well and not slow; and only while no other disk of its node is left out for that
// reason. So slowness alone never costs a column more than one copy, nor its last one. A fault that slows a
// whole node down, such as a bad network, costs no more than one of its disks.
//
// Invariant: the members with the other copies count as well only if they have answered a message that was sent after
// the slow disk was chosen (gauge.chosen). A slow disk answers everything. Without this rule, it could be
// dropped just after the others have died.

const (
	weighEvery  = time.Second // between two judgements
	slowFor     = 10 * time.Second
	slowWeighed = 5 // fewest judgements within slowFor, because a few requests prove little
	slowAtLeast = 500 * time.Millisecond
	slowFactor  = 10 // times as long as the others take

	// A slow disk is left out for slowRejoinMin at first. Each further time doubles this period, up to slowRejoinMax.
	// From the third time within an hour, it is at least slowDamped.
	slowRejoinMin = 30 * time.Second
	slowRejoinMax = time.Hour
	slowDamped    = 30 * time.Minute
	slowWindow    = time.Hour
	slowTimes     = 3
)

// The kinds of requests to a disk that a guest waits for.
const (
	ofWrites = iota
	ofReads
	gaugeKinds
)

// gaugeUnit is the width of a gauge's first four buckets. After these there are four buckets for each doubling of the
// time.
const (
	gaugeUnit    = 1 << 17 // ns
	gaugeBuckets = 72      // up to about a minute
)

// A gauge measures the latest response times of a disk. It counts them in buckets, four for each doubling of the time.
// Its results are rounded down to the lower end of a bucket.
type gauge struct {
	counts [gaugeBuckets]uint32 // since the last judgement
	n      uint32

	p99   int       // bucket, at the last judgement with measurements
	at    time.Time // of that judgement
	since time.Time // every judgement since then found it slow; zero: the last did not
	times int       // number of these judgements
	limit time.Duration

	chosen time.Time // when the disk was chosen to be dropped; zero: it is not
}

func bucketOf(took time.Duration) int {
	n := uint64(max(took, 0) / gaugeUnit)
	if n < 4 {
		return int(n)
	}
	above := bits.Len64(n) - 3
	return min(4*above+int(n>>above), gaugeBuckets-1)
}

// floorOf is the shortest time that falls into a bucket.
func floorOf(bucket int) time.Duration {
	if bucket < 4 {
		return time.Duration(bucket) * gaugeUnit
	}
	above := bucket/4 - 1
	return time.Duration(4+bucket%4) << above * gaugeUnit
}

func (g *gauge) add(took time.Duration) {
	g.counts[bucketOf(took)]++
	g.n++
}

// close ends a measuring period. waits is the age of the oldest unanswered request, which counts as if just
// answered.
func (g *gauge) close(now time.Time, waits time.Duration) {
	if waits >= slowAtLeast {
		g.add(waits)
	}
	if g.n == 0 {
		return
	}
	if now.Sub(g.at) > slowFor {
		g.since = time.Time{}
	}
	above := g.n / 100
	for g.p99 = gaugeBuckets - 1; g.counts[g.p99] <= above; g.p99-- {
		above -= g.counts[g.p99]
	}
	g.counts, g.n, g.at = [gaugeBuckets]uint32{}, 0, now
}

// judge notes whether the disk is slow now. A limit of zero means that none is known.
func (g *gauge) judge(now time.Time, limit time.Duration) {
	switch {
	case limit == 0 || floorOf(g.p99) < limit:
		g.since = time.Time{}
		return
	case g.since.IsZero():
		g.since, g.times = now, 0
	}
	g.times++
	g.limit = limit
}

func (g *gauge) slow(now time.Time) bool {
	return !g.since.IsZero() && now.Sub(g.since) >= slowFor && g.times >= slowWeighed && now.Sub(g.at) <= slowFor
}

// slowness returns the gauge by which the disk is slow, or nil if it is not slow.
func (r *row) slowness(now time.Time) *gauge {
	for k := range r.gauges {
		if r.gauges[k].slow(now) {
			return &r.gauges[k]
		}
	}
	return nil
}

// answeredIn measures an op that a guest waits for; v.mu is held. Ops that fill or repair one disk alone do
// not count: they cannot be compared with other disks.
func (r *row) answeredIn(kind disk.Kind, took time.Duration) {
	if kind != disk.Copy && kind != disk.Remove {
		r.gauges[ofWrites].add(took)
	}
}

// readIn counts how long a read took. After a slow one, reads prefer another member for a while. v.mu is held.
func (r *row) readIn(now time.Time, took time.Duration) {
	r.gauges[ofReads].add(took)
	if took >= slowAtLeast {
		r.shunned = now.Add(shunFor)
		r.v.wake = true // without writes, nothing else wakes keep
	}
}

// judgeDiskSpeeds judges all disks of the volume, once in weighEvery, and reports whether one is
// slow; v.mu is held.
func (v *Volume) judgeDiskSpeeds(now time.Time) (found bool) {
	if !v.serving || now.Sub(v.weighed) < weighEvery {
		return false
	}
	v.weighed = now
	for _, r := range v.rows {
		waits := time.Duration(0)
		if r.first != nil && r.state == live { // a broken connection does not make a disk slow
			waits = now.Sub(r.first.queued)
		}
		r.gauges[ofWrites].close(now, waits)
		waits = 0
		if !r.stuck.IsZero() && r.state == live {
			waits = now.Sub(r.stuck)
		}
		r.gauges[ofReads].close(now, waits)
	}
	for _, r := range v.rows {
		for k := range r.gauges {
			if g := &r.gauges[k]; g.at.Equal(now) {
				g.judge(now, v.slowLimit(r, k, now))
			}
		}
		found = found || r.slowness(now) != nil
	}
	return found
}

// slowLimit returns how long a disk may take, judged by the others. It is zero if that is unknown, or if the disk is
// not to be judged. A disk that is being filled is judged only if it was slow before, because filling itself slows a
// disk down. v.mu is held.
func (v *Volume) slowLimit(r *row, kind int, now time.Time) time.Duration {
	if floorOf(r.gauges[kind].p99) < slowAtLeast || v.has(r.id, model.Joining) && v.timesSlow(r.id, now) == 0 {
		return 0
	}
	var peers []int
	for _, o := range v.rows {
		if g := &o.gauges[kind]; o != r && !g.at.IsZero() && now.Sub(g.at) <= slowFor {
			peers = append(peers, g.p99)
		}
	}
	if len(peers) == 0 {
		return 0
	}
	slices.Sort(peers)
	return max(slowAtLeast, slowFactor*floorOf(peers[len(peers)/2]+1))
}

// has reports whether a disk is a member of any column in a state; v.mu is held.
func (v *Volume) has(id model.DiskID, s model.MemberState) bool {
	for c := range v.columns {
		if m := v.columns[c].member(id); m != nil && m.state == s {
			return true
		}
	}
	return false
}

// timesSlow returns how often a disk was dropped for being slow within the last hour; v.mu is held.
func (v *Volume) timesSlow(id model.DiskID, now time.Time) int {
	p := v.patience[id]
	if p == nil {
		return 0
	}
	p.slow = slices.DeleteFunc(p.slow, func(at time.Time) bool { return now.Sub(at) > slowWindow })
	return len(p.slow)
}

// locate looks up the nodes of the disks and wakes runMemberUpdates. It is called when a slow disk was found.
func (v *Volume) locate() {
	var ids []model.DiskID
	v.mu.Lock()
	for id := range v.rows {
		ids = append(ids, id)
	}
	for id := range v.patience {
		ids = append(ids, id)
	}
	v.mu.Unlock()
	nodes := make(map[model.DiskID]model.NodeID, len(ids))
	for _, id := range ids {
		nodes[id] = v.cfg.Disks.Node(id)
	}
	v.mu.Lock()
	v.nodes, v.change = nodes, true
	v.unlock()
}

// leaveOut chooses which disks the proposal drops for being slow; v.mu is held.
func (v *Volume) leaveOut(p *proposal, now time.Time) {
	var slow []*row
	chosen := map[*row]time.Time{}
	for _, r := range v.rows {
		if r.slow != nil {
			chosen[r] = r.slow.chosen
		}
		if r.slow = nil; v.serving && r.slowness(now) != nil {
			slow = append(slow, r)
		}
	}
	slices.SortFunc(slow, func(a, b *row) int { // a choice stands until the others have answered
		return cmp.Or(chosen[b].Compare(chosen[a]), b.slowness(now).p99-a.slowness(now).p99)
	})
	for _, r := range slow {
		if v.canSpare(r) && !v.nodeIsShort(r.id, now) {
			r.slow = r.slowness(now)
			if r.slow.chosen = chosen[r]; now.Sub(r.slow.chosen) > v.cfg.Timeout/2 { // the other disks' answers are too old
				r.slow.chosen = now
			}
			p.slow = append(p.slow, r.slow.verdict(r.id))
		}
	}
}

// slowOf returns why a disk is dropped as slow, or nil.
func (p *proposal) slowOf(id model.DiskID) *Slow {
	for i := range p.slow {
		if p.slow[i].Disk == id {
			return &p.slow[i]
		}
	}
	return nil
}

// canSpare reports whether every column of a disk has enough other healthy copies to drop the disk; v.mu is held.
func (v *Volume) canSpare(r *row) bool {
	for c := range v.columns {
		if m := v.columns[c].member(r.id); m == nil || m.state != model.Active {
			continue
		}
		others := 0
		for _, o := range v.columns[c].healthyMembers() {
			if o.row != r && o.row.slow == nil && o.refused == nil {
				others++
			}
		}
		if others < max(v.rec.Copies-1, 1) {
			return false
		}
	}
	return true
}

// nodeIsShort reports whether another disk of the same node is left out for being slow, is about to be, or
// has not caught up since; v.mu is held.
func (v *Volume) nodeIsShort(id model.DiskID, now time.Time) bool {
	node, known := v.nodes[id]
	if !known {
		return true
	}
	for _, r := range v.rows {
		if r.slow != nil && r.id != id && v.nodes[r.id] == node {
			return true
		}
	}
	for other, p := range v.patience {
		if other == id || v.nodes[other] != node || v.timesSlow(other, now) == 0 {
			continue
		}
		if now.Before(p.until) || v.has(other, model.Stale) || v.has(other, model.Joining) {
			return true
		}
	}
	return false
}

// A Slow is a disk that is slow in comparison with the others, or was so within the last hour.
type Slow struct {
	Disk  model.DiskID  `json:"disk"`
	Took  time.Duration `json:"took"`           // at least, for one request in a hundred
	Limit time.Duration `json:"limit"`          // derived from the times of the other disks
	Times int           `json:"times"`          // how often it was left out within the last hour
	Until time.Time     `json:"until,omitzero"` // it is left out until then; zero: it is in use
}

// slowDisks lists the slow disks, in order; v.mu is held.
func (v *Volume) slowDisks(now time.Time) (out []Slow) {
	for id, p := range v.patience {
		if n := v.timesSlow(id, now); n > 0 {
			s := p.why
			if s.Times = n; now.Before(p.until) {
				s.Until = p.until
			}
			out = append(out, s)
		}
	}
	for id, r := range v.rows {
		if g := r.slowness(now); g != nil && v.timesSlow(id, now) == 0 {
			out = append(out, g.verdict(id))
		}
	}
	slices.SortFunc(out, func(a, b Slow) int { return int(min(max(int64(a.Disk)-int64(b.Disk), -1), 1)) })
	return out
}

func (g *gauge) verdict(id model.DiskID) Slow {
	return Slow{Disk: id, Took: floorOf(g.p99), Limit: g.limit}
}
