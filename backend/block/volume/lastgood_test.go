package volume

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// Data that is damaged on the active members, but whole on a returning one, is not lost. Writes to its page
// meanwhile, and snapshots cut before or during the absence, make no difference: the member keeps the data,
// and the active ones get it back.
func TestLastGoodCopyComesBack(t *testing.T) {
	for _, c := range []struct {
		name         string
		copies       int
		before, away bool // a snapshot was cut at that time
	}{
		{name: "two copies", copies: 2},
		{name: "three copies", copies: 3},
		{name: "a snapshot before", copies: 2, before: true},
		{name: "a snapshot meanwhile", copies: 2, away: true},
		{name: "snapshots before and meanwhile", copies: 3, before: true, away: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r := newRig(t, 3, c.copies, 16<<20, []int{0, 1, 2}[:c.copies])
				v := r.open(t)
				defer func() { r.close(t, v) }()
				data := pattern(4*65536, 0, 1)
				write(t, v, 0, data)
				if c.before {
					r.snapshot(1, v)
					write(t, v, 65536+15*4096, data[65536+15*4096:2*65536])
				}
				r.down(2)
				const damaged = 0x0108
				for _, id := range r.order {
					if id != 2 && id <= model.DiskID(c.copies) {
						r.disks[id].rot(0, 1, damaged)
						r.disks[id].rot(0, 2, damaged)
					}
				}
				if c.away {
					r.snapshot(2, v)
				}
				for page := range 4 {
					at := page*65536 + 5*4096
					copy(data[at:], pattern(4096, int64(at), 2))
					write(t, v, int64(at), data[at:at+4096])
				}
				r.up(2)
				eventually(t, "the member is being filled or was", time.Minute, func() bool {
					return r.state(0, 2).State == model.Active || v.hasOthers(0)
				})
				wantRead(t, v, 0, data)
				r.whole(t)
				wantRead(t, v, 0, data)
				for _, id := range r.order[:c.copies] {
					for page := range uint32(4) {
						if _, err := v.Repair(t.Context(), 0, page, id); err != nil {
							t.Errorf("Repair(page %d, disk %s): %v", page, id, err)
						}
					}
					if bad := r.disks[id].rotten(); bad != nil {
						t.Errorf("pages %v are damaged on disk %s", bad, id)
					}
				}
				wantRead(t, v, 0, data)
				r.wantSame(t)
			})
		})
	}
}

// Blocks rot on one member while the others are whole. Then some of the others are away, while the guest
// writes and snapshots come and go. Nothing is lost when they are back.
func TestRotBesideRestarts(t *testing.T) {
	const pages = 4
	for seed := range uint64(20) {
		bubble(t, func(t *testing.T) {
			t.Helper()
			rng := rand.New(rand.NewPCG(seed, 0))
			copies := 2 + rng.IntN(2)
			r := newRig(t, 3, copies, 16<<20, []int{0, 1, 2}[:copies])
			v := r.open(t)
			defer func() { r.close(t, v) }()
			data := pattern(pages*65536, 0, 1)
			write(t, v, 0, data)
			for round := range uint64(4) {
				rotten := model.DiskID(1 + rng.IntN(copies))
				hurt := uint16(rng.Uint32())
				for page := range uint32(pages) {
					r.disks[rotten].rot(0, page, hurt)
				}
				var off []model.DiskID
				for _, id := range r.order[:copies] {
					if id != rotten && (copies == 2 || rng.IntN(3) > 0) {
						r.down(id)
						off = append(off, id)
					}
				}
				for op := range 12 {
					if rng.IntN(6) == 0 {
						r.snapshot(model.SnapshotID(100*round+uint64(op)+1), v)
					}
					at := rng.IntN(pages*16) * 4096
					copy(data[at:], pattern(4096, int64(at), 100*round+uint64(op)+2))
					write(t, v, int64(at), data[at:at+4096])
				}
				for _, i := range rng.Perm(len(off)) {
					r.up(off[i])
					time.Sleep(time.Duration(rng.IntN(2000)) * time.Millisecond)
				}
				r.whole(t)
				wantRead(t, v, 0, data)
				for page := range uint32(pages) { // as a scrub does
					if _, err := v.Repair(t.Context(), 0, page, rotten); err != nil {
						t.Fatalf("seed %d, round %d: Repair(page %d): %v", seed, round, page, err)
					}
				}
				if i := slices.IndexFunc(r.order[:copies], func(id model.DiskID) bool { return r.disks[id].rotten() != nil }); i >= 0 {
					t.Fatalf("seed %d, round %d: disk %s is damaged still", seed, round, r.order[i])
				}
			}
			r.wantSame(t)
		})
	}
}

// A muteDisk lists its pages, but does not answer reads while it is mute.
type muteDisk struct {
	*memDisk

	mute atomic.Bool
}

func (d *muteDisk) Read(ctx context.Context, r disk.Read, dst []byte, sums []uint32) error {
	if d.mute.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return d.memDisk.Read(ctx, r, dst, sums)
}

// A block is damaged on the only active member. The member that is being filled has it whole, but does not answer reads
// for a while. The fill waits for the answer, and does not overwrite the good copy.
func TestSilentTargetKeepsTheLastGoodCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 4<<20, []int{0, 1})
		r.cfg.Grace = 10 * time.Second // after that, a member that is no target is not waited for
		late := &muteDisk{memDisk: r.disks[2]}
		r.pool.wrap[2] = late
		v := r.open(t)
		data := pattern(65536, 0, 1)
		write(t, v, 0, data)
		r.down(2)
		copy(data, pattern(4096, 0, 2))
		write(t, v, 0, data[:4096])
		r.disks[1].rot(0, 0, 1<<3)
		late.mute.Store(true)
		r.up(2)
		time.Sleep(30 * time.Second)
		late.mute.Store(false)
		r.whole(t)
		wantRead(t, v, 0, data)
		r.close(t, v)
		r.wantSame(t)
	})
}

// A block is damaged on disk 1, and nobody has read it since. Disk 2 has it whole, but is slow, and is left out for half
// an hour. Its node is up and answers. After ten minutes a third disk is filled. It gets the block from disk 2, which
// does not slow the guest down meanwhile.
func TestSlowDiskHasTheLastGoodCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 3, 2, 8<<20, []int{0, 1})
		r.pool.spare = []model.DiskID{3}
		r.cfg.FillRate = 1 << 16 // a page a second
		late := r.late()
		v := r.open(t)
		data := pattern(64*65536, 65536, 1)
		write(t, v, 65536, data)
		g := newGuest(t, v, 1) // writes to page 0
		r.disks[1].rot(0, 10, 1<<3)
		late[2].writes.Store(testLag)
		time.Sleep(9 * time.Minute)
		for began := time.Now(); r.state(0, 3).State != model.Active; {
			if time.Since(began) > 10*time.Minute {
				t.Fatal("disk 3 is not filled")
			}
			if took := g.slowest(time.Second); took > time.Duration(testLag)/2 {
				t.Fatalf("a request took %v while disk 2 was left out", took)
			}
		}
		for _, id := range []model.DiskID{1, 3} {
			if bad := r.disks[id].rotten(); bad != nil {
				t.Errorf("pages %v are damaged on disk %s", bad, id)
			}
		}
		wantRead(t, v, 65536, data)
		g.end()
		r.close(t, v)
	})
}

// Each block of a file's extents in ext4 ends with its own CRC32C, so all of them have the same sum. The newest one is
// damaged on the only active member. The member that returns has an older one. It is not taken for the newest.
func TestOldBlockWithTheSameSum(t *testing.T) {
	extents := func(tag uint64) []byte {
		b := pattern(4096, 0, tag)
		copy(b, "\x0a\xf3")
		binary.LittleEndian.PutUint32(b[4092:], ^crc32.Update(1234, castagnoli, b[:4092]))
		return b
	}
	ended := func(tag uint64) []byte {
		b := pattern(4096, 0, tag)
		binary.LittleEndian.PutUint32(b[1020:], sumOf(b[:1020]))
		copy(b[1024:], make([]byte, 3072))
		return b
	}
	for name, blockOf := range map[string]func(uint64) []byte{"extents of ext4": extents, "a sum before zeros": ended} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r := newRig(t, 2, 2, 4<<20, []int{0, 1})
				v := r.open(t)
				if sumOf(blockOf(1)) != sumOf(blockOf(2)) {
					t.Fatal("the blocks have different sums")
				}
				write(t, v, 0, blockOf(1))
				r.down(2)
				write(t, v, 0, blockOf(2))
				r.disks[1].rot(0, 0, 1)
				r.up(2)
				r.whole(t)
				if err := v.ReadAt(t.Context(), iobuf.Aligned(4096), 0); model.CodeOf(err) != model.Corrupt {
					t.Errorf("reading the lost block: %v, want corrupt", err)
				}
				write(t, v, 0, blockOf(3))
				wantRead(t, v, 0, blockOf(3))
				r.close(t, v)
			})
		})
	}
}

// A member is away for so long that a new one is filled. The new one gets a page without its damaged block. Then the
// member returns with the block, and gives it to both others before it is removed.
func TestLastGoodCopyComesDuringAFill(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 3, 2, 16<<20, []int{0, 1})
		r.pool.spare = []model.DiskID{3}
		r.cfg.FillRate = 1 << 16 // a page a second
		v := r.open(t)
		data := pattern(64*65536, 0, 1)
		write(t, v, 0, data)
		r.down(2)
		r.disks[1].rot(0, 1, 1<<3)
		write(t, v, 0, data[:4096]) // drops disk 2
		eventually(t, "disk 3 has the damaged page", time.Hour, func() bool { return r.disks[3].rotten() != nil })
		r.up(2)
		eventually(t, "disk 3 is active", time.Hour, func() bool { return r.state(0, 3).State == model.Active })
		for _, id := range []model.DiskID{1, 3} {
			if bad := r.disks[id].rotten(); bad != nil {
				t.Errorf("pages %v are damaged on disk %s", bad, id)
			}
		}
		wantRead(t, v, 0, data)
		r.close(t, v)
		r.wantSame(t)
	})
}

// A slow disk is left out for half an hour. Then a block turns out to be damaged on the only active member. The slow
// disk gives the block at once, and still gets no writes, so the guest does not wait for it.
func TestSlowDiskIsOnlyReadFrom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 4<<20, []int{0, 1})
		late := r.late()
		v := r.open(t)
		data := pattern(65536, 65536, 1)
		write(t, v, 65536, data)
		g := newGuest(t, v, 1) // writes to page 0
		late[2].writes.Store(testLag)
		time.Sleep(5 * time.Minute)
		r.disks[1].rot(0, 1, 1<<3)
		wantRead(t, v, 65536, data)
		if took := g.slowest(time.Minute); took > time.Duration(testLag)/2 {
			t.Errorf("a request took %v", took)
		}
		if bad := r.disks[1].rotten(); bad != nil {
			t.Errorf("pages %v are still damaged", bad)
		}
		g.end()
		r.close(t, v)
	})
}
