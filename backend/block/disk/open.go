package disk

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/bits"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/atomicfile"
	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/model"
)

// FormatOptions describe a new disk.
type FormatOptions struct {
	Cluster model.ClusterID
	Disk    model.DiskID // zero: a random one
	Size    model.Bytes  // of the new file; zero: path exists and keeps its size
	Journal model.Bytes  // of the journal; zero: a 64th of the disk, 64 MiB to 1 GiB

	// Sparse makes a new file that takes space from the file system only as it is written. If the file system is full
	// at that time, the write fails, and the disk with it. Without Sparse, all space of the file is reserved at once.
	Sparse bool

	Map string // directory of the map, made anew; empty: path+".map"
}

// mapSuffix is appended to the disk's path to name the map's directory.
const mapSuffix = ".map"

// Format makes the file or block device at path a disk, and creates the disk's map in path+".map" or o.Map. It refuses
// a path that is a disk already. If it fails, it removes a file that it created. After an interrupted Format there is
// no disk at path, and path can be formatted again.
func Format(ctx context.Context, path string, o FormatOptions) (model.DiskID, error) {
	f, made, err := openToFormat(ctx, path, o.Size > 0)
	if err != nil {
		return 0, err
	}
	id, err := formatFile(ctx, f, path, o)
	if err != nil && made {
		err = errors.Join(err, os.Remove(path), os.RemoveAll(cmp.Or(o.Map, path+mapSuffix)))
	}
	if err != nil {
		return 0, err
	}
	return id, atomicfile.SyncDir(filepath.Dir(path))
}

// openToFormat opens an existing path, or creates a file that must not exist yet.
func openToFormat(ctx context.Context, path string, create bool) (f *os.File, made bool, err error) {
	if !create {
		f, err = openFile(ctx, path, 0)
		return f, false, err
	}
	f, err = openFile(ctx, path, os.O_CREATE|os.O_EXCL)
	if errors.Is(err, fs.ErrExist) {
		err = model.Errorf(model.Conflict, "%s exists already; give the path of a file that does not exist yet", path)
	}
	return f, err == nil, err
}

// formatFile formats an open file and closes it.
func formatFile(ctx context.Context, f *os.File, path string, o FormatOptions) (model.DiskID, error) {
	if o.Size > 0 {
		if err := grow(f, o.Size, o.Sparse); err != nil {
			return 0, errors.Join(err, f.Close())
		}
	}
	m, err := fileMedium(f, cmp.Or(o.Map, path+mapSuffix))
	if err != nil {
		return 0, errors.Join(err, f.Close())
	}
	id, err := FormatMedium(ctx, m, o)
	if err != nil {
		return 0, errors.Join(err, m.Area.Close())
	}
	if err := m.Area.Close(); err != nil {
		return 0, fmt.Errorf("close: %w", err)
	}
	return id, nil
}

// grow makes a file at least as large as size. It checks the file system's free space first, because a reservation that
// fails half way would first take all free space from others.
func grow(f *os.File, size model.Bytes, sparse bool) error {
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("read the size of the disk: %w", err)
	}
	if !info.Mode().IsRegular() || model.Bytes(info.Size()) >= size {
		return nil
	}
	if sparse {
		err = f.Truncate(int64(size))
	} else if err = roomFor(f, size-model.Bytes(info.Size())); err == nil {
		err = unix.Fallocate(int(f.Fd()), 0, 0, int64(size))
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.ENOSPC):
		return model.Errorf(model.NoSpace, "the file system has no room for a disk of %d bytes: %w", size, err)
	case errors.Is(err, unix.EFBIG):
		return model.Errorf(model.Invalid, "the file system does not support files of %d bytes: %w", size, err)
	default:
		return fmt.Errorf("reserve space for the disk: %w", err)
	}
}

// roomFor returns ENOSPC if the file system has less than size free.
func roomFor(f *os.File, size model.Bytes) error {
	var s unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &s); err != nil {
		return fmt.Errorf("read the free space of the file system: %w", err)
	}
	if uint64(size) > s.Bavail*uint64(s.Bsize) {
		return unix.ENOSPC
	}
	return nil
}

// Open opens the disk at path, replays its journal and checks that it belongs to the cluster. Only one process can have
// a disk open.
func Open(ctx context.Context, path string, o Options) (*Disk, error) {
	f, err := openFile(ctx, path, 0)
	if err != nil {
		return nil, err
	}
	m, err := fileMedium(f, cmp.Or(o.Map, path+mapSuffix))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return OpenMedium(ctx, m, o)
}

// inUseWait limits how long openFile waits for a disk in use. The kernel keeps the files of a killed process open
// until it has ended the process's requests. The next daemon must not fail because it started sooner.
const inUseWait = 5 * time.Second

// openFile opens and locks a file. If another program uses the file, it waits a while.
func openFile(ctx context.Context, path string, flags int) (*os.File, error) {
	ctx, cancel := context.WithTimeout(ctx, inUseWait)
	defer cancel()
	for {
		f, err := tryOpenFile(path, flags)
		if !errors.Is(err, ErrInUse) {
			return f, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// ErrInUse says that another program has the disk open.
var ErrInUse = model.Errorf(model.Conflict, "the disk is in use")

// tryOpenFile opens and locks a file, or returns ErrInUse. It bypasses the kernel's cache, so that the disk gets the
// device's own answer to each write. It asks for exclusive access to a block device. The kernel grants that to one user
// at a time: a mount, a RAID or a program.
func tryOpenFile(path string, flags int) (*os.File, error) {
	if info, err := os.Stat(path); err == nil && info.Mode()&(fs.ModeDevice|fs.ModeCharDevice) == fs.ModeDevice {
		flags |= os.O_EXCL
	}
	f, err := os.OpenFile(path, flags|os.O_RDWR|unix.O_DIRECT, 0o600) //nolint:gosec // the operator names it
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, model.Errorf(model.NotFound, "there is no disk here: %w", err)
	case errors.Is(err, unix.EBUSY):
		return nil, ErrInUse
	case err != nil:
		return nil, fmt.Errorf("open disk: %w", err)
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrInUse
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// fileMedium returns the medium of a disk in a file or on a block device.
func fileMedium(f *os.File, dir string) (Medium, error) {
	have, err := f.Seek(0, 2) // also returns the size of a block device
	if err != nil {
		return Medium{}, fmt.Errorf("read the size of the disk: %w", err)
	}
	area, err := uring.Open(f, uring.Options{})
	if err != nil {
		return Medium{}, err
	}
	return Medium{Area: area, Size: model.Bytes(have), FS: vfs.Default, Dir: dir}, nil
}

// FormatMedium formats a medium that the caller has opened, and leaves it open.
func FormatMedium(ctx context.Context, m Medium, o FormatOptions) (model.DiskID, error) {
	if o.Cluster == 0 {
		return 0, model.Errorf(model.Invalid, "a new disk needs the identifier of its cluster")
	}
	switch _, err := openSuper(m.Area); {
	case err == nil:
		return 0, model.Errorf(model.Conflict, "there is already a Drystone disk here")
	case model.CodeOf(err) == model.Corrupt:
		return 0, model.Errorf(model.Conflict, "there is a damaged disk here: %w", err)
	case model.CodeOf(err) != model.NotFound:
		return 0, err
	}
	s, err := geometry(m.Size, o.Journal)
	if err != nil {
		return 0, err
	}
	s.cluster, s.disk, s.salt = o.Cluster, o.Disk, uint64(model.NewID[model.DiskID]())
	if s.disk == 0 {
		s.disk = model.NewID[model.DiskID]()
	}
	s.tail = position{lsn: 1}

	if err := m.FS.RemoveAll(m.Dir); err != nil {
		return 0, fmt.Errorf("remove an old page map: %w", err)
	}
	if err := formatMap(m, &s); err != nil {
		return 0, err
	}
	// Zeros fill the journal, so that every later write to it is an overwrite.
	zeros := iobuf.Aligned(1 << 20)
	for off := int64(0); off < int64(s.journal); off += int64(len(zeros)) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		q := uring.Request{Kind: uring.Write, Off: int64(journalStart) + off, Bufs: [][]byte{zeros}}
		if err := m.Area.Do(&q); err != nil {
			return 0, fmt.Errorf("write journal: %w", err)
		}
	}
	if err := m.Area.Do(&uring.Request{Kind: uring.Sync}); err != nil {
		return 0, fmt.Errorf("sync journal: %w", err)
	}
	return s.disk, writeSuper(m.Area, &s)
}

func formatMap(m Medium, s *superblock) error {
	stop := make(chan struct{})
	failed := make(chan struct{})
	var once sync.Once
	var why error
	st, err := openStore(m.FS, m.Dir, storeEvents{
		failed: func(err error) {
			once.Do(func() {
				why = err
				close(failed)
			})
		},
		stopped: stop, log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	err = st.db.Set(metaIdentity, identityValue(s), pebble.NoSync)
	if err == nil {
		at := appendPair([]byte{valueVersion}, s.tail.lsn, uint64(s.tail.offset))
		err = st.db.Set(metaPosition, at, pebble.NoSync)
	}
	if err == nil { // a chunk that is not stored has no places in use
		err = st.db.Set(metaSpace, appendPair([]byte{valueVersion}, s.tail.lsn, 0), pebble.NoSync)
	}
	if err == nil {
		err = st.flush(failed)
	}
	close(stop)
	if err := errors.Join(err, st.close()); err != nil {
		return fmt.Errorf("create the page map: %w", err)
	}
	select {
	case <-failed:
		return fmt.Errorf("create the page map: %w", why)
	default:
		return nil
	}
}

// OpenMedium opens the disk on a medium that the caller has opened. It takes over the medium: Close closes it, and so
// does OpenMedium itself if it fails.
func OpenMedium(ctx context.Context, m Medium, o Options) (*Disk, error) {
	d, err := newDisk(m, o)
	if err != nil {
		return nil, errors.Join(err, m.Area.Close())
	}
	err = d.recover(ctx)
	if failed := d.Err(); failed != nil {
		err = failed // the cause; err only says that the map failed
	}
	if err != nil {
		close(d.stop)
		return nil, errors.Join(err, d.store.close(), m.Area.Close())
	}
	d.tasks.Go(d.commit)
	d.tasks.Go(d.runWriteback)
	d.tasks.Go(d.inheritAll)
	d.tasks.Go(d.mergeAll)
	return d, nil
}

// newDisk makes a Disk from the superblock and opens its map. It does not read the journal.
func newDisk(m Medium, o Options) (*Disk, error) {
	s, err := openSuper(m.Area)
	if err != nil {
		return nil, err
	}
	if s.cluster != o.Cluster {
		return nil, model.Errorf(model.Conflict, "the disk belongs to cluster %s, not %s",
			s.cluster, o.Cluster)
	}
	if s.size > m.Size {
		return nil, model.Errorf(model.Corrupt,
			"the disk was formatted with %d bytes, but has only %d bytes now", s.size, m.Size)
	}
	if o.MapMemory == 0 {
		o.MapMemory = DefaultMapMemory
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	d := &Disk{
		super: s, area: m.Area, log: o.Logger, pagesStart: s.pagesStart(), release: o.Release,
		opening: s.opening, opened: s.opening,
		loaders: make(chan struct{}, loadersMax),
		lists:   make(chan struct{}, listsMost),
		failed:  make(chan struct{}), stop: make(chan struct{}),
		rows:  make(map[model.VolumeID]*row),
		pages: newPageMap(int(o.MapMemory)), overlay: newOverlay(), journal: newJournal(&s),
		refs: newPlaceCounts(), dirtyRefs: make(map[place]struct{}),
		origins: newOrigins(), heirs: make(chan struct{}, 1),
		damaged: make(map[damageKey]damage), dirtyDamage: make(map[damageKey]struct{}),
		dirtyCounts: make(map[columnKey]struct{}),
		format:      s.version, // the other copy may have a lower one, so the next checkpoint sets splits
		merges:      make(map[pageKey]struct{}), mergesMost: mergesMost, unqueued: make(map[columnKey]uint32),
		merging: make(chan struct{}, 1),
	}
	d.work.L, d.chores.L, d.room.L = &d.mu, &d.mu, &d.mu
	if _, err := m.FS.Stat(m.Dir); err != nil {
		return nil, model.Errorf(model.Corrupt, "the disk's page map is missing: %w", err)
	}
	d.store, err = openStore(m.FS, m.Dir, storeEvents{
		failed: func(err error) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.fail(fmt.Errorf("page map: %w", err))
		},
		stopped: d.stop, log: o.Logger,
	})
	return d, err
}

// recover replays the journal, so that the map in memory includes all of its batches.
func (d *Disk) recover(ctx context.Context) error {
	from, err := d.loadMeta()
	if err != nil {
		return err
	}
	if err := errors.Join(d.loadRows(), d.loadDamage()); err != nil {
		return err
	}
	if err := d.loadOrigins(); err != nil {
		return err
	}
	loaded, err := d.loadSpace(from)
	if err != nil {
		return err
	}
	release, err := d.fetchLeaves(ctx, from)
	if err != nil {
		return err
	}
	d.replaying = newReplay()
	seen := 0
	var failed error
	err = d.journal.replay(d.area, func(p position, records []record, payload int64) {
		if p.lsn < from.lsn || failed != nil {
			return
		}
		seen++
		if failed = ctx.Err(); failed == nil {
			failed = d.replayBatch(records, payload)
		}
	})
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	if d.journal.head.lsn < from.lsn {
		return model.Errorf(model.Corrupt,
			"the journal ends at batch %d, but the page map already has batch %d", d.journal.head.lsn, from.lsn-1)
	}
	if err := d.finishReplay(); err != nil {
		return err
	}
	d.replaying = nil
	closed, err := d.takeClosed()
	if err != nil {
		return err
	}
	d.crashed = !closed
	release()
	if !loaded {
		if err := d.rebuildSpace(); err != nil {
			return err
		}
		d.counted = true
	}
	if !loaded || seen > 0 || d.super.tail != d.journal.head {
		d.dirty = true
		return d.checkpoint()
	}
	return nil
}

// loadMeta checks that the map belongs to the disk, and returns the position of the first batch
// that is not in the map.
func (d *Disk) loadMeta() (position, error) {
	id, err := d.store.get(metaIdentity)
	if err != nil {
		return position{}, err
	}
	if string(id) != string(identityValue(&d.super)) {
		return position{}, model.Errorf(model.Corrupt, "the page map belongs to another disk")
	}
	at, err := d.store.get(metaPosition)
	if err != nil {
		return position{}, err
	}
	lsn, offset, ok := parsePair(at)
	if !ok || lsn < d.super.tail.lsn {
		return position{}, model.Errorf(model.Corrupt,
			"the page map is older than the journal: it is not the one that was used last")
	}
	counts, err := d.store.get(metaCounters)
	if err != nil {
		return position{}, err
	}
	if counts != nil {
		if d.checksumErrors, d.repaired, ok = parsePair(counts); !ok {
			return position{}, errBadMap
		}
	}
	scrubbed, err := d.store.get(metaScrub)
	if err != nil {
		return position{}, err
	}
	if scrubbed != nil {
		if d.scrub, err = parseScrub(scrubbed); err != nil {
			return position{}, err
		}
	}
	return position{lsn: lsn, offset: int64(offset)}, nil
}

func (d *Disk) loadRows() error {
	err := d.store.table(tableRows, func(key, value []byte) (bool, error) {
		st, made, err := parseRow(value)
		if err != nil || len(key) != 9 {
			return false, errBadMap
		}
		r := d.rowOf(model.VolumeID(binary.BigEndian.Uint64(key[1:])))
		r.state, r.known = st, true
		r.uncertain.load(made)
		return true, nil
	})
	if err != nil {
		return err
	}
	return d.store.table(tableRefs, func(key, value []byte) (bool, error) {
		if len(key) != 5 || len(value) != 5 || value[0] != valueVersion {
			return false, errBadMap
		}
		d.refs.set(place(binary.BigEndian.Uint32(key[1:])), binary.LittleEndian.Uint32(value[1:]))
		return true, nil
	})
}

// rebuildSpace finds the used places by reading the whole map. It is called if the last checkpoint left no valid space
// map. It also detects a map that contradicts itself.
//
// Invariant: a place is counted with exactly as many versions as name it. With a lower count, the
// place would be freed and given to another page while a version still names it. With a higher
// count, it would never be free again, and never be written in place.
func (d *Disk) rebuildSpace() error {
	s := newSpace(d.super.pages)
	next := newPlaceCounts() // of each shared place, the number of the next version that names it
	count := func(k pageKey, v *version) error {
		d.rowOf(k.vol).count(k.column, 1, v.occupies())
		for _, p := range v.places() {
			switch n := next.of(p); {
			case p == noPlace:
			case n > 0 && n <= d.refs.of(p):
				next.set(p, n+1)
			case !s.set(p):
				return model.Errorf(model.Corrupt, "two versions claim place %d", p)
			case d.refs.of(p) > 1:
				next.set(p, 2)
			}
		}
		return nil
	}
	for _, r := range d.rows {
		clear(r.columns)
	}
	err := d.store.table(tablePages, func(key, value []byte) (bool, error) {
		k, e, ok := parsePageKey(key)
		if !ok {
			return false, errBadMap
		}
		lk, i := leafOf(k)
		if l := d.pages.leaves[lk]; l != nil && (l.dirty|l.flushing)&(1<<i) != 0 {
			return true, nil // memory has newer versions
		}
		v, err := parseVersion(value, e)
		if err != nil {
			return false, err
		}
		return true, count(k, &v)
	})
	if err != nil {
		return err
	}
	for _, l := range d.pages.clock {
		for left := l.dirty | l.flushing; left != 0; left &= left - 1 {
			i := bits.TrailingZeros16(left)
			for v := range l.pages[i] {
				if err := count(l.key.page(i), &l.pages[i][v]); err != nil {
					return err
				}
			}
		}
	}
	for p, n := range d.refs.all() {
		if lie := max(next.of(p), 1) - 1; lie != n {
			return model.Errorf(model.Corrupt, "place %d is counted with %d versions, but %d versions lie there",
				p, n, lie)
		}
	}
	d.space = s
	return nil
}
