package model

// A Bound limits the states that a run explores.
type Bound struct {
	Name                 string
	Disks, Copies        int
	Pages, Blocks        uint8
	Epochs               uint16
	Writes, Reigns       uint8
	Drops, Joins, Marks  uint8
	Crashes, Checkpoints uint8
	Losses               uint8 // disks that lose confirmed writes
	Ahead                bool  // at the start, the last disk has writes that the others have not received
	Away                 bool  // at the start, the last disk is stale
	Discard              bool
	Trim                 bool // snapshots are deleted
	Overlap              bool // an old holder lives on, without its lease
	Delay                bool // raft's answers are under way
	Journal              bool // changes on disks become durable later
}

// A Model is the design within a bound, less one rule if there is a Mistake.
type Model struct {
	Bound
	Mistake Mistake
}

// A Step is an entry of a trace. An optional step is a fault, or is not needed for the volume to recover.
type Step struct {
	Name     string
	A, B, C  uint8
	Optional bool
}

// emit receives a state. Its caller does not use the state afterwards.
type emit = func(Step, *State)

// start is a new volume: the first Copies disks are active members.
func (m *Model) start() State {
	var s State
	for d := range m.Copies {
		s.Rec.Member[d].Role = Active
	}
	last := m.Copies - 1
	if m.Away {
		s.Rec.Member[last].Role = Stale
	}
	if m.Ahead {
		m.ahead(&s, last)
	}
	return s
}

// ahead gives one disk a write to each page. The holder died before the others received them.
func (m *Model) ahead(s *State, d int) {
	disk := &s.Disk[d]
	i := &disk.Now
	for p := range m.Pages {
		s.Writes++
		i.Last = at(0, s.Writes)
		v := Version{Stamp: i.Last, Made: i.Last}
		v.Val[0] = s.Writes
		i.Page[p][0], disk.Area[p][0] = v, v.Val
	}
	i.Applied = i.Last
	disk.Kept = *i
}

// steps emits every state one step away from s.
func (m *Model) steps(s *State, out emit) {
	m.raft(s, out)
	m.journals(s, out)
	m.arrivals(s, out)
	for k := range s.H {
		if s.H[k].Phase != Gone {
			m.holder(s, k, out)
		}
	}
	m.acquire(s, out)
	m.deleteSnapshot(s, out)
}

// holder emits the possible steps of one holder.
func (m *Model) holder(s *State, k int, out emit) {
	h := &s.H[k]
	m.hear(s, k, out)
	m.prepare(s, k, out)
	m.accuse(s, k, out)
	m.rollForward(s, k, out)
	m.serve(s, k, out)
	if h.Phase == Serving {
		m.complete(s, k, out)
		m.fill(s, k, out)
		m.activate(s, k, out)
		m.join(s, k, out)
		if m.talks(h) {
			m.write(s, k, out)
			m.readBlock(s, k, out)
			m.cut(s, k, out)
		}
		m.forget(s, k, out)
		m.trim(s, k, out)
		m.mark(s, k, out)
	}
	m.promote(s, k, out)
	m.drop(s, k, out)
	m.giveUp(s, k, out)
	m.lease(s, k, out)
	m.fence(s, k, out)
	m.leave(s, k, out)
}

// talks reports whether a holder may accept the guest's requests and answer them.
func (m *Model) talks(h *Holder) bool {
	return h.Phase == Serving && (h.Lease || m.Mistake == AnswerUnleased)
}
