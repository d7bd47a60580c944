package volume

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// readsAt reads one range 16 times at once, and returns how often it got want.
func readsAt(t *testing.T, v *Volume, off int64, want []byte, within time.Duration) (right, wrong, failed int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	for range 16 {
		all.Go(func() {
			got := iobuf.Aligned(len(want))
			err := v.ReadAt(ctx, got, off)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				failed++
			case bytes.Equal(got, want):
				right++
			default:
				wrong++
			}
		})
	}
	all.Wait()
	return right, wrong, failed
}

func members(rec model.Volume, c int) string {
	var out []string
	for _, m := range rec.Columns[c].Members {
		out = append(out, m.Disk.String()+"="+string(m.State))
	}
	return strings.Join(out, " ")
}

// A disk has lost an acknowledged write of one column, and the other disk of that column is away. Meanwhile a guest uses
// another column of the disk, and the holder dies. The next one must still notice the loss.
func TestLostEndWhileAnotherColumnIsServed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 3, 2, 16<<20, []int{0, 2}, []int{0, 1})
		one, two, three := disks[0], disks[1], disks[2]
		v := r.open(t)
		const c1 = 1 << 20
		write(t, v, 0, pattern(4096, 0, 1))
		write(t, v, c1, pattern(4096, c1, 1))
		time.Sleep(2 * time.Second)
		before := one.drive.Clone(9, 0)
		write(t, v, c1, pattern(4096, c1, 2)) // acknowledged by disks 1 and 2
		time.Sleep(2 * time.Second)
		powerCut(v, one, two, three)
		one.drive = before // disk 1 has lost its last two seconds
		restart(t, one, three)
		r.pool.setReach(2, Away)
		v = r.open(t)
		waits := beginWrite(t, v, 0, pattern(4096, 0, 3))
		waits.wantOpen(t, 5*time.Second, "while disk 1 is in doubt")
		v.shut(errClosed) // the holder dies
		restart(t, two)
		r.pool.setReach(2, Up)
		v = r.open(t)
		right, wrong, failed := readsAt(t, v, c1, pattern(4096, c1, 2), time.Minute)
		t.Logf("right %d, old %d, failed %d; column 1: %s", right, wrong, failed, members(r.record.get(), 1))
		if wrong > 0 {
			t.Error("an acknowledged write is not read, although a disk in reach has it")
		}
	})
}

// The only data that a disk has lost is the last write to it. It must not be served before the other disk has had time to
// start, however often the disk was opened meanwhile.
func TestLostEndOfAnIdleDisk(t *testing.T) {
	for _, c := range []struct {
		name  string
		pause time.Duration // before the write that is lost
		again string
	}{
		{"control: something is left to replay", 2 * time.Second, ""},
		{"the disk has just made a checkpoint", 2 * time.Minute, ""},
		{"the disk is opened twice after the power cut", 2 * time.Second, "orderly"},
		{"the power fails again", 2 * time.Second, "crash"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r, disks := newRealRig(t, 2, 2, 16<<20, []int{0, 1})
				one, two := disks[0], disks[1]
				v := r.open(t)
				write(t, v, 0, pattern(4096, 0, 1))
				time.Sleep(c.pause)
				write(t, v, 0, pattern(4096, 0, 2))
				powerCut(v, one, two)
				loseEnd(t, one)
				restart(t, one)
				if c.again != "" {
					time.Sleep(time.Second)
					if c.again == "crash" {
						one.crash()
					} else if err := one.close(); err != nil {
						t.Fatal(err)
					}
					restart(t, one)
				}
				r.pool.setReach(2, Away)
				v = r.open(t)
				time.Sleep(7 * time.Second)
				r.returns(t, 2, two)
				right, wrong, failed := readsAt(t, v, 0, pattern(4096, 0, 2), time.Minute)
				t.Logf("right %d, old %d, failed %d", right, wrong, failed)
				if wrong > 0 {
					t.Error("an acknowledged write is lost: the disk that had it came 10 s later")
				}
				r.close(t, v)
			})
		})
	}
}

// A disk has so many uncertain versions that its promise comes in pieces. The first piece shows that the disk has lost a
// write.
func TestLostEndWithALongPromise(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		var disks []*diskStore
		r := newRig(t, 4, 2, 1<<30, []int{0, 1}, []int{2, 3})
		for i := range 4 {
			s := diskOfSize(t, model.DiskID(i+1), 512<<20)
			disks = append(disks, s)
			r.pool.wrap[model.DiskID(i+1)] = s
		}
		v := r.open(t)
		write(t, v, 0, pattern(4096, 0, 1))
		time.Sleep(2 * time.Second)
		before := disks[0].drive.Clone(9, 0)
		write(t, v, 0, pattern(4096, 0, 2))
		time.Sleep(1500 * time.Millisecond) // settled on disk 2
		disks[2].crash()
		waits := beginWrite(t, v, 1<<20, pattern(4096, 1<<20, 1)) // the watermark stands still
		time.Sleep(time.Millisecond)
		var all sync.WaitGroup
		slots := make(chan struct{}, 8)
		checkpoints := disks[1].now().Stats().Checkpoints
		for off := int64(2 << 20); off < 560<<20; off += 2 << 20 { // 4464 pages of column 0
			slots <- struct{}{}
			all.Go(func() {
				defer func() { <-slots }()
				if err := writeErr(t.Context(), v, off, pattern(1<<20, off, 7)); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		t.Logf("checkpoints of disk 2 meanwhile: %d", disks[1].now().Stats().Checkpoints-checkpoints)
		powerCut(v, disks...)
		if err := <-waits; err == nil {
			t.Error("a write was answered without a second copy")
		}
		disks[0].drive = before
		restart(t, disks...)
		v = r.open(t)
		right, wrong, failed := readsAt(t, v, 0, pattern(4096, 0, 2), time.Minute)
		t.Logf("right %d, old %d, failed %d; column 0: %s", right, wrong, failed, members(r.record.get(), 0))
		if wrong > 0 {
			t.Error("old data: the loss of disk 1 was not noticed")
		}
	})
}

// A deafDisk answers promises and reads, but no message.
type deafDisk struct{ *diskStore }

func (d deafDisk) Apply(_ *disk.Op, done func(error)) { go done(errDown) }

// The first takeover of a clone is interrupted between the messages of its seal. No disk has lost anything.
func TestSealIsInterrupted(t *testing.T) {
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
		from.close(t, v)
		r := rigOf(familyRoot + 1)
		r.record.rec.Origin, r.record.rec.Family = model.Origin{Volume: familyRoot, Epoch: 1}, familyRoot
		r.pool.wrap[2] = deafDisk{two}
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := Open(soon, r.record.acquire(), r.cfg); err == nil {
			t.Fatal("the clone was opened")
		}
		r.pool.wrap[2] = two
		var log bytes.Buffer
		r.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		v = r.open(t)
		t.Logf("column 0: %s\n%s", members(r.record.get(), 0), log.String())
		if strings.Contains(log.String(), "has lost writes") {
			t.Error("a healthy disk is accused and dropped")
		}
		r.close(t, v)
	})
}

// After a power failure, only one disk is back, and then dies. The other one, which returns later, must be used.
func TestDiskInDoubtDies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 2, 2, 16<<20, []int{0, 1})
		one, two := disks[0], disks[1]
		v := r.open(t)
		write(t, v, 0, pattern(4096, 0, 1))
		powerCut(v, one, two)
		restart(t, one)
		r.pool.setReach(2, Away)
		v = r.open(t)
		time.Sleep(5 * time.Second)
		one.crash() // for good
		r.pool.setReach(1, Failed)
		time.Sleep(20 * time.Second)
		restart(t, two)
		r.pool.setReach(2, Up)
		time.Sleep(time.Minute)
		right, wrong, failed := readsAt(t, v, 0, pattern(4096, 0, 1), time.Minute)
		t.Logf("right %d, old %d, failed %d; column 0: %s", right, wrong, failed, members(r.record.get(), 0))
		if right == 0 {
			t.Error("disk 2 has everything and is in reach, but was dropped for the sake of a dead disk")
		}
	})
}

// The only copy of a column loses its promise, and its holder is on another node. The holder ends. The next
// one serves the data that is left on the disk.
func TestLastCopyLosesItsPromise(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		one := newRealDisk(t, 1)
		r := newRig(t, 2, 2, 16<<20, []int{0})
		r.pool.wrap[1] = one
		v := r.open(t)
		write(t, v, 0, pattern(4096, 0, 1))
		r.close(t, v)
		v = r.open(t)
		one.crash()
		loseEnd(t, one)
		restart(t, one)
		right, wrong, failed := readsAt(t, v, 0, pattern(4096, 0, 1), time.Hour)
		t.Logf("right %d, old %d, failed %d; the holder's error: %v", right, wrong, failed, v.Err())
		if v.Err() == nil && failed > 0 {
			t.Error("the disk is back, but the volume hangs for ever, and its holder does not end")
		}
	})
}

// A write waits for room on one disk. Then the power fails, and damages nothing. No disk has lost anything.
func TestFullDiskHasLostNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		one, two := diskOfSize(t, 1, 256<<20), diskOfSize(t, 2, 128<<20)
		r := newRig(t, 2, 2, 256<<20, []int{0, 1})
		r.pool.wrap[1], r.pool.wrap[2] = one, two
		v := r.open(t)
		var last pending
		for off := int64(0); off < 256<<20; off += 1 << 20 {
			last = beginWrite(t, v, off, pattern(1<<20, off, 1))
			if ok, err := last.ended(2 * time.Second); err != nil {
				t.Fatal(err)
			} else if !ok {
				t.Logf("the write at %d MiB waits for room", off>>20)
				break
			}
		}
		time.Sleep(5 * time.Second)
		powerCut(v, one, two)
		restart(t, one, two)
		var log bytes.Buffer
		r.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		r.open(t)
		t.Logf("column 0: %s\n%s", members(r.record.get(), 0), log.String())
		if strings.Contains(log.String(), "has lost writes") {
			t.Error("a healthy disk is accused and dropped")
		}
		time.Sleep(10 * time.Minute)
		t.Logf("column 0 ten minutes later: %s\n", members(r.record.get(), 0))
	})
}

// A quietDisk does not get the messages that only carry a watermark.
type quietDisk struct{ *diskStore }

func (d quietDisk) Apply(op *disk.Op, done func(error)) {
	if op.Kind == disk.Mark {
		go done(errDown)
		return
	}
	d.diskStore.Apply(op, done)
}

// A takeover has copied a write to the other disk. Then the power fails before that disk hears that the write is settled.
// No disk has lost anything.
func TestTakeoverAccusesNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 2, 2, 16<<20, []int{1, 0})
		one, two := disks[0], disks[1]
		v := r.open(t)
		write(t, v, 0, pattern(4096, 0, 1))
		time.Sleep(2 * time.Second)
		two.crash()
		half := beginWrite(t, v, 0, pattern(4096, 0, 2))
		time.Sleep(10 * time.Millisecond)
		v.shut(errClosed)
		if err := <-half; err == nil {
			t.Fatal("a write was acknowledged with one copy")
		}
		restart(t, two)
		r.pool.wrap[2] = quietDisk{two}
		v = r.open(t)
		time.Sleep(2 * time.Second)
		powerCut(v, one, two)
		restart(t, one, two)
		r.pool.wrap[2] = two
		was := r.record.get()
		v = r.open(t)
		if now := r.record.get(); now.Columns[0].Count(model.Active) < 2 {
			t.Errorf("the members were %s and are %s", members(was, 0), members(now, 0))
		}
		r.close(t, v)
	})
}

// After a power failure, the only disk of a column that is back dies. Other columns are still taken over when their disks
// return.
func TestColumnInDoubtHoldsNoOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 5, 2, 48<<20, []int{0, 4}, []int{0, 1}, []int{2, 3})
		v := r.open(t)
		for c := range int64(3) {
			write(t, v, c<<20, pattern(4096, c<<20, 1))
		}
		time.Sleep(2 * time.Second)
		powerCut(v, disks...)
		up := func(ids ...int) {
			for _, id := range ids {
				restart(t, disks[id-1])
				r.pool.setReach(model.DiskID(id), Up)
			}
		}
		for id := 2; id <= 4; id++ {
			r.pool.setReach(model.DiskID(id), Away)
		}
		up(1, 5)
		v = r.open(t) // after 9 s, without columns 1 and 2
		time.Sleep(2 * time.Second)
		disks[0].crash()
		r.pool.setReach(1, Away)
		write(t, v, 0, pattern(4096, 0, 2)) // disk 1 is dropped from column 0
		time.Sleep(time.Minute)
		up(3, 4)
		time.Sleep(10 * time.Second)
		right, wrong, failed := readsAt(t, v, 2<<20, pattern(4096, 2<<20, 1), 10*time.Minute)
		t.Logf("right %d, old %d, failed %d; columns: %s / %s / %s; %v", right, wrong, failed,
			members(r.record.get(), 0), members(r.record.get(), 1), members(r.record.get(), 2), v.TakenOver())
		if failed > 0 {
			t.Error("column 2 is not served although both of its disks are back")
		}
	})
}

// A seal does not keep a trim from ending.
func TestTrimOfASealedColumn(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			t.Helper()
			r, disks := newRealRig(t, 2, 2, 16<<20, []int{0, 1})
			two := disks[1]
			v := r.open(t)
			write(t, v, 0, pattern(65536, 0, 1))
			if sealed {
				two.crash()
				r.pool.setReach(2, Away)
				write(t, v, 0, pattern(65536, 0, 2))
				r.returns(t, 2, two)
			}
			r.snapshot(1, v)
			write(t, v, 0, pattern(65536, 0, 3))
			r.deleteSnapshot(1, v)
			time.Sleep(3 * time.Hour)
			if left := r.record.get().Trim; left.Since != 0 {
				t.Errorf("sealed %v: the trim has not ended after three hours: %+v", sealed, left)
			}
			r.close(t, v)
		})
	}
}

// After a power failure, a volume is opened while one disk is away, and closed again. No disk has lost anything.
func TestDoubtAccusesNobody(t *testing.T) {
	for name, writes := range map[string]bool{"the guest writes": true, "nobody writes": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r, disks := newRealRig(t, 3, 2, 16<<20, []int{0, 2}, []int{0, 1})
				one, two, three := disks[0], disks[1], disks[2]
				v := r.open(t)
				write(t, v, 0, pattern(4096, 0, 1))
				write(t, v, 1<<20, pattern(4096, 1<<20, 1))
				powerCut(v, one, two, three)
				restart(t, one, three)
				r.pool.setReach(2, Away)
				v = r.open(t) // for maintenance
				if writes {
					write(t, v, 0, pattern(4096, 0, 3))
				}
				time.Sleep(2 * time.Second)
				r.close(t, v) // it gives way to a guest
				restart(t, two)
				r.pool.setReach(2, Up)
				var log bytes.Buffer
				r.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
				v = r.open(t)
				t.Logf("column 0: %s, column 1: %s\n%s", members(r.record.get(), 0), members(r.record.get(), 1), log.String())
				if strings.Contains(log.String(), "has lost writes") {
					t.Error("a healthy disk is accused and dropped")
				}
				r.close(t, v)
			})
		})
	}
}

// A flakyDisk loses a message with its connection, refuses the next one as a gap, and then hangs until state is 0.
type flakyDisk struct {
	*diskStore
	mu    sync.Mutex
	state int // 0: well
}

func (d *flakyDisk) Apply(op *disk.Op, done func(error)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch d.state {
	case 1: // the connection breaks with this message under way
		d.state = 2
		go func() {
			time.Sleep(time.Millisecond)
			done(errDown)
		}()
	case 2: // the next one gets through on a new connection
		d.state = 3
		go func() {
			time.Sleep(2 * time.Millisecond)
			done(disk.ErrGap)
		}()
	case 3: // the node hangs
		go func() {
			for {
				time.Sleep(100 * time.Millisecond)
				d.mu.Lock()
				s := d.state
				d.mu.Unlock()
				if s == 0 {
					done(errDown)
					return
				}
			}
		}()
	default:
		d.diskStore.Apply(op, done)
	}
}

// The last copy answers that it lacks a message that is still on its way. Then it is silent for ten seconds. The holder goes
// on when the disk is back.
func TestSilentDiskIsNotLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		d := &flakyDisk{diskStore: newRealDisk(t, 1)}
		r := newRig(t, 2, 2, 16<<20, []int{0})
		r.pool.wrap[1] = d
		v := r.open(t)
		write(t, v, 0, pattern(4096, 0, 1))
		d.mu.Lock()
		d.state = 1
		d.mu.Unlock()
		a := beginWrite(t, v, 0, pattern(4096, 0, 2))
		time.Sleep(100 * time.Microsecond)
		b := beginWrite(t, v, 65536, pattern(4096, 65536, 2))
		time.Sleep(10 * time.Second)
		d.mu.Lock()
		d.state = 0
		d.mu.Unlock()
		t.Logf("writes: %v, %v; holder: %v", <-a, <-b, v.Err())
		if v.Err() != nil {
			t.Error("the disk was only silent for ten seconds, and the holder has ended")
		}
	})
}

// After a power failure, a disk returns a minute after the other one. If the first one had lost a write, the second one
// gets the older data, and the log says that an acknowledged write is lost.
func TestReturnWithNewerData(t *testing.T) {
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("lost %v", lost), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r, disks := newRealRig(t, 2, 2, 16<<20, []int{0, 1})
				one, two := disks[0], disks[1]
				v := r.open(t)
				write(t, v, 0, pattern(4096, 0, 1))
				time.Sleep(2 * time.Second)
				before := one.drive.Clone(9, 0)
				write(t, v, 0, pattern(4096, 0, 2))
				time.Sleep(2 * time.Second)
				powerCut(v, one, two)
				if lost {
					one.drive = before
				}
				restart(t, one)
				r.pool.setReach(2, Away)
				var log bytes.Buffer
				r.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
				v = r.open(t)
				time.Sleep(time.Minute)
				r.returns(t, 2, two)
				r.close(t, v)
				if said := strings.Contains(log.String(), "acknowledged writes are lost"); said != lost {
					t.Errorf("a write was lost: %v; the log says so: %v\n%s", lost, said, log.String())
				}
			})
		})
	}
}
