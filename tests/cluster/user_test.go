package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	userWorkers = 8
	userUnits   = 32 // of 1 MiB: one in each column of a volume
	userPause   = 40 * time.Millisecond
	unitBlocks  = 1 << 20 / block
)

// A user stands for a guest: it writes and reads a volume all the time, checks everything that it reads, and
// measures how long its requests take. A user can be stopped and started again.
type user struct {
	t      *testing.T
	volume string
	node   string
	ledger *ledger

	export  *export
	conn    *client
	stop    chan struct{}
	work    sync.WaitGroup
	closed  atomic.Bool            // the connection: errors mean nothing any more
	said    atomic.Bool            // that a request has failed
	flushes [userUnits]atomic.Bool // units that a flush is writing

	mu      sync.Mutex // guards the fields below
	waiting map[int]time.Time
	last    int // number of a request
	long    []wait
}

// A wait is a request that took long.
type wait struct{ from, to time.Time }

func (w wait) took() time.Duration { return w.to.Sub(w.from) }

// longEnough is the shortest wait that a user remembers.
const longEnough = 100 * time.Millisecond

func newUser(t *testing.T, volume, node string) *user {
	t.Helper()
	return &user{
		t: t, volume: volume, node: node, ledger: newLedger(2 * userUnits * unitBlocks), waiting: map[int]time.Time{},
	}
}

// start serves the volume from the user's node and begins to use it.
func (u *user) start(c *cluster) {
	u.t.Helper()
	u.export = c.export(u.volume, u.node)
	conn, err := dial(u.export.socket())
	if err != nil {
		u.t.Fatal(err)
	}
	u.conn, u.stop = conn, make(chan struct{})
	u.closed.Store(false)
	u.said.Store(false)
	u.t.Cleanup(u.quit)
	for w := range userWorkers {
		u.work.Go(func() { u.use(w) })
	}
}

// end lets all requests end, and stops to serve the volume.
func (u *user) end() {
	close(u.stop)
	ended := make(chan struct{})
	go func() { u.work.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-time.After(stallMax):
		u.t.Errorf("%s: some requests did not end within %v", u, stallMax)
	}
	u.quit()
	u.export.stop()
}

// quit closes the connection.
func (u *user) quit() {
	if !u.closed.Swap(true) {
		u.conn.close()
		u.work.Wait()
	}
}

// failed reports an error of a request.
func (u *user) failed(err error) {
	if !u.closed.Load() && !u.said.Swap(true) {
		u.t.Errorf("%s: %v", u, err)
	}
}

func (u *user) String() string { return u.volume + " on " + u.node }

// use writes some blocks and reads others. The first userUnits units are divided among the workers. The others are
// written by flush, and all workers read them.
func (u *user) use(worker int) {
	rng := rand.New(rand.NewPCG(uint64(worker), uint64(time.Now().UnixNano())))
	for {
		select {
		case <-u.stop:
			return
		case <-time.After(userPause):
		}
		unit := rng.IntN(userUnits/userWorkers)*userWorkers + worker
		n := 1 + rng.IntN(4)
		at := unit*unitBlocks + rng.IntN(unitBlocks-n)
		do := u.write
		switch rng.IntN(4) {
		case 0:
			do = u.read
		case 1:
			do, at = u.read, at+userUnits*unitBlocks
		}
		if err := do(at, n); err != nil {
			u.failed(err)
			return
		}
	}
}

// flush writes many MiB at the same moment, like a guest that flushes its cache. It leaves out the blocks
// that the last flush is still writing.
func (u *user) flush() {
	for unit := range userUnits {
		if u.flushes[unit].Swap(true) {
			continue
		}
		u.work.Go(func() {
			defer u.flushes[unit].Store(false)
			if err := u.write((userUnits+unit)*unitBlocks, unitBlocks); err != nil {
				u.failed(err)
			}
		})
	}
}

// isFlushing reports whether some of the last flush is not written yet.
func (u *user) isFlushing() bool {
	for unit := range u.flushes {
		if u.flushes[unit].Load() {
			return true
		}
	}
	return false
}

// write writes blocks anew. Nobody else writes them.
func (u *user) write(at, n int) error {
	p := make([]byte, n*block)
	u.ledger.mu.Lock()
	for i := range n {
		u.ledger.sent[at+i]++
		fill(p[i*block:(i+1)*block], at+i, u.ledger.sent[at+i])
	}
	u.ledger.mu.Unlock()
	if err := u.timed(func() error { return u.conn.writeAt(p, int64(at)*block) }); err != nil {
		return fmt.Errorf("write %d blocks at %d: %w", n, at, err)
	}
	u.ledger.mu.Lock()
	copy(u.ledger.acked[at:at+n], u.ledger.sent[at:at+n])
	u.ledger.mu.Unlock()
	return nil
}

// read reads blocks and fails unless each has its last write, or one that is under way.
func (u *user) read(at, n int) error {
	p := make([]byte, n*block)
	u.ledger.mu.Lock()
	least := slices.Clone(u.ledger.acked[at : at+n])
	u.ledger.mu.Unlock()
	if err := u.timed(func() error { return u.conn.readAt(p, int64(at)*block) }); err != nil {
		return fmt.Errorf("read %d blocks at %d: %w", n, at, err)
	}
	u.ledger.mu.Lock()
	defer u.ledger.mu.Unlock()
	for i := range n {
		got, err := number(p[i*block:(i+1)*block], at+i)
		if err != nil {
			return err
		}
		if most := u.ledger.sent[at+i]; got < least[i] || got > most {
			return fmt.Errorf("block %d holds write %d; %d was acknowledged, %d sent", at+i, got, least[i], most)
		}
	}
	return nil
}

// timed measures a request.
func (u *user) timed(do func() error) error {
	began := time.Now()
	u.mu.Lock()
	u.last++
	id := u.last
	u.waiting[id] = began
	u.mu.Unlock()
	err := do()
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.waiting, id)
	if now := time.Now(); now.Sub(began) >= longEnough {
		u.long = append(u.long, wait{began, now})
	}
	return err
}

// longest returns the request that took longest, of those that waited at some time since then. A request that still
// waits counts as if it ended now.
func (u *user) longest(since time.Time) (most wait) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	for _, w := range u.long {
		if w.to.After(since) && w.took() > most.took() {
			most = w
		}
	}
	for _, from := range u.waiting {
		if w := (wait{from, now}); w.took() > most.took() {
			most = w
		}
	}
	return most
}
