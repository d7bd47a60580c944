package model

// deleteSnapshot takes a snapshot out of the record.
func (m *Model) deleteSnapshot(s *State, out emit) {
	for e := range s.Rec.Epoch {
		if m.Trim && s.Gone>>e&1 == 0 {
			t := *s
			t.Gone |= 1 << e
			out(Step{Name: "delete snapshot (epoch)", A: uint8(e), Optional: true}, &t)
		}
	}
}

// trim removes a version that no kept epoch reads, neither a snapshot's nor the present one as the holder
// knows it. All takers of the page's changes are sent the removal. A stale member, and a joining one
// before its copy of the page, lose the version when they are filled (differs).
func (m *Model) trim(s *State, k int, out emit) {
	h := &s.H[k]
	if !m.Trim || h.Pends == maxPending {
		return
	}
	source, ok := m.source(s, h)
	if !ok {
		return
	}
	for p := range m.Pages {
		if h.busy(p, wholePage) || m.copied(s, h, p) {
			continue
		}
		for e := range h.View.Epoch {
			if s.Disk[source].Now.Page[p][e].Stamp == 0 || m.seen(s, h, &s.Disk[source].Now, p, e) {
				continue
			}
			t := *s
			m.begin(&t, k, Pending{Page: p, Block: wholePage}, Msg{Kind: CopyMsg, Page: p, Epoch: uint8(e)})
			out(Step{Name: "trim (page, epoch)", A: p, B: uint8(e)}, &t)
		}
	}
}

// seen reports whether a kept epoch reads the version of epoch e. That is so if there is no version
// between the two.
func (m *Model) seen(s *State, h *Holder, i *Image, p uint8, e uint16) bool {
	for kept := e; kept <= h.View.Epoch; kept++ {
		if kept > e && i.Page[p][kept].Stamp != 0 {
			return false
		}
		deleted := s.Gone>>kept&1 != 0 || m.Mistake == TrimSeen
		if kept == h.View.Epoch && m.Mistake != TrimPresent || kept < h.View.Epoch && !deleted {
			return true
		}
	}
	return false
}
