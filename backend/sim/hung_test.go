package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/model"
)

// flood writes a stripe unit of the volume again and again.
func (w *world) flood(unit int64) {
	for !w.stopped() {
		v := w.holder()
		if v == nil {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		buf := iobuf.Get(int(model.StripeUnit))
		err := v.WriteAt(w.t.Context(), buf, unit*int64(model.StripeUnit))
		buf.Release()
		if err == nil {
			w.answered()
		}
		time.Sleep(time.Second)
	}
}

// The device of one node's disk does not answer for a while, and the holder writes more than a connection takes for one
// disk. Some seconds later the writes are as fast as before. When the device answers again, the disk becomes a member
// again and equal to the others.
func TestHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, *first, true)
		for unit := range int64(pages * model.PageSize / model.StripeUnit) {
			w.work.Go(func() { w.flood(unit) })
		}
		time.Sleep(10 * time.Second)
		before := w.pace()
		hung := w.nodes[1] // its disk is in both columns
		hung.drive.SetDelay(20 * time.Second)
		time.Sleep(8 * time.Second)
		if after := w.pace(); after < before*3/4 {
			t.Errorf("%d writes in 5 s became %d beside a disk that hangs", before, after)
		}
		hung.drive.SetDelay(100 * time.Microsecond)
		time.Sleep(30 * time.Second) // until the device has answered all requests
		if !w.whole() {
			t.Errorf("the disk is no member again")
		}
		close(w.stop)
		w.work.Wait()
		time.Sleep(time.Minute) // the holder releases the volume
		if what := w.compare(); what != "" {
			t.Error(what)
		}
		for _, n := range w.nodes {
			n.crash(0)
		}
		if t.Failed() {
			t.Log(w.out.String())
		}
	})
}
