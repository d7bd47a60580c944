package powerfs

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Requests are kinds of requests to the device below a drive. Data in the kernel's cache needs none. A write
// without O_DIRECT or O_DSYNC needs none either, but the sync after it does.
type Requests uint8

// The kinds; they may be added.
const (
	Reads Requests = 1 << iota
	Writes
	Syncs
	All = Reads | Writes | Syncs
)

// Never is a delay that lasts as long as the fault.
const Never time.Duration = math.MaxInt64

// A Fault is how a device treats some kinds of requests that arrive, or still wait, while it has the fault.
type Fault struct {
	Of    Requests
	Delay time.Duration // so much later the device begins with a request
	Fails bool          // then it reports an I/O error, and has done nothing
}

// A device gets the requests of a drive.
type device struct {
	mu     sync.Mutex // guards both
	faults []Fault
	over   chan struct{} // closed when the faults end
}

func newDevice() *device { return &device{over: make(chan struct{})} }

func (d *device) set(f []Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.over)
	d.faults, d.over = f, make(chan struct{})
}

// faultOf returns the fault for a kind of requests, and when it ends. The zero Fault is none.
func (d *device) faultOf(kind Requests) (f Fault, over <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.IndexFunc(d.faults, func(f Fault) bool { return f.Of&kind != 0 }); i >= 0 {
		f = d.faults[i]
	}
	return f, d.over
}

// admit returns when the device begins with a request, or with the error of a request that fails. When the
// faults end, waiting requests are subject to the next ones. A killed process does not wait, and neither does anyone once
// the power is off.
func (d *device) admit(kind Requests, l *life, cancel <-chan struct{}) fuse.Status {
	for began := time.Now(); ; {
		f, over := d.faultOf(kind)
		if left := f.Delay - time.Since(began); left > 0 {
			late := time.NewTimer(left)
			select {
			case <-late.C:
			case <-over:
				late.Stop()
				continue
			case <-l.off:
				late.Stop()
				return fuse.EIO
			case <-cancel:
				late.Stop()
				return fuse.Status(unix.EINTR)
			}
		}
		if f.Fails {
			return fuse.EIO
		}
		return fuse.OK
	}
}
