package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/model"
)

// An Area is the storage of a disk: a file, a partition, or a simulated disk (package disktest).
// *uring.Ring implements it. Requests are aligned to 4 KiB in memory, offset and length.
type Area interface {
	// Do executes a request and waits for its end.
	Do(q *uring.Request) error
	// Start begins a request and returns. Another goroutine calls Done, once.
	Start(q *uring.Request)
	// Close waits for the requests under way.
	Close() error
}

// A Medium is the storage of a disk and of its page map.
type Medium struct {
	Area Area
	Size model.Bytes // of Area
	FS   vfs.FS      // holds the page map
	Dir  string      // the page map's directory in FS
}

// Options are the settings of an open disk.
type Options struct {
	Cluster   model.ClusterID // must be the cluster that the disk was formatted for
	MapMemory model.Bytes     // bound of the page map's cache; zero: DefaultMapMemory
	Logger    *slog.Logger    // nil: nothing is logged
	Map       string          // directory of the map; empty: path+".map"

	// Release, if set, is called at the end of Close, when the disk and its map are no longer in
	// use. It is not called if Open fails.
	Release func() error
}

// Stats are counters since the disk was opened.
type Stats struct {
	Reads, ReadBytes   uint64
	Writes, WriteBytes uint64
	ReadTime           time.Duration // summed over requests
	WriteTime          time.Duration // from Apply to its answer, summed
	Batches            uint64        // journal batches written
	JournalBytes       uint64
	Checkpoints        uint64
}

// DefaultMapMemory bounds the page map's cache if Options name no bound. MinMapMemory is the
// smallest bound.
const (
	DefaultMapMemory = model.Bytes(32 << 20)
	MinMapMemory     = model.Bytes(1 << 20)
)

const (
	// Pending blocks are durable in the journal, but not written in place yet. When they reach roundSize bytes, they
	// are written in place. At overlayLimit bytes, new batches wait as well.
	roundSize    = 8 << 20
	overlayLimit = 64 << 20
	// checkpointEvery bounds how old the map on disk gets while there are changes.
	checkpointEvery = time.Minute
	// loadersMax bounds how many leaves are read from the store at one time.
	loadersMax = 8
)

type counters struct {
	reads, readBytes, readNanos    atomic.Uint64
	writes, writeBytes, writeNanos atomic.Uint64
	batches, journalBytes          atomic.Uint64
	checkpoints                    atomic.Uint64
}

// A Disk is an open disk. Its methods are safe for concurrent use.
type Disk struct {
	super      superblock // after Open, only runWriteback changes it
	area       Area
	store      *store
	log        *slog.Logger
	pagesStart int64
	release    func() error // may be nil
	counters   counters
	loaders    chan struct{}
	lists      chan struct{} // limits the number of lists that are made at one time
	areaReads  sync.Pool     // of *areaRead
	givenUp    atomic.Int64  // bytes of reads that were given up and have not ended

	failed chan struct{} // closed with the first failure
	stop   chan struct{} // closed by Close

	tasks sync.WaitGroup // commit, runWriteback, inheritAll, mergeAll, loads, preparations

	mu     sync.Mutex
	work   sync.Cond // wakes commit: something is ready, there is room again, or the disk closes
	chores sync.Cond // wakes runWriteback: it has work, or the disk closes
	room   sync.Cond // wakes callers: an op or call has ended, or a checkpoint has

	err     error
	closing bool
	users   int // calls and ops under way

	queued      int // tasks in the queues of all rows
	queuedBytes int
	rows        map[model.VolumeID]*row
	turns       []*row // rows with tasks that cannot begin yet, in the order of their turns
	ready       []*row
	control     []*control

	pages     *pageMap
	space     *space // nil during replay, unless a checkpoint has left a valid one
	overlay   *overlay
	journal   *journal
	refs      placeCounts
	dirtyRefs map[place]struct{}
	origins   origins
	families  families
	heirs     chan struct{} // of capacity 1: wakes inheritAll
	// dirtyCounts are the columns with other counts than in the store.
	dirtyCounts map[columnKey]struct{}
	counted     bool // Open counted the used places, because the store had no valid count
	crashed     bool // it was not closed before it was opened

	damaged                  map[damageKey]damage
	dirtyDamage              map[damageKey]struct{}
	checksumErrors, repaired uint64
	scrub                    scrub

	format uint32 // version of the superblock as of the next checkpoint
	splits bool   // versions may lie in two places; both copies of the superblock say so

	merges     map[pageKey]struct{} // pages that wait to be merged
	mergesMost int                  // limit of merges
	unqueued   map[columnKey]uint32 // columns with more such pages, and the first of them
	merging    chan struct{}        // of capacity 1: wakes mergeAll

	wanted bool // a checkpoint is due
	dirty  bool // there is something to checkpoint
	timer  *time.Timer

	opening, opened Opening // the one that the next checkpoint writes, and the one that the last checkpoint wrote

	replaying *replay // while the disk is opened
}

// ID returns the disk's identifier.
func (d *Disk) ID() model.DiskID { return d.super.disk }

// Failed returns a channel that is closed when the disk has failed: a write or sync went wrong, or the map cannot be
// read. After that, the disk refuses all requests.
func (d *Disk) Failed() <-chan struct{} { return d.failed }

// Err returns the error that failed the disk, or nil.
func (d *Disk) Err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// Usage returns the disk's space, damage, scrub progress and map cache.
func (d *Disk) Usage() model.DiskUsage {
	d.mu.Lock()
	defer d.mu.Unlock()
	return model.DiskUsage{
		Disk: d.super.disk, Size: model.Bytes(d.space.pages) * model.PageSize,
		Used:           model.Bytes(int(d.space.pages)-d.space.free) * model.PageSize,
		ChecksumErrors: d.checksumErrors, Repaired: d.repaired, Damaged: len(d.damaged),
		Scrubbed: d.scrub.ended, Scrub: d.scrub.Scrub,
		Map: model.MapCache{
			Memory: model.Bytes(d.pages.bytes), Limit: model.Bytes(d.pages.limit),
			Hits: d.pages.hits, Misses: d.pages.misses,
		},
	}
}

// Stats returns the counters.
func (d *Disk) Stats() Stats {
	c := &d.counters
	return Stats{
		Reads: c.reads.Load(), ReadBytes: c.readBytes.Load(),
		Writes: c.writes.Load(), WriteBytes: c.writeBytes.Load(),
		ReadTime:  time.Duration(c.readNanos.Load()),
		WriteTime: time.Duration(c.writeNanos.Load()),
		Batches:   c.batches.Load(), JournalBytes: c.journalBytes.Load(),
		Checkpoints: c.checkpoints.Load(),
	}
}

// fail makes the disk refuse all requests from now on. If the disk has failed before, it keeps the first error. The
// mutex is held.
func (d *Disk) fail(err error) {
	if d.err != nil {
		return
	}
	if errors.Is(err, unix.ENOSPC) { // happens only with a sparse file
		err = model.Errorf(model.NoSpace, "the file system below the disk is full: %w", err)
	}
	d.err = err
	close(d.failed)
	d.wake()
}

// Fail makes the disk refuse all further requests, as a failed write does. The owner calls it for faults of the device
// that the disk cannot detect itself.
func (d *Disk) Fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail(err)
}

// refusal returns the error with which a failed disk refuses requests, or nil. The mutex is held.
func (d *Disk) refusal() error {
	if d.err == nil {
		return nil
	}
	return model.Errorf(model.Unavailable, "disk %s has failed: %w", d.super.disk, d.err)
}

func (d *Disk) wake() {
	d.work.Broadcast()
	d.chores.Broadcast()
	d.room.Broadcast()
}

// enter begins a call. It returns an error if ctx has ended, or if the disk is closed or has failed. Otherwise the
// caller must call exit at the end.
func (d *Disk) enter(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closing {
		return ErrClosed
	}
	if err := d.refusal(); err != nil {
		return err
	}
	d.users++
	return nil
}

// exit ends a call that enter has begun.
func (d *Disk) exit() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.users--
	if d.closing {
		d.wake()
	}
}

// rowOf returns the row of a volume. The mutex is held.
func (d *Disk) rowOf(vol model.VolumeID) *row {
	r := d.rows[vol]
	if r == nil {
		r = newRow(vol)
		d.rows[vol] = r
	}
	return r
}

// pinLeaf returns a leaf, and loads it if it is not in memory. The leaf stays in memory until it is unpinned.
func (d *Disk) pinLeaf(k leafKey) (*leaf, error) { return d.awaitLeaf(toTheEnd, k) }

func (d *Disk) unpinLeaves(leaves []*leaf) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range leaves {
		l.pins--
	}
}

// changed notes that there is something to checkpoint. The mutex is held.
func (d *Disk) changed() {
	if !d.dirty && d.replaying == nil {
		d.dirty = true
		d.timer = time.AfterFunc(checkpointEvery, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.wantCheckpoint()
		})
	}
	if d.journal.full() || d.pages.full() {
		d.wantCheckpoint()
	}
	if d.overlay.bytes >= roundSize {
		d.chores.Signal()
	}
}

func (d *Disk) wantCheckpoint() {
	if d.dirty && !d.wanted {
		d.wanted = true
		d.chores.Signal()
	}
}

// Close answers all queued ops, makes a checkpoint and closes the disk. If the disk has failed,
// Close returns that error.
func (d *Disk) Close() error {
	d.mu.Lock()
	if d.closing {
		d.mu.Unlock()
		return ErrClosed
	}
	d.closing = true
	close(d.stop)
	d.wake()
	for d.users > 0 {
		d.room.Wait()
	}
	d.wake()
	if d.timer != nil {
		d.timer.Stop()
	}
	d.mu.Unlock()
	d.tasks.Wait()
	err := d.Err()
	err = errors.Join(err, d.store.close(), d.area.Close())
	if d.release != nil {
		err = errors.Join(err, d.release())
	}
	return err
}

// openSuper returns the newest valid copy of the superblock.
func openSuper(area Area) (superblock, error) {
	var best superblock
	var errs []error
	found := false
	for _, off := range superOffsets {
		b := iobuf.Aligned(superSize)
		q := uring.Request{Kind: uring.Read, Off: off, Bufs: [][]byte{b}}
		err := area.Do(&q)
		var s superblock
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF):
			err = model.Errorf(model.NotFound, "there is no Drystone disk here")
		case err != nil:
			err = fmt.Errorf("read superblock: %w", err)
		default:
			s, err = decodeSuperblock(b)
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if !found || s.sequence > best.sequence {
			best, found = s, true
		}
	}
	if !found {
		return best, errors.Join(errs...)
	}
	return best, nil
}

// writeSuper makes both copies of the superblock durable, one after the other, so that one copy is
// valid at any moment.
func writeSuper(area Area, s *superblock) error {
	s.sequence++
	b := iobuf.Aligned(superSize)
	s.encode(b)
	for _, off := range superOffsets {
		q := uring.Request{Kind: uring.Write, Durable: true, Off: off, Bufs: [][]byte{b}}
		if err := area.Do(&q); err != nil {
			return fmt.Errorf("write superblock: %w", err)
		}
	}
	return nil
}
