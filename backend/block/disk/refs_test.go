package disk

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"testing"
)

// The counts are those that were set last, whatever their size and order.
func TestPlaceCounts(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 3))
	c, want := newPlaceCounts(), make(map[place]uint32)
	for range 100_000 {
		p := place(rng.Uint32N(3)*5000 + rng.Uint32N(700))
		n := rng.Uint32N(20)
		if c.set(p, n); n > 1 {
			want[p] = n
		} else {
			delete(want, p)
		}
		if got := c.of(p); got != want[p] {
			t.Fatalf("place %d has the count %d, want %d", p, got, want[p])
		}
	}
	if got := maps.Collect(c.all()); !maps.Equal(got, want) {
		t.Errorf("%d places have a count, want %d", len(got), len(want))
	}
	for p := range want {
		c.set(p, 0)
	}
	if len(c.few)+len(c.many) != 0 {
		t.Errorf("%d groups and %d large counts are left", len(c.few), len(c.many))
	}
}

// Snapshots and clones may share every page of a disk. Their counts take little more than half a byte for each place.
func TestMemoryOfPlaceCounts(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const places = 1 << 21 // 128 GiB
	before := heap()
	c := newPlaceCounts()
	for p := range place(places) {
		c.set(p, 2+uint32(p)%8)
	}
	if took := heap() - before; took > places*3/4 {
		t.Errorf("the counts of %d places take %d bytes", places, took)
	}
	runtime.KeepAlive(c)
}
