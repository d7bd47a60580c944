package volume

import (
	"fmt"
	"slices"

	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
)

// move changes the record as the leader does, which is not the holder, and returns the record.
func (r *simRaft) move(change func(rec *model.Volume) bool) (model.Volume, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rec := cloneRecord(r.rec)
	if !change(&rec) {
		return rec, false
	}
	rec.Revision++
	r.rec = rec
	r.w.logf("raft: revision %d: moves: %+v", rec.Revision, rec.Columns)
	return cloneRecord(rec), true
}

// moveMember asks for a member of a whole column to be replaced, mostly by a disk that is named at once,
// otherwise by one that the holder finds.
func (w *simWorld) moveMember() {
	c := w.intn(w.profile.columns)
	at, named := w.intn(w.profile.copies), w.chance(0.8)
	var to model.DiskID
	if proc := w.holding(); proc != nil && named {
		to = proc.Substitutes(withoutMember(w.raft.get(), c, at), []int{c}, nil)[0]
	}
	rec, ok := w.raft.move(func(rec *model.Volume) bool {
		col := &rec.Columns[c]
		if !col.Whole(rec.Copies) {
			return false
		}
		col.Members[at].Leaving = true
		if _, member := col.Member(to); to != 0 && !member {
			col.Members = append(col.Members, model.Member{Disk: to, State: model.Joining})
		}
		return true
	})
	if ok {
		w.tellHolder(rec)
	}
}

// spread moves copies that share a node apart, as the leader does, and reports whether there
// are none.
func (w *simWorld) spread() bool {
	rec := w.raft.get()
	plan := placement.Moves(placement.Situation{Volumes: []model.Volume{rec}, Disks: w.placementDisks(), Pace: placement.Gently})
	if plan.Left == 0 {
		return true
	}
	now, ok := w.raft.move(func(now *model.Volume) bool {
		if now.Revision != rec.Revision {
			return false
		}
		for _, o := range plan.Begin {
			members := &now.Columns[o.Column].Members
			(*members)[slices.IndexFunc(*members, func(m model.Member) bool { return m.Disk == o.From })].Leaving = true
			*members = append(*members, model.Member{Disk: o.To, State: model.Joining})
		}
		return len(plan.Begin) > 0
	})
	if ok {
		w.tellHolder(now)
	}
	return false
}

func withoutMember(rec model.Volume, c, at int) model.Volume {
	if at < len(rec.Columns[c].Members) {
		rec.Columns[c].Members[at].Leaving = true
	}
	return rec
}

// takeBackMoves takes back each move with a probability.
func (w *simWorld) takeBackMoves(p float64) {
	rec, ok := w.raft.move(func(rec *model.Volume) bool {
		some := false
		for c := range rec.Columns {
			for i := range rec.Columns[c].Members {
				m := &rec.Columns[c].Members[i]
				if m.Leaving && rec.Columns[c].Staying() < rec.Copies && w.chance(p) {
					m.Leaving, some = false, true
				}
			}
		}
		return some
	})
	if ok {
		w.tellHolder(rec)
	}
}

// tellHolder gives a record to the holder, mostly at once, else a little later: an agent
// follows the record for as long as it holds a volume.
func (w *simWorld) tellHolder(rec model.Volume) {
	if _, v := w.present(); v != nil && w.chance(0.7) {
		if err := v.Follow(rec); err != nil {
			w.logf("follow: %v", err)
		}
		return
	}
	w.tellLater()
}

func (w *simWorld) holding() *simProc {
	if h, _ := w.present(); h != nil {
		return h.proc
	}
	return nil
}

// keepsCopies describes how a change breaks the invariant of moves. An active member is removed only while
// as many staying members are active already as there are copies.
func keepsCopies(before, after model.Volume) string {
	for c, was := range before.Columns {
		kept, gone := 0, false
		for _, m := range was.Members {
			now, there := after.Columns[c].Member(m.Disk)
			if m.State == model.Active && there && now.State == model.Active {
				kept++
			}
			gone = gone || m.State == model.Active && !there
		}
		if gone && kept < before.Copies {
			return fmt.Sprintf("column %d let an active member go with %d copies left: %+v", c, kept, was)
		}
	}
	return ""
}
