package server

import (
	"context"
	"sync"
	"time"

	"drystone.example/drystone/backend/model"
)

// A peer is another node. It has at most one link. After a link has ended, the next request makes a new one. If the
// last attempt to connect failed, requests fail until retryAt.
type peer struct {
	client *Client
	node   model.NodeID

	mu      sync.Mutex // never held while something blocks
	room    *sync.Cond // uses mu; signals that calls have ended
	waiting int        // callers that wait for room
	closed  bool
	link    *link // nil: none
	remotes map[model.DiskID]*Remote

	failed  error // why the last attempt to connect failed; nil: it succeeded
	backoff time.Duration
	retryAt time.Time
}

// A Remote is a disk of another node. It has the methods of *disk.Disk that a volume needs, and is safe for concurrent
// use.
type Remote struct {
	peer *peer
	id   model.DiskID

	// Requests under way; peer.mu guards these fields.
	ops, reads account
	// later has the ops that do not fit into the window yet, and turns the order in which the volumes get room.
	// Their holders limit their number (volume.Disk).
	later map[model.VolumeID][]*call
	turns []model.VolumeID
}

// An account counts requests and bytes under way.
type account struct{ n, bytes int }

func (a *account) add(bytes int)  { a.n, a.bytes = a.n+1, a.bytes+bytes }
func (a *account) drop(bytes int) { a.n, a.bytes = a.n-1, a.bytes-bytes }

// fits reports whether one more request is within the limits. If none is under way, a request of any size is.
func (a *account) fits(bytes, most, bytesMost int) bool {
	return a.n == 0 || a.n < most && a.bytes+bytes <= bytesMost
}

func newPeer(c *Client, node model.NodeID) *peer {
	p := &peer{client: c, node: node, remotes: map[model.DiskID]*Remote{}}
	p.room = sync.NewCond(&p.mu)
	return p
}

func (p *peer) remote(id model.DiskID) *Remote {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.remotes[id]
	if r == nil {
		r = &Remote{peer: p, id: id, later: map[model.VolumeID][]*call{}}
		p.remotes[id] = r
	}
	return r
}

func (p *peer) close() {
	p.mu.Lock()
	p.closed = true
	l := p.link
	p.room.Broadcast()
	p.mu.Unlock()
	if l != nil {
		l.end(errClosed)
	}
}

var errClosed = model.Errorf(model.Unavailable, "this node is shutting down")

// mayTake reports whether an op has room in the window; peer.mu is held.
func (r *Remote) mayTake(c *call) bool { return r.ops.fits(c.weight, windowOps, windowBytes) }

// apply queues an op on the link, or keeps it until there is room in the window. It waits for nothing. After an error,
// the caller has to free the call.
func (p *peer) apply(c *call) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.ready(); err != nil {
		return err
	}
	r, vol := c.remote, c.op.Volume
	if len(r.turns) == 0 && r.mayTake(c) {
		p.put(c)
		return nil
	}
	if len(r.later[vol]) == 0 {
		r.turns = append(r.turns, vol)
	}
	r.later[vol] = append(r.later[vol], c)
	return nil
}

// applyLater queues ops that had to wait, while there is room. It takes one op of each volume in turn, so that a volume
// with much to write does not hold up the others. peer.mu is held.
//
// Invariant: ops wait only while others are under way, so an answer or the end of the link always follows.
func (r *Remote) applyLater() {
	for len(r.turns) > 0 {
		vol := r.turns[0]
		list := r.later[vol]
		if !r.mayTake(list[0]) {
			return
		}
		r.peer.put(list[0])
		r.turns = r.turns[1:]
		if len(list) > 1 {
			r.later[vol], r.turns = list[1:], append(r.turns, vol)
		} else {
			delete(r.later, vol)
		}
	}
}

// send waits for room in the window of all requests other than ops, and queues one on the link. After an error, the
// caller has to free the call.
func (p *peer) send(ctx context.Context, c *call) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !c.remote.mayAsk(c) {
		p.awaitRoom(ctx, c)
	}
	if err := p.ready(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return model.Errorf(model.Unavailable, "no room for a request to node %s in time: %w", p.node, ctx.Err())
	}
	p.put(c)
	return nil
}

// mayAsk reports whether a request other than an op has room in the window; peer.mu is held.
func (r *Remote) mayAsk(c *call) bool { return r.reads.fits(c.weight, windowReads, windowReadBytes) }

// put queues a call on the link. The ids are in order on the wire as well, because p.mu is held.
func (p *peer) put(c *call) {
	l := p.link
	c.take()
	l.pending[c.id] = c
	if len(l.pending) == 1 {
		l.begun()
	}
	l.out.put(c) // does not block
}

// awaitRoom waits until the call fits, the context ends or the peer is closed;
// p.mu is held.
func (p *peer) awaitRoom(ctx context.Context, c *call) {
	stop := context.AfterFunc(ctx, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.room.Broadcast()
	})
	defer stop()
	p.waiting++
	for !p.closed && ctx.Err() == nil && !c.remote.mayAsk(c) {
		p.room.Wait()
	}
	p.waiting--
}

// ready makes a link if there is none, or returns why that is not possible now; p.mu is held.
func (p *peer) ready() error {
	switch {
	case p.closed:
		return errClosed
	case p.link != nil:
		return nil
	case p.failed != nil && time.Now().Before(p.retryAt):
		return p.failed
	}
	l := newLink(p)
	if !p.client.start(l.run) {
		return errClosed
	}
	p.link = l
	return nil
}

// lost removes a link that has ended from its peer, and returns the link's unanswered calls and those that waited for
// them. A link that never connected delays the next attempt.
func (p *peer) lost(l *link, stood bool, err error) []*call {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.link = nil
	if stood {
		p.failed, p.backoff = nil, 0
	} else {
		p.backoff = min(max(2*p.backoff, retryFirst), retryMost)
		p.failed, p.retryAt = err, time.Now().Add(p.backoff)
	}
	left := make([]*call, 0, len(l.pending))
	for _, r := range p.remotes {
		for _, list := range r.later {
			left = append(left, list...)
		}
		clear(r.later)
		r.turns = nil
	}
	for _, c := range l.pending {
		l.close(c)
		left = append(left, c)
	}
	p.room.Broadcast()
	return left
}
