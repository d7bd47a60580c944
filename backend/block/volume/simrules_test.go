package volume

import (
	"flag"
	"testing"
	"time"

	"drystone.example/drystone/backend/model"
)

var simRules = flag.Int("sim.rules", 2, "how many seeds TestSimulationOfARule runs for each rule")

// Each case simulates only the faults that one rule protects from. So the simulation fails when that rule is removed,
// which tests/bugs checks.
func TestSimulationOfARule(t *testing.T) {
	crash := simFault{"a member crashes", 2, func(w *simWorld) { w.crashMember() }}
	slow := simFault{"slow disk", 2, func(w *simWorld) { w.slowDisk(100 * time.Millisecond) }}
	cut := simFault{"snapshot", 3, func(w *simWorld) { w.cutSnapshots(1) }}
	deleted := simFault{"a snapshot is deleted", 2, func(w *simWorld) { w.deleteSnapshot() }}
	for name, faults := range map[string][]simFault{
		"Drop":        {{"the dropped one is the last one standing", 1, func(w *simWorld) { w.lastStanding() }}},
		"Promise":     {crash},
		"RollForward": {{"writes half way", 1, func(w *simWorld) { w.halfWay() }}},
		"Fill":        {crash, slow},
		"LastGood":    {{"the good copy is slow", 1, func(w *simWorld) { w.slowGoodCopy() }}},
		"FullReturn":  {{"a disk returns and is filled until it is full", 1, func(w *simWorld) { w.fullReturn() }}},
		"Return":      {{"one is a write ahead", 1, func(w *simWorld) { w.oneAhead() }}},
		"LostEnd":     lostEndProfile(2).faults,
		"Move":        {{"a member moves", 1, func(w *simWorld) { w.moveMember() }}},
		"SlowDisk":    {{"the others are gone, and it is slow", 1, func(w *simWorld) { w.slowAlone() }}},
		"Cut":         {cut, {"raft loses answers", 1, func(w *simWorld) { w.raft.loseFor(w.between(0, 20*time.Second)) }}},
		"CutAndTrim":  {{"a snapshot beside a trim", 1, func(w *simWorld) { w.cutBesideTrim() }}},
		"Trim":        {cut, deleted},
		"TrimReturn":  {cut, deleted, crash},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(*simRules) {
				p := simProfile{
					nodes: 3, disks: 1, copies: 2, columns: 2, store: newDiskStore, faults: faults,
					length: 20 * time.Second, think: 20 * time.Millisecond, clients: 4, rots: name == "LastGood",
				}
				if name == "FullReturn" {
					p.nodes, p.columns, p.tight, p.store = 2, 1, true, newUnequalStore
				}
				if what, _ := simulate(t, seed+1, p); what != "" {
					t.Fatalf("seed %d: %.300s", seed+1, what)
				}
			}
		})
	}
}

// lastStanding silences a member while raft has no quorum, for longer than the
// holder waits; then it comes back, and every other node goes.
func (w *simWorld) lastStanding() {
	h, _ := w.present()
	if h == nil {
		return
	}
	m := w.pick()
	if m == h.proc.node {
		return
	}
	w.raft.stallFor(7 * time.Second)
	links := [][2]int{{h.proc.node.id, m.id}, {m.id, h.proc.node.id}}
	w.mu.Lock()
	for _, l := range links {
		w.cut[l] = time.Now()
	}
	w.mu.Unlock()
	time.Sleep(5 * time.Second)
	for _, n := range w.nodes {
		if n != m {
			w.crashNode(n)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range links {
		delete(w.cut, l)
	}
}

// oneAhead lets one node have writes that no other gets, and brings it back when
// the others have gone on without it.
func (w *simWorld) oneAhead() {
	ahead := w.pick()
	w.lagAll(ahead, 300*time.Millisecond)
	time.Sleep(150 * time.Millisecond)
	w.crashFor(ahead, 6*time.Second)
	for _, n := range w.nodes {
		if n != ahead {
			w.crashFor(n, time.Second)
		}
	}
	w.lagAll(ahead, 0)
	time.Sleep(8 * time.Second)
}

// slowAlone slows one node down, and takes another away when the first is about to be
// left out.
func (w *simWorld) slowAlone() {
	slow, gone := w.pick(), w.pick()
	w.slowFor(slow, 25*time.Second)
	time.Sleep(w.between(8*time.Second, 12*time.Second))
	if gone != slow {
		w.crashFor(gone, 30*time.Second)
	}
	time.Sleep(20 * time.Second)
}

// cutBesideTrim deletes a snapshot, and makes another one while the space is being freed. All disks are as slow as hard
// disks. Nothing else goes wrong, so the snapshot is made soon.
func (w *simWorld) cutBesideTrim() {
	w.lagAll(nil, 0)
	w.cutSnapshots(1)
	time.Sleep(5 * time.Second)
	w.lagAll(nil, 25*time.Millisecond)
	w.deleteSnapshot()
	time.Sleep(700 * time.Millisecond)
	before, began := len(w.raft.snapshots()), w.now()
	w.cutSnapshots(1)
	for len(w.raft.snapshots()) == before && w.now()-began < time.Second {
		time.Sleep(10 * time.Millisecond)
	}
	if len(w.raft.snapshots()) == before {
		w.complain("a snapshot was not made within a second beside the freeing of another one")
	}
	w.lagAll(nil, 0)
}

// slowGoodCopy damages one disk, and slows down the node with the other copies for so long that they are replaced.
func (w *simWorld) slowGoodCopy() {
	time.Sleep(10 * time.Second) // the disk writes its journal to the data area
	w.rot()
	w.slowBy(w.nodes[1], 250*time.Millisecond, 30*time.Second)
	time.Sleep(25 * time.Second)
}

// newUnequalStore makes a disk with room for two versions of all pages, and others with room for many.
func newUnequalStore(w *simWorld, id model.DiskID) simStore {
	size := model.Bytes(driveSize)
	if id == 2 {
		size = 18 << 20
	}
	return newDiskStoreWith(w, id, size, 0)
}

// fullReturn takes the small disk away while snapshots are made. When it is back, it has no room for them, nor for what
// is written after the last one.
func (w *simWorld) fullReturn() {
	w.crashFor(w.nodes[1], 12*time.Second)
	for range 3 {
		w.cutSnapshots(1)
		time.Sleep(4 * time.Second)
	}
	time.Sleep(5 * time.Second)
	w.cutSnapshots(1)
	time.Sleep(5 * time.Second)
}

// lagAll slows the disks of all nodes but one.
func (w *simWorld) lagAll(but *simNode, lag time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		for _, d := range n.disks {
			if n != but {
				d.lag = lag
			}
		}
	}
}

// crashMember crashes a node that does not hold the volume.
func (w *simWorld) crashMember() {
	if h, _ := w.present(); h != nil {
		if n := w.pick(); n != h.proc.node {
			w.crashNode(n)
		}
	}
}
