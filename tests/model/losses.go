package model

// lose takes the end of the journal, although the disk had confirmed it: any number of batches. Another
// active member has the data, also after the proposals under way. The holder may have heard all answers of
// the disk before, or none since its last step.
func (m *Model) lose(s *State, d int, out emit) {
	disk := &s.Disk[d]
	if s.Losses == m.Losses || disk.Stage != noCheckpoint || disk.Batched != 0 || !s.spare(d) {
		return
	}
	for left := range disk.Logs {
		t := *s
		t.Losses++
		t.Lost |= one(d)
		heard := false
		for k := range t.H {
			heard = m.hearAll(&t, k, d) || heard
		}
		u := t
		u.H = s.H
		for _, v := range []*State{&t, &u} {
			clear(v.Disk[d].Log[left:])
			v.Disk[d].Logs = left
			m.replay(&v.Disk[d])
		}
		if u.Disk[d].damaged() {
			continue
		}
		step := Step{Name: "lose the end of the journal (disk, what is left)", A: uint8(d), B: left, Optional: true}
		out(step, &u)
		if heard {
			step.Name = "answer, and " + step.Name
			out(step, &t)
		}
	}
}

// damaged reports whether a block is not in place, as the map says.
func (d *Disk) damaged() bool {
	for p := range d.Now.Page {
		for _, v := range d.Now.Page[p] {
			if v.Bad {
				return true
			}
		}
	}
	return false
}

// spare reports whether an active member other than d has lost nothing, now and after the proposals under
// way.
func (s *State) spare(d int) bool {
	whole := func(members *[maxDisks]Member) bool {
		for o, member := range members {
			if member.Role == Active && o != d && !s.Lost.has(o) {
				return true
			}
		}
		return false
	}
	for i := range s.Prop {
		if p := &s.Prop[i]; p.Gen == s.Rec.Gen && p.Rev == s.Rec.Rev && !whole(&p.Member) {
			return false
		}
	}
	return whole(&s.Rec.Member)
}

// hearAll notes all answers that a disk has given to a holder. It reports whether there were any.
func (m *Model) hearAll(t *State, k, d int) bool {
	h := &t.H[k]
	if h.Phase == Gone {
		return false
	}
	was := *h
	for i := range h.Pend[:h.Pends] {
		if w := &h.Pend[i]; w.Wait.has(d) && m.applied(t, h, d, w.Number) {
			w.Wait = w.Wait.without(one(d))
		}
	}
	for p := range h.FillEnd[d] {
		if end := h.FillEnd[d][p]; end != 0 && m.applied(t, h, d, end) {
			h.FillAt[d][p], h.FillEnd[d][p] = 0, 0
		}
	}
	if h.Roll[d] != 0 && m.applied(t, h, d, h.Roll[d]) {
		h.Roll[d] = 0
	}
	return *h != was
}

// accused returns the active members that have lost confirmed data. Members apply messages in order. So a
// member has lost some if its last applied message is older than a stamp that another one knows as settled.
func (m *Model) accused(s *State, h *Holder) (set Set) {
	active := h.View.with(Active)
	settled := Stamp(0)
	for d := range m.Disks {
		if active.has(d) {
			settled = max(settled, s.Disk[d].Now.Settled)
		}
	}
	for d := range m.Disks {
		if active.has(d) && s.Disk[d].Now.Applied < settled {
			set |= one(d)
		}
	}
	return set
}

// accuse proposes that the members with lost data are stale. A takeover does so before it copies anything.
func (m *Model) accuse(s *State, k int, out emit) {
	h := &s.H[k]
	if h.Phase != Preparing || h.View.with(Active).without(h.Prepared) != 0 || !s.mayPropose(k) {
		return
	}
	if set := m.accused(s, h); set != 0 && m.Mistake != LossUnseen {
		t := *s
		m.proposeDrop(&t, k, set)
		t.Drops = s.Drops
		out(Step{Name: "propose to drop those with lost data (generation, set)", A: uint8(h.Gen), B: uint8(set)}, &t)
	}
}

// unheard reports whether a drop has to wait, because the members that remain may have lost data that the
// dropped ones have. A holder that serves waits until one of them has answered since it was opened. A
// takeover that hears only disks with a doubtful end waits for the other disks. The engine does so for some
// time. The model has no time: here the wait is long enough whenever something was lost.
func (m *Model) unheard(s *State, k int, remain Set) bool {
	serves := s.H[k].Phase == Serving
	if serves && m.Mistake == DropUnproven || !serves && m.Mistake == DropUnheard {
		return false
	}
	for d := range m.Disks {
		behind := s.Disk[d].Doubt && s.Lost.has(d)
		if serves {
			behind = s.Disk[d].Silent
		}
		if remain.has(d) && !behind {
			return false
		}
	}
	return true
}

// tellAll sends one message with one number to all active members during a takeover.
//
// Copies go to one disk alone. If that disk lost them, no other disk would know. So before a holder relies on
// copies, it seals the column. It sends a first message to all members. When they have it, a second message
// says that the first one counts as settled. If a disk then loses a copy, its last message is older than a
// stamp that the others know. A healthy disk has the first message.
func (m *Model) tellAll(t *State, k int, settles Stamp) {
	h := &t.H[k]
	h.Number++
	for d := range m.Disks {
		if h.View.Member[d].Role == Active {
			h.Roll[d] = h.Number
			t.send(k, Msg{
				To: uint8(d), Kind: MarkMsg, Order: at(h.Gen, h.Number), Mark: h.Mark, Settles: settles,
			})
		}
	}
}

// sealed reports whether the column is sealed after the last copy for a joining member (tellAll). If not, it
// sends the next message: to the active members, and to the filled ones, which may soon be active.
func (m *Model) sealed(s *State, k, d int, out emit) bool {
	h := &s.H[k]
	switch {
	case m.Losses == 0 || m.Mistake == FillUnsealed:
		return true
	case h.waits(h.Seal[d]) || h.waits(h.Sealed[d]) || h.Pends == maxPending:
		return false
	case h.Sealed[d] != 0 || h.Seal[d] != 0 && m.Mistake == FillUnsettled:
		return true
	}
	t := *s
	next := &t.H[k]
	x := Msg{Kind: MarkMsg}
	if h.Seal[d] != 0 {
		x.Settles = at(h.Gen, h.Seal[d])
	}
	to := h.View.with(Active)
	for o := range m.Disks {
		if h.View.Member[o].Role == Joining && h.Prepared.has(o) && m.filled(s, h, o) {
			to |= one(o)
		}
	}
	m.begin(&t, k, Pending{Page: maxPages, Wait: to}, x)
	if h.Seal[d] == 0 {
		next.Seal[d] = next.Number
	} else {
		next.Sealed[d] = next.Number
	}
	out(Step{Name: "seal (generation, disk)", A: uint8(h.Gen), B: uint8(d)}, &t)
	return false
}

// waits reports whether some member still lacks a message.
func (h *Holder) waits(number uint8) bool {
	for _, w := range h.Pend[:h.Pends] {
		if w.Number == number {
			return true
		}
	}
	return false
}
