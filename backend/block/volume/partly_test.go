package volume

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/model"
)

// unitOf is the address of the n-th stripe unit of a column.
func unitOf(v *Volume, column, n int) int64 {
	return int64(n*len(v.columns)+column) * int64(model.StripeUnit)
}

// A volume is served although one of its columns has no copy in reach. Requests to that column
// wait, and all of it is as it was when a copy is back.
func TestServedWithoutAColumn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 4, 2, 16<<20, []int{0, 1}, []int{2, 3}, []int{1, 2})
		v := r.open(t)
		data := pattern(4096, 0, 1)
		for c := range 3 {
			write(t, v, unitOf(v, c, 0), data)
		}
		r.close(t, v)
		r.down(1)
		r.down(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		v, err := Open(ctx, r.record.acquire(), r.cfg)
		if err != nil {
			t.Fatalf("Open waits for the column without a copy in reach: %v", err)
		}
		t.Cleanup(func() { v.shut(errClosed) })
		if err := v.TakenOver(); err == nil || !strings.Contains(err.Error(), model.DiskID(1).String()) {
			t.Errorf("TakenOver does not name the missing disk: %v", err)
		}
		if why := v.Status().Reason; !strings.Contains(why, "column 0 waits for disk "+model.DiskID(1).String()+" or ") {
			t.Errorf("the status gives the reason %q", why)
		}
		wantRead(t, v, unitOf(v, 1, 0), data)
		wantRead(t, v, unitOf(v, 2, 0), data)
		newer := pattern(4096, 0, 2)
		write(t, v, unitOf(v, 1, 0), newer)
		write(t, v, unitOf(v, 2, 0), newer)
		if m := r.state(2, 2); m.State == model.Active {
			t.Error("a disk that is away is still an active member after a write to its column")
		}
		waiting := []pending{
			beginWrite(t, v, unitOf(v, 0, 0)+4096, newer),
			begin(func() error { return v.ReadAt(t.Context(), iobuf.Aligned(4096), unitOf(v, 0, 0)) }),
			begin(func() error { return v.Discard(t.Context(), unitOf(v, 0, 1), 65536) }),
		}
		wantAllOpen(t, waiting, "without a copy of the column")
		r.up(2)
		for _, w := range waiting {
			w.want(t, 10*time.Second)
		}
		if err := v.TakenOver(); err != nil {
			t.Errorf("all columns are taken over, but TakenOver returns %v", err)
		}
		wantRead(t, v, unitOf(v, 0, 0), data)
		wantRead(t, v, unitOf(v, 0, 0)+4096, newer)
		r.up(1)
		r.whole(t)
		wantRead(t, v, unitOf(v, 2, 0), newer)
		r.close(t, v)
		r.wantSame(t)
	})
}

// A half-done write to a column that is taken over late is settled at that time. Other holders that come
// and die in between, and any number of writes to other columns, make no difference.
func TestHalfWritesOfALateColumn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 4, 2, 16<<20, []int{0, 1}, []int{2, 3}, []int{0, 2})
		r.cfg.Timeout = 10 * time.Second
		g := r.gates()
		v := r.open(t)
		write(t, v, 0, pattern(65536, 0, 1))
		g[2].close()
		half := beginWrite(t, v, 2*65536, pattern(4096, 0, 2)) // only disk 1 gets it
		time.Sleep(100 * time.Millisecond)
		v.shut(errClosed)
		if err := <-half; err == nil {
			t.Error("a write was answered although only one member has it")
		}
		r.down(1)
		r.down(2)
		g[2].lose()
		elsewhere := func(v *Volume) {
			for i := range 40 {
				write(t, v, unitOf(v, 1, 0), pattern(4096, 0, uint64(i)))
			}
			time.Sleep(2 * idleAfter) // the disks hear that all is acknowledged
		}
		v = r.open(t)
		elsewhere(v)
		v.shut(errClosed)
		v = r.open(t)
		elsewhere(v)
		g[2].close() // disk 2 promises, but ops do not reach it
		r.up(1)
		r.up(2)
		eventually(t, "disk 1 is filled in column 2", time.Minute, func() bool {
			return slices.ContainsFunc(v.Status().Columns[2].Members, func(m MemberStatus) bool {
				return m.Disk == 1 && m.Fill.Total > 0 && m.Fill.Done == m.Fill.Total
			})
		})
		write(t, v, unitOf(v, 2, 0), pattern(4096, 0, 3))
		if v.TakenOver() == nil || r.state(0, 2).State != model.Active {
			t.Fatal("column 0 was taken over too early; the test proves nothing")
		}
		v.shut(errClosed)
		g[2].lose()
		v = r.open(t)
		r.wantSame(t)
		r.close(t, v)
	})
}
