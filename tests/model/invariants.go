package model

import "fmt"

// check returns the invariant that a state violates, or "". The names are those of docs/SAFETY.md.
//
//	I1  An active member has, for each block, the last data that was acknowledged or read,
//	    or newer data. There always is an active member.
//	I2  The same holds for every read that a holder could answer at this moment.
//	I3  Two active members with the same stamp for a page have the same data in it.
//	I4  Without faults the volume is served in the end, with all members active (recovers).
//	I5  A snapshot never changes until it is deleted.
//	I6  When no message is in flight, all active members are equal.
//	I7  A block matches its checksum.
//	I9  A disk that has lost nothing is not accused of it.
//	I10 A holder is fenced only if the volume has another one.
//
// I1, I3, I5 and I6 exclude a member that has lost confirmed writes, until a later holder has taken over and
// serves. I2 has no exception. I8 is about clones (CloneModel.check).
func (m *Model) check(s *State) string {
	active := s.Rec.with(Active)
	if active == 0 {
		return "I1: no active member is left"
	}
	if s.Fenced {
		return "I10: the holder was fenced, and no other one has the volume"
	}
	if h := &s.H[0]; h.Phase == Preparing && h.View.with(Active).without(h.Prepared) == 0 {
		if set := m.accused(s, h).without(s.Lost); set != 0 {
			return fmt.Sprintf("I9: disk %d has lost nothing, and is accused", set.first())
		}
	}
	active = active.without(s.Lost)
	for d := range m.Disks {
		if !active.has(d) {
			continue
		}
		if what := m.checkBlocks(s, d); what != "" {
			return what
		}
		if what := m.checkVersions(s, d, active); what != "" {
			return what
		}
	}
	for k := range s.H {
		if what := m.checkReads(s, k); what != "" {
			return what
		}
	}
	return m.checkQuiet(s, active)
}

// plain treats a discarded block as never written: both read as zeros.
func (s *State) plain(v uint8) uint8 {
	if s.Discards>>v&1 != 0 {
		return 0
	}
	return v
}

// older reports whether a block reads as something older than the guest knows.
func (s *State) older(v, floor uint8) bool {
	return v < floor && (s.plain(v) != 0 || s.plain(floor) != 0)
}

func (m *Model) checkBlocks(s *State, d int) string {
	i := &s.Disk[d].Now
	for p := range m.Pages {
		for b := range m.Blocks {
			v, floor := i.read(p, b, s.Rec.Epoch), s.Floor[p][b]
			if s.older(v, floor) {
				return fmt.Sprintf("I1: active disk %d has write %d in page %d block %d; "+
					"%d was acknowledged or read", d, v, p, b, floor)
			}
			for e := range s.Rec.Epoch {
				if s.Gone>>e&1 != 0 {
					continue
				}
				if got, want := i.read(p, b, e), s.Snap[e][p][b]; s.plain(got) != s.plain(want) {
					return fmt.Sprintf("I5: snapshot %d on disk %d changed from write %d to %d", e, d, want, got)
				}
			}
		}
	}
	return ""
}

func (m *Model) checkVersions(s *State, d int, active Set) string {
	for p := range m.Pages {
		for e := range m.Epochs {
			v := s.Disk[d].Now.Page[p][e]
			if v.Bad {
				return fmt.Sprintf("I7: page %d on disk %d is not what its sum says", p, d)
			}
			for o := range d {
				w := s.Disk[o].Now.Page[p][e]
				if active.has(o) && w.Stamp == v.Stamp && !same(v, w) {
					return fmt.Sprintf("I3: disks %d and %d hold page %d with stamp %d.%d and differ",
						o, d, p, v.Stamp.gen(), v.Stamp.number())
				}
			}
		}
	}
	return ""
}

func (m *Model) checkReads(s *State, k int) string {
	h := &s.H[k]
	if !m.talks(h) {
		return ""
	}
	for d := range m.Disks {
		for p := range m.Pages {
			for b := range m.Blocks {
				v, floor := s.Disk[d].Now.read(p, b, h.View.Epoch), s.Floor[p][b]
				if s.older(v, floor) && m.readable(s, k, d, p, b) {
					return fmt.Sprintf("I2: the holder of generation %d reads write %d from disk %d; "+
						"%d was acknowledged or read", h.Gen, v, d, floor)
				}
			}
		}
	}
	return ""
}

func (m *Model) checkQuiet(s *State, active Set) string {
	h := &s.H[0]
	if h.Phase != Serving || h.View != s.Rec || h.Pends != 0 {
		return ""
	}
	if active == 0 {
		return ""
	}
	first := active.first()
	for d := first + 1; d < m.Disks; d++ {
		for p := range m.Pages {
			for e := range m.Epochs {
				if active.has(d) && !m.alike(s, first, d, p, e) {
					return fmt.Sprintf("I6: nothing is under way, and disks %d and %d differ in page %d", first, d, p)
				}
			}
		}
	}
	return ""
}

// alike reports whether two disks have the same version. After a loss, a disk may still have a version that
// was removed. But no kept epoch may read other data.
func (m *Model) alike(s *State, a, b int, p uint8, e uint16) bool {
	i, j := &s.Disk[a].Now, &s.Disk[b].Now
	if s.Losses == 0 {
		return same(i.Page[p][e], j.Page[p][e])
	}
	for n := range m.Blocks {
		kept := s.Gone>>e&1 == 0 && e <= s.Rec.Epoch
		if kept && s.plain(i.read(p, n, e)) != s.plain(j.read(p, n, e)) {
			return false
		}
	}
	return true
}

// tidy removes messages and proposals without any further effect, so that states with equal futures are
// equal.
func (m *Model) tidy(s *State) {
	if m.Losses == 0 {
		s.forgetEnds()
	}
	if s.Losses == m.Losses && !m.Journal {
		for d := range s.Disk {
			disk := &s.Disk[d]
			disk.Log, disk.Logs, disk.Kept, disk.Area = [maxLog]Entry{}, 0, Image{}, [maxPages][maxEpochs][maxBlocks]uint8{}
		}
	}
	kept := uint8(0)
	for i := range s.Msg[:s.Msgs] {
		x := s.Msg[i]
		now := &s.Disk[x.To].Now
		var dead bool
		switch g := x.Order.gen(); m.Mistake { //nolint:exhaustive // the others change nothing here
		case NoFence:
			dead = x.Order <= now.Last && (g == now.Promise || x.Done)
		case Unordered:
			dead = g < now.Promise
		case ReplayNoPromise: // the disk may still accept it
		default:
			dead = g < now.Promise || x.Order <= now.Last
		}
		if !dead {
			s.Msg[kept] = x
			kept++
		}
	}
	clear(s.Msg[kept:s.Msgs])
	s.Msgs = kept
	n := 0
	for _, p := range s.Prop {
		dead := p.Gen == 0 || p.Late && (p.Gen != s.Rec.Gen || p.Rev != s.Rec.Rev)
		if !dead || p.Gen != 0 && m.Mistake == NoSwap {
			s.Prop[n] = p
			n++
		}
	}
	clear(s.Prop[n:])
}

// forgetEnds clears fields that matter only if disks lose confirmed writes.
func (s *State) forgetEnds() {
	for i := range s.Msg[:s.Msgs] {
		s.Msg[i].Prev = 0
	}
	for k := range s.H {
		s.H[k].Sent = [maxDisks]uint8{}
	}
	for d := range s.Disk {
		disk := &s.Disk[d]
		disk.Silent, disk.Doubt = false, false
		for _, i := range []*Image{&disk.Now, &disk.Next, &disk.Kept} {
			i.Applied, i.Settled = 0, 0
		}
	}
}
