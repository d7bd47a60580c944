package volume

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/model"
)

// A disk was away while a page was written. It comes back, gets the page, and is active again. Then the power
// fails everywhere, and the disk loses the last batch of its journal, which has that copy. The next holder
// must not return the older page (SAFETY 58).
func TestLostEndOfAFill(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, v := reopenAfterALostFill(t)
		wantRead(t, v, 0, pattern(65536, 0, 2))
		r.close(t, v)
	})
}

// As above, but a guest writes one block of the page before the copies are compared. The daily comparison must still make
// the copies equal.
func TestLostEndOfAFillIsRepaired(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, v := reopenAfterALostFill(t)
		write(t, v, 5*4096, pattern(4096, 5*4096, 3))
		if found := compare(t, v); found.Diverged > 0 {
			t.Errorf("the copies have diverged for ever: %+v", found)
		}
		r.close(t, v)
	})
}

func reopenAfterALostFill(t *testing.T) (*rig, *Volume) {
	t.Helper()
	r, disks := newRealRig(t, 2, 2, 16<<20, []int{1, 0})
	one, two := disks[0], disks[1]
	v := r.open(t)
	write(t, v, 0, pattern(65536, 0, 1))
	time.Sleep(2 * time.Second) // the disks are told the watermark

	two.crash()
	r.pool.setReach(2, Away)
	write(t, v, 0, pattern(65536, 0, 2)) // acknowledged with one copy, after disk 2 was dropped
	time.Sleep(2 * time.Second)
	r.returns(t, 2, two)

	powerCut(v, one, two)
	loseEnd(t, two)
	restart(t, one, two)
	return r, r.open(t)
}

// readAll reads the same range several times at once, so that every active member is asked.
func readAll(t *testing.T, v *Volume, n int) (pages [][]byte) {
	t.Helper()
	var all sync.WaitGroup
	pages = make([][]byte, 8)
	for i := range pages {
		all.Go(func() {
			pages[i] = iobuf.Aligned(n)
			if err := v.ReadAt(t.Context(), pages[i], 0); err != nil {
				t.Errorf("read: %v", err)
			}
		})
	}
	all.Wait()
	return pages
}

func wantAll(t *testing.T, v *Volume, want []byte) {
	t.Helper()
	for i, got := range readAll(t, v, len(want)) {
		for b := range got {
			if got[b] != want[b] {
				t.Fatalf("read %d: byte %d is %#x, want %#x", i, b, got[b], want[b])
			}
		}
	}
}

// A clone is made, and its disks note the origin. Then the power fails everywhere, and one disk has lost the end of
// its journal, with the note. No checkpoint was made in between. The clone must read as its origin did, whether or not
// the record still names the origin (SAFETY 26 and 58).
func TestLostEndWithTheOriginOfAClone(t *testing.T) {
	for _, c := range []struct {
		name           string
		lost, detached bool
	}{
		{"nothing is lost", false, true},
		{"the record has forgotten the origin", true, true},
		{"the record still names the origin", true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				one, two := newRealDisk(t, 1), newRealDisk(t, 2)
				rigOf := func(id model.VolumeID) *rig {
					r := newRig(t, 2, 2, 16<<20, []int{0, 1})
					r.pool.wrap[1], r.pool.wrap[2] = one, two
					r.record.rec.ID = id
					return r
				}
				from := rigOf(familyRoot)
				v := from.open(t)
				write(t, v, 0, pattern(1<<20, 0, 1))
				time.Sleep(2 * time.Minute) // checkpoints are over

				before, checkpoints := two.drive.Clone(9, 0), two.now().Stats().Checkpoints
				image := pattern(1<<20, 0, 2)
				write(t, v, 0, image)
				from.close(t, v)
				r := rigOf(familyRoot + 1)
				r.record.rec.Origin, r.record.rec.Family = model.Origin{Volume: familyRoot, Epoch: 1}, familyRoot
				v = r.open(t)
				wantAll(t, v, image)
				if c.detached { // as VolumeDetach does when the clone was taken over
					r.record.mu.Lock()
					r.record.rec.Origin = model.Origin{}
					r.record.mu.Unlock()
				}
				r.close(t, v)
				if now := two.now().Stats().Checkpoints; now != checkpoints {
					t.Fatalf("there were %d checkpoints, and now %d: the test shows nothing", checkpoints, now)
				}

				one.crash()
				two.crash()
				if c.lost {
					two.drive = before // nothing that followed was written
				}
				restart(t, one, two)
				v = r.open(t)
				wantAll(t, v, image)
				r.close(t, v)
			})
		})
	}
}

// A copy moves to a new disk. Then the power fails everywhere, and the new disk loses the last batch of its
// journal, which has copied pages. The next holder must not read zeros there (SAFETY 58).
func TestLostEndOfAMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 3, 2, 16<<20, []int{0, 1})
		v := r.open(t)
		data := pattern(1<<20, 0, 1)
		write(t, v, 0, data)
		time.Sleep(5 * time.Second)
		r.follow(t, v, r.record.leave(0, 1, 3))
		eventually(t, "the move ends", time.Minute, func() bool { return r.record.get().Columns[0].Whole(2) })
		powerCut(v, disks...)
		loseEnd(t, disks[2])
		restart(t, disks...)
		v = r.open(t)
		wantAll(t, v, data)
		r.close(t, v)
	})
}

// A holder dies with writes that only one disk has. The next one copies them to the other disk, and serves them. Then
// the power fails everywhere, and the other disk loses the last of these copies. No read may return the older data.
func TestLostEndOfARollForward(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 2, 2, 16<<20, []int{1, 0})
		one, two := disks[0], disks[1]
		v := r.open(t)
		write(t, v, 0, pattern(1<<20, 0, 1))
		time.Sleep(2 * time.Second)
		two.crash()
		data := pattern(1<<20, 0, 2)
		var half []pending
		for at := int64(0); at < 1<<20; at += 1 << 16 {
			half = append(half, beginWrite(t, v, at, data[at:at+1<<16]))
		}
		time.Sleep(10 * time.Millisecond) // disk 1 has them
		v.shut(errClosed)
		for _, w := range half {
			if err := <-w; err == nil {
				t.Fatal("a write was acknowledged with one copy")
			}
		}
		restart(t, two)
		v = r.open(t)
		wantAll(t, v, data)
		powerCut(v, one, two)
		loseEnd(t, two)
		restart(t, one, two)
		v = r.open(t)
		wantAll(t, v, data)
		r.close(t, v)
	})
}

// While a disk was away, a snapshot was deleted and freed, and new pages were written. The disk comes back, is
// filled and is active again. Then the power fails everywhere, and the disk loses the last batch of its journal,
// which has copied pages. The other disk has lost nothing. The next holder must not remove the new pages from it:
// that is the last copy of acknowledged data (SAFETY 2 and 58).
func TestLostEndRemovesTheLastCopy(t *testing.T) {
	for name, lost := range map[string]bool{"nothing is lost": false, "the end is lost": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r, disks := newRealRig(t, 2, 2, 16<<20, []int{0, 1})
				one, two := disks[0], disks[1]
				v := r.open(t)
				write(t, v, 0, pattern(65536, 0, 1))
				r.snapshot(1, v)
				write(t, v, 0, pattern(65536, 0, 2))
				time.Sleep(2 * time.Second)

				two.crash()
				r.pool.setReach(2, Away)
				data := pattern(4<<20, 0, 3)
				write(t, v, 0, data) // acknowledged with one copy, after disk 2 was dropped
				r.deleteSnapshot(1, v)
				eventually(t, "the snapshot is freed", time.Minute, func() bool { return r.record.get().Trim.Since == 0 })
				time.Sleep(2 * time.Second)
				r.returns(t, 2, two)

				one.crash()
				two.crash()
				if lost && !two.drive.RotEnd() {
					t.Fatal("the journal has no end to damage")
				}
				v.shut(errClosed)
				restart(t, one, two)
				var log bytes.Buffer
				r.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
				v = r.open(t)
				for _, s := range []*diskStore{one, two} {
					have, err := s.dump(rigVolume, v.Generation(), 0)
					t.Logf("a disk has %d versions, err %v", len(have), err)
				}
				wantAll(t, v, data)
				for line := range strings.Lines(log.String()) {
					if strings.Contains(line, "has lost writes") && strings.Contains(line, "disk="+model.DiskID(1).String()) {
						t.Errorf("disk 1 has lost nothing, and is accused: %s", line)
					}
				}
				r.close(t, v)
			})
		})
	}
}

// A disk restarts and has lost the last write that it had confirmed. The holder goes on and has nothing to send. Then
// the leader lets the disk join another column, so the holder asks it for a promise. The disk must not be read in its
// old column because of that: its losses are not known yet (SAFETY 58).
func TestLostEndAndAnotherColumn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 3, 2, 16<<20, []int{1, 0}, []int{2, 0})
		var disks []*diskStore
		for _, id := range r.order {
			s := newRealDisk(t, id)
			disks = append(disks, s)
			r.pool.wrap[id] = s
		}
		v := r.open(t)
		write(t, v, 0, pattern(4096, 0, 1))
		time.Sleep(3 * time.Second)
		fresh := pattern(4096, 0, 2)
		write(t, v, 0, fresh)
		disks[1].crash()
		loseEnd(t, disks[1])
		restart(t, disks[1])
		r.follow(t, v, r.record.leave(1, 3, 2)) // column 1 moves from disk 3 to disk 2
		time.Sleep(5 * time.Millisecond)        // the guest reads only after the promise
		old, got := 0, iobuf.Aligned(4096)
		for began := time.Now(); time.Since(began) < 5*time.Second; time.Sleep(100 * time.Microsecond) {
			if err := v.ReadAt(t.Context(), got, 0); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, fresh) {
				old++
			}
		}
		if old > 0 {
			t.Errorf("%d reads returned data from before an acknowledged write", old)
		}
		r.close(t, v)
	})
}

// The power fails everywhere. One disk loses the last write that it had confirmed; the other one has it. The node of
// the other one starts ten seconds later. The write was acknowledged, and is still on a disk. It must not be lost.
func TestLostEndWhileTheOtherNodeStarts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 2, 2, 16<<20, []int{0, 1})
		one, two := disks[0], disks[1]
		v := r.open(t)
		write(t, v, 0, pattern(4096, 0, 1))
		time.Sleep(2 * time.Second)
		write(t, v, 0, pattern(4096, 0, 2))
		powerCut(v, one, two)
		loseEnd(t, one)
		restart(t, one)
		r.pool.setReach(2, Away)
		v = r.open(t)
		time.Sleep(7 * time.Second)
		r.returns(t, 2, two)
		wantRead(t, v, 0, pattern(4096, 0, 2))
		r.close(t, v)
	})
}

// A disk restarts and has lost the last batch of its journal, which has its promise to the present holder. There is
// no other holder. The volume goes on with the other copy.
func TestHolderOutlivesALostPromise(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 2, 2, 16<<20, []int{0, 1})
		two := disks[1]
		v := r.open(t)
		write(t, v, 0, pattern(65536, 0, 1))
		r.close(t, v)
		v = r.open(t)
		two.crash()
		loseEnd(t, two)
		restart(t, two)
		time.Sleep(10 * time.Millisecond)
		if err := writeErr(t.Context(), v, 0, pattern(65536, 0, 2)); err != nil {
			t.Fatalf("write: %v", err)
		}
		r.close(t, v)
	})
}
