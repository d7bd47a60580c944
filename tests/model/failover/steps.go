package failover

// A Bound limits the states that a run explores.
type Bound struct {
	Name     string
	Machines uint8 // of the group
	Writes   uint8
	Ops      uint8 // operations an operator begins
	Faults   uint8 // broken links and stopped clusters
	Losses   uint8 // clusters lost for good and replaced by empty ones
	Tests    uint8 // rehearsals; with any, the replication can be paused too
	Deletes  uint8 // kept snapshots deleted by an operator
	Fills    uint8 // how often a pool gets fuller
	Erases   uint8 // machines deleted by mistake
	Witness  bool
	Local    bool // local snapshots, which are never sent
	Late     bool // a sent snapshot may arrive at any later time; costs a fault
}

// A Model is the protocol within a bound, less one rule if Mistake is set.
type Model struct {
	Bound
	Mistake Mistake
}

// A Step is an event at a cluster. Arg is its version or term.
type Step struct {
	Event Event
	At    int
	Arg   uint8
}

type emit func(Step, *State)

// start returns a group that runs at A and is protected at B.
func (m *Model) start() State {
	s := State{Link: true, Known: first}
	s.Has[installed] = set(installed)
	for i := range s.At {
		s.At[i] = Cluster{Up: true, Term: first, Role: Replica, Snaps: set(installed), Plan: true}
	}
	s.At[first.owner()].Role = Owner
	s.At[1-first.owner()].Got = true
	return s
}

// steps emits every state one event away from s.
func (m *Model) steps(s *State, out emit) {
	m.faults(s, out)
	for x := range s.At {
		if !s.At[x].Up {
			continue
		}
		m.hear(s, x, out)
		m.hold(s, x, out)
		m.guests(s, x, out)
		m.leave(s, x, out)
		m.replicate(s, x, out)
		m.trim(s, x, out)
		m.operate(s, x, out)
	}
}

func (m *Model) faults(s *State, out emit) {
	budget := s.Faults < m.Faults
	if !s.Link || budget {
		t := *s
		t.Link = !s.Link
		t.Faults += bit(s.Link)
		out(Step{Event: pick(s.Link, CutLink, MendLink)}, &t)
	}
	for x := range s.At {
		c := &s.At[x]
		if c.Up && budget || !c.Up && c.Role != Empty {
			t := *s
			t.Faults += bit(c.Up)
			t.At[x].Up, t.At[x].Held, t.At[x].On = !c.Up, !c.Up, 0
			if m.Mistake == TermForgotten && !c.Up && c.Role == Fenced {
				t.At[x].Role, t.At[x].Term = Owner, c.Term-1
			}
			out(Step{Event: pick(c.Up, StopCluster, StartCluster), At: x}, &t)
		}
		far := s.Far>>x&1 != 0
		if m.Witness && (far || budget) {
			t := *s
			t.Far ^= 1 << x
			t.Faults += bit(!far)
			out(Step{Event: pick(far, MeetWitness, MissWitness), At: x}, &t)
		}
		m.lose(s, x, out)
		if s.Fills < m.Fills && c.Full < Brim {
			t := *s
			t.Fills++
			t.At[x].Full++
			out(Step{Event: GetFull, At: x}, &t)
		}
		if c.Full != Room {
			t := *s
			t.At[x].Full = Room
			out(Step{Event: Free, At: x}, &t)
		}
	}
}

// all returns the machines of the group that a cluster has.
func (m *Model) all(c *Cluster) uint8 {
	if c.Less {
		return 1
	}
	return 1<<m.Machines - 1
}

// lose removes a cluster for good. An empty one replaces it when it is paired with the other cluster. The
// witness then begins anew with the other cluster's term. Before that, the other cluster must have ended its failover.
func (m *Model) lose(s *State, x int, out emit) {
	c, p := &s.At[x], &s.At[1-x]
	if s.Losses < m.Losses && c.Role != Empty && p.Role != Empty {
		t := *s
		t.Losses++
		t.At[x] = Cluster{Disk: nothing, Base: nothing, Next: nothing}
		t.Gone |= s.listed() &^ t.listed()
		t.Asked = Request{}
		if int(s.Late.To) == x {
			t.Late = Message{}
		}
		out(Step{Event: LoseCluster, At: x}, &t)
	}
	if !c.Up && c.Role == Empty && s.Link && p.Up && !p.busy() {
		t := *s
		t.At[x].Up, t.At[x].Term = true, p.Term
		if m.Mistake != OldWitness {
			t.Known = p.Term
		}
		if m.Mistake == EmptyOwns && p.Term.owner() == x {
			t.At[x].Role = Trial
		}
		out(Step{Event: Replace, At: x}, &t)
	}
}

func pick(first bool, a, b Event) Event {
	if first {
		return a
	}
	return b
}

// heard returns the highest term that a cluster can learn now.
func (m *Model) heard(s *State, x int) (n Term) {
	if s.near() {
		n = s.At[1-x].Term
	}
	if m.witnessed(s, x) && m.Mistake != WitnessNotAsked {
		n = max(n, s.Known)
	}
	return n
}

func (m *Model) witnessed(s *State, x int) bool { return m.Witness && s.At[x].Up && s.Far>>x&1 == 0 }

// hear adopts a higher term from the peer or the witness. Only by this step a cluster becomes owner
// without an operator who forces it. Only by this step an owner loses the group without having given it
// away.
func (m *Model) hear(s *State, x int, out emit) {
	n := m.heard(s, x)
	if n <= s.At[x].Term {
		return
	}
	t := *s
	c := &t.At[x]
	c.Term, c.Held, c.Got = n, false, false
	mine := n.owner() == x
	switch {
	case mine && c.Role == Replica:
		c.Role, c.Test = Trial, false
	case mine && (c.Role == Fenced || c.Role == Conflict):
		c.Role = Owner
	case !mine && c.owns():
		c.Role, c.Leaving, c.Sure, c.Point = Fenced, Stay, false, 0
		if c.On != 0 {
			c.Role = Conflict
		}
	}
	out(Step{Hear, x, uint8(n)}, &t)
}

// hold ends the waiting of a restarted cluster once it knows whether it may run guests.
func (m *Model) hold(s *State, x int, out emit) {
	c := &s.At[x]
	if !c.Held || m.heard(s, x) > c.Term {
		return
	}
	t := *s
	t.At[x].Held = false
	switch {
	case s.near() || m.witnessed(s, x):
		out(Step{Event: Ask, At: x}, &t)
	case c.Term == first:
		out(Step{Event: StartAlone, At: x}, &t)
	default:
		t.Window = true
		out(Step{Event: Release, At: x}, &t)
	}
}

// guests starts guests one by one, lets them write, and disconnects them where the cluster does not own
// the group.
func (m *Model) guests(s *State, x int, out emit) {
	c := &s.At[x]
	if m.mayRun(s, x) && c.On != m.all(c) {
		t := *s
		t.At[x].On |= c.On + 1 // the first machine that is off
		if m.reachable(s, x) > c.Term {
			t.Wrong = StartedBehind
		}
		out(Step{Event: StartGuest, At: x}, &t)
	}
	if c.On != 0 && s.Writes < m.Writes {
		t := *s
		t.Writes++
		v := Version(t.Writes)
		t.Has[v] = s.Has[c.Disk] | set(v)
		t.At[x].Disk = v
		out(Step{Write, x, uint8(v)}, &t)
	}
	if c.On != 0 && !c.owns() && m.Mistake != ReconnectBlind {
		t := *s
		t.At[x].On = 0
		out(Step{Event: Unplug, At: x}, &t)
	}
}

func (m *Model) mayRun(s *State, x int) bool {
	c := &s.At[x]
	switch {
	case m.Mistake == ReplicaStarts && c.Role == Replica, m.Mistake == StaleExecutor && c.Role == Fenced:
		return true
	case m.Mistake == BootUnasked && c.owns():
		return c.Leaving == Stay
	case m.Mistake == CommitSkips && c.Ends:
		return false
	}
	return c.owns() && c.Leaving == Stay && !c.Held && m.heard(s, x) <= c.Term
}

// leave moves the group to the other side. One write by the owner decides this. The owner makes it after
// the other side has confirmed that it has everything. Until then the owner can keep the group. The
// confirmation may be out of date by then, and the other side lost or changed.
func (m *Model) leave(s *State, x int, out emit) {
	c, p := &s.At[x], &s.At[1-x]
	if m.Mistake == SourceReturns && c.Role == Fenced && s.Asked == (Request{Give, uint8(x)}) && !s.near() {
		t := *s
		t.At[x].Term++
		t.At[x].Role = Owner
		out(Step{Event: StayOwner, At: x}, &t)
	}
	if c.Leaving == Switch {
		m.become(s, x, out)
		return
	}
	if c.Leaving == Stay || m.Mistake == TargetDrives && s.Asked.Event == 0 {
		return
	}
	t := *s
	t.At[x].Leaving, t.At[x].Sure = Stay, false
	if c.Leaving == Hand || m.Mistake != UndoOneWay {
		out(Step{Event: pick(c.Leaving == Hand, StayOwner, StayTrial), At: x}, &t)
	}
	if c.On != 0 {
		t := *s
		t.At[x].On &= c.On - 1
		out(Step{Event: StopGuest, At: x}, &t)
	}
	sent := p.Role == Replica && (c.Disk == c.Next && c.Base == c.Next || m.Mistake == NoFinalSync)
	untouched := p.Role == Conflict || p.Role == Fenced && (c.Role == Trial || m.Mistake == UndoAfterCommit)
	off := c.On == 0 || m.Mistake == GuestLeftOn && c.On != 1<<m.Machines-1
	if c.Leaving == Back && off && !s.within(c.Disk, p.Disk) && !c.Kept.has(c.Disk) && m.Mistake != TailNotKept {
		if c.Full != Brim {
			t = *s
			t.At[x].keep()
			out(Step{Keep, x, uint8(c.Disk)}, &t)
		}
		return
	}
	if !c.Sure {
		if off && s.agreed() && (c.Leaving == Hand && sent || c.Leaving == Back && untouched) {
			t = *s
			t.At[x].Sure = true
			out(Step{Event: Sure, At: x}, &t)
		}
		return
	}
	t = *s
	t.At[x].Term++
	t.At[x].Role, t.At[x].Leaving, t.At[x].Sure = Fenced, Stay, false
	t.At[x].Plan = c.Plan && (m.Mistake != PlanForgotten || c.Leaving != Back)
	switch {
	case c.Leaving == Hand && p.Role == Replica && !s.within(c.Disk, p.Disk):
		t.Wrong = PlannedLoss
	case c.Leaving == Back && c.Role == Owner && p.Role == Fenced:
		t.Wrong = UndoneLate
	}
	if m.Mistake == SourceReturns {
		t.Asked = Request{Give, uint8(x)}
	}
	if m.Mistake == GiveEarly && c.Leaving == Hand { // the other side learns of it, but it is not recorded here
		t.At[x] = *c
		t.At[1-x].Term++
		t.At[1-x].Role = Trial
	}
	out(Step{Give, x, uint8(c.Term + 1)}, &t)
}

// become replaces the disks by the chosen snapshot once all guests are off. Data written since is kept. If there is no
// room for that, an operator can stay with the present data.
func (m *Model) become(s *State, x int, out emit) {
	c := &s.At[x]
	if m.Mistake != SwitchOneWay {
		t := *s
		t.At[x].Leaving, t.At[x].Point = Stay, 0
		out(Step{Event: StayHere, At: x}, &t)
	}
	t := *s
	q := &t.At[x]
	newer := !s.within(c.Disk, c.Point) && m.Mistake != PointDropsTrial
	switch {
	case c.On != 0:
		q.On &= c.On - 1
		out(Step{Event: StopGuest, At: x}, &t)
	case c.Snaps.has(c.Point) && (!newer || c.Full != Brim):
		if newer {
			q.keep()
		}
		q.Disk, q.Point, q.Leaving = c.Point, 0, Stay
		out(Step{Become, x, uint8(c.Point)}, &t)
	}
}
