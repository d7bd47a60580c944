package disk_test

import (
	"testing"
	"testing/synctest"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// next returns message n of a row, with a watermark. Each writes to another page.
func next(g model.Generation, n uint64, watermark model.Stamp) *disk.Op {
	op := writeOp(g, n, n-1, int(n)*model.BlocksPerPage, 1, n)
	op.Watermark = watermark
	return op
}

// A disk reports the last op that it applied under a holder that had accepted it, until another holder has accepted it,
// over any number of promises, checkpoints and power cuts. Compared with the settled stamps of other disks, that shows
// its losses.
func TestTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 96<<20)
		d := openDrive(t, v)
		ask := func(g model.Generation, applied, settled model.Stamp) {
			t.Helper()
			p, err := d.Prepare(t.Context(), disk.Prepare{Volume: 1, Generation: g})
			if err != nil {
				t.Fatal(err)
			}
			if p.Applied == nil || *p.Applied != applied || len(p.Settled) != 1 || p.Settled[0].Stamp != settled {
				t.Errorf("the promise to generation %d has Applied %v and Settled %v, want %v and %v",
					g, p.Applied, p.Settled, applied, settled)
			}
		}
		for n := range uint64(5) {
			if err := apply(d, next(1, n+1, model.Stamp{Generation: 1, Number: n})); err != nil {
				t.Fatal(err)
			}
		}
		has, settled := model.Stamp{Generation: 1, Number: 5}, model.Stamp{Generation: 1, Number: 4}
		ask(2, has, settled)
		// This holder does not serve yet. It sends a Mark to every disk before it knows the disk's losses.
		mark := &disk.Op{Kind: disk.Mark, Volume: 1, Generation: 2, Number: 1, Watermark: settled}
		if err := apply(d, mark); err != nil {
			t.Fatal(err)
		}
		ask(3, has, settled)
		// A column may be served while another one is not.
		if err := apply(d, next(3, 1, settled)); err != nil {
			t.Fatal(err)
		}
		ask(4, has, settled)
		// A seal goes only to a disk that has lost nothing.
		seal := &disk.Op{
			Kind: disk.Copy, Volume: 1, Generation: 4, Number: 1, Watermark: settled, Epoch: 1, Page: disk.SealPage,
			Version: disk.Version{Page: disk.SealPage, Epoch: 1, Stamp: model.Stamp{Generation: 3, Number: 1}},
		}
		if err := apply(d, seal); err != nil {
			t.Fatal(err)
		}
		has, settled = model.Stamp{Generation: 4, Number: 1}, model.Stamp{Generation: 3, Number: 1}
		ask(5, has, settled)
		reopen := func() {
			t.Helper()
			var err error
			if d, err = v.Open(t.Context(), disk.Options{Cluster: cluster}); err != nil {
				t.Fatal(err)
			}
		}
		closed(t, d)
		reopen()
		ask(6, has, settled)
		v.Crash(50)
		_ = d.Close()
		reopen()
		defer func() { closed(t, d) }()
		ask(7, has, settled)
		if err := apply(d, next(7, 1, model.Stamp{Generation: 7})); err != nil {
			t.Fatal(err)
		}
		ask(8, model.Stamp{Generation: 7, Number: 1}, model.Stamp{Generation: 4, Number: 1})
	})
}

// After a restart, a disk refuses reads of a holder that continues, until the disk knows that its
// row has no gap.
func TestReadAfterOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 96<<20)
		d := openDrive(t, v)
		for n := range uint64(2) {
			if err := apply(d, next(1, n+1, model.Stamp{})); err != nil {
				t.Fatal(err)
			}
		}
		v.Crash(0)
		if !v.RotEnd() {
			t.Fatal("there is no end to damage")
		}
		_ = d.Close()
		d, err := v.Open(t.Context(), disk.Options{Cluster: cluster})
		if err != nil {
			t.Fatal(err)
		}
		defer closed(t, d)
		read := func() model.Code {
			err := d.Read(t.Context(), disk.Read{Volume: 1, Generation: 1, Count: 1}, make([]byte, 4096), make([]uint32, 1))
			return model.CodeOf(err)
		}
		if err := apply(d, next(1, 3, model.Stamp{})); err == nil {
			t.Error("a message was applied behind one that is lost")
		}
		if code := read(); code != model.Unavailable {
			t.Errorf("a read of a row with a gap: %q", code)
		}
		if err := apply(d, next(1, 2, model.Stamp{})); err != nil {
			t.Fatal(err)
		}
		if code := read(); code != "" {
			t.Errorf("a read of a row that went on: %q", code)
		}
	})
}

// After a crash, a disk may have lost data, and says so until a holder has served its volume. Opening it again in an orderly
// way does not change that.
func TestCrashed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 96<<20)
		d := openDrive(t, v)
		generation := model.Generation(1)
		want := func(crashed bool, when string) {
			t.Helper()
			generation++
			p, err := d.Prepare(t.Context(), disk.Prepare{Volume: 1, Generation: generation})
			if err != nil {
				t.Fatal(err)
			}
			if p.Crashed != crashed {
				t.Errorf("%s: the promise says that the disk has crashed: %v", when, p.Crashed)
			}
		}
		reopen := func(crash bool) {
			t.Helper()
			if crash {
				v.Crash(0)
				_ = d.Close()
			} else {
				closed(t, d)
			}
			var err error
			if d, err = v.Open(t.Context(), disk.Options{Cluster: cluster}); err != nil {
				t.Fatal(err)
			}
		}
		must(t, apply(d, next(1, 1, model.Stamp{Generation: 1})))
		want(false, "a new disk")
		reopen(false)
		want(false, "after it was closed")
		reopen(true)
		want(true, "after a crash")
		reopen(false)
		want(true, "after a crash, and after it was closed")
		must(t, apply(d, next(generation, 1, model.Stamp{Generation: generation})))
		want(false, "after a holder has served the volume")
		reopen(false)
		want(false, "after that, and after it was closed")
		reopen(true)
		want(true, "after another crash")
		closed(t, d)
	})
}
