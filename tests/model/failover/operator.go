package failover

// operate emits the operations that an operator can request at a cluster, and the operator's answers to
// questions.
func (m *Model) operate(s *State, x int, out emit) {
	m.choose(s, x, out)
	m.rehearse(s, x, out)
	if s.Ops < m.Ops {
		m.handOver(s, x, out)
		m.takeOver(s, x, out)
	}
	m.again(s, x, out)
	if s.Deletes < m.Deletes {
		m.delete(s, x, out)
	}
	if s.Erases < m.Erases {
		m.erase(s, x, out)
	}
}

// handOver begins a planned failover. The request goes to the owner, from the other side's executor or
// from a client. A failback is the same in the other direction.
func (m *Model) handOver(s *State, x int, out emit) {
	c, p := &s.At[x], &s.At[1-x]
	if c.Role != Owner || c.Leaving != Stay || c.Held || s.Paused || !s.agreed() || p.Role != Replica ||
		p.Test && m.Mistake == RehearsalLocks {
		return
	}
	t := *s
	t.Ops++
	t.At[x].Leaving = Hand
	m.remember(&t, HandOver, x)
	out(Step{Event: HandOver, At: x}, &t)
}

// takeOver is the unplanned failover, to any snapshot or to the cluster's own disks. Nobody can prove that
// the other side is off. So the operator has to accept that both sides may run until they meet.
func (m *Model) takeOver(s *State, x int, out emit) {
	c := &s.At[x]
	may := c.Role == Replica || (c.Role == Fenced || c.Role == Conflict) && m.Mistake != FencedStays
	if m.heard(s, x) > c.Term || may && c.On != 0 || c.Test && m.Mistake == RehearsalLocks {
		return
	}
	for v := range Version(versions) {
		newer := !s.within(c.Disk, v)
		if !(c.Snaps | set(c.Disk)).has(v) || newer && c.Full == Brim {
			continue
		}
		t := *s
		t.Ops++
		q := &t.At[x]
		switch {
		case may:
			q.Term++
			q.Role, q.Leaving, q.Test, q.Held = Trial, Stay, false, false
			t.Window = (m.Mistake != SilenceIsDeath || s.near()) && (m.Mistake != OffIsProof || s.At[1-x].Up)
		case c.Role == Trial && c.Leaving == Stay && v != c.Disk:
			q.Leaving, q.Point = Switch, v
			m.remember(&t, OtherPoint, x)
			out(Step{OtherPoint, x, uint8(v)}, &t)
			continue
		default:
			continue
		}
		if newer && (c.Role != Replica || m.Mistake != NewerDropped) {
			q.Leaving, q.Point = Switch, v // the newer data is kept first
		} else {
			q.Disk = v
		}
		m.remember(&t, TakeOver, x)
		out(Step{TakeOver, x, uint8(v)}, &t)
	}
}

// choose answers the questions after a failover, or after both sides ran.
func (m *Model) choose(s *State, x int, out emit) {
	c, p := &s.At[x], &s.At[1-x]
	t := *s
	if c.Role == Trial && c.Leaving == Stay && !c.Held {
		t.At[x].Role, t.At[x].Ends = Owner, true
		out(Step{Event: Commit, At: x}, &t)
	}
	if c.Ends && !s.near() && m.Mistake != NeverGivenUp {
		t = *s
		t.At[x].Ends = false
		out(Step{Event: GiveUp, At: x}, &t)
	}
	if c.Role == Conflict && c.On == 0 && s.agreed() && p.owns() && p.Leaving == Stay {
		t = *s
		t.At[x].Role = Fenced
		out(Step{Event: KeepOwner, At: x}, &t)
	}
	if c.Leaving != Stay || c.Held || !s.agreed() || p.On != 0 || p.Less || c.Full == Brim {
		return
	}
	t = *s
	t.At[x].Leaving = Back
	switch {
	case c.Role == Trial && (p.Role == Fenced || p.Role == Conflict),
		c.Role == Owner && p.Role == Fenced && m.Mistake == UndoAfterCommit:
		out(Step{Event: Undo, At: x}, &t)
	case c.Role == Owner && p.Role == Conflict:
		out(Step{Event: KeepOther, At: x}, &t)
	}
}

// rehearse starts clones of a snapshot without networks, and removes them. It must not affect anything
// else before, during or after it.
func (m *Model) rehearse(s *State, x int, out emit) {
	c := &s.At[x]
	if m.Tests == 0 {
		return
	}
	if x == 0 && (s.Paused || s.Tests < m.Tests) {
		t := *s
		t.Paused = !s.Paused
		t.Tests += bit(t.Paused)
		out(Step{Event: pick(s.Paused, Resume, Pause)}, &t)
	}
	if c.Role != Replica || !c.Test && s.Tests == m.Tests {
		return
	}
	t := *s
	t.Tests += bit(!c.Test)
	t.At[x].Test = !c.Test
	switch {
	case m.Mistake == RehearsalConnected:
		t.At[x].On = bit(!c.Test)
	case m.Mistake == RehearsalOnReplica && !c.Test && s.Writes < m.Writes:
		t.Writes++
		v := Version(t.Writes)
		t.Has[v] = s.Has[c.Disk] | set(v)
		t.At[x].Disk = v
	case m.Mistake == CleanupResumes && c.Test:
		t.Paused = false
	}
	if m.Mistake != RehearsalConnected && t.real() != s.real() {
		t.Wrong = Rehearsed
	}
	out(Step{Event: pick(c.Test, EndTest, BeginTest), At: x}, &t)
}

// real is a state without its rehearsals.
func (s *State) real() State {
	t := *s
	t.At[0].Test, t.At[1].Test, t.Tests = false, false, 0
	return t
}

// delete deletes a snapshot permanently. This is a permitted way to lose acknowledged writes.
func (m *Model) delete(s *State, x int, out emit) {
	c := &s.At[x]
	for v := range Version(versions) {
		if c.Kept.has(v) && !c.pinned().has(v) || m.Mistake == CommonDeleted && c.Snaps.has(v) {
			t := *s
			t.Deletes++
			t.At[x].Snaps &^= set(v)
			t.At[x].Kept &^= set(v)
			t.Gone |= s.listed() &^ t.listed()
			out(Step{Delete, x, uint8(v)}, &t)
		}
	}
}

// erase deletes the group, or one of its machines, by mistake. The record refuses this while the machines are about to
// move. Of the group, one machine is deleted only after the other side has taken over. Before that, the group would simply
// be smaller.
func (m *Model) erase(s *State, x int, out emit) {
	c, p := &s.At[x], &s.At[1-x]
	if c.Role != Owner || c.Leaving != Stay || p.Role == Empty {
		return
	}
	t := *s
	t.Erases++
	t.At[x] = Cluster{Up: true, Term: c.Term, Full: c.Full, Disk: nothing, Base: nothing, Next: nothing}
	t.Gone |= s.listed() &^ t.listed()
	out(Step{Event: Erase, At: x}, &t)
	if m.Machines > 1 && p.owns() && !s.agreed() && !c.Less {
		t = *s
		t.Erases++
		t.At[x].Less, t.At[x].On = true, c.On&1
		out(Step{Event: EraseOne, At: x}, &t)
	}
}

// remember records a request that a client may repeat. The record knows the request's key, so a repetition
// has no effect. Only the mistakes use this.
func (m *Model) remember(t *State, e Event, x int) {
	if m.Mistake == RequestAgain || m.Mistake == TargetDrives {
		t.Asked = Request{e, uint8(x)}
	}
}

func (m *Model) again(s *State, x int, out emit) {
	if m.Mistake != RequestAgain || s.Asked.Event == 0 || int(s.Asked.At) != x {
		return
	}
	repeat := func(step Step, t *State) {
		if step.Event == s.Asked.Event {
			t.Wrong = BegunTwice
			out(Step{SendAgain, x, uint8(step.Event)}, t)
		}
	}
	m.handOver(s, x, repeat)
	m.takeOver(s, x, repeat)
}
