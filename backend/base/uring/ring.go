package uring

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/must"
)

// The maximum number of requests that the kernel processes at the same time. Further requests wait in the ring's
// queue.
const (
	depth   = 256 // with io_uring; a power of two
	workers = 8   // with normal system calls
)

// ErrClosed is the error of requests after Close.
var ErrClosed = errors.New("the ring is closed")

// A Ring reads and writes one file. Its methods are safe for concurrent use.
type Ring struct {
	file   *os.File
	fd     int
	kernel *kernelRing // nil: use normal system calls

	underway atomic.Int64 // number of requests that are not complete

	mu     sync.Mutex
	more   sync.Cond // signals that the queue has grown or the ring is closing
	idle   sync.Cond // signals that the last request is complete
	queue  []*Request
	broken error // error of all further requests; nil: the ring works
	closed bool

	tasks sync.WaitGroup
}

// Options has the settings of a Ring.
type Options struct {
	Plain bool // never use io_uring
}

// Open returns a Ring for f. It takes ownership of f, and closes f if it fails.
func Open(f *os.File, o Options) (*Ring, error) {
	r := &Ring{file: f, fd: int(f.Fd())}
	r.more.L, r.idle.L = &r.mu, &r.mu
	if !o.Plain && !submitWaits(r.fd) {
		k, err := newKernelRing(depth)
		switch {
		case err == nil:
			r.kernel = k
		case errors.Is(err, unix.ENOSYS), errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
			// io_uring does not exist or is forbidden by a sandbox, so use normal system calls.
		default:
			return nil, errors.Join(fmt.Errorf("set up io_uring: %w", err), f.Close())
		}
	}
	if r.kernel == nil {
		for range workers {
			r.tasks.Go(r.work)
		}
		return r, nil
	}
	r.tasks.Go(r.submit)
	r.tasks.Go(r.complete)
	return r, nil
}

// submitWaits reports whether submitting a request to a file may take as long as the request. That is so for files of
// FUSE. They have a poll operation that always reports that the file is ready. From that, Linux 6.10 and later conclude
// that a request does not wait. But submit must not wait: it would block the whole process.
func submitWaits(fd int) bool {
	var s unix.Statfs_t
	return unix.Fstatfs(fd, &s) == nil && s.Type == unix.FUSE_SUPER_MAGIC
}

// Native reports whether the Ring uses io_uring.
func (r *Ring) Native() bool { return r.kernel != nil }

// Do carries out a request and waits until it is complete.
func (r *Ring) Do(q *Request) error {
	r.underway.Add(1)
	if q.wait == nil {
		q.wait = make(chan error, 1)
	}
	wait := q.wait
	r.enqueue(q)
	err := <-wait
	q.wait = nil
	return err
}

// Start begins a request and returns immediately. When the request is complete, a goroutine of the Ring calls its
// Done.
func (r *Ring) Start(q *Request) {
	must.That(q.Done != nil, "a request for Start needs a Done function")
	q.wait = nil
	r.underway.Add(1)
	r.enqueue(q)
}

// Close waits for the requests in progress, unlocks the file (flock) and closes it. It unlocks the file explicitly,
// because the kernel, or a process that is just being started, may keep the file open a little longer.
func (r *Ring) Close() error {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return ErrClosed
	}
	r.closed = true
	for r.underway.Load() > 0 {
		r.idle.Wait()
	}
	r.more.Broadcast()
	r.mu.Unlock()
	var err error
	if r.kernel != nil {
		err = r.kernel.event.Close() // wakes complete
	}
	r.tasks.Wait()
	if r.kernel != nil {
		err = errors.Join(err, r.kernel.close())
	}
	return errors.Join(err, r.unlock(), r.file.Close())
}

func (r *Ring) unlock() error {
	if err := unix.Flock(r.fd, unix.LOCK_UN); err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	return nil
}

// ended subtracts n requests from underway.
func (r *Ring) ended(n int64) {
	if r.underway.Add(-n) == 0 {
		r.mu.Lock()
		if r.closed {
			r.idle.Broadcast()
		}
		r.mu.Unlock()
	}
}

// done passes the result of a queued request to its caller.
func (r *Ring) done(q *Request, err error) {
	q.finish(err)
	r.ended(1)
}

func (r *Ring) enqueue(q *Request) {
	q.prepare()
	r.mu.Lock()
	err := r.broken
	if r.closed {
		err = ErrClosed
	}
	if err == nil {
		r.queue = append(r.queue, q)
	}
	r.mu.Unlock()
	if err != nil {
		go r.done(q, err) // Done must not run inside Start
		return
	}
	r.more.Signal()
}

// await waits until requests are queued or the ring is closing. The caller holds r.mu.
func (r *Ring) await() {
	for len(r.queue) == 0 && (!r.closed || r.underway.Load() > 0) {
		r.more.Wait()
	}
}

// gather does the same as take, but first lets other goroutines queue the requests that they are about to make. So
// one system call can submit all of them, and the device is notified once. A single request is not delayed.
func (r *Ring) gather(into []*Request, limit int) []*Request {
	r.mu.Lock()
	r.await()
	r.mu.Unlock()
	if r.underway.Load() > 1 {
		runtime.Gosched()
	}
	return r.take(into, limit)
}

// take waits for queued requests and moves up to limit of them to into. An empty result means that the ring is
// closing.
func (r *Ring) take(into []*Request, limit int) []*Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.await()
	n := min(limit, len(r.queue))
	into = append(into[:0], r.queue[:n]...)
	rest := copy(r.queue, r.queue[n:])
	clear(r.queue[rest:])
	r.queue = r.queue[:rest]
	return into
}

// work carries out queued requests with normal system calls.
func (r *Ring) work() {
	var one []*Request
	for {
		if one = r.take(one, 1); len(one) == 0 {
			return
		}
		r.done(one[0], r.plain(one[0]))
	}
}

// plain carries out a prepared request with normal system calls, in the calling goroutine.
func (r *Ring) plain(q *Request) error {
	if q.Kind == Sync {
		return ignoringEINTR(func() error { return unix.Fdatasync(r.fd) })
	}
	for q.left > 0 {
		n, err := r.transfer(q)
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.EAGAIN):
		case err != nil:
			return err
		case n == 0:
			return io.ErrUnexpectedEOF
		default:
			q.advance(n)
		}
	}
	return nil
}

func ignoringEINTR(f func() error) error {
	for {
		if err := f(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// submit passes queued requests to the kernel.
func (r *Ring) submit() {
	k := r.kernel
	var batch []*Request
	for {
		if batch = r.gather(batch, depth); len(batch) == 0 {
			return
		}
		put := 0
		for i, q := range batch {
			slot, ok := k.tryFree()
			if !ok { // the kernel has all slots: submit the entries so far, then wait for a free slot
				if !r.enter(batch[i-put:i], batch[i:]) {
					batch = nil
					break
				}
				put = 0
				slot = <-k.free
			}
			k.put(slot, r.fd, q)
			put++
		}
		if len(batch) > 0 {
			r.enter(batch[len(batch)-put:], nil)
		}
	}
}

// enter submits the entries of the requests in put. If the kernel refuses them, the ring is broken: these requests,
// those in rest, and all later ones fail.
func (r *Ring) enter(put, rest []*Request) bool {
	taken, err := r.kernel.enter(len(put))
	if err == nil {
		return true
	}
	r.mu.Lock()
	r.broken = fmt.Errorf("submit to io_uring: %w", err)
	late := r.queue
	r.queue = nil
	r.mu.Unlock()
	for _, list := range [][]*Request{put[taken:], rest, late} {
		for _, q := range list {
			r.done(q, r.broken)
		}
	}
	return false
}

// complete waits for completions and calls reap. The poller reports each new completion (edge-triggered), so it is
// not necessary to read from the eventfd.
func (r *Ring) complete() {
	conn, err := r.kernel.event.SyscallConn()
	if err != nil {
		return // the ring is closed
	}
	_ = conn.Read(func(uintptr) bool { // returns when the eventfd is closed
		r.reap()
		return false
	})
}

// reap processes all present completions.
func (r *Ring) reap() {
	for {
		q, res, ok := r.kernel.reap()
		if !ok {
			return
		}
		r.finished(q, res)
	}
}

// finished handles the kernel's result of a request.
//
// This program never cancels requests, but the kernel may. Some requests, including every Sync, need a separate
// kernel thread. If the kernel cannot create this thread, it cancels the request. Before Linux 6.14, any signal to
// this process at that moment has this effect (fixed by "io-wq: backoff when retrying worker creation"), and Go's
// runtime often sends signals to itself. So a cancelled request was not begun or not finished. It is repeated with
// normal system calls, which do not need such a thread. Repeating a transfer is safe, because it has a fixed offset.
func (r *Ring) finished(q *Request, res int32) {
	switch {
	case res == -int32(unix.EINTR) || res == -int32(unix.EAGAIN):
		r.again(q)
	case res == -int32(unix.ECANCELED):
		r.tasks.Go(func() { r.done(q, r.plain(q)) })
	case res < 0:
		r.done(q, unix.Errno(-res))
	case q.Kind == Sync:
		r.done(q, nil)
	case res == 0 && q.left > 0:
		r.done(q, io.ErrUnexpectedEOF)
	case q.advance(int(res)):
		r.done(q, nil)
	default:
		r.again(q)
	}
}

// again queues the rest of a request.
func (r *Ring) again(q *Request) {
	r.mu.Lock()
	err := r.broken
	if err == nil {
		r.queue = append(r.queue, q)
	}
	r.mu.Unlock()
	if err != nil {
		r.done(q, err)
		return
	}
	r.more.Signal()
}
