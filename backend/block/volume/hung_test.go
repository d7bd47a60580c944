package volume

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// flood makes n writers write size bytes each, again and again, until stop is closed. It counts the writes in done.
func flood(t *testing.T, v *Volume, n, size int, stop chan struct{}, done *atomic.Int64) {
	t.Helper()
	for w := range n {
		off := int64(w) * int64(size)
		data := pattern(size, off, uint64(w))
		go func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(500 * time.Millisecond):
				}
				if writeErr(t.Context(), v, off, data) != nil {
					return
				}
				done.Add(1)
			}
		}()
	}
}

// One of two disks does not answer its device's requests any more, however much is written then. The disk is dropped,
// and the writes go on with the other copy. A volume that writes little does not stand still because of the others.
func TestWritesBesideADiskThatHangs(t *testing.T) {
	for name, busy := range map[string]int{"little is written": 0, "much is written": 5} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				one, two := newRealDisk(t, 1), newRealDisk(t, 2)
				var rigs []*rig
				var open []*Volume
				done := make([]atomic.Int64, busy+1)
				stop := make(chan struct{})
				for i := range done { // the last volume writes little
					r := newRig(t, 2, 2, 16<<20, []int{1, 0})
					r.pool.wrap[1], r.pool.wrap[2] = one, two
					r.record.rec.ID = model.VolumeID(501 + i)
					rigs, open = append(rigs, r), append(open, r.open(t))
				}
				for i, v := range open[:busy] {
					flood(t, v, 12, 1<<20, stop, &done[i])
				}
				time.Sleep(time.Second)
				two.drive.SetDelay(10 * time.Minute)
				time.Sleep(2 * time.Second)
				flood(t, open[busy], 2, blockSize, stop, &done[busy]) // it was idle until now
				for i, r := range rigs {
					eventually(t, "the disk is dropped", 6*time.Second, func() bool { return len(r.out()) == 1 })
					time.Sleep(100 * time.Millisecond)
					before := done[i].Load()
					time.Sleep(2 * time.Second)
					if n := done[i].Load() - before; n < 4 {
						t.Errorf("beside a dropped disk, there were %d writes to volume %d in two seconds", n, i)
					}
				}
				close(stop)
				two.drive.SetDelay(0)
				time.Sleep(15 * time.Minute) // until the device answers
				for _, v := range open {
					v.shut(errClosed)
				}
			})
		})
	}
}

// A busyDisk answers one op after the other.
type busyDisk struct {
	*memDisk

	turn  chan struct{}
	takes time.Duration
}

func (d *busyDisk) Apply(op *disk.Op, done func(error)) {
	d.memDisk.Apply(op, func(err error) {
		go func() {
			d.turn <- struct{}{}
			time.Sleep(d.takes)
			<-d.turn
			done(err)
		}()
	})
}

// A disk that is only busy is not dropped, although a write waits for it longer than for a disk that is silent.
func TestBusyDiskStays(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 4<<20, []int{0, 1})
		r.pool.wrap[2] = &busyDisk{memDisk: r.disks[2], turn: make(chan struct{}, 1), takes: 20 * time.Millisecond}
		v := r.open(t)
		stop := make(chan struct{})
		var done atomic.Int64
		flood(t, v, 300, blockSize, stop, &done)
		time.Sleep(time.Second)
		close(stop)
		time.Sleep(7 * time.Second)
		if n := r.record.changes(); n != 0 || done.Load() < 300 {
			t.Errorf("after %d writes, the members were changed %d times: %+v", done.Load(), n, r.record.get().Columns)
		}
		r.close(t, v)
	})
}

// A disk that hangs keeps little of a volume's memory, however much is written. When it answers again, it gets the rest.
func TestHungDiskKeepsLittle(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 64<<20, []int{1, 0})
		g := r.gates()[2]
		v := r.open(t)
		g.close()
		stop := make(chan struct{})
		var done atomic.Int64
		flood(t, v, 64, 1<<20, stop, &done)
		time.Sleep(2 * time.Second)
		has := 0
		for _, op := range g.writes() {
			has += len(op.Sums) * blockSize
		}
		if has == 0 || has > 8<<20 {
			t.Errorf("the disk has %d bytes, want at most 8 MiB", has)
		}
		g.open()
		close(stop)
		r.close(t, v)
		r.wantSame(t)
		if done.Load() != 64 {
			t.Errorf("%d writes ended, want 64", done.Load())
		}
	})
}

// A disk does not answer reads any more, as a dying drive that tries to read a bad sector again and again. The other
// copy is well. A guest that only reads waits once, for about a second. Then its reads avoid the disk, until it answers.
func TestReadsBesideADiskThatHangs(t *testing.T) {
	for name, local := range map[string]bool{"of this node": true, "of another node": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r := newRig(t, 2, 2, 4<<20, []int{0, 1})
				late := r.late()
				r.cfg.Disks = localPool{r.pool, local}
				v := r.open(t)
				write(t, v, 0, pattern(65536, 0, 1))
				late[1].reads.Store(int64(3 * time.Minute))
				late[2].reads.Store(int64(time.Millisecond))
				read := func() time.Duration {
					began := time.Now()
					wantRead(t, v, 4096, pattern(4096, 4096, 1))
					return time.Since(began)
				}
				waits := 0
				for range 2000 {
					switch took := read(); {
					case took > 1300*time.Millisecond:
						t.Fatalf("a read took %v beside a good copy", took)
					case took > 10*time.Millisecond:
						waits++
					}
					time.Sleep(50 * time.Millisecond)
				}
				if waits > 3 {
					t.Errorf("%d reads waited for the disk", waits)
				}
				r.close(t, v)
			})
		})
	}
}

// The only copy is on a disk that needs a minute for each read. A read gets its data all the same. A volume can be closed
// while a read waits for the disk.
func TestReadOfTheOnlyCopyWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 1, 1, 4<<20, []int{0})
		late := r.late()
		r.cfg.Disks = localPool{r.pool, true}
		v := r.open(t)
		write(t, v, 0, pattern(65536, 0, 1))
		late[1].reads.Store(int64(time.Minute))
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		if err := v.ReadAt(ctx, make([]byte, 4096), 4096); err != nil {
			t.Error(err)
		}
		late[1].reads.Store(int64(time.Hour))
		ended := make(chan error, 1)
		go func() { ended <- v.ReadAt(t.Context(), make([]byte, 4096), 0) }()
		time.Sleep(10 * time.Minute)
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_ = v.Close(ctx) // reports the read
		if err := <-ended; err == nil || time.Since(began) > 2*time.Second {
			t.Errorf("%v after Close, the read returned: %v", time.Since(began), err)
		}
	})
}

// The device of the only copy is gone amid a read. The data is not lost: the read gets it when the disk is back.
func TestReadOfTheOnlyCopyOutlivesItsDevice(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r, disks := newRealRig(t, 1, 1, 4<<20, []int{0})
		v := r.open(t)
		write(t, v, 0, pattern(65536, 0, 1))
		disks[0].drive.SetDelay(time.Second / 10)
		got, ended := make([]byte, 4096), make(chan error, 1)
		go func() { ended <- v.ReadAt(t.Context(), got, 4096) }()
		time.Sleep(time.Second / 20)
		disks[0].drive.Crash(0)
		time.Sleep(5 * time.Second)
		disks[0].drive.SetDelay(0)
		disks[0].crash()
		restart(t, disks[0])
		if err := <-ended; err != nil || !bytes.Equal(got, pattern(4096, 4096, 1)) {
			t.Errorf("the read returned %v, or other data than was written", err)
		}
		r.close(t, v)
	})
}

// A localPool says whether disk 1 is in this process.
type localPool struct {
	*rigPool

	local bool
}

func (p localPool) Disk(id model.DiskID) (Disk, bool, error) {
	d, _, err := p.rigPool.Disk(id)
	return d, id == 1 && p.local, err
}
