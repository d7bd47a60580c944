package failover

// replicate sends the owner's disks, snapshot by snapshot. Each side keeps the last common snapshot and
// the one after it.
func (m *Model) replicate(s *State, x int, out emit) {
	c, p := &s.At[x], &s.At[1-x]
	if s.Late.Term != 0 && int(s.Late.To) == x && m.takes(s, x, s.Late) {
		m.arrive(s, x, s.Late, out)
	}
	if m.Mistake == LowerTerm && s.near() && c.Role == Owner && p.Role == Trial && c.Term < p.Term {
		t := *s
		t.At[1-x].Disk = c.Next
		out(Step{Arrive, 1 - x, uint8(c.Next)}, &t)
	}
	sends := c.Role == Owner && c.Leaving != Back || c.Role == Trial && m.Mistake == SyncInTrial
	if !sends || s.Paused || !s.agreed() || !c.Plan {
		return
	}
	// An empty cluster gets one complete snapshot. Writes during the transfer do not replace that
	// snapshot.
	seeds := p.Role == Empty
	ready := s.within(c.Next, c.Disk) && (!seeds || c.Base == c.Next)
	if m.Mistake == SeedReplaced {
		seeds, ready = false, s.within(c.Next, c.Disk)
	}
	if seeds && !ready || !seeds && c.Next != c.Disk {
		t := *s
		t.At[x].Snaps |= set(c.Disk)
		t.At[x].Next = c.Disk
		if seeds {
			t.At[x].Base = c.Disk
		} else if p.pinned().has(c.Next) {
			t.At[x].Base = c.Next
		}
		out(Step{Cut, x, uint8(c.Disk)}, &t)
	}
	if p.Role == Replica && p.Next == c.Next {
		if c.Base != c.Next {
			t := *s
			t.At[x].Base = c.Next
			out(Step{Confirm, x, uint8(c.Next)}, &t)
		}
		return
	}
	msg := Message{uint8(1 - x), c.Term, c.Base, c.Next}
	if !ready || !m.takes(s, 1-x, msg) {
		return
	}
	m.arrive(s, 1-x, msg, out)
	if m.Late && s.Faults < m.Faults && s.Late.Term == 0 {
		t := *s
		t.Faults++
		t.Late = msg
		out(Step{Delay, x, uint8(c.Next)}, &t)
	}
}

// takes reports whether a cluster accepts a snapshot. The snapshot must be of the cluster's term and newer
// than those received in that term. It must not overwrite disks that are still needed.
func (m *Model) takes(s *State, y int, msg Message) bool {
	p := &s.At[y]
	newer := p.Role != Replica || !p.Got || !s.within(msg.Next, p.Disk) || m.Mistake == OldAgain
	spare := p.Role == Replica || p.Role == Fenced || p.Role == Empty
	if m.Mistake == OneMissing && p.Less || m.Mistake == DeletedRefuses && p.Role == Empty && s.At[1-y].Ends {
		return false
	}
	return p.Up && p.On == 0 && p.Term == msg.Term && newer && spare && p.Full == Room
}

// arrive makes a snapshot the newest one of cluster y, and the content of y's disks. Data that only y has
// is kept first.
func (m *Model) arrive(s *State, y int, msg Message, out emit) {
	p := &s.At[y]
	t := *s
	q := &t.At[y]
	if p.Role != Empty && !s.within(p.Disk, msg.Next) && !p.Kept.has(p.Disk) && m.Mistake != TailNotKept {
		q.keep()
		out(Step{Keep, y, uint8(p.Disk)}, &t)
		return
	}
	if msg == s.Late {
		t.Late = Message{}
	}
	switch {
	case p.Role == Empty, p.Snaps.has(msg.Next):
		q.Base = msg.Next
	case p.Snaps.has(msg.Base):
		q.Base = msg.Base
	case msg == s.Late:
		return // its base is missing
	default:
		t.Wrong = SentWhole
	}
	if s.At[1-y].Role == Trial && p.Role == Fenced {
		t.Wrong = Overwritten
	}
	q.Role, q.Got, q.Disk, q.Next, q.Plan, q.Less = Replica, true, msg.Next, msg.Next, true, false
	q.Snaps |= set(msg.Next)
	q.Kept &^= s.contained(q.Kept, msg.Next)
	out(Step{Arrive, y, uint8(msg.Next)}, &t)
}

// trim is the strictest retention: it deletes every snapshot that may be deleted.
func (m *Model) trim(s *State, x int, out emit) {
	c := &s.At[x]
	spare := c.Snaps &^ c.Kept &^ c.pinned()
	switch m.Mistake { //nolint:exhaustive // the others trim as they should
	case KeptExpires:
		spare = c.Snaps &^ c.pinned()
	case PointTrimmed:
		spare |= set(c.Point) & c.Snaps &^ c.Kept &^ set(c.Base, c.Next)
	case RetentionOne:
		spare = c.Snaps &^ c.Kept &^ set(c.Next)
	case RetentionCounts:
		spare = c.Snaps.butNewest(2) &^ c.Kept
	}
	if spare != 0 {
		t := *s
		t.At[x].Snaps &^= spare
		t.At[x].Kept &^= spare
		out(Step{Event: Trim, At: x}, &t)
	}
	if m.Local && c.Role == Owner && !c.Snaps.has(c.Disk) {
		t := *s
		t.At[x].Snaps |= set(c.Disk)
		out(Step{CutLocal, x, uint8(c.Disk)}, &t)
	}
}
