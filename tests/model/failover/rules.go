package failover

// A Wrong is a violation by a step that the resulting state does not show.
type Wrong uint8

const (
	Right Wrong = iota
	StartedBehind
	PlannedLoss
	SentWhole
	Overwritten
	UndoneLate
	BegunTwice
	Rehearsed
)

var wrongName = [...]string{
	StartedBehind: "O1: a guest was started though a higher term was in reach",
	PlannedLoss:   "O2: a planned failover left writes behind",
	SentWhole:     "O4: everything has to be sent again",
	Overwritten:   "O5: what an undo would return to is overwritten",
	UndoneLate:    "O5: a failover was committed, and undone",
	BegunTwice:    "O5: a request that was repeated began a second operation",
	Rehearsed:     "O6: a rehearsal changed more than itself",
}

// check returns the invariant that a state violates, or "".
//
//	O1  Both sides run guests only while an operator's acceptance lasts, which ends
//	    by itself when they meet.
//	O2  An acknowledged write is in the group's data, or in a kept and reported
//	    snapshot, unless its only cluster was lost or an operator deleted it.
//	O3  The group can always be brought back to protected (recovers).
//	O4  Both sides have a snapshot in common, unless one is empty.
//	O5  An interrupted operation can be either finished or undone, but not both.
//	    A repeated request changes nothing (recovers, and Wrong).
//	O6  A rehearsal does not change the result of a failover.
//	O7  As long as a cluster with the group's data works, an operator can make the
//	    group run, although nothing that is broken or full is repaired (recovers).
func (m *Model) check(s *State) string {
	a, b := &s.At[0], &s.At[1]
	if s.Wrong != Right {
		return wrongName[s.Wrong]
	}
	if a.On != 0 && b.On != 0 {
		if !s.Window {
			return "O1: both sides run guests, and nobody accepted that"
		}
		if s.agreed() && (a.owns() || m.Mistake == ReconnectBlind) && (b.owns() || m.Mistake == ReconnectBlind) {
			return "O1: both sides run guests, have met, and nothing ends that"
		}
	}
	for x := range s.At {
		c := &s.At[x]
		if c.owns() && c.Term.owner() != x {
			return "O3: the record says owner, and its term is the other side's"
		}
		if c.Role == Replica && c.On != 0 {
			return "O1: a guest runs where the group is only received"
		}
		if c.owns() && c.Disk == nothing {
			return "O2: the group is owned by a cluster without its data"
		}
	}
	if s.missing()&^s.Gone != 0 {
		return "O2: an acknowledged write is nowhere"
	}
	if a.Role != Empty && b.Role != Empty && a.Snaps&b.Snaps == 0 {
		return "O4: the two sides have no snapshot in common"
	}
	if (a.Test || b.Test) && m.failovers(s) != m.failovers(new(s.real())) {
		return "O6: a failover does something else during a rehearsal"
	}
	if x := m.protectedAt(s); x >= 0 {
		return m.report(s, x)
	}
	return ""
}

// protectedAt returns the owner of a group that runs and is complete on both sides, or -1.
func (m *Model) protectedAt(s *State) int {
	for x := range s.At {
		c, p := &s.At[x], &s.At[1-x]
		if s.agreed() && !s.Paused && c.Role == Owner && c.Leaving == Stay && c.On == m.all(c) &&
			p.Role == Replica && c.Disk == c.Next && c.Next == c.Base && p.Next == c.Next {
			return x
		}
	}
	return -1
}

// served reports whether the group runs, or no cluster that works has its data.
func (m *Model) served(s *State) bool {
	lost := true
	for x := range s.At {
		c := &s.At[x]
		if c.Up && c.owns() && c.On == m.all(c) {
			return true
		}
		lost = lost && (!c.Up || c.Role == Empty)
	}
	return lost
}

// report checks the report of writes missing in the group's data. The kept snapshots are that report.
func (m *Model) report(s *State, owner int) string {
	data := s.At[owner].Disk
	kept := s.At[0].Kept | s.At[1].Kept
	all := Set(1)<<(s.Writes+1) - 1
	switch {
	case all&^s.Has[data]&^s.Gone&^s.holds(kept) != 0:
		return "O2: the group lacks a write, and no report says so"
	case s.contained(kept, data) != 0:
		return "O2: a report says that a write is missing, and it is not"
	}
	return ""
}

// failovers summarises the results of real failovers from a state.
func (m *Model) failovers(s *State) (sum uint64) {
	for x := range s.At {
		add := func(_ Step, t *State) { sum += hash(new(t.real()), nil) }
		m.handOver(s, x, add)
		m.takeOver(s, x, add)
		m.hear(s, x, add)
	}
	return sum
}

// tidy applies immediate consequences to a state, and makes states with equal futures equal.
func (m *Model) tidy(s *State) {
	met := s.At[0].Term == s.At[1].Term
	for x := range s.At {
		c := &s.At[x]
		met = met && (c.On == 0 || c.owns())
		c.Held = c.Held && c.owns()
		c.Got = c.Got && m.Late // matters for late snapshots alone
		c.Ends = c.Ends && c.Role == Owner && (!s.agreed() || s.At[1-x].Role != Replica)
		if c.Role == Owner && c.Leaving != Back {
			c.Kept &^= s.contained(c.Kept, c.Disk) // the group has this data again
		}
		if m.witnessed(s, x) && m.Mistake != WitnessNotTold {
			s.Known = max(s.Known, c.Term)
		}
	}
	s.Window = s.Window && !met
	if s.Late.Term < s.At[s.Late.To].Term {
		s.Late = Message{} // will never be taken
	}
}

// reachable returns the highest term that a cluster could learn if every cluster reported.
func (m *Model) reachable(s *State, x int) Term {
	n := m.heard(s, x)
	if m.witnessed(s, x) {
		n = max(n, s.Known)
	}
	if m.witnessed(s, x) && m.witnessed(s, 1-x) {
		n = max(n, s.At[1-x].Term)
	}
	return n
}
