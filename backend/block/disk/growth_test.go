package disk_test

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

// A filler sends the ops of volume 1 in generation 1, one after the other.
type filler struct {
	d    *disk.Disk
	last uint64
}

func (s *filler) send(op *disk.Op) error {
	op.Volume, op.Generation, op.Number, op.Prev = 1, 1, s.last+1, s.last
	err := apply(s.d, op)
	if err == nil {
		s.last++
	}
	return err
}

// grow writes whole pages until the disk refuses one, and returns the number of pages written.
func (s *filler) grow(t *testing.T) (pages int) {
	t.Helper()
	for ; ; pages++ {
		err := s.send(writeOp(1, 0, 0, pages*16, 16, uint64(pages)))
		if model.CodeOf(err) == model.NoSpace {
			return pages
		}
		if err != nil {
			t.Fatalf("page %d: %v", pages, err)
		}
	}
}

func (s *filler) mustSend(t *testing.T, what string, op *disk.Op) {
	t.Helper()
	if err := s.send(op); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func share(u model.DiskUsage) float64 { return 100 * float64(u.Used) / float64(u.Size) }

// At 92 % a disk refuses data that needs new places: in new pages, in pages that a snapshot keeps,
// and in pages that a clone shares. Writes that need no place still work, and so do copies of whole
// versions, which fill and repair. After a removal the disk accepts new data again.
func TestGrowthStops(t *testing.T) {
	v := newDrive(t, 32<<20)
	s := &filler{d: openDrive(t, v)}
	defer closed(t, s.d)
	pages := s.grow(t)
	if full := share(s.d.Usage()); full > 92 || full < 91 {
		t.Fatalf("the disk refuses new data at %.1f %%, want 91 to 92 %%", full)
	}
	refused := func(what string, op *disk.Op) {
		t.Helper()
		before := s.d.Usage()
		if err := s.send(op); model.CodeOf(err) != model.NoSpace {
			t.Errorf("%s: %v, want no space", what, err)
		}
		if after := s.d.Usage(); after.Used != before.Used {
			t.Errorf("%s, refused, changed %+v into %+v", what, before, after)
		}
	}
	kept := writeOp(1, 0, 0, 16, 4, 3)
	kept.Epoch = 1
	refused("a write to a page that a snapshot keeps", kept)
	refused("a write over an old page and a new one", writeOp(1, 0, 0, (pages-1)*16, 32, 3))
	refused("a block of a new page", writeOp(1, 0, 0, pages*16+1, 1, 3))
	for i := range pages {
		s.mustSend(t, "an overwrite of a page", writeOp(1, 0, 0, i*16, 16, uint64(i+1000)))
		s.mustSend(t, "an overwrite of a block", writeOp(1, 0, 0, i*16+2, 1, uint64(i+2000)))
	}
	for i := range 6 { // into spare places that are not kept
		op := copyOp(0, 0, 0, uint32(pages+i), 0, model.Stamp{Generation: 1, Number: 1}, 0xffff, 7)
		s.mustSend(t, "a copy that fills", op)
	}
	refused("a write while it is fuller still", writeOp(1, 0, 0, (pages+20)*16, 16, 3))
	s.mustSend(t, "a discard", &disk.Op{Kind: disk.Discard, Block: 0, Count: 16 * 6})
	refused("a write while copies have what was freed", writeOp(1, 0, 0, (pages+20)*16, 16, 3))
	s.mustSend(t, "a removal", &disk.Op{Kind: disk.Remove, Page: 20})
	s.mustSend(t, "a write after there is room", writeOp(1, 0, 0, (pages+20)*16, 16, 3))
}

// Many simultaneous overwrites of whole pages each need a second place for a short time. The disk
// refuses neither them nor the writes of others because of that.
func TestOverwritesTogetherWhileGrowthStops(t *testing.T) {
	v := newDrive(t, 32<<20)
	s := &filler{d: openDrive(t, v)}
	defer closed(t, s.d)
	pages := s.grow(t)
	for round := range 3 {
		all := make(chan error, pages)
		for i := range pages {
			op := writeOp(1, s.last+1, s.last, i*16, 16, uint64(round*1000+i))
			s.last++
			s.d.Apply(op, func(err error) { all <- err })
		}
		for range pages {
			if err := <-all; err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
		}
	}
	if full := share(s.d.Usage()); full > 92 {
		t.Errorf("the disk is %.1f %% full", full)
	}
}

// A disk without a free place opens after a power cut with every acknowledged op, accepts
// overwrites, and can be emptied.
func TestRecoveryOfAFullDisk(t *testing.T) {
	v := newDrive(t, 14<<20) // 80 places
	s := &filler{d: openDrive(t, v)}
	pages := s.grow(t)
	for e := model.Epoch(0); ; e++ { // fills, then edges of discards, take all free places
		op := copyOp(0, 0, 0, uint32(pages), e, model.Stamp{Generation: 1, Number: 1}, 0xffff, 7)
		if err := s.send(op); model.CodeOf(err) == model.NoSpace {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	for page := 0; ; page++ {
		op := &disk.Op{Kind: disk.Discard, Epoch: 1, Block: 0, Count: 3}
		op.Block += writeOp(1, 0, 0, page*16, 1, 0).Block
		if err := s.send(op); model.CodeOf(err) == model.NoSpace {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if u := s.d.Usage(); u.Used != u.Size {
		t.Fatalf("%d of %d bytes are used", u.Used, u.Size)
	}
	for i := 20; i < 40; i++ {
		s.mustSend(t, "an overwrite", writeOp(1, 0, 0, i*16, 16, uint64(i+1000)))
		s.mustSend(t, "an overwrite of blocks", writeOp(1, 0, 0, i*16+3, 2, uint64(i+2000)))
	}
	v.Crash(100)
	_ = s.d.Close()
	var err error
	if s.d, err = heard(v.Open(context.Background(), disk.Options{Cluster: cluster})); err != nil {
		t.Fatalf("open: %v", err)
	}
	defer closed(t, s.d)
	if u := s.d.Usage(); u.Used != u.Size {
		t.Errorf("%d of %d bytes are used after the power cut", u.Used, u.Size)
	}
	dst := make([]byte, model.PageSize)
	for i := 20; i < 40; i++ {
		want, _ := data(16, uint64(i+1000))
		part, _ := data(2, uint64(i+2000))
		copy(want.Bytes[3*4096:], part.Bytes)
		if _, err := s.d.ReadVersion(t.Context(), 1, 1, 0, uint32(i), 0, dst); err != nil || !bytes.Equal(dst, want.Bytes) {
			t.Fatalf("page %d does not have its acknowledged data: %v", i, err)
		}
		s.mustSend(t, "an overwrite after the power cut", writeOp(1, 0, 0, i*16, 16, 5))
	}
	for page := range uint32(40) {
		s.mustSend(t, "a removal", &disk.Op{Kind: disk.Remove, Page: page})
	}
	s.mustSend(t, "a write after there is room", writeOp(1, 0, 0, 16, 16, 9))
}

// A write to a page that is shared with a clone needs a place of its own.
func TestGrowthOfAClone(t *testing.T) {
	v := newDrive(t, 32<<20)
	b := &bench{newWorld(), openDrive(t, v)}
	defer closed(t, b.d)
	must(t, b.promise(1, 0, 0))
	for page := 0; ; page++ {
		if err := b.send(1, writeOp(0, 0, 0, page*16, 16, 1)); err != nil {
			break
		}
	}
	must(t, b.promise(2, 1, 0))
	op := writeOp(0, 0, 0, 18, 3, 5)
	op.Epoch = 1
	if err := b.send(2, op); model.CodeOf(err) != model.NoSpace {
		t.Errorf("a write to a shared page: %v, want no space", err)
	}
	if full := share(b.d.Usage()); full > 92 {
		t.Errorf("the disk is %.1f %% full", full)
	}
	must(t, b.equals(b.d, 2, 1, 4, 2))
}

// A Write that takes several batches on a full disk is not refused half way: meanwhile, no Copy to a relative shares the
// places that the rest of the Write needs.
func TestLongWriteOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pages = 120 // 1920 blocks; a batch has up to 256
		b, v := newFamily(t, 20<<20, 2)
		defer func() { closed(t, b.d) }()
		must(t, b.promise(11, 0, 0))
		for page := range pages {
			must(t, b.send(1, writeOp(0, 0, 0, page*16, 16, uint64(page))))
		}
		fillUp(t, b, 11)
		v.SetFault(func(r *disktest.Request) error {
			if r.Kind == uring.Write && !r.Map && r.Off < v.Data() { // each batch leaves time for a Copy
				r.Delay = 5 * time.Millisecond
			}
			return nil
		})
		done, copies := make(chan error, 1), make(chan error, pages)
		b.start(1, writeOp(0, 0, 0, 0, pages*16, 1000), done)
		for i := range uint64(pages) { // the last pages first, because the Write has yet to reach them
			op := copied(uint32(pages-1-i), 0, 0xffff, pages-1-i)
			op.Volume, op.Generation, op.Number, op.Prev = 2, 1, i+1, i
			b.d.Apply(op, func(err error) { copies <- err })
		}
		must(t, <-done)
		for range pages {
			if err := <-copies; err == nil {
				t.Error("a Copy to the relative found a place")
			}
		}
		must(t, b.equals(b.d, 1, 1, pages, 1), b.d.CheckSpace())
	})
}

// fillUp writes to a volume until no place is free. Discards also get the places that are kept for repair.
func fillUp(t *testing.T, b *bench, vol model.VolumeID) {
	t.Helper()
	for page := uint32(0); b.send(vol, copied(page, 0, 0xffff, 7)) == nil; page++ {
	}
	for page := layout.Block(0); b.send(vol, &disk.Op{Kind: disk.Discard, Epoch: 1, Block: page * 16, Count: 3}) == nil; page++ {
	}
	if u := b.d.Usage(); u.Used != u.Size {
		t.Fatalf("%d of %d bytes are used", u.Used, u.Size)
	}
}
