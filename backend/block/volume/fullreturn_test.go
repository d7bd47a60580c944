package volume

import (
	"context"
	"testing"
	"time"

	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/model"
)

// A disk was filled until it had no room left, and its member was dropped. The operator deletes the snapshots. Nearly
// everything on the disk is superfluous now, and the volume has much less data than the disk has places. The member
// must get all of the volume, so that there are two copies again (SAFETY 22).
func TestFullDiskIsFilledAgain(t *testing.T) {
	for name, hot := range map[string]bool{"nothing is written meanwhile": false, "the first pages are written": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r := newRig(t, 2, 2, 64<<20, []int{0, 1})
				var disks []*diskStore
				for i, size := range []int64{256 << 20, 48 << 20} {
					s := &diskStore{drive: disktest.New(uint64(i+1), model.Bytes(size)), tear: func() int { return 0 }}
					s.drive.SetDelay(100 * time.Microsecond)
					if _, err := s.drive.Format(t.Context(), simCluster); err != nil {
						t.Fatal(err)
					}
					if err := s.restart(); err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = s.close() })
					disks, r.pool.wrap[model.DiskID(i+1)] = append(disks, s), s
				}
				v := r.open(t)
				rewrite := func(pages int, tag uint64) {
					for p := range pages {
						write(t, v, int64(p)<<16, pattern(65536, int64(p)<<16, tag))
					}
				}
				const pages = 256
				rewrite(pages, 1)
				disks[1].crash()
				r.pool.setReach(2, Away)
				for i := range 3 {
					r.snapshot(model.SnapshotID(i+1), v)
					rewrite(pages, uint64(i+2))
				}
				if err := disks[1].restart(); err != nil {
					t.Fatal(err)
				}
				r.pool.setReach(2, Up)
				time.Sleep(5 * time.Minute)
				if use := disks[1].now().Usage(); use.Used < 2*pages*model.PageSize {
					t.Fatalf("the disk is not full: it uses %d bytes of %d", use.Used, use.Size)
				}
				if hot {
					r.snapshot(9, v)
					rewrite(16, 9)
					r.deleteSnapshot(9, v)
				}
				for i := range 3 {
					r.deleteSnapshot(model.SnapshotID(i+1), v)
				}
				eventually(t, "the member is active again", 10*time.Minute, func() bool { return r.state(0, 2).State == model.Active })
				r.close(t, v)
			})
		})
	}
}

// A full disk returns with an old version of a page that the others have freed. It has the last good copy of a block,
// which has not changed since. The disk makes room for the fill, but the block is not lost.
func TestRoomIsNotMadeOfTheLastGoodCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		const pages = 32
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		v := r.open(t)
		data := pattern(pages*65536, 0, 1)
		write(t, v, 0, data)
		r.disks[2].bound(0, pages)
		r.down(2)
		r.snapshot(1, v)
		for page := range pages {
			at := page*65536 + 5*4096
			copy(data[at:], pattern(4096, int64(at), 2))
			write(t, v, int64(at), data[at:at+4096])
		}
		r.disks[1].rot(0, 30, 1<<9)
		r.deleteSnapshot(1, v)
		eventually(t, "the snapshot's versions are freed", time.Minute, func() bool { return len(r.disks[1].versions(rigVolume, 0)) == pages })
		r.up(2)
		r.whole(t)
		wantRead(t, v, 0, data)
		r.close(t, v)
		r.wantSame(t)
	})
}

// A full disk is filled again, and making room takes a minute. A guest's write to a page that was filled already has no
// room there. It waits for a few seconds only.
func TestWriteDoesNotWaitForRoomOfAFill(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		const first, second, end = 8, 40, 104 // pages
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		r.cfg.FillRate = 1 << 16 // a page a second
		v := r.open(t)
		write(t, v, 0, pattern(first<<16, 0, 1))
		write(t, v, second<<16, pattern((end-second)<<16, second<<16, 1))
		r.down(2)
		r.snapshot(1, v)
		write(t, v, 0, pattern(end<<16, 0, 2)) // disk 2 lacks the pages from first to second
		r.deleteSnapshot(1, v)
		eventually(t, "the snapshot's versions are freed", time.Minute, func() bool { return len(r.disks[1].versions(rigVolume, 0)) == end })
		const room = first + end - second + fillWorkers
		r.disks[2].bound(1, room)
		r.up(2)
		has := func() int { return len(r.disks[2].versions(rigVolume, 0)) }
		eventually(t, "the disk is full", time.Minute, func() bool { return has() == room })
		eventually(t, "room is being made", time.Minute, func() bool { return has() < room-2 })
		r.snapshot(2, v)
		began := time.Now()
		write(t, v, 0, pattern(1<<16, 0, 3))
		if took := time.Since(began); took < time.Second || took > 10*time.Second {
			t.Errorf("the write took %v", took)
		}
		r.disks[2].bound(0, 0)
		eventually(t, "the disk is filled", 10*time.Minute, func() bool { return r.state(0, 2).State == model.Active })
		r.close(t, v)
		r.wantSame(t)
	})
}

// A write waits for room on a disk that is being filled. When the volume is closed, the fill cannot go on. So the disk
// is left out, and the write ends.
func TestCloseBesideAFullFill(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		r.cfg.FillRate = 1 << 16 // a page a second
		v := r.open(t)
		write(t, v, 0, pattern(4<<20, 0, 1))
		r.down(2)
		write(t, v, 0, pattern(4<<20, 0, 2))
		r.disks[2].bound(1, 0)
		r.up(2)
		eventually(t, "the disk is being filled", time.Minute, func() bool { return v.hasOthers(0) })
		time.Sleep(20 * time.Second)
		r.snapshot(1, v)
		ended := make(chan error, 1)
		go func() { ended <- writeErr(t.Context(), v, 0, pattern(1<<16, 0, 3)) }()
		time.Sleep(time.Second)
		if v.fullDisk() != 2 {
			t.Fatal("the write does not wait for disk 2")
		}
		soon, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := v.Close(soon); err != nil {
			t.Errorf("Close: %v", err)
		}
		if err := <-ended; err != nil {
			t.Errorf("the write failed: %v", err)
		}
	})
}
