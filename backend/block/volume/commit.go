package volume

import (
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/model"
)

// commitTimeout limits one proposal. After a failed one there is a pause, which grows from commitMin to commitMax.
const (
	commitTimeout = 5 * time.Second
	commitMin     = 50 * time.Millisecond
	commitMax     = time.Second
)

// A proposal is one compare-and-swap of the record.
type proposal struct {
	revision model.Revision
	changes  []model.MemberChange
	dropped  []model.DiskID
	slow     []Slow         // why, for the disks dropped as slow
	short    []int          // columns that need a substitute
	avoid    []model.DiskID // disks that failed not long ago
	probes   []*row
	record   model.Volume // as it is now
}

// runMemberUpdates is the one place that changes the members in the record. It makes one proposal at a time, with all
// changes that are needed at that moment, so that all stalled writes wait for one commit.
func (v *Volume) runMemberUpdates(ctx context.Context) {
	pause := commitMin
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.committer:
		}
		for ctx.Err() == nil {
			p := v.plan(time.Now())
			v.chooseSubstitutes(p)
			if len(p.changes) == 0 {
				v.settled()
				break
			}
			if v.propose(ctx, p) {
				pause = commitMin
				continue
			}
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
			pause = min(2*pause, commitMax)
		}
	}
}

// propose proposes changes of the members to raft, and reports whether raft gave a definite answer. Without one, the
// lost proposal may still be applied. So further proposals name the same revision until one of them is answered
// (Volume.unsure). If the lost proposal was applied, that answer is a conflict.
func (v *Volume) propose(ctx context.Context, p *proposal) bool {
	v.mu.Lock()
	v.proposed = p
	v.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	rec, err := v.cfg.Record.ChangeMembers(ctx, v.id, v.gen, p.revision, p.changes)
	code := model.CodeOf(err)
	if err != nil && code != model.Conflict {
		v.mu.Lock()
		if v.proposing = false; v.rec.Revision == p.revision {
			v.unsure = p.changes
		}
		if code == model.Fenced || code == model.NotFound {
			v.end(err)
		}
		again := v.refused == code
		v.refused = code
		v.unlock()
		if !again { // the same error repeats while there is no leader
			v.log.Warn("members not changed", "volume", v.id, "err", err)
		}
		return false
	}
	v.mu.Lock()
	v.unsure, v.proposing, v.refused = nil, false, ""
	known := v.rec.Revision
	if v.adopt(rec) && err == nil {
		v.count(p)
	}
	stuck := err != nil && rec.Revision <= known
	v.unlock()
	if err == nil {
		v.tell(p)
	}
	return !stuck
}

// carriedOut notes the dropped disks if rec is the result of the last proposal. Such a record may arrive through Follow
// before raft has answered. v.mu is held.
func (v *Volume) carriedOut(rec model.Volume) {
	p := v.proposed
	if p == nil || rec.Revision != p.revision+1 {
		return
	}
	for _, ch := range p.changes {
		m, in := rec.Columns[ch.Column].Member(ch.Disk)
		if in != (ch.State != "") || in && m.State != ch.State {
			return
		}
	}
	v.proposed = nil
	for _, id := range p.dropped {
		v.lost(id, p.slowOf(id), time.Now())
	}
}

func (v *Volume) settled() {
	v.mu.Lock()
	v.proposing = false
	v.mu.Unlock()
}

func (v *Volume) count(p *proposal) {
	for _, c := range p.changes {
		switch c.State {
		case model.Stale:
			v.stats.dropped.Add(1)
		case model.Active:
			v.stats.joined.Add(1)
		case model.Joining:
		}
	}
}

func (v *Volume) tell(p *proposal) {
	for _, id := range p.dropped {
		if s := p.slowOf(id); s != nil {
			v.log.Warn("slow disk dropped", "volume", v.id, "disk", id, "took", s.Took, "limit", s.Limit)
			continue
		}
		v.log.Warn("disk dropped", "volume", v.id, "disk", id)
	}
	stale, joining, active := 0, 0, 0
	for _, c := range p.changes {
		switch c.State {
		case model.Stale:
			stale++
		case model.Joining:
			joining++
		case model.Active:
			active++
		}
	}
	v.log.Info("members changed", "volume", v.id, "revision", p.revision+1,
		"stale", stale, "joining", joining, "active", active)
}

// plan collects the changes that the record needs now.
func (v *Volume) plan(now time.Time) *proposal {
	v.mu.Lock()
	p := &proposal{revision: v.rec.Revision, record: v.rec}
	if v.err != nil {
		v.unlock()
		return p
	}
	v.filledBy = time.Time{}
	spared := v.needed()
	v.leaveOut(p, now)
	v.unproven(p, spared, now)
	for c := range v.columns {
		v.planColumn(c, p, spared)
	}
	if !v.search && len(p.dropped) == 0 {
		p.short = nil
	}
	if len(p.changes) == 0 && len(v.unsure) > 0 {
		p.changes = v.unsure
		if was := v.proposed; was != nil {
			p.dropped, p.slow = was.dropped, was.slow
		}
	}
	v.search = false
	for id, t := range v.patience {
		if now.Before(t.until) {
			p.avoid = append(p.avoid, id)
		}
	}
	v.proposing = true // until propose has an answer, or there is nothing to propose
	rows := v.probe(p.probes, now)
	v.pump(rows)
	return p
}

// unproven spares a failing disk while it might be the last living member of a column. Another active member is proven
// alive when it has answered a message that was sent after the failing disk fell silent. If the failing disk is slow, all
// other copies must have answered since it was chosen (slow.go). Without such a proof, the other members are probed. All
// columns of the disk wait meanwhile, so that one commit drops it from all of them.
func (v *Volume) unproven(p *proposal, spared map[model.DiskID]bool, now time.Time) {
	for c := range v.columns {
		well := v.columns[c].healthyMembers()
		for _, m := range v.columns[c].members {
			late := m.row != nil && m.row.first != nil && now.Sub(m.row.silentSince()) >= v.cfg.Timeout/2
			if m.state != model.Active || !late && !v.failing(m) || v.proven(well, m) {
				continue
			}
			if len(well) == 0 && !v.columns[c].undecided(m) {
				continue // the column has no other living member, but the disk can be dropped from its other columns
			}
			spared[m.disk] = true
			for _, o := range well {
				if o.row.first == nil && !slices.Contains(p.probes, o.row) {
					o.row.probed = true
					p.probes = append(p.probes, o.row)
				}
			}
		}
	}
}

// undecided reports whether an active member other than m may still turn out to be healthy.
func (c *column) undecided(m *member) bool {
	for _, o := range c.members {
		if o != m && o.state == model.Active && o.row != nil && o.row.failure == nil {
			return true
		}
	}
	return false
}

func (v *Volume) proven(well []*member, m *member) bool {
	var alive func(o *member) bool
	switch {
	case m.row == nil: // it has not promised; the others have, but perhaps long ago
		alive = func(o *member) bool { return time.Since(o.row.heard) < v.cfg.Timeout }
	case m.row.slow != nil && m.row.failure == nil:
		return !slices.ContainsFunc(well, func(o *member) bool {
			return o != m && o.row.slow == nil && o.row.heard.Before(m.row.slow.chosen)
		})
	case m.row.first == nil:
		return true
	default:
		alive = func(o *member) bool { return o != m && !o.row.heard.Before(m.row.silentSince()) }
	}
	return slices.ContainsFunc(well, alive)
}

// needed returns the disks that a takeover waits for, because no active member of one of their columns is
// well. They are not dropped from other columns either, unless the volume is to be served without the
// column that waits.
func (v *Volume) needed() map[model.DiskID]bool {
	set := map[model.DiskID]bool{}
	if v.serving || v.partly {
		return set
	}
	for c := range v.columns {
		if v.columns[c].healthyMembers() == nil {
			for _, m := range v.columns[c].members {
				if m.state == model.Active {
					set[m.disk] = true
				}
			}
		}
	}
	return set
}

// healthyMembers returns the active members that promised, are not failing, and have all data as far as is known.
func (c *column) healthyMembers() (set []*member) {
	for _, m := range c.members {
		if m.state == model.Active && m.row != nil && m.row.failure == nil && m.row.state == live && m.doubt.IsZero() {
			set = append(set, m)
		}
	}
	return set
}

// membersWithRoom returns the healthy members whose disks have room.
func (c *column) membersWithRoom() []*member {
	return slices.DeleteFunc(c.healthyMembers(), func(m *member) bool { return m.refused != nil })
}

// failing reports whether a member should be dropped; v.mu is held.
func (v *Volume) failing(m *member) bool {
	switch {
	case m.state == model.Stale:
		return false
	case m.row != nil:
		return m.row.failure != nil || m.row.slow != nil || m.refused != nil
	default:
		return m.refused != nil
	}
}

// planDrop makes a failing member stale. An active member has all writes up to the column's cutoff. A joining member
// never had all writes, and keeps its own cutoff.
func (v *Volume) planDrop(c int, m *member, p *proposal) {
	ch := model.MemberChange{Column: c, Disk: m.disk, State: model.Stale, Cutoff: m.cutoff}
	if m.state == model.Active {
		if ch.Cutoff = v.cutoff(c); m.has != nil && ch.Cutoff.After(*m.has) {
			ch.Cutoff = *m.has
		}
	} else if m.refused != nil && m.cutoff.IsZero() {
		ch.State = "" // it has nothing yet that is worth keeping
	}
	p.changes = append(p.changes, ch)
	if !slices.Contains(p.dropped, m.disk) {
		p.dropped = append(p.dropped, m.disk)
	}
}

// cutoff returns the stamp up to which each active member of a column has all acknowledged writes; v.mu is
// held.
func (v *Volume) cutoff(c int) model.Stamp {
	if col := &v.columns[c]; !col.served {
		return col.told
	}
	return v.watermark()
}

// planColumn plans the changes to the members of a column.
//
// Invariant: a leaving member is removed only while the column has all its copies on members that stay, are well, and
// are active in the record. A member that this proposal makes active does not count. So a column never changes all its
// members at once, and the next holder finds a member that has all data.
func (v *Volume) planColumn(c int, p *proposal, spared map[model.DiskID]bool) {
	col := &v.columns[c]
	well := col.healthyMembers()
	change := func(m *member, s model.MemberState, cutoff model.Stamp) {
		p.changes = append(p.changes, model.MemberChange{Column: c, Disk: m.disk, State: s, Cutoff: cutoff})
	}
	var rest []*member
	for _, m := range col.members {
		last := len(well) == 0 || slices.Contains(well, m) && len(col.membersWithRoom()) == 0
		if !v.failing(m) || last || spared[m.disk] {
			v.endIfLost(c, m, last)
			rest = append(rest, m)
			continue
		}
		v.planDrop(c, m, p)
	}
	surplus := v.surplusMembers(rest)
	leaves := func(m *member) bool { return m.leaving || slices.Contains(surplus, m) }
	active, staying, joining, settled := 0, 0, 0, 0
	for _, m := range rest {
		if m.state != model.Active {
			continue
		}
		active++
		if leaves(m) {
			continue
		}
		staying++
		if slices.Contains(well, m) && !v.failing(m) {
			settled++
		}
	}
	for i, m := range rest {
		wanted := staying < v.rec.Copies && (!leaves(m) || active < v.rec.Copies)
		if m.fill != nil && m.fill.sealed && !v.failing(m) && wanted {
			change(m, model.Active, model.Stamp{})
			active++
			if !leaves(m) {
				staying++
			}
			rest[i] = nil
		}
	}
	for _, m := range rest {
		switch {
		case m == nil:
		case m.state == model.Active:
			if leaves(m) && v.serving && settled >= v.rec.Copies {
				change(m, "", model.Stamp{})
			}
		case staying >= v.rec.Copies:
			change(m, "", model.Stamp{}) // the column has all its copies without this member
		case m.state == model.Joining || m.returns:
			if m.state == model.Stale {
				change(m, model.Joining, m.cutoff)
			}
			if !v.paused(m.disk) {
				joining++
			}
		}
	}
	if staying+joining < v.rec.Copies && v.serving {
		p.short = append(p.short, c)
	}
}

// endIfLost ends the volume if the last active member of a column has lost messages that it had confirmed. It would refuse
// every later one. A new holder can use the data that the disk still has. v.mu is held.
func (v *Volume) endIfLost(c int, m *member, last bool) {
	if last && v.columns[c].served && m.state == model.Active && m.row != nil && m.row.failure != nil && m.row.gap {
		v.end(model.Errorf(model.Fenced, "disk %s, the last one with column %d of volume %s, has lost writes that it had confirmed",
			m.disk, c, v.id))
	}
}

// surplusMembers returns the members that a column does not need, although nobody asked them to leave. There are two
// kinds: active members beyond the number of copies, and second members on a node if enough other members are active or
// being filled. v.mu is held.
//
// Surplus members are treated as leaving. For example, a column lacks a copy, and two members are being filled, one of
// them on a node that has another copy already. If that one is complete first, it becomes active, because it protects
// against the loss of a disk. The other one is filled all the same, and the first one is removed when the other is
// active. If there is no other one, the second member on the node stays until the leader finds another node for it.
func (v *Volume) surplusMembers(members []*member) []*member {
	if len(members) <= v.rec.Copies {
		return nil
	}
	var first, second []*member // of a node
	on := map[model.NodeID]bool{}
	for _, state := range []model.MemberState{model.Active, model.Joining} {
		for _, m := range members {
			if m.state != state || m.leaving {
				continue
			}
			if node := v.cfg.Disks.Node(m.disk); node == 0 || !on[node] {
				on[node] = true
				first = append(first, m)
			} else {
				second = append(second, m)
			}
		}
	}
	var out []*member
	for i, m := range slices.Concat(first, second) {
		if i >= v.rec.Copies && (m.state == model.Active || i >= len(first)) {
			out = append(out, m)
		}
	}
	return out
}

// probe sends a message that changes nothing, to find out whether the disks answer; v.mu is held.
func (v *Volume) probe(rows []*row, now time.Time) []*row {
	if len(rows) == 0 {
		return nil
	}
	j := v.newJob()
	rows = v.sendMarks(j, rows, now)
	j.drop()
	return rows
}

// chooseSubstitutes adds a new member to the proposal for each column that needs one, if the pool has a suitable disk.
func (v *Volume) chooseSubstitutes(p *proposal) {
	if len(p.short) == 0 {
		return
	}
	after := p.record
	after.Columns = slices.Clone(after.Columns)
	for i := range after.Columns {
		after.Columns[i].Members = slices.Clone(after.Columns[i].Members)
	}
	for _, ch := range p.changes {
		members := &after.Columns[ch.Column].Members
		if i := slices.IndexFunc(*members, func(m model.Member) bool { return m.Disk == ch.Disk }); i >= 0 && ch.State == "" {
			*members = slices.Delete(*members, i, i+1)
		} else if i >= 0 {
			(*members)[i].State = ch.State
		}
	}
	avoid := slices.Concat(p.dropped, p.avoid)
	for i, id := range v.cfg.Disks.Substitutes(after, p.short, avoid) {
		if id != 0 {
			p.changes = append(p.changes, model.MemberChange{Column: p.short[i], Disk: id, State: model.Joining})
		}
	}
}
