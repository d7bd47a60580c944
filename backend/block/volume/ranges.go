package volume

import (
	"context"
	"slices"
	"sync"

	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/model"
)

// maxHeld bounds the requests in flight on one volume; further ones wait. Reads and writes are counted
// apart, because writes may wait long for room on a disk.
const maxHeld = 1024

var (
	errClosed = model.Errorf(model.Unavailable, "the volume is closed on this node")
	// errLent refuses an inner span that overlaps the lock of a write waiting for room.
	errLent = model.Errorf(model.Unavailable, "a write to this part of the volume waits for room on a disk")
)

// A spanUse is the purpose of a lock. Guest requests are fair: none overtakes a waiting span that it conflicts with.
// The holder's own work has few workers, and each locks one page. So its spans do not count against maxHeld. They
// overtake waiting guest requests, because these may wait for a lent span.
//
// Invariant: the holder's own work begins no new page while a cut waits, except for fills, which do not hold a cut up.
// Otherwise a cut would wait until all pages are done, and all writes would wait behind the cut. A cut that waits for a
// lent span gives up soon, so the work that frees room for that span goes on.
type spanUse uint8

const (
	ofGuest spanUse = iota
	inner           // never waits for a lent span (errLent): it may have to free the room that span needs
	filling         // runs beside reads, lent spans, and writes that are complete in its column: a fill changes no active member
)

// A span is a range of a volume that is locked or waits for its lock. Shared spans may overlap. A goroutine
// that holds a span never asks for a second one.
type span struct {
	lo, hi     int64 // bytes
	exclusive  bool
	cut        bool // it locks everything for a cut
	use        spanUse
	column     int           // of a filling span
	lent       bool          // of a write that waits for room: nothing of it is in flight
	past       []int         // columns in which the write is complete, while it is not in others
	denied     bool          // the message on granted means errLent, not that the span is locked
	granted    chan struct{} // of capacity 1, made once
	prev, next *span
	list       *spanList // the list that holds it; nil: none
}

func (s *span) overlaps(o *span) bool { return s.lo < o.hi && o.lo < s.hi }

// conflicts reports whether s has to wait for o.
func (s *span) conflicts(o *span) bool {
	switch {
	case !s.overlaps(o):
		return false
	case s.use == filling:
		return o.exclusive && !o.lent && !slices.Contains(o.past, s.column)
	case o.use == filling:
		return s.exclusive
	}
	return s.exclusive || o.exclusive
}

// A spanList is a doubly linked list in order of arrival.
type spanList struct {
	first, last *span
	count       int
	writing     int // exclusive ones of guests
	reading     int // shared ones
}

func (l *spanList) push(s *span) {
	must.That(s.list == nil, "span is in a list already")
	s.list, s.prev, s.next = l, l.last, nil
	if l.last != nil {
		l.last.next = s
	} else {
		l.first = s
	}
	l.last = s
	l.tally(s, 1)
}

func (l *spanList) tally(s *span, n int) {
	l.count += n
	switch {
	case s.use != ofGuest:
	case s.exclusive:
		l.writing += n
	default:
		l.reading += n
	}
}

// full reports whether the limit for spans of the kind of s is reached.
func (l *spanList) full(s *span) bool {
	return s.use == ofGuest && (s.exclusive && l.writing >= maxHeld || !s.exclusive && l.reading >= maxHeld)
}

func (l *spanList) remove(s *span) {
	must.That(s.list == l, "span is in another list")
	if s.prev != nil {
		s.prev.next = s.next
	} else {
		l.first = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	} else {
		l.last = s.prev
	}
	s.list, s.prev, s.next = nil, nil, nil
	l.tally(s, -1)
}

// blocked reports whether a span before stop conflicts with s.
func (l *spanList) blocked(s, stop *span) bool {
	for o := l.first; o != stop; o = o.next {
		if s.conflicts(o) {
			return true
		}
	}
	return false
}

// hasCut reports whether a span before stop is a cut's.
func (l *spanList) hasCut(stop *span) bool {
	for o := l.first; o != stop; o = o.next {
		if o.cut {
			return true
		}
	}
	return false
}

// ranges is the interval lock of a volume. Few requests are in flight at a time, so lists suffice.
type ranges struct {
	mu      sync.Mutex // held for list work only
	held    spanList
	waiting spanList
	closed  bool
	drained chan struct{} // closed when closed and nothing is held or waits
}

// acquire waits until s is locked. An inner span does not wait for a lent one; it gets errLent.
func (r *ranges) acquire(ctx context.Context, s *span) error {
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return errClosed
	}
	switch {
	case r.free(s, nil):
		r.held.push(s)
		r.mu.Unlock()
		return nil
	case r.deny(s):
		r.mu.Unlock()
		return errLent
	}
	if s.granted == nil {
		s.granted = make(chan struct{}, 1)
	}
	r.waiting.push(s)
	r.mu.Unlock()
	select {
	case <-s.granted:
		if s.denied {
			s.denied = false
			return errLent
		}
		return nil
	case <-ctx.Done():
	}
	r.mu.Lock()
	if s.list != &r.waiting {
		<-s.granted // never blocks: the span left the list and got its message under r.mu
	}
	if s.denied = false; s.list != nil {
		s.list.remove(s)
		r.grant()
	}
	r.mu.Unlock()
	return ctx.Err()
}

// deny reports whether an inner span would wait for a lent one; r.mu is held.
func (r *ranges) deny(s *span) bool {
	if s.use != inner {
		return false
	}
	for o := r.held.first; o != nil; o = o.next {
		if o.lent && o.overlaps(s) {
			return true
		}
	}
	return false
}

// lend lets fills lock parts of s until s is reclaimed or released. It refuses inner spans that wait for s. s is
// locked, and its request has nothing in flight.
func (r *ranges) lend(s *span) {
	r.mu.Lock()
	s.lent = true
	for w := r.waiting.first; w != nil; {
		next := w.next
		if r.deny(w) {
			r.waiting.remove(w)
			w.denied = true
			w.granted <- struct{}{}
		}
		w = next
	}
	r.grant()
	r.mu.Unlock()
}

// passes lets fills of one column lock parts of s. s is locked, and its request has nothing in flight in that column
// any more.
func (r *ranges) passes(s *span, column int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.past = append(s.past, column); r.waiting.count > 0 {
		r.grant()
	}
}

// reclaim ends lend. It reports false while a fill that lend admitted still has its lock.
func (r *ranges) reclaim(s *span) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for o := r.held.first; o != nil; o = o.next {
		if o.use == filling && o.overlaps(s) && !slices.Contains(s.past, o.column) {
			return false
		}
	}
	s.lent = false
	return true
}

// release unlocks s and admits the spans that waited for it.
func (r *ranges) release(s *span) {
	r.mu.Lock()
	r.held.remove(s)
	s.lent, s.past = false, s.past[:0]
	if r.waiting.count > 0 || r.closed {
		r.grant()
	}
	r.mu.Unlock()
}

// grant locks every waiting span that is free; r.mu is held. The channel has room for the one message that
// a span gets, so nothing blocks.
func (r *ranges) grant() {
	for s := r.waiting.first; s != nil; {
		next := s.next
		if r.free(s, s) {
			r.waiting.remove(s)
			r.held.push(s)
			s.granted <- struct{}{} // last: the receiver may release s without r.mu
		}
		s = next
	}
	if r.closed && r.held.count == 0 && r.waiting.count == 0 {
		select {
		case <-r.drained:
		default:
			close(r.drained)
		}
	}
}

// free reports whether s may be locked. Waiting spans before stop came earlier than s. r.mu is held.
func (r *ranges) free(s, stop *span) bool {
	if r.held.full(s) || r.held.blocked(s, nil) {
		return false
	}
	switch s.use {
	case filling:
		return true
	case inner:
		return !r.waiting.hasCut(stop)
	case ofGuest:
	}
	return !r.waiting.blocked(s, stop)
}

// close refuses new spans and returns a channel that is closed when the last one is gone.
func (r *ranges) close() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	if r.drained == nil {
		r.drained = make(chan struct{})
	}
	r.grant()
	return r.drained
}

// busy reports how many spans are held or wait.
func (r *ranges) busy() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.held.count + r.waiting.count
}
