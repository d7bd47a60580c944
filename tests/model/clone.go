package model

import (
	"fmt"

	"drystone.example/drystone/backend/base/must"
)

// Upper limits of the arrays in a Family.
const (
	familyDisks  = 3
	familyPlaces = 7
)

// The volumes of a Family.
const (
	origin = iota
	clone
	family
)

// A FamilyDisk is one disk with a page of an origin and of its clone. Each version has a place, which
// several versions may share. A place holds the number of a guest's write.
type FamilyDisk struct {
	Page  [family][maxEpochs + 1]uint8 // place of each version, from 1 on; 0: no version
	Val   [familyPlaces]uint8
	Count [familyPlaces]uint8 // of versions in the place; 0: it is free

	Promise Gen  // of the clone
	Noted   bool // the clone has still to inherit
	Sealed  bool // the clone was served, and all its members know that

	Asked  Gen  // generation of a promise that is not durable yet; 0: none
	Noting bool // the same batch notes that the clone has an origin
}

// A Reign is a volume's record and its holder in one.
type Reign struct {
	Gen    Gen
	Serves bool
	Member [familyDisks]Role
}

// active returns the active members.
func (r *Reign) active() (set Set) {
	for d, role := range r.Member {
		if role == Active {
			set |= one(d)
		}
	}
	return set
}

// A Family is an origin and its clone, in one page of one column. A State models the rules among the
// members of one volume. Here raft answers at once, a write to the clone reaches all its members or none,
// and only writes to the origin can be in flight.
type Family struct {
	Of       [family]Reign
	Prepared Set // disks that have promised to the clone's holder
	Disk     [familyDisks]FamilyDisk

	Epoch   uint8 // of the origin
	Gone    uint8 // epochs without a snapshot, by bit
	Deleted bool  // the origin
	Write   uint8 // to the origin, under way; 0: none
	Wait    Set   // disks that have not received it

	Made     bool
	Attached bool  // the clone's record names its origin
	From     uint8 // the epoch that the clone begins as

	// The used part of the bounds, and the data that the guests have to see.
	Writes, Takeovers, Drops, Joins, Crashes, Losses uint8
	Snap                                             [maxEpochs + 1]uint8 // data of each epoch at its end
	Want                                             uint8                // data of the clone
}

// A CloneModel is the design of clones within a bound, less one rule if there is a
// Mistake.
type CloneModel struct {
	Bound
	Mistake Mistake
}

type emitFamily = func(Step, *Family)

func (m *CloneModel) start() Family {
	var s Family
	for d := range m.Copies {
		s.Of[origin].Member[d] = Active
	}
	s.Of[origin].Serves = true
	return s
}

// tidy clears fields without further effect. It numbers places in the order in which versions use them.
func (m *CloneModel) tidy(s *Family) {
	for e := range s.Snap {
		if s.Deleted || s.Gone>>e&1 != 0 {
			s.Snap[e] = 0
		}
	}
	if s.Deleted {
		s.Of[origin], s.Takeovers, s.Gone, s.Epoch = Reign{}, m.Reigns, 0, 0
	}
	for i := range m.Disks {
		d := &s.Disk[i]
		old, used := *d, uint8(0)
		d.Val, d.Count = [familyPlaces]uint8{}, [familyPlaces]uint8{}
		var number [familyPlaces]uint8
		for vol := range d.Page {
			for e, p := range old.Page[vol] {
				if p == 0 {
					continue
				}
				if number[p-1] == 0 {
					d.Val[used], d.Count[used] = old.Val[p-1], old.Count[p-1]
					used++
					number[p-1] = used
				}
				d.Page[vol][e] = number[p-1]
			}
		}
	}
}

// put writes a version to a fresh place.
func (d *FamilyDisk) put(vol int, e, val uint8) {
	d.remove(vol, e)
	for p := range d.Val {
		if d.Count[p] == 0 {
			d.Val[p], d.Count[p] = val, 1
			d.Page[vol][e] = uint8(p) + 1
			return
		}
	}
	must.That(false, "%d places are enough", familyPlaces)
}

// remove removes a version. Its place is free if no other version uses it.
func (d *FamilyDisk) remove(vol int, e uint8) {
	p := d.Page[vol][e]
	if p == 0 {
		return
	}
	if d.Page[vol][e] = 0; d.Count[p-1] > 0 {
		d.Count[p-1]--
	}
}

// newest returns the place of the version that an epoch reads, or 0.
func (d *FamilyDisk) newest(vol int, e uint8) uint8 {
	for n := int(e); n >= 0; n-- {
		if p := d.Page[vol][n]; p != 0 {
			return p
		}
	}
	return 0
}

// read returns the write that a volume reads in an epoch.
func (d *FamilyDisk) read(vol int, e uint8) uint8 {
	if p := d.newest(vol, e); p != 0 {
		return d.Val[p-1]
	}
	return 0
}

// inherit gives the clone the origin's version, in the same place, and clears the note of the origin.
func (m *CloneModel) inherit(s *Family, d int) {
	disk := &s.Disk[d]
	if !disk.Noted {
		return
	}
	disk.Noted = false
	from := s.From
	if m.Mistake == InheritNewest {
		from = maxEpochs
	}
	p := disk.newest(origin, from)
	if p == 0 || disk.Page[clone][0] != 0 || m.Mistake == ForgetOrigin {
		return
	}
	disk.Page[clone][0] = p
	if m.Mistake != UncountedShare {
		disk.Count[p-1]++
	}
}

// bequeath makes the clone inherit before a version that it reads changes.
func (m *CloneModel) bequeath(s *Family, d int, e uint8) {
	if s.Disk[d].Noted && e <= s.From && m.Mistake != Unbequeathed {
		m.inherit(s, d)
	}
}

// reads returns the data that the clone's guest reads from a disk. The disk inherits first.
func (m *CloneModel) reads(s *Family, d int) uint8 {
	if t := *s; s.Disk[d].Noted && m.Mistake != ReadBare {
		m.inherit(&t, d)
		return t.Disk[d].read(clone, 1)
	}
	return s.Disk[d].read(clone, 1)
}

// check returns the invariant that a state violates, or "".
//
//	I5  A snapshot never changes until it is deleted.
//	I8  Until a clone is written, it reads as its origin at that epoch, whatever
//	    happens to the origin.
func (m *CloneModel) check(s *Family) string {
	for d := range m.Disks {
		if s.Of[origin].Member[d] == Active && !s.Deleted {
			for e := range s.Epoch {
				if s.Gone>>e&1 == 0 && s.Disk[d].read(origin, e) != s.Snap[e] {
					return fmt.Sprintf("I5: snapshot %d on disk %d changed from write %d to %d",
						e, d, s.Snap[e], s.Disk[d].read(origin, e))
				}
			}
		}
		c := &s.Of[clone]
		if c.Serves && c.Member[d] == Active && s.Disk[d].Promise == c.Gen {
			if got := m.reads(s, d); got != s.Want {
				return fmt.Sprintf("I8: the clone reads write %d from disk %d, and holds write %d", got, d, s.Want)
			}
		}
	}
	return ""
}

// steps emits every state one step away from s.
func (m *CloneModel) steps(s *Family, out emitFamily) {
	m.originHolder(s, out)
	m.originMembers(s, out)
	m.makeClone(s, out)
	m.takeCloneOver(s, out)
	m.cloneHolder(s, out)
	m.cloneMembers(s, out)
	for d := range m.Disks {
		m.trimOrigin(s, d, out)
		m.collect(s, d, out)
		m.disk(s, d, out)
	}
}

// makeClone makes a clone by one command of raft, of a snapshot or of the present. The latter ends the
// epoch while no write is in flight. The origin's holder serves, so the origin's active members are equal.
// They become the clone's members.
func (m *CloneModel) makeClone(s *Family, out emitFamily) {
	o := &s.Of[origin]
	if s.Made || s.Deleted || !o.Serves && m.Mistake != CloneUnrolled {
		return
	}
	for e := range s.Epoch + 1 {
		now := e == s.Epoch
		if now && (s.Epoch == uint8(m.Epochs) || s.Write != 0 && m.Mistake != CloneInFlight) ||
			!now && s.Gone>>e&1 != 0 {
			continue
		}
		t := *s
		t.Made, t.Attached, t.From = true, true, e
		t.Want = s.Disk[o.active().first()].read(origin, e)
		if now && m.Mistake != CloneOpen {
			t.Snap[e] = t.Want
			t.Gone |= 1 << e
			t.Epoch++
		}
		for d, role := range o.Member {
			if role == Active || role != Absent && m.Mistake == CloneStale {
				t.Of[clone].Member[d] = Active
			}
		}
		out(Step{Name: "make the clone (epoch)", A: e}, &t)
	}
}

// takeCloneOver raises the clone's generation, and asks its members for promises. An active member notes
// the origin in the same batch as its first promise. A member that was away until the clone was detached
// is filled instead.
func (m *CloneModel) takeCloneOver(s *Family, out emitFamily) {
	c := &s.Of[clone]
	if s.Made && uint8(c.Gen) < m.Reigns {
		t := *s
		t.Of[clone].Gen++
		t.Of[clone].Serves, t.Prepared = false, 0
		out(Step{Name: "acquire the clone (generation)", A: uint8(c.Gen + 1)}, &t)
	}
	for d := range m.Disks {
		disk, role := &s.Disk[d], c.Member[d]
		if c.Gen == 0 || role != Active && role != Joining || s.Prepared.has(d) || disk.Asked == c.Gen {
			continue
		}
		t := *s
		x := &t.Disk[d]
		first := disk.Promise == 0 || m.Mistake == NoteAgain
		x.Asked, x.Noting = c.Gen, s.Attached && role == Active && first
		if m.Mistake == NoteUnsynced {
			t.Prepared |= one(d)
		}
		out(Step{Name: "ask for a promise of the clone (disk)", A: uint8(d)}, &t)
	}
	if c.Gen != 0 && !c.Serves && c.active().without(s.Prepared) == 0 && m.answers(s) {
		t := *s
		t.Of[clone].Serves = true
		m.seal(&t)
		out(Step{Name: "serve the clone (generation)", A: uint8(c.Gen)}, &t)
	}
}

// cloneHolder detaches a clone that is served, and writes to it. A write reaches all active members, and
// they inherit first. A discard with a forgotten tombstone leaves no version.
func (m *CloneModel) cloneHolder(s *Family, out emitFamily) {
	c := &s.Of[clone]
	active := c.active()
	if s.Attached && (c.Serves || m.Mistake == DetachEarly && active&s.Prepared != 0) {
		t := *s
		t.Attached = false
		out(Step{Name: "detach the clone"}, &t)
	}
	if !c.Serves || s.Writes == m.Writes {
		return
	}
	for d := range m.Disks {
		if active.has(d) && s.Disk[d].Promise != c.Gen {
			return
		}
	}
	t := *s
	t.Writes++
	u := t
	for d := range m.Disks {
		if active.has(d) {
			m.inherit(&t, d)
			t.Disk[d].put(clone, 1, t.Writes)
			m.inherit(&u, d)
			u.Disk[d].remove(clone, 0)
			u.Disk[d].remove(clone, 1)
		}
	}
	t.Want, u.Want = t.Writes, 0
	out(Step{Name: "write to the clone (id)", A: t.Writes}, &t)
	if m.Discard && active.count() == m.Copies {
		out(Step{Name: "discard in the clone, and forget the tombstone"}, &u)
	}
}

// cloneMembers drops members of the clone and brings them back. They are filled from a member that has
// inherited.
func (m *CloneModel) cloneMembers(s *Family, out emitFamily) {
	c := &s.Of[clone]
	if c.Gen == 0 {
		return
	}
	m.loseClone(s, out)
	for d := range m.Disks {
		m.dropMember(s, clone, d, s.Prepared.without(m.accused(s)), out)
		if !c.Serves {
			continue
		}
		switch role := c.Member[d]; {
		case role == Joining && s.Prepared.has(d):
			t := *s
			m.fillClone(&t, c.active().first(), d)
			t.Of[clone].Member[d] = Active
			m.seal(&t)
			out(Step{Name: "fill a member of the clone (disk)", A: uint8(d)}, &t)
		case (role == Stale || role == Absent && c.active().count() < m.Copies) && s.Joins < m.Joins:
			t := *s
			t.Joins++
			t.Of[clone].Member[d] = Joining
			t.Prepared = t.Prepared.without(one(d))
			out(Step{Name: "join the clone (disk)", A: uint8(d)}, &t)
		}
	}
}

// seal tells all active members that all of them have noted the origin. If one of them loses that, the others
// know. Without an origin in the record, a disk that has lost everything would begin as zeros.
func (m *CloneModel) seal(s *Family) {
	for d := range m.Disks {
		if s.Of[clone].Member[d] == Active && m.Losses > 0 && m.Mistake != CloneUnsealed {
			s.Disk[d].Sealed = true
		}
	}
}

// accused returns the active members that have lost the seal, if another one has it.
func (m *CloneModel) accused(s *Family) (set Set) {
	active, whole := s.Of[clone].active(), Set(0)
	for d := range m.Disks {
		if active.has(d) && s.Disk[d].Sealed {
			whole |= one(d)
		}
	}
	if whole == 0 {
		return 0
	}
	return active.without(whole)
}

// answers reports whether the active members can get the seal: none has lost its promise or an earlier seal.
func (m *CloneModel) answers(s *Family) bool {
	active := s.Of[clone].active()
	for d := range m.Disks {
		if s.Losses > 0 && active.has(d) && s.Disk[d].Promise != s.Of[clone].Gen {
			return false
		}
	}
	return m.accused(s) == 0
}

// loseClone takes from a disk all that it had confirmed for the clone. Another member has it.
func (m *CloneModel) loseClone(s *Family, out emitFamily) {
	active := s.Of[clone].active()
	for d := range m.Disks {
		if s.Losses == m.Losses || s.Disk[d].Promise == 0 || active.without(one(d)|m.accused(s)) == 0 {
			continue
		}
		t := *s
		t.Losses++
		x := &t.Disk[d]
		for e := range uint8(maxEpochs + 1) {
			x.remove(clone, e)
		}
		x.Promise, x.Noted, x.Sealed, x.Asked, x.Noting = 0, false, false, 0, false
		out(Step{Name: "lose all of the clone (disk)", A: uint8(d), Optional: true}, &t)
	}
}
