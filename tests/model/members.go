package model

// drop proposes that some members are stale, with or without a substitute. An active member that has
// promised must remain.
func (m *Model) drop(s *State, k int, out emit) {
	h := &s.H[k]
	if s.Drops == m.Drops || !s.mayPropose(k) {
		return
	}
	members := h.View.with(Active, Joining)
	for set := Set(1); set < one(m.Disks); set++ {
		if set.without(members) != 0 || m.unheard(s, k, h.View.with(Active).without(set)&h.Prepared) {
			continue
		}
		t := *s
		m.proposeDrop(&t, k, set)
		out(Step{Name: "propose to drop (generation, set)", A: uint8(h.Gen), B: uint8(set), Optional: true}, &t)
		for d := range m.Disks {
			if h.View.Member[d].Role == Absent && h.Phase == Serving && s.Joins < m.Joins {
				t := *s
				t.Joins++
				m.proposeDrop(&t, k, set).Member[d].Role = Joining
				out(Step{
					Name: "propose to drop with a substitute (generation, set, disk)",
					A:    uint8(h.Gen), B: uint8(set), C: uint8(d), Optional: true,
				}, &t)
			}
		}
	}
}

func (m *Model) proposeDrop(t *State, k int, set Set) *Proposal {
	t.Drops++
	p := t.propose(k)
	for d := range m.Disks {
		if set.has(d) {
			p.Member[d] = Member{Stale, m.cutoff(&t.H[k], p.Member[d])}
		}
	}
	return p
}

// cutoff returns the cutoff of a dropped member: the watermark. During a takeover that is the highest
// watermark in a promise. A joining member keeps its own cutoff, because it never had everything up to the
// watermark. No rule relies on the cutoff: it only decides which member is filled first.
func (m *Model) cutoff(h *Holder, member Member) Stamp {
	if member.Role == Joining {
		return member.Cutoff
	}
	return h.Mark
}

// promote is the mistake of making a stale member active because it is in reach.
func (m *Model) promote(s *State, k int, out emit) {
	for d := range m.Disks {
		if m.Mistake == PromoteStale && s.H[k].Phase == Preparing && s.Rec.Member[d].Role == Stale {
			t := *s
			t.Rec.Member = [maxDisks]Member{}
			t.Rec.Member[d].Role = Active
			t.Rec.Rev++
			t.H[k].View = t.Rec
			out(Step{Name: "promote a stale member (disk)", A: uint8(d)}, &t)
		}
	}
}

// join brings a stale member back with its cutoff, or adds a new one. A new member has no cutoff, even if
// the disk has older data.
func (m *Model) join(s *State, k int, out emit) {
	h := &s.H[k]
	if s.Joins == m.Joins || !s.mayPropose(k) {
		return
	}
	for d := range m.Disks {
		was := h.View.Member[d]
		short := h.View.with(Active, Joining).count() < m.Copies
		if was.Role == Stale || was.Role == Absent && short {
			t := *s
			t.Joins++
			t.propose(k).Member[d] = Member{Joining, was.Cutoff}
			out(Step{Name: "propose to join (generation, disk)", A: uint8(h.Gen), B: uint8(d)}, &t)
		}
	}
}

// fill makes one page of a joining member equal to an active member's. Versions that differ are copied
// under the page's lock, while no write to the page is in flight. Equal versions need no lock. But all
// messages for the page that the member was not sent must have ended.
func (m *Model) fill(s *State, k int, out emit) {
	h := &s.H[k]
	for d := range m.Disks {
		if h.View.Member[d].Role != Joining || !h.Prepared.has(d) {
			continue
		}
		for p := range m.Pages {
			if h.Filled[d]>>p&1 == 0 && !m.blocked(h, d, p) {
				m.fillPage(s, k, d, p, out)
			}
		}
	}
}

// blocked reports whether a message for a page is pending that the joining member was not sent.
func (m *Model) blocked(h *Holder, d int, p uint8) bool {
	for _, w := range h.Pend[:h.Pends] {
		if w.overlaps(p, wholePage) && !w.Wait.has(d) && m.Mistake != NoBarrier {
			return true
		}
	}
	return false
}

func (m *Model) fillPage(s *State, k, d int, p uint8, out emit) {
	source, ok := m.source(s, &s.H[k])
	if !ok {
		return
	}
	cutoff := s.H[k].View.Member[d].Cutoff
	t := *s
	h := &t.H[k]
	h.Filled[d] |= 1 << p
	for e := range m.Epochs {
		from, to := s.Disk[source].Now.Page[p][e], s.Disk[d].Now.Page[p][e]
		if !m.differs(from, to, cutoff, d >= m.Copies) {
			continue
		}
		if s.H[k].busy(p, wholePage) && m.Mistake != FillOverwrites {
			return
		}
		h.Number++
		if h.FillEnd[d][p] = h.Number; h.FillAt[d][p] == 0 {
			h.FillAt[d][p] = h.Number
		}
		t.copyTo(k, d, p, uint8(e), from)
	}
	out(Step{Name: "fill (disk, page, from)", A: uint8(d), B: p, C: uint8(source)}, &t)
}

// source returns an active member that may be read.
func (m *Model) source(s *State, h *Holder) (d int, ok bool) {
	for d := range m.Disks {
		if h.View.Member[d].Role == Active && (!s.Disk[d].Silent || m.Mistake == LossRead) {
			return d, true
		}
	}
	return 0, false
}

// differs reports whether a version must be copied or, if the source has none, removed: whenever the two
// are not the same. The newer version is not preferred. The returning member may have writes without an
// answer to the guest, or may have lost confirmed ones. A version on one side only was removed meanwhile,
// or its removal did not take place.
func (m *Model) differs(from, to Version, cutoff Stamp, substitute bool) bool {
	switch {
	case same(from, to):
		return false
	case m.Mistake == DeltaOneSided:
		return from.Stamp > cutoff
	case m.Mistake == FillNewer && substitute, m.Mistake == FillNewerAlways:
		return from.Stamp > to.Stamp
	}
	above := from.Stamp > cutoff || to.Stamp > cutoff
	lone := (from.Stamp == 0) != (to.Stamp == 0)
	switch m.Mistake { //nolint:exhaustive // the others change nothing here
	case CutoffTrusted:
		return above || lone || from.empty() && to.empty()
	case DeltaKeeps, ForgetEarly: // for tombstones this rule has the same effect as the rule about forgetting them
		return above || !lone
	}
	return true
}

// activate proposes that a member is active after the column was filled and sealed. If the column then has
// all its copies, the same commit lets the other members go.
func (m *Model) activate(s *State, k int, out emit) {
	h := &s.H[k]
	active := h.View.with(Active)
	if !s.mayPropose(k) || active.count() >= m.Copies {
		return
	}
	for d := range m.Disks {
		if h.View.Member[d].Role != Joining || !h.Prepared.has(d) || !m.filled(s, h, d) || !m.sealed(s, k, d, out) {
			continue
		}
		t := *s
		p := t.propose(k)
		p.Member[d] = Member{Role: Active}
		if active.count()+1 >= m.Copies {
			p.letGo()
		}
		out(Step{Name: "propose active (generation, disk)", A: uint8(h.Gen), B: uint8(d)}, &t)
	}
}

// filled reports whether a joining member has applied all copies for it.
func (m *Model) filled(s *State, h *Holder, d int) bool {
	if h.Filled[d] != 1<<m.Pages-1 {
		return false
	}
	for p := range m.Pages {
		if end := h.FillEnd[d][p]; end != 0 && !m.applied(s, h, d, end) {
			return false
		}
	}
	return true
}

// letGo leaves only active members.
func (p *Proposal) letGo() {
	for d := range p.Member {
		if p.Member[d].Role != Active {
			p.Member[d] = Member{}
		}
	}
}

// forget removes a tombstone. All members must be active and have it. It must be below the watermark, and
// no version of another epoch may exist there.
func (m *Model) forget(s *State, k int, out emit) {
	h := &s.H[k]
	if !m.Discard || h.Awaits || h.Unsure || h.Pends == maxPending ||
		h.View.with(Joining, Stale) != 0 && m.Mistake != ForgetEarly {
		return
	}
	for p := range m.Pages {
		for e := range m.Epochs {
			if h.busy(p, wholePage) || !m.settledTomb(s, h, p, uint8(e)) {
				continue
			}
			t := *s
			source, _ := m.source(s, h)
			for b, v := range s.Disk[source].Now.Page[p][e].Val {
				t.learn(p, uint8(b), v) // it is settled, so all members have it
			}
			m.begin(&t, k, Pending{Page: p, Block: wholePage}, Msg{Kind: CopyMsg, Page: p, Epoch: uint8(e)})
			out(Step{Name: "forget a tombstone (page, epoch)", A: p, B: uint8(e)}, &t)
		}
	}
}

func (m *Model) settledTomb(s *State, h *Holder, p, e uint8) bool {
	for d := range m.Disks {
		if h.View.Member[d].Role != Active {
			continue
		}
		if s.Disk[d].Silent && m.Mistake != LossRead {
			return false
		}
		i := &s.Disk[d].Now
		v := i.Page[p][e]
		lone := m.Mistake == ForgetAbove
		if !lone {
			lone = true
			for o := range i.Page[p] {
				lone = lone && (o == int(e) || i.Page[p][o].Stamp == 0)
			}
		}
		if !v.Tomb || v.Stamp > h.Mark || !lone {
			return false
		}
	}
	return true
}
