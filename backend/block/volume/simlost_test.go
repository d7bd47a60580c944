package volume

import (
	"flag"
	"slices"
	"testing"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

var simLost = flag.Int("sim.lost", 10, "how many seeds TestLostEnds runs")

// lostEndProfile is a world in which disks come back without the last writes that they had confirmed, one
// disk at a time. Nothing else is lost.
func lostEndProfile(copies int) simProfile {
	return simProfile{
		nodes: 3, disks: 1, copies: copies, columns: 2, store: newDiskStore,
		length: 30 * time.Second, think: 20 * time.Millisecond, clients: 4,
		faults: []simFault{
			{"a disk loses the end of its journal", 1, func(w *simWorld) { w.loseEnd() }},
			{"a disk is filled, and loses the end of its journal", 1, func(w *simWorld) { w.loseFill() }},
		},
	}
}

// A disk may come back without the last writes that it had confirmed, after a power loss everywhere, or
// alone while the others go on. No read returns older data because of that. All copies are equal in the
// end, even if a new holder dies before it has repaired them.
func TestLostEnds(t *testing.T) {
	for i := range uint64(*simLost) {
		seed := *simFirst + i
		if what, out := simulate(t, seed, lostEndProfile(2+int(seed%2))); what != "" {
			t.Fatalf("seed %d: %s\n%s", seed, what, out)
		}
	}
}

// loseEnd crashes one node or all, and damages the end of the journals of one.
func (w *simWorld) loseEnd() {
	if !w.calm() {
		return
	}
	victim, all := w.pick(), w.chance(0.6)
	for _, n := range w.nodes {
		if n == victim || all {
			w.crashFor(n, 300*time.Millisecond)
		}
	}
	for _, d := range victim.disks {
		if s, ok := d.store.(*diskStore); ok && s.drive.RotEnd() {
			w.lostEnds = true
			w.logf("disk %d has lost the end of its journal", d.id)
		}
	}
	if w.chance(0.5) {
		time.Sleep(w.between(300*time.Millisecond, 600*time.Millisecond))
		if h, _ := w.present(); h != nil {
			w.crashFor(h.proc.node, 100*time.Millisecond)
		}
	}
	for range 100 {
		if time.Sleep(300 * time.Millisecond); w.calm() {
			return
		}
	}
}

// loseFill lets a node be away until its disks were dropped. As soon as they are filled, the power fails everywhere, and
// they have lost the end of their journals.
func (w *simWorld) loseFill() {
	if !w.calm() {
		return
	}
	victim := w.pick()
	w.crashFor(victim, w.between(2*time.Second, 4*time.Second))
	time.Sleep(2 * time.Second)
	for range 2000 {
		if time.Sleep(5 * time.Millisecond); w.allActive() {
			break
		}
	}
	for _, n := range w.nodes {
		w.crashFor(n, 300*time.Millisecond)
	}
	for _, d := range victim.disks {
		if s, ok := d.store.(*diskStore); ok && s.drive.RotEnd() {
			w.lostEnds = true
			w.logf("disk %d has lost the end of its journal after it was filled", d.id)
		}
	}
	for range 100 {
		if time.Sleep(300 * time.Millisecond); w.calm() {
			return
		}
	}
}

// withoutOwnTombs returns a listing without the pages that have only a tombstone, and that another listing lacks. A disk
// that has lost only the removal of such a tombstone is not noticed. The page reads as zeros on both disks.
func withoutOwnTombs(own, other []disk.Version) (rest []disk.Version) {
	for _, have := range byPage(own) {
		there := slices.ContainsFunc(other, func(o disk.Version) bool { return o.Page == have[0].Page })
		if there || len(have) > 1 || have[0].Mask != 0 {
			rest = append(rest, have...)
		}
	}
	return rest
}

// calm reports whether nodes and holder are up, and each column has all its copies, which answer. Losses of
// a disk are known by then.
func (w *simWorld) calm() bool {
	_, v := w.present()
	if v == nil {
		return false
	}
	v.Probe()
	time.Sleep(100 * time.Millisecond)
	for _, c := range v.Status().Columns {
		for _, m := range c.Members {
			if m.Silent {
				return false
			}
		}
	}
	for _, n := range w.nodes {
		if !w.alive(n, -1) {
			return false
		}
	}
	rec := w.raft.get()
	for _, c := range rec.Columns {
		if c.Count(model.Active) < rec.Copies {
			return false
		}
	}
	return true
}
