package volume

import (
	"context"
	"sync"
	"testing"
	"time"

	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/model"
)

// A cut is not even proposed while a write is in flight. If that takes long, other writes go on in between.
func TestCutWaitsForWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		g := r.gates()
		v := r.open(t)
		g[2].close()
		w := beginWrite(t, v, 0, pattern(4096, 0, 1))
		time.Sleep(100 * time.Millisecond)
		proposed := 0
		commit := func(context.Context, []model.Volume) ([]model.Volume, error) {
			proposed++
			r.record.mu.Lock()
			defer r.record.mu.Unlock()
			r.record.rec.Epoch++
			r.record.rec.Revision++
			return []model.Volume{cloneRecord(r.record.rec)}, nil
		}
		cut := begin(func() error { return Cut(t.Context(), []*Volume{v}, commit) })
		time.Sleep(100 * time.Millisecond)
		later := beginWrite(t, v, 8192, pattern(4096, 0, 2))
		cut.wantOpen(t, 100*time.Millisecond, "beside a write in flight")
		if n := len(g[1].writes()); n != 1 {
			t.Errorf("beside a cut, %d writes are in flight", n)
		}
		cut.wantOpen(t, 1500*time.Millisecond, "beside a write in flight")
		if n := len(g[1].writes()); n != 2 {
			t.Errorf("a write was held back for a cut that has to wait; %d are in flight", n)
		}
		if proposed != 0 {
			t.Errorf("a cut beside a write in flight was proposed %d times", proposed)
		}
		g[2].open()
		w.want(t, time.Second)
		later.want(t, time.Second)
		cut.want(t, 5*time.Second)
		if proposed != 1 {
			t.Errorf("the cut was proposed %d times", proposed)
		}
		r.close(t, v)
	})
}

// A cut beside a write without an end is given up.
func TestCutIsGivenUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		v := r.open(t)
		r.down(1)
		r.down(2)
		slow := beginWrite(t, v, 0, pattern(4096, 0, 1)) // it ends when a disk is back
		time.Sleep(100 * time.Millisecond)
		cut := begin(func() error {
			return Cut(t.Context(), []*Volume{v}, func(context.Context, []model.Volume) ([]model.Volume, error) {
				t.Error("a cut beside a write in flight was proposed")
				return nil, model.Errorf(model.Denied, "no")
			})
		})
		if ended, err := cut.ended(time.Minute); !ended || model.CodeOf(err) != model.Unavailable {
			t.Errorf("a cut beside a write without an end: ended %v, %v", ended, err)
		}
		r.up(1)
		r.up(2)
		slow.want(t, 10*time.Second)
		r.close(t, v)
	})
}

// While it is unknown whether a cut was recorded, no write begins. Later writes belong to the new epoch.
func TestCutWithoutAnAnswer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		g := r.gates()
		v := r.open(t)
		answer := time.Now().Add(20 * time.Second)
		cut := begin(func() error {
			return Cut(t.Context(), []*Volume{v}, func(context.Context, []model.Volume) ([]model.Volume, error) {
				r.record.mu.Lock()
				defer r.record.mu.Unlock()
				if r.record.rec.Epoch == 1 { // recorded by the first proposal, whose answer is lost
					r.record.rec.Epoch++
					r.record.rec.Revision++
				}
				if time.Now().Before(answer) {
					return nil, model.Errorf(model.Unavailable, "no leader")
				}
				return []model.Volume{cloneRecord(r.record.rec)}, nil
			})
		})
		time.Sleep(time.Second)
		w := beginWrite(t, v, 0, pattern(4096, 0, 1))
		w.wantOpen(t, 10*time.Second, "while the cut was not decided")
		cut.want(t, time.Minute)
		w.want(t, time.Second)
		for _, op := range g[1].writes() {
			if op.Epoch != 2 {
				t.Errorf("a write after the cut is of epoch %d", op.Epoch)
			}
		}
		r.close(t, v)
	})
}

// A recorded cut counts, even if its answer was lost and the caller has no right to it any more when it is
// repeated.
func TestCutRefusedAfterItWasRecorded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		g := r.gates()
		v := r.open(t)
		times := 0
		err := Cut(t.Context(), []*Volume{v}, func(context.Context, []model.Volume) ([]model.Volume, error) {
			if times++; times > 1 {
				return nil, model.Errorf(model.Denied, "the user is no operator any more")
			}
			r.record.mu.Lock()
			defer r.record.mu.Unlock()
			r.record.rec.Epoch++
			r.record.rec.Revision++
			return nil, model.Errorf(model.Unavailable, "no leader")
		})
		if model.CodeOf(err) != model.Denied {
			t.Errorf("Cut: %v", err)
		}
		write(t, v, 0, pattern(4096, 0, 1))
		for _, op := range g[1].writes() {
			if op.Epoch != 2 {
				t.Errorf("a write after the cut is of epoch %d", op.Epoch)
			}
		}
		r.close(t, v)
	})
}

// While the space of a deleted snapshot is being freed, the next snapshot is made at once, and does not hold the guest's
// writes back for long. The disks take as long for a write as hard disks do.
func TestCutBesideATrim(t *testing.T) {
	for _, delay := range []time.Duration{200 * time.Microsecond, 10 * time.Millisecond, 40 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				const pages = 2048
				r := newRig(t, 2, 2, 256<<20, []int{0, 1})
				for i := range 2 {
					s := &diskStore{drive: disktest.New(uint64(i+1), 1<<30), tear: func() int { return 0 }}
					if _, err := s.drive.Format(t.Context(), simCluster); err != nil {
						t.Fatal(err)
					}
					restart(t, s)
					t.Cleanup(func() { _ = s.close() })
					s.drive.SetDelay(delay)
					r.pool.wrap[model.DiskID(i+1)] = s
				}
				v := r.open(t)
				fill := func(tag uint64) {
					var all sync.WaitGroup
					for w := range 64 {
						all.Go(func() {
							for p := w; p < pages; p += 64 {
								off := int64(p) * int64(model.PageSize)
								if err := writeErr(t.Context(), v, off, pattern(blockSize, off, tag)); err != nil {
									t.Error(err)
								}
							}
						})
					}
					all.Wait()
				}
				fill(1)
				r.snapshot(1, v)
				fill(2)
				r.deleteSnapshot(1, v)
				time.Sleep(300 * time.Millisecond)

				var slowest time.Duration
				stop, ended := make(chan struct{}), make(chan struct{})
				go func() {
					defer close(ended)
					off := int64(pages+100) * int64(model.PageSize)
					for i := 0; ; i++ {
						select {
						case <-stop:
							return
						default:
						}
						began := time.Now()
						if err := writeErr(t.Context(), v, off, pattern(blockSize, off, uint64(i))); err != nil {
							t.Error(err)
							return
						}
						slowest = max(slowest, time.Since(began))
					}
				}()
				began := time.Now()
				err := Cut(t.Context(), []*Volume{v}, func(context.Context, []model.Volume) ([]model.Volume, error) {
					r.record.mu.Lock()
					defer r.record.mu.Unlock()
					r.record.rec.Epoch++
					r.record.rec.Revision++
					return []model.Volume{cloneRecord(r.record.rec)}, nil
				})
				took := time.Since(began)
				close(stop)
				<-ended
				t.Logf("the cut took %v, err %v; the slowest write took %v", took, err, slowest)
				if err != nil || took > time.Second || slowest > time.Second {
					t.Errorf("a snapshot beside a trim took %v (error: %v), and held a write back for %v", took, err, slowest)
				}
				r.close(t, v)
			})
		})
	}
}

// A cut that had no answer and is refused when it is repeated cannot be recorded any more, even if the reason for the
// refusal passes. By then, writes have begun in the old epoch.
func TestRefusedCutIsNotRecordedLater(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		v := r.open(t)
		var first []model.Volume // as the first proposal names them, which is still on its way to the record
		err := Cut(t.Context(), []*Volume{v}, func(_ context.Context, recs []model.Volume) ([]model.Volume, error) {
			if first != nil {
				return nil, model.Errorf(model.NoSpace, "the pool is full")
			}
			first = recs
			r.record.mu.Lock()
			defer r.record.mu.Unlock()
			r.record.lose = true // so is the answer to the next change of the record
			return nil, model.Errorf(model.Unavailable, "no answer")
		})
		if model.CodeOf(err) != model.NoSpace {
			t.Errorf("Cut: %v", err)
		}
		write(t, v, 0, pattern(4096, 0, 1))
		if rec := r.record.get(); rec.Revision == first[0].Revision {
			t.Error("the first proposal can still be recorded, after a write has begun")
		}
		r.close(t, v)
	})
}
