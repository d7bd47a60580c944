package disk_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/model"
)

// merged waits until every version in two places shares one of them.
func merged(t *testing.T, d *disk.Disk) {
	t.Helper()
	for begun := time.Now(); ; time.Sleep(50 * time.Microsecond) {
		if _, lone := d.Splits(); lone == 0 || d.Err() != nil {
			return
		}
		if time.Since(begun) > 30*time.Second {
			t.Fatal("a version is not merged")
		}
	}
}

// The first write to a page after a cut writes only its own blocks and copies nothing. Both epochs
// read correctly, also after a power cut. When the older epoch is gone, so is the second place.
func TestFirstWriteAfterACut(t *testing.T) {
	const pages = 8
	drive := disktest.New(1, 32<<20)
	if _, err := drive.Format(t.Context(), cluster); err != nil {
		t.Fatal(err)
	}
	d, err := heard(drive.Open(t.Context(), disk.Options{Cluster: cluster}))
	if err != nil {
		t.Fatal(err)
	}
	w, number := newWorld(), uint64(0)
	do := func(op *disk.Op) {
		t.Helper()
		number++
		op.Volume, op.Generation, op.Number, op.Prev = 1, 1, number, number-1
		if _, err := runScript(d, w, []step{{op: op}}); err != nil {
			t.Fatalf("%+v: %v", op, err)
		}
	}
	check := func(when string, places int) {
		t.Helper()
		if err := d.CheckSpace(); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		if err := w.equals(d, 1, 1, pages, 3); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		if got := d.Usage().Used / model.PageSize; got != model.Bytes(places) {
			t.Errorf("%s: %d places are used, want %d", when, got, places)
		}
	}
	if _, err := runScript(d, w, []step{{prepare: 1}}); err != nil {
		t.Fatal(err)
	}
	do(writeOp(1, 1, 0, 0, pages*model.BlocksPerPage, 1))
	if _, err := runScript(d, w, []step{{checkpoint: true}}); err != nil {
		t.Fatal(err)
	}

	var written atomic.Int64
	drive.SetFault(func(r *disktest.Request) error {
		if r.Kind == uring.Write && r.Off >= int64(1<<20+disktest.Journal) {
			written.Add(int64(r.Len))
		}
		return nil
	})
	for i := range pages { // one block in the first epoch, then another one in the next
		op := writeOp(1, 1, 0, i*model.BlocksPerPage+3, 1, uint64(100+i))
		op.Epoch = 1
		do(op)
	}
	if _, err := runScript(d, w, []step{{checkpoint: true}}); err != nil {
		t.Fatal(err)
	}
	if got := written.Load(); got != pages*4096 {
		t.Errorf("%d first writes of 4 KiB wrote %d bytes in place, want as much as they brought", pages, got)
	}
	check("after the first cut", 2*pages)
	written.Store(0)
	for i := range pages {
		op := writeOp(1, 1, 0, i*model.BlocksPerPage+7, 1, uint64(200+i))
		op.Epoch = 2
		do(op)
	}
	if got := written.Load(); got != pages*2*4096 {
		t.Errorf("%d first writes in a third epoch wrote %d bytes, want the block and the one before", pages, got)
	}
	check("after the second cut", 3*pages)

	drive.Crash(50)
	_ = d.Close()
	drive.SetFault(nil)
	if d, err = heard(drive.Open(t.Context(), disk.Options{Cluster: cluster})); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	check("after a power cut", 3*pages)
	for e := range model.Epoch(2) {
		for page := range uint32(pages) {
			do(&disk.Op{Kind: disk.Remove, Page: page, Epoch: e})
		}
	}
	merged(t, d)
	check("without the older epochs", pages)
	if all, _ := d.Splits(); all != 0 {
		t.Errorf("%d versions still lie in two places", all)
	}
}

// Until AllowSplit, no version lies in two places, and older programs can open the disk. After it
// they refuse the disk.
func TestSplitIsAllowedFirst(t *testing.T) {
	drive := disktest.New(1, 16<<20)
	if _, err := drive.Format(t.Context(), cluster); err != nil {
		t.Fatal(err)
	}
	d, err := drive.Open(t.Context(), disk.Options{Cluster: cluster})
	if err != nil {
		t.Fatal(err)
	}
	d.Heard()
	w := newWorld()
	first, second := writeOp(1, 1, 0, 0, 16, 1), writeOp(1, 2, 1, 3, 1, 2)
	second.Epoch = 1
	third := writeOp(1, 3, 2, 5, 1, 3)
	third.Epoch = 2
	if _, err := runScript(d, w, []step{{prepare: 1}, {op: first}, {op: second}}); err != nil {
		t.Fatal(err)
	}
	if all, _ := d.Splits(); all != 0 || d.Format() != 1 {
		t.Errorf("%d versions lie in two places on a disk of version %d", all, d.Format())
	}
	if err := d.AllowSplit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := runScript(d, w, []step{{op: third}}); err != nil {
		t.Fatal(err)
	}
	if all, _ := d.Splits(); all != 1 || d.Format() != 2 {
		t.Errorf("%d versions lie in two places on a disk of version %d, once it is allowed", all, d.Format())
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

// A damaged block of a version in two places stays where it is, and the disk opens after a power cut.
func TestMergeLeavesDamage(t *testing.T) {
	drive := disktest.New(1, 16<<20)
	if _, err := drive.Format(t.Context(), cluster); err != nil {
		t.Fatal(err)
	}
	d, err := heard(drive.Open(t.Context(), disk.Options{Cluster: cluster}))
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld()
	first, second := writeOp(1, 1, 0, 0, 16, 1), writeOp(1, 2, 1, 3, 1, 2)
	second.Epoch = 1
	if _, err := runScript(d, w, []step{{prepare: 1}, {op: first}, {checkpoint: true}, {op: second}, {checkpoint: true}}); err != nil {
		t.Fatal(err)
	}
	raw := int64(1<<20 + disktest.Journal)
	if drive.RotWithin(raw+int64(model.PageSize), raw+2*int64(model.PageSize), 1) != 1 {
		t.Fatal("the page's second place holds nothing")
	}
	gone := &disk.Op{Kind: disk.Remove, Volume: 1, Generation: 1, Number: 3, Prev: 2}
	if _, err := runScript(d, w, []step{{op: gone}}); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); d.Usage().ChecksumErrors == 0; time.Sleep(time.Millisecond) {
		if time.Since(begun) > 30*time.Second {
			t.Fatal("the damaged block was not read")
		}
	}
	after := &disk.Op{Kind: disk.Mark, Volume: 1, Generation: 1, Number: 4, Prev: 3}
	if _, err := runScript(d, w, []step{{op: after}}); err != nil {
		t.Fatal(err)
	}
	drive.Crash(100)
	_ = d.Close()
	if d, err = heard(drive.Open(t.Context(), disk.Options{Cluster: cluster})); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	dst, sums := make([]byte, 16*4096), make([]uint32, 16)
	err = d.Read(t.Context(), disk.Read{Volume: 1, Generation: 1, Count: 16, Epoch: 1}, dst, sums)
	bad, damaged := errors.AsType[*disk.CorruptError](err)
	if !damaged || len(bad.Blocks) != 1 || bad.Blocks[0] != 3 {
		t.Errorf("reading the page: %v, want that block 3 is damaged", err)
	}
}

// later makes a Write of a later epoch.
func later(e model.Epoch, block, count int, seed uint64) *disk.Op {
	op := writeOp(0, 0, 0, block, count, seed)
	op.Epoch = e
	return op
}

// start sends an op as the next of its volume, and does not wait for the answer.
func (b *bench) start(vol model.VolumeID, op *disk.Op, done chan<- error) {
	b.address(vol, op)
	b.apply(op)
	b.d.Apply(op, func(err error) { done <- err })
}

// If a page was merged while a Write moved it, the data of the Write goes into the journal and must
// fit into its batch: a batch that is too long would be acknowledged, but could not be read again.
func TestPageIsMergedWhileItIsMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 64<<20)
		b := &bench{newWorld(), openDrive(t, v)}
		must(t, b.promise(1, 0, 0), b.promise(2, 0, 0), b.send(1, writeOp(0, 0, 0, 0, 16, 1)),
			b.send(1, later(1, 0, 1, 2)), b.d.Checkpoint())
		v.SetDelay(5 * time.Millisecond)
		v.SetFault(func(r *disktest.Request) error {
			if r.Kind == uring.Write && r.Durable && r.Off >= v.Data() {
				r.Delay = 100 * time.Millisecond
			}
			return nil
		})
		done := make(chan error, 32)
		must(t, b.send(1, &disk.Op{Kind: disk.Remove})) // the page is merged, in some 10 ms
		b.start(1, later(2, 9, 7, 3), done)             // and copied meanwhile, in some 105 ms
		time.Sleep(102 * time.Millisecond)
		if all, _ := b.d.Splits(); all != 0 {
			t.Fatalf("%d versions lie in two places; the test proves nothing", all)
		}
		b.start(2, writeOp(0, 0, 0, 0, 1, 4), done) // a batch is being written; the next one gets all later ops
		time.Sleep(time.Millisecond)
		const full = 17 // writes of 15 blocks: one block more fits into their batch
		for page := range full {
			b.start(2, writeOp(0, 0, 0, (1+page)*16, 15, uint64(page)), done)
		}
		for range full + 2 {
			must(t, <-done)
		}
		v.SetFault(nil)
		v.Crash(0)
		_ = b.d.Close()
		b.d = openDrive(t, v)
		defer func() { closed(t, b.d) }()
		must(t, b.equals(b.d, 1, 1, 8, 4), b.equals(b.d, 2, 1, 24, 4), b.d.CheckSpace())
	})
}

// A Copy over a version in two places does not go to that version's base, though a relative has the
// same content there. Otherwise the place would be counted once too often, and the disk would not
// open any more.
func TestCopyOverAVersionInTwoPlaces(t *testing.T) {
	b, _ := newFamily(t, 64<<20, 2)
	defer func() { closed(t, b.d) }()
	const seed = 5
	same := writeOp(0, 0, 0, 3, 1, seed+3*1_000_003) // the existing content of the page
	same.Epoch = 1
	must(t, b.send(1, writeOp(0, 0, 0, 0, 16, seed)), b.send(2, copied(0, 0, 0xffff, seed)), b.send(1, same))
	if all, _ := b.d.Splits(); all != 1 || b.used() != 2 {
		t.Fatalf("%d versions lie in two places, %d places are used; the test proves nothing", all, b.used())
	}
	must(t, b.send(1, copied(0, 1, 0xffff, seed)), b.d.CheckSpace(), b.equals(b.d, 1, 1, 1, 2), b.equals(b.d, 2, 1, 1, 2))
}

// A power cut may leave one copy of the superblock at version 1. Then no version lies in two
// places, because a program of version 1 would open the disk by that copy.
func TestBothCopiesOfTheSuperblock(t *testing.T) {
	v := newDrive(t, 32<<20)
	d, err := v.Open(t.Context(), disk.Options{Cluster: cluster})
	must(t, err)
	v.SetFault(func(r *disktest.Request) error {
		if r.Kind == uring.Write && !r.Map && r.Off == 64<<10 {
			return disktest.ErrPower
		}
		return nil
	})
	if err := d.AllowSplit(t.Context()); err == nil {
		t.Fatal("versions in two places are allowed without the second copy")
	}
	v.SetFault(nil)
	v.Crash(0)
	_ = d.Close()
	d, err = v.Open(t.Context(), disk.Options{Cluster: cluster})
	must(t, err)
	defer func() { closed(t, d) }()
	if d.Format() != 2 {
		t.Fatalf("the superblock is of version %d; the test proves nothing", d.Format())
	}
	b := &bench{newWorld(), d}
	must(t, b.promise(1, 0, 0), b.send(1, writeOp(0, 0, 0, 0, 16, 1)), b.send(1, later(1, 3, 1, 2)))
	if all, _ := d.Splits(); all != 0 {
		t.Error("a version lies in two places while one copy of the superblock says version 1")
	}
	must(t, d.Checkpoint(), b.send(1, later(2, 3, 1, 2)))
	if all, _ := d.Splits(); all != 1 {
		t.Error("no version lies in two places once both copies say version 2")
	}
}

// Pages that are written to during a merge are merged in the end, despite the writes.
func TestMergeBesideWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 64<<20)
		b := &bench{newWorld(), openDrive(t, v)}
		defer func() { closed(t, b.d) }()
		const pages = 40
		must(t, b.promise(1, 0, 0), b.send(1, writeOp(0, 0, 0, 0, pages*16, 1)))
		for page := range pages {
			must(t, b.send(1, later(1, page*16+page%16, 1+page%9, uint64(page))))
		}
		v.SetDelay(time.Millisecond)
		rng := rand.New(rand.NewPCG(1, 7))
		done := make(chan error, 4)
		n := 0
		for page := range pages {
			b.start(1, &disk.Op{Kind: disk.Remove, Page: uint32(page)}, done)
			for range 3 {
				at := rng.IntN(pages * 16)
				b.start(1, later(1, at, min(1+rng.IntN(3), pages*16-at), rng.Uint64()), done)
			}
			for range 4 {
				must(t, <-done)
				n++
			}
		}
		time.Sleep(time.Minute)
		if all, _ := b.d.Splits(); all != 0 || b.used() != pages {
			t.Errorf("%d versions lie in two places, and %d places are used for %d pages", all, b.used(), pages)
		}
		must(t, b.equals(b.d, 1, 1, pages, 2), b.d.CheckSpace())
	})
}

// After a snapshot is deleted, its pages are merged in the background. Meanwhile most reads take as long as without
// merges, on a drive that carries out one request after the other.
func TestMergesGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 128<<20)
		b := &bench{newWorld(), openDrive(t, v)}
		defer func() { closed(t, b.d) }()
		const pages = 500
		must(t, b.promise(1, 0, 0), b.promise(2, 0, 0), b.send(2, writeOp(0, 0, 0, 0, 1, 1)))
		for page := range pages {
			must(t, b.send(1, writeOp(0, 0, 0, page*16, 16, 1)), b.send(1, later(1, page*16, 4, 2)))
		}
		must(t, b.d.Checkpoint())
		var free time.Time // when the drive has carried out all requests
		v.SetFault(func(r *disktest.Request) error {
			if now := time.Now(); !r.Map {
				if free.Before(now) {
					free = now
				}
				free = free.Add(time.Millisecond)
				r.Delay = free.Sub(now)
			}
			return nil
		})
		done := make(chan error, pages)
		for page := range pages {
			b.start(1, &disk.Op{Kind: disk.Remove, Page: uint32(page)}, done)
		}
		for range pages {
			must(t, <-done)
		}
		dst, sums := make([]byte, 4096), make([]uint32, 1)
		var took []time.Duration
		begun := time.Now()
		for lone := 1; lone > 0; _, lone = b.d.Splits() {
			at := time.Now()
			must(t, b.d.Read(t.Context(), disk.Read{Volume: 2, Generation: 1, Count: 1}, dst, sums))
			took = append(took, time.Since(at))
			time.Sleep(time.Millisecond)
		}
		all := time.Since(begun)
		slices.Sort(took)
		half, most := took[len(took)/2], took[len(took)*9/10]
		t.Logf("%d pages were merged in %v; half of the reads took up to %v, nine of ten up to %v", pages, all, half, most)
		if half > time.Millisecond || most > 8*time.Millisecond || all > 5*time.Second {
			t.Error("want 1 ms, 8 ms and 5 s")
		}
		v.SetFault(nil)
	})
}

// All pages are merged in the end, even if there are far more than the queue can hold.
func TestMoreMergesThanTheQueueHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{newWorld(), openDrive(t, newDrive(t, 128<<20))}
		defer func() { closed(t, b.d) }()
		b.d.QueueMerges(8)
		const pages = 600
		must(t, b.promise(1, 0, 0))
		for page := range pages {
			must(t, b.send(1, writeOp(0, 0, 0, page*16, 16, 1)), b.send(1, later(1, page*16, 4, 2)))
			if page == pages/2 {
				must(t, b.d.Checkpoint())
			}
		}
		done := make(chan error, pages)
		for page := range pages {
			b.start(1, &disk.Op{Kind: disk.Remove, Page: uint32(page)}, done)
		}
		for range pages {
			must(t, <-done)
		}
		time.Sleep(time.Minute)
		if used := b.used(); used != pages {
			t.Errorf("%d places are used for %d pages", used, pages)
		}
		must(t, b.equals(b.d, 1, 1, pages, 2), b.d.CheckSpace())
	})
}
