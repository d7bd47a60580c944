package volume

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/model"
)

// tellEvery is the shortest time between two log entries about the same kind of damage.
const tellEvery = time.Minute

// A Volume is a volume of which this node is the holder. Its methods are safe for concurrent use.
type Volume struct {
	cfg Config
	id  model.VolumeID
	gen model.Generation
	log *slog.Logger

	size     atomic.Int64
	unserved atomic.Int32 // columns that were not taken over yet
	spans    ranges
	moved    atomic.Uint64 // counts jobs that begin and end
	cached   extentCache
	stats    counters

	// Each kind of damage is logged at most once in tellEvery, because a guest may read a damaged block
	// often. stats counts every case, and the disks know of it.
	tellDamaged, tellLost, tellUnrepaired rate.Sometimes

	ctx         context.Context // for the volume's own goroutines; ends with the volume
	stop        context.CancelFunc
	jobs        sync.Pool // of *job
	readings    sync.Pool // of *reading
	deadline    atomic.Pointer[deadline]
	loops       sync.WaitGroup // keep, runMemberUpdates, fillAll and runCleanup
	work        sync.WaitGroup // all other goroutines
	done        chan struct{}  // closed by end
	keeper      chan struct{}  // wakes keep; of capacity 1, as the next three
	committer   chan struct{}  // wakes runMemberUpdates
	filler      chan struct{}  // wakes fillAll
	cleanupWake chan struct{}  // wakes runCleanup

	// mu guards the fields below, and those of rows, jobs and members. Nothing blocks while it is held.
	mu      sync.Mutex
	rec     model.Volume
	columns []column
	rows    map[model.DiskID]*row
	number  uint64        // last number drawn
	serving bool          // at least one column is served
	partly  bool          // columns that wait for a disk may be left out
	more    chan struct{} // closed when more columns are served
	closing bool
	err     error // why it ended

	firstOpen, lastOpen *group    // numbers drawn and not acknowledged, in order
	held                []*group  // groups that wait for room
	refusedAt           time.Time // when a disk last refused an op for want of room
	lastSent            time.Time
	unmarked            bool // something was sent since the last Mark

	// unlock does this work after it has released mu. watched is set while keep's timer runs, so that nothing else has
	// to wake keep.
	ended        *job
	wake, change bool
	watched      bool

	// State for members that are not active, and for proposals to change the members.
	whole      bool
	promising  map[model.DiskID]bool
	patience   map[model.DiskID]*patience
	weighed    time.Time
	nodes      map[model.DiskID]model.NodeID // of the disks, as of the last slow disk that was found
	reach      map[model.DiskID]Reach
	nextCare   time.Time
	nextSearch time.Time
	search     bool
	unsure     []model.MemberChange // proposed for the present revision, outcome unknown
	refused    model.Code           // why raft gave no definite answer to the last proposal; empty if it did
	proposing  bool
	proposed   *proposal // the last one, until it is known to be carried out
	repairing  map[pageKey]bool
	tombs      []tomb
	fillNext   time.Time
	filledBy   time.Time // when finished fills are proposed at the latest; zero: there are none

	// Trims and reverts.
	kept      []model.Epoch // the epochs that the last trim kept; nil: there was none
	tending   Tending
	tendNext  time.Time // when pace lets the next piece of work begin
	trimNext  time.Time // when a trim that rests looks again
	trimmedAt uint64    // overwrites when the last trim began
}

// A pageKey names a page of a volume.
type pageKey struct {
	column int
	page   uint32
}

// Open takes the volume over. rec is the record after raft gave this node its Generation. Open returns when
// all active members are equal and the volume may be served. After a while it leaves out columns without an
// active member in reach: requests to them wait until one is back (TakenOver). If no column has one, Open
// tries until ctx ends, and its model.Unavailable error then names the missing disk. The Volume outlives
// ctx; Close ends it.
func Open(ctx context.Context, rec model.Volume, cfg Config) (*Volume, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if len(rec.Columns) == 0 || rec.Generation == 0 {
		return nil, model.Errorf(model.Invalid, "volume %s has no columns or was never acquired", rec.ID)
	}
	v := &Volume{
		cfg: cfg, id: rec.ID, gen: rec.Generation, log: cfg.Log,
		tellDamaged: rate.Sometimes{Interval: tellEvery}, tellLost: rate.Sometimes{Interval: tellEvery},
		tellUnrepaired: rate.Sometimes{Interval: tellEvery},
		done:           make(chan struct{}),
		keeper:         make(chan struct{}, 1),
		committer:      make(chan struct{}, 1),
		filler:         make(chan struct{}, 1),
		cleanupWake:    make(chan struct{}, 1),
		rec:            rec,
		columns:        make([]column, len(rec.Columns)),
		rows:           map[model.DiskID]*row{},
		promising:      map[model.DiskID]bool{},
		patience:       map[model.DiskID]*patience{},
		repairing:      map[pageKey]bool{},
		more:           make(chan struct{}),
	}
	v.size.Store(int64(rec.Size))
	v.unserved.Store(int32(len(rec.Columns)))
	for c := range rec.Columns {
		for _, m := range rec.Columns[c].Members {
			v.columns[c].members = append(v.columns[c].members, newMember(m))
		}
	}
	v.whole = v.isWhole()
	v.ctx, v.stop = context.WithCancel(context.WithoutCancel(ctx))
	v.loops.Go(func() { v.keep(v.ctx) })
	v.loops.Go(func() { v.runMemberUpdates(v.ctx) })
	if err := v.takeOver(ctx); err != nil {
		v.shut(err)
		return nil, err
	}
	v.loops.Go(func() { v.fillAll(v.ctx) })
	v.loops.Go(func() { v.runCleanup(v.ctx) })
	return v, nil
}

// Size is the volume's size in bytes.
func (v *Volume) Size() int64 { return v.size.Load() }

// Generation is the volume's generation under this holder.
func (v *Volume) Generation() model.Generation { return v.gen }

// Follow adopts a record that somebody other than the holder changed: the volume has grown, its members are to be
// moved, a snapshot was deleted, or the volume is to be reverted. A record that is not newer changes nothing.
func (v *Volume) Follow(rec model.Volume) error {
	v.mu.Lock()
	defer v.unlock()
	switch {
	case v.err != nil:
		return v.err
	case rec.ID != v.id || len(rec.Columns) != len(v.columns):
		return model.Errorf(model.Invalid, "the record belongs to another volume, not to %s", v.id)
	case rec.Generation != v.gen || rec.Revision <= v.rec.Revision:
		return nil // the lease notices a new holder
	}
	v.adopt(rec)
	return v.err
}

// Done returns a channel that is closed when this Volume ends. It never serves again, and Err says why it ended.
func (v *Volume) Done() <-chan struct{} { return v.done }

// Err returns why the Volume has ended, or nil if it has not. The code is model.Fenced if another holder has taken the
// volume.
func (v *Volume) Err() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.err
}

// end stops the Volume, which never serves again. Requests in flight fail with err, and nothing more is sent. If it has
// ended before, the first reason stays. v.mu is held.
func (v *Volume) end(err error) {
	if v.err != nil {
		return
	}
	v.err = err
	close(v.done)
	v.stop()
	for g := v.firstOpen; g != nil; g = g.next {
		g.job.err = err
	}
	for _, r := range v.rows {
		v.endRow(r)
	}
	for g := v.firstOpen; g != nil; {
		next := g.next
		v.complete(g) // groups without a message
		g = next
	}
	v.held = nil
}

// shut ends the volume and waits for its goroutines.
func (v *Volume) shut(err error) {
	v.mu.Lock()
	v.end(err)
	v.unlock()
	v.loops.Wait()
	v.work.Wait()
}

// Close lets requests in flight finish, tells the members that everything is acknowledged, and stops. If
// ctx ends first, Close stops at once and returns an error.
func (v *Volume) Close(ctx context.Context) error {
	var err error
	select {
	case <-v.spans.close():
		v.flushWatermark(ctx)
	case <-v.done:
	case <-ctx.Done():
		err = model.Errorf(model.Unavailable, "volume %s closed with requests in flight: %w", v.id, ctx.Err())
	}
	v.shut(errClosed)
	return err
}

// flushWatermark stops filling and tells all members the watermark, so that the next takeover has nothing to compare.
func (v *Volume) flushWatermark(ctx context.Context) {
	v.mu.Lock()
	if v.err != nil || len(v.rows) == 0 {
		v.unlock()
		return
	}
	v.closing = true
	j := v.newJob()
	v.pump(v.markWith(j, time.Now()))
	if err := v.wait(ctx, j); err != nil {
		v.log.Info("volume closed before all disks had its newest watermark", "volume", v.id, "err", err)
	}
}

// admit refuses a request outside the volume, and waits for the lease.
func (v *Volume) admit(ctx context.Context, off, n int64) error {
	if err := v.within(off, n); err != nil {
		return err
	}
	return v.leased(ctx)
}

func (v *Volume) within(off, n int64) error { return inside(off, n, v.size.Load()) }

// inside refuses a range that exceeds size or is not in whole sectors.
func inside(off, n, size int64) error {
	if off < 0 || n < 0 || off > size || n > size-off || (off|n)%int64(model.SectorSize) != 0 {
		return model.Errorf(model.Invalid,
			"%d bytes at offset %d are not whole sectors within the volume of %d bytes", n, off, size)
	}
	return nil
}

// leased waits until the lease is valid, so that the volume may be served.
func (v *Volume) leased(ctx context.Context) error {
	for !v.cfg.Lease.Valid() {
		if err := v.Err(); err != nil {
			return err
		}
		if err := v.cfg.Lease.Wait(ctx); err != nil {
			if model.CodeOf(err) == model.Fenced {
				v.Fence(err)
			}
			return err
		}
	}
	return nil
}

// Fence ends the volume, because the record names another holder. Requests under way and all later ones fail with err.
func (v *Volume) Fence(err error) {
	v.mu.Lock()
	v.end(err)
	v.unlock()
}
