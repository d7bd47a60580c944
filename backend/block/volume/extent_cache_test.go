package volume

import (
	"context"
	"sync/atomic"
	"testing"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// countsLists counts how often pages are listed.
type countsLists struct {
	Disk

	lists *atomic.Int64
}

func (c countsLists) List(ctx context.Context, l disk.List) (disk.Listing, error) {
	c.lists.Add(1)
	return c.Disk.List(ctx, l)
}

// A client that asks for the allocation run by run is answered without a listing for each run, and learns
// of each write and discard in between.
func TestRunAfterRun(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1}, []int{1, 0})
		var lists atomic.Int64
		for id, d := range r.disks {
			r.pool.wrap[id] = countsLists{d, &lists}
		}
		v := r.open(t)
		const step = 8192 // one block of data and one hole
		for at := int64(0); at < 4<<20; at += step {
			write(t, v, at, pattern(4096, at, 1))
		}
		run := func(at int64) Run {
			t.Helper()
			runs, err := v.Extents(t.Context(), at, v.Size()-at)
			if err != nil || len(runs) == 0 {
				t.Fatalf("Extents at %d: %v, %v", at, runs, err)
			}
			return runs[0]
		}
		lists.Store(0)
		for at := int64(0); at < 4<<20-step; at += 4096 {
			if got, want := run(at), (Run{Length: 4096, Zero: at%step != 0}); got != want {
				t.Fatalf("the run at %d is %v, want %v", at, got, want)
			}
		}
		if n := lists.Load(); n > 64 {
			t.Errorf("%d listings for 1024 runs", n)
		}
		run(0)
		write(t, v, 4096, pattern(4096, 0, 2))
		if got := run(4096); got.Zero {
			t.Error("a written block is reported as a hole")
		}
		if err := v.Discard(t.Context(), 4096, 4096); err != nil {
			t.Fatal(err)
		}
		if got := run(4096); !got.Zero || got.Length != model.BlockSize {
			t.Errorf("the run of the discarded block is %v", got)
		}
		r.close(t, v)
	})
}
