package volume

import (
	"errors"
	"syscall"
	"time"

	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// resendFirst and resendMax limit the pause before a broken row is sent again.
const (
	resendFirst = 20 * time.Millisecond
	resendMax   = 250 * time.Millisecond
	// refusedFor is how long connections to a disk may be refused before its members are dropped. This does not take
	// the whole Timeout, because a refused connection means that the disk's process has ended.
	refusedFor = time.Second
	// corruptLimit is how many consecutive messages may arrive damaged before the disk counts as failed.
	corruptLimit = 3

	// A disk gets at most flyingMost messages of a volume at one time, with flyingBytes of data. The others wait in the
	// row. So a disk that hangs keeps only that much of a volume's memory, and a full one refuses no more at once.
	flyingMost  = 512
	flyingBytes = 8 << 20
)

// A rowState says whether messages of a row may be sent.
type rowState uint8

const (
	live   rowState = iota
	broken          // an answer was an error: all unanswered messages are sent again
	dead            // no member is left on the disk; nothing is sent any more
)

// A row holds all messages to one disk for the volume, in the order of their numbers. Its fields are
// guarded by Volume.mu.
type row struct {
	v     *Volume
	id    model.DiskID
	disk  Disk
	local bool

	// settling is set until every column in which the disk is an active member is served. Until then, the disk gets no
	// watermark above told, the one that it reported itself.
	settling bool
	told     model.Stamp

	state   rowState
	last    uint64   // number of the last message in the row
	first   *message // unanswered ones, in order
	final   *message
	unsent  *message // the first one not handed over since the row became live
	flying  int      // handed over and not answered
	bytes   int      // of data in these
	sending bool     // a goroutine is in Apply, or about to call it

	retryAt  time.Time // of a broken row
	backoff  time.Duration
	probed   bool      // runMemberUpdates waits for an answer
	refused  time.Time // since when connections are refused; zero: they are not
	corrupts int
	heard    time.Time // when the newest answered message was queued
	gap      bool      // the disk lacks a message before first, which it had confirmed
	answer   time.Time // when the disk last applied a message
	failure  error     // reason to drop its members; nil: there is none

	gauges    [gaugeKinds]gauge
	slow      *gauge    // why the present proposal drops it as slow; nil: it does not
	fullUntil time.Time // a full disk is tried again then; zero: it has room

	reading int       // reads under way
	shunned time.Time // reads prefer another member until then
	stuck   time.Time // since when a read was not answered (readStuck); zero: there is none
}

// A message is one op in one row. It is reused when the row has its answer.
type message struct {
	op         disk.Op
	row        *row
	group      *group // the group that waits for it; nil: none does any more
	job        *job   // keeps Sums alive
	prev, next *message
	queued     time.Time
	flying     bool
	full       error       // the disk has no room for it and did not apply it
	torn       bool        // an earlier attempt broke off: the disk may have part of it
	done       func(error) // m.answered, bound once
}

// A group is one number and the messages that carry it, one for each member. It is open until all members have it.
type group struct {
	number     uint64 // its number in the list of open groups
	sent       uint64 // the number under which it was last sent
	column     int
	job        *job
	part       int
	left       int       // members that do not have it yet
	refusing   []*row    // rows of those members that have no room for it
	without    []*member // active members that have nothing of it; set by hold
	asks       *row      // the full disk that this group tests for room
	held       bool      // it waits for room
	asked      bool      // it was held before
	torn       bool      // a member that refused it may have part of it
	prev, next *group
}

// push appends a message to the row; v.mu is held.
func (r *row) push(m *message, number uint64, now time.Time) {
	if number <= r.last { // tested first, because the arguments cost allocations
		must.That(false, "number %d after %d in the row of disk %s", number, r.last, r.id)
	}
	m.row, m.queued = r, now
	m.op.Number, m.op.Prev = number, r.last
	r.last = number
	m.prev, m.next = r.final, nil
	if r.final != nil {
		r.final.next = m
	} else {
		r.first = m
	}
	r.final = m
	if r.unsent == nil {
		r.unsent = m
	}
}

// unlink takes an answered message out; v.mu is held.
func (r *row) unlink(m *message) {
	if m.prev != nil {
		m.prev.next = m.next
	} else {
		r.first = m.next
	}
	if m.next != nil {
		m.next.prev = m.prev
	} else {
		r.final = m.prev
	}
	if r.unsent == m {
		r.unsent = m.next
	}
	m.prev, m.next = nil, nil
}

// withdraw takes out a message that the disk refused and did not apply. The next message then follows the one before
// it. v.mu is held, and no message of the row is in flight.
func (r *row) withdraw(m *message) {
	if m.next != nil {
		m.next.op.Prev = m.op.Prev
	} else {
		r.last = m.op.Prev
	}
	r.unlink(m)
}

// size is how many bytes of data the message carries.
func (m *message) size() int { return len(m.op.Sums) * blockSize }

// take returns the next message to hand over, or nil; v.mu is held.
func (r *row) take() *message {
	m := r.unsent
	if r.state != live || r.sending || m == nil ||
		r.flying > 0 && (r.flying >= flyingMost || r.bytes+m.size() > flyingBytes) {
		return nil
	}
	r.unsent = m.next
	r.sending, m.flying = true, true
	r.flying++
	r.bytes += m.size()
	if m.op.Watermark, m.op.Settled = r.told, 0; !r.settling {
		m.op.Watermark, m.op.Settled = r.v.watermark(), r.v.settledIn(int(m.op.Column))
	}
	return m
}

// quiet reports whether every message handed over has been answered.
func (r *row) quiet() bool { return r.flying == 0 && !r.sending }

// silentSince returns since when the disk has applied no message although one waits. Something must wait. A long row
// alone does not make a disk silent: while it applies one message after the other, it is only busy. v.mu is held.
func (r *row) silentSince() time.Time {
	if r.answer.After(r.first.queued) {
		return r.answer
	}
	return r.first.queued
}

// A handover is a message on its way into Apply. The message may be reused as soon as Apply was called, so a handover
// names the row itself.
type handover struct {
	row  *row
	disk Disk
	m    *message
}

// pump hands the unsent messages of rows to their disks. It is called with v.mu held and releases it. If
// another goroutine is already sending a row, pump leaves the row's messages to it. So a row has one sender
// at a time, without a goroutine of its own. Nothing waits here, because a disk that hangs must not hold up the others.
func (v *Volume) pump(rows []*row) {
	var room [6]handover
	batch := room[:0]
	for _, r := range rows {
		if m := r.take(); m != nil {
			batch = append(batch, handover{r, r.disk, m})
		}
	}
	for len(batch) > 0 {
		v.unlock()
		for _, h := range batch {
			h.disk.Apply(&h.m.op, h.m.done)
		}
		v.mu.Lock()
		kept := batch[:0]
		for _, h := range batch {
			h.row.sending = false
			if m := h.row.take(); m != nil {
				kept = append(kept, handover{h.row, h.row.disk, m})
			} else if h.row.state == broken {
				v.wake = true // the row may be quiet now, so that keep can send it again
			}
		}
		batch = kept
	}
	v.unlock()
}

// answered handles a disk's answer: the op is durable, or err says why not.
func (m *message) answered(err error) {
	r := m.row
	v := r.v
	v.mu.Lock()
	if !m.flying {
		must.That(false, "message %d of disk %s was answered twice", m.op.Number, r.id)
	}
	m.flying = false
	r.flying--
	r.bytes -= m.size()
	switch {
	case r.state == dead:
		v.recycle(m)
	case err == nil:
		r.backoff, r.refused, r.corrupts, r.gap = 0, time.Time{}, 0, false
		took := time.Since(m.queued)
		r.answeredIn(m.op.Kind, took)
		r.answer = m.queued.Add(took) // faster than time.Now
		if m.queued.After(r.heard) {
			r.heard = m.queued
		}
		if r.probed {
			r.probed, v.change = false, true
		}
		r.unlink(m)
		r.failure = nil // the disk answered before it was dropped
		if m.group != nil {
			v.hasRoom(r, m.group)
			v.arrived(m.group)
		}
		v.recycle(m)
	default:
		v.rowError(r, m, err)
	}
	if r.state == broken && r.quiet() {
		v.wake = true
	}
	if r.unsent != nil && !r.sending { // too many were flying
		v.pump([]*row{r})
		return
	}
	v.unlock()
}

// rowError handles an error in a row; v.mu is held.
func (v *Volume) rowError(r *row, m *message, err error) {
	code := model.CodeOf(err)
	if code == model.Fenced {
		v.end(err)
		return
	}
	now := time.Now()
	if r.state == live {
		r.state = broken
		r.backoff = min(max(2*r.backoff, resendFirst), resendMax)
		r.retryAt = now.Add(r.backoff)
	}
	v.wake = true
	gap := errors.Is(err, disk.ErrGap)
	r.gap = gap && m == r.first
	m.torn = m.torn || code != model.NoSpace && !gap
	switch {
	case gap || code == model.Conflict:
	case code == model.NoSpace: // the disk answered, so the messages behind this one go on at once
		m.full = err
		r.backoff, r.retryAt = 0, now
	case errors.Is(err, syscall.ECONNREFUSED):
		if r.refused.IsZero() {
			r.refused = now
		}
		if now.Sub(r.refused) >= refusedFor {
			r.fail(err)
		}
	case code == model.Unavailable:
	case code == model.Corrupt:
		if r.corrupts++; r.corrupts >= corruptLimit {
			r.fail(err)
		}
	default:
		r.fail(err)
	}
}

// fail asks for the disk's members to be dropped; v.mu is held. The first reason stays.
func (r *row) fail(err error) {
	if r.failure == nil {
		r.failure = err
		r.v.change = true
	}
}

// resume sends a broken row again from its first unanswered message.
func (v *Volume) resume(r *row) {
	d, local, err := v.cfg.Disks.Disk(r.id)
	gone := err != nil && v.cfg.Disks.Reach(r.id) == Failed
	v.mu.Lock()
	if r.state != broken || !r.quiet() {
		v.unlock()
		return
	}
	if err != nil {
		r.backoff = min(max(2*r.backoff, resendFirst), resendMax)
		r.retryAt = time.Now().Add(r.backoff)
		if gone {
			r.fail(err)
		}
		v.unlock()
		return
	}
	v.refusals(r)
	r.disk, r.local, r.state, r.unsent, r.gap = d, local, live, r.first, false
	v.pump([]*row{r})
}
