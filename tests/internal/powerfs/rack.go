// Package powerfs is a file system that loses unsynced data when its power is cut, for tests with real
// processes. It is mounted by FUSE (root, no fusermount). Unsynced data is in memory, and durable data in
// files of a folder.
//
// Only strict POSIX guarantees count as durable: the bytes of a write with RWF_DSYNC or O_DSYNC, with the
// size they need; the bytes and size of a file after its fsync or fdatasync; and the names in a directory
// after its fsync. A synced file in an unsynced directory has no name. Of the other data a cut keeps all,
// none, or a random part. The parts are: each 512 bytes, so that writes are torn; the sizes of files; and
// the first changes of the names in a directory, because file systems may delay such changes but keep
// their order. Owners and permissions are always kept.
//
// A cut affects all drives of a rack at one instant. From then on no data becomes durable and no call
// returns. Writes that arrive until the processes are dead may survive in part, as on a disk that was
// writing when its power failed.
//
// The device below a drive can also have a fault (Break): it answers late, never, or with errors.
package powerfs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/must"
)

// Keep is the average percentage of unsynced data that survives.
type Keep int

// The extremes.
const (
	Nothing    Keep = 0
	Everything Keep = 100
)

// A Lie is a kind of sync that drives confirm without making the data durable.
type Lie uint32

// The lies; they may be added.
const (
	LieOfWrites Lie = 1 << iota // RWF_DSYNC and O_DSYNC
	LieOfFiles                  // fsync and fdatasync of files
	LieOfNames                  // fsync of directories
)

// A Rack is a set of drives with one power supply. One goroutine calls Cut, Off and On, in this order.
type Rack struct {
	dir    string
	rng    *rand.Rand
	life   *life
	drives []*drive
}

// A drive is a mounted tree.
type drive struct {
	at     string
	tree   *tree
	device *device
	server *fuse.Server
}

// New makes a rack. It keeps durable data in dir, which must not be used for anything else.
func New(dir string, seed uint64) *Rack {
	rng := rand.New(rand.NewPCG(seed, 0x706f776572)) //nolint:gosec // a seed must give the same again
	return &Rack{dir: dir, rng: rng, life: newLife()}
}

// Mount adds an empty drive to the rack and mounts it at a directory.
func (r *Rack) Mount(at string) error {
	back := filepath.Join(r.dir, fmt.Sprintf("drive%d", len(r.drives)+1))
	if err := os.MkdirAll(back, 0o700); err != nil {
		return fmt.Errorf("make drive: %w", err)
	}
	d := &drive{at: at, tree: newTree(back, r.life), device: newDevice()}
	if err := d.mount(); err != nil {
		return err
	}
	r.drives = append(r.drives, d)
	return nil
}

// Lie makes all drives lie from now on, until the next On.
func (r *Rack) Lie(l Lie) { r.life.lie.Store(uint32(l)) }

// Break gives the device below the drive at a directory faults, in place of those that it has. Without faults, it
// repairs the device.
func (r *Rack) Break(at string, f ...Fault) {
	i := slices.IndexFunc(r.drives, func(d *drive) bool { return d.at == at })
	must.That(i >= 0, "there is no drive at %s", at)
	r.drives[i].device.set(f)
}

// Cut cuts the power. The caller then kills every process that uses a drive. They can end only after Off.
func (r *Rack) Cut() {
	r.life.mu.Lock()
	defer r.life.mu.Unlock()
	r.life.cut = true
}

// Off ends the calls that have waited since the cut, with EIO, so that killed processes can end.
func (r *Rack) Off() { close(r.life.off) }

// On decides which data has survived and mounts the drives again. No process may use them any more.
func (r *Rack) On(k Keep) error {
	r.life = newLife()
	for _, d := range r.drives {
		if err := d.unmount(); err != nil {
			return err
		}
		tree, err := d.tree.survive(r.life, r.rng, k)
		if err != nil {
			return fmt.Errorf("restore %s: %w", d.at, err)
		}
		d.tree = tree
		if err := d.mount(); err != nil {
			return err
		}
	}
	return nil
}

// Close repairs the devices and unmounts the drives. The folder's files are then useless.
func (r *Rack) Close() error {
	var errs []error
	for _, d := range r.drives {
		d.device.set(nil)
		errs = append(errs, d.unmount(), d.tree.close())
	}
	r.drives = nil
	return errors.Join(errs...)
}

// The largest request, and the limit of the kernel's own concurrent requests.
const (
	requestMax    = 1 << 20
	backgroundMax = 64
)

func (d *drive) mount() (err error) {
	d.server, err = fuse.NewServer(&calls{fuse.NewDefaultRawFileSystem(), d.tree, d.device}, d.at,
		&fuse.MountOptions{
			DirectMountStrict: true, FsName: "powerfs", Name: "powerfs", MaxWrite: requestMax,
			MaxBackground: backgroundMax, DisableXAttrs: true, DisableReadDirPlus: true, DisableSplice: true,
		})
	if err != nil {
		return fmt.Errorf("mount %s: %w", d.at, err)
	}
	go d.server.Serve() // ends after the last unmount
	if err := d.server.WaitMount(); err != nil {
		return errors.Join(fmt.Errorf("mount %s: %w", d.at, err), d.unmount())
	}
	return nil
}

// unmount removes the drive's mount. All files on it are closed, or their processes are about to end.
// Simulated machines of other tests may have inherited a copy of the mount. The drive's server ends with
// the last copy, so unmount does not wait for it.
func (d *drive) unmount() error {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		err := unix.Unmount(d.at, 0)
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EBUSY) || time.Since(began) > unmountWait {
			// If the mount stayed, each program that reads its files could hang, even ps.
			forced := unix.Unmount(d.at, unix.MNT_FORCE|unix.MNT_DETACH)
			return errors.Join(fmt.Errorf("unmount %s: %w", d.at, err), forced)
		}
	}
}

// unmountWait is the time limit for killed processes to end.
const unmountWait = 30 * time.Second

// A life is the time between power on and power off.
type life struct {
	lie atomic.Uint32
	off chan struct{} // closed when all pending calls may return

	mu  sync.RWMutex // held for reading while something becomes durable
	cut bool
}

func newLife() *life { return &life{off: make(chan struct{})} }

// answer makes data durable, unless durable is nil, and lets a call return. After a cut it does neither.
func (l *life) answer(durable func() fuse.Status) fuse.Status {
	l.mu.RLock()
	if !l.cut {
		defer l.mu.RUnlock()
		if durable != nil {
			return durable()
		}
		return fuse.OK
	}
	l.mu.RUnlock()
	<-l.off
	return fuse.EIO
}

// sync is answer for operations that a drive may lie about.
func (l *life) sync(about Lie, durable func() fuse.Status) fuse.Status {
	if Lie(l.lie.Load())&about != 0 {
		durable = nil
	}
	return l.answer(durable)
}
