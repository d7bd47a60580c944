package disk_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/model"
)

// After done, the caller may reuse the op. When all ops are answered, the disk's queue is empty and
// its counters are right.
func TestOpIsTheCallersAfterDone(t *testing.T) {
	d := openFile(t, 1<<30)
	const ops, blocks = 300, 4
	var wait sync.WaitGroup
	for n := range uint64(ops) {
		op := writeOp(1, n+1, n, int(n)*blocks, blocks, n)
		wait.Add(1)
		d.Apply(op, func(err error) {
			if err != nil {
				t.Error(err)
			}
			op.Data.Release()
			*op = disk.Op{}
			wait.Done()
		})
	}
	wait.Wait()
	if err := d.Checkpoint(); err != nil { // the last batch has ended by then
		t.Fatal(err)
	}
	if n := d.QueuedBytes(); n != 0 {
		t.Errorf("%d bytes are in the queue of an idle disk", n)
	}
	if got, want := d.Stats().WriteBytes, uint64(ops*blocks*int(model.BlockSize)); got != want {
		t.Errorf("%d bytes written, want %d", got, want)
	}
}

// Apply returns at once although the device does not answer, and however much waits. Then a volume that writes little
// does not wait for all ops of one that writes much. The ops of each volume are applied in order.
func TestApplyNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := disktest.New(1, 128<<20)
		if _, err := drive.Format(t.Context(), 7); err != nil {
			t.Fatal(err)
		}
		d, err := drive.Open(t.Context(), disk.Options{Cluster: 7})
		if err != nil {
			t.Fatal(err)
		}
		for vol := range model.VolumeID(2) {
			if _, err := d.Prepare(t.Context(), disk.Prepare{Volume: vol + 1, Generation: 1}); err != nil {
				t.Fatal(err)
			}
		}
		drive.SetDelay(time.Minute)
		const many, few = 1000, 3
		content, sums := data(64, 1)
		var mu sync.Mutex
		var ended []model.VolumeID
		begun := time.Now()
		for vol, n := range []int{many, few} {
			for i := range uint64(n) {
				op := &disk.Op{
					Kind: disk.Write, Volume: model.VolumeID(vol + 1), Generation: 1, Number: i + 1, Prev: i,
					Count: 64, Sums: sums, Data: content,
				}
				d.Apply(op, func(err error) {
					mu.Lock()
					defer mu.Unlock()
					if ended = append(ended, op.Volume); err != nil {
						t.Errorf("op %d of volume %s: %v", op.Number, op.Volume, err)
					}
				})
			}
		}
		if waited := time.Since(begun); waited > 0 {
			t.Errorf("Apply took %v", waited)
		}
		synctest.Wait()
		drive.SetDelay(time.Millisecond)
		if err := d.Close(); err != nil { // answers all ops first
			t.Fatal(err)
		}
		last := 0
		for i, vol := range ended {
			if vol == 2 {
				last = i
			}
		}
		if len(ended) != many+few || last > many/2 {
			t.Errorf("%d ops ended, want %d; the last one of the second volume was number %d", len(ended), many+few, last)
		}
	})
}
