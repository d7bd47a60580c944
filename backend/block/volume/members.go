package volume

import (
	"slices"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A column holds the members of one column, as in the last record that the holder has seen.
type column struct {
	members []*member
	pinned  bool // reads stay with the first member that is well

	// While a block is damaged on the active members (lastgood.go):
	recalled time.Time // since when other members are awaited; zero: all that are in reach can be read
	silent   time.Time // since when another member has not said whether it has the block; zero: all have
	lost     []uint32  // pages with blocks that were given up

	served bool        // the column was taken over; until then, requests to it wait
	told   model.Stamp // until the column is served: the highest watermark that an active member reported
	had    model.Stamp // the last message that an active member had when the column was taken over; zero: not known
}

// A member is a disk's part in a column. disk never changes; Volume.mu guards the rest.
type member struct {
	disk    model.DiskID
	state   model.MemberState
	leaving bool // it is to be removed as soon as the column has all its copies without it
	cutoff  model.Stamp
	row     *row  // nil: stale, or joining and not promised yet
	fill    *fill // of a joining member with a row

	// refused is why the member is to be dropped although its row has not failed: its disk did not promise, or has no
	// room.
	refused error
	returns bool // it is stale, and is to join again because its disk is in reach

	// During a takeover (lostend.go):
	doubt time.Time    // since when its disk has been in doubt; zero: it is not
	has   *model.Stamp // the last message that the disk has, if it has lost later ones
}

func newMember(m model.Member) *member {
	return &member{disk: m.Disk, state: m.State, leaving: m.Leaving, cutoff: m.Cutoff}
}

func (c *column) member(id model.DiskID) *member {
	for _, m := range c.members {
		if m.disk == id {
			return m
		}
	}
	return nil
}

// count returns how many members are in a state.
func (c *column) count(s model.MemberState) (n int) {
	for _, m := range c.members {
		if m.state == s {
			n++
		}
	}
	return n
}

// staying returns how many members are active and shall remain.
func (c *column) staying() (n int) {
	for _, m := range c.members {
		if m.state == model.Active && !m.leaving {
			n++
		}
	}
	return n
}

// adopt takes over a newer record, from an answer of raft or because somebody other than the holder changed
// it; v.mu is held. A record of another generation ends the holder, and adopt returns false.
func (v *Volume) adopt(rec model.Volume) bool {
	if rec.Generation != v.gen {
		v.end(model.Errorf(model.Fenced, "volume %s has a new holder, with generation %d", v.id, rec.Generation))
		return false
	}
	if rec.Revision <= v.rec.Revision {
		return true
	}
	v.carriedOut(rec)
	v.rec = rec
	v.unsure = nil // proposed for a revision that is over: it was applied or never will be
	v.size.Store(int64(rec.Size))
	for c := range rec.Columns {
		v.adoptColumn(c, rec.Columns[c].Members)
	}
	for id, r := range v.rows {
		if !v.inUse(id) {
			v.endRow(r)
			delete(v.rows, id)
		}
	}
	v.whole = v.isWhole()
	v.wake = true
	poke(v.filler)
	poke(v.cleanupWake)
	return true
}

// isWhole reports whether every column has its copies on members that stay, and no other member; v.mu is
// held.
func (v *Volume) isWhole() bool {
	for c := range v.columns {
		if n := v.columns[c].staying(); n != v.rec.Copies || n < len(v.columns[c].members) {
			return false
		}
	}
	return true
}

func (v *Volume) adoptColumn(c int, members []model.Member) {
	old := v.columns[c].members
	fresh := make([]*member, 0, len(members))
	for _, m := range members {
		was := v.columns[c].member(m.Disk)
		switch {
		case was != nil && was.state == m.State:
			was.cutoff, was.leaving = m.Cutoff, m.Leaving
			fresh = append(fresh, was)
		case was != nil && was.state == model.Joining && m.State == model.Active:
			was.state, was.cutoff, was.fill, was.leaving = m.State, model.Stamp{}, nil, m.Leaving
			fresh = append(fresh, was)
		default:
			fresh = append(fresh, newMember(m))
		}
	}
	v.columns[c].members = fresh
	for _, was := range old {
		if was.row != nil && !slices.Contains(fresh, was) {
			v.release(was.row, c)
		}
	}
	for _, m := range fresh {
		if m.state == model.Joining && m.row == nil {
			v.obtainPromise(m)
		}
	}
}

// startFill begins to fill a joining member, which is sent writes from now on; v.mu is held.
func (v *Volume) startFill(c int, m *member, r *row) {
	m.row = r
	m.fill = &fill{column: c, member: m, began: time.Now()}
	poke(v.filler)
}

// release ends the wait for a dropped member. Its messages of that column are still sent, because the row
// needs their numbers, but no group waits for them. v.mu is held.
func (v *Volume) release(r *row, c int) {
	for m := r.first; m != nil; m = m.next {
		if g := m.group; g != nil && g.column == c && m.op.Kind != disk.Mark {
			m.group = nil
			v.arrived(g)
		}
	}
}

// endRow ends a row, which is not used again; v.mu is held. Messages in flight are recycled when they are answered.
func (v *Volume) endRow(r *row) {
	r.state, r.unsent = dead, nil
	for m := r.first; m != nil; {
		next := m.next
		if g := m.group; g != nil {
			m.group = nil
			v.arrived(g)
		}
		if m.prev, m.next = nil, nil; !m.flying {
			v.recycle(m)
		}
		m = next
	}
	r.first, r.final = nil, nil
}

func (v *Volume) inUse(id model.DiskID) bool {
	for c := range v.columns {
		if m := v.columns[c].member(id); m != nil && m.row != nil {
			return true
		}
	}
	return false
}

// refuse notes that a disk has no room for a joining member; v.mu is held.
func (v *Volume) refuse(c int, id model.DiskID, err error) {
	if m := v.columns[c].member(id); m != nil && m.state == model.Joining {
		m.refused = err
		v.change = true
	}
}
