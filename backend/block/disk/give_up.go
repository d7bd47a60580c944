package disk

import (
	"context"
	"sync/atomic"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/model"
)

// Callers that give up.
//
// A device may take minutes for a request, or never answer it. A caller with another copy of the data must not wait for
// that. So each call returns when its context ends. The requests that it has sent to the device go on without it. The
// device may still write to the memory of such a read. This memory belongs to a buffer that the read retains
// (areaRead.into).

const (
	// givenUpMost limits the memory of reads that were given up, in bytes. Beyond it, the disk refuses reads.
	givenUpMost = 64 << 20
	// listsMost is how many lists the disk makes at one time.
	listsMost = 64
)

// An ending says when a caller gives up. Each context is one.
type ending interface {
	Done() <-chan struct{}
	Err() error
}

// toTheEnd is for the disk's own work, which waits until the device answers.
var toTheEnd ending = context.Background()

// An areaRead is one read from the area. It is reused, unless it was given up.
type areaRead struct {
	q     uring.Request
	bufs  [1][]byte
	into  *iobuf.Buffer // has the memory; nil: the caller waits to the end
	state atomic.Int32  // one of the values below
	ended chan error    // of capacity 1
}

const (
	readUnderWay = iota
	readEnded
	readGivenUp
)

func (d *Disk) startRead(off int64, buf []byte, into *iobuf.Buffer) *areaRead {
	r, ok := d.areaReads.Get().(*areaRead)
	if !ok {
		r = &areaRead{ended: make(chan error, 1)}
		r.q.Kind = uring.Read
		r.q.Done = func(err error) { d.endRead(r, err) }
	}
	r.bufs[0], r.into = buf, into
	r.q.Off, r.q.Bufs = off, r.bufs[:]
	r.state.Store(readUnderWay)
	if into != nil {
		into.Retain()
	}
	d.area.Start(&r.q)
	return r
}

// endRead is called when the device has answered.
func (d *Disk) endRead(r *areaRead, err error) {
	into := r.into
	if r.state.CompareAndSwap(readUnderWay, readEnded) {
		r.ended <- err // the caller may reuse r at once
	} else {
		d.givenUp.Add(-int64(len(r.bufs[0])))
	}
	if into != nil {
		into.Release()
	}
}

// awaitRead waits for a read and puts its result into result. If ctx ends first, awaitRead gives up and returns an
// error.
func (d *Disk) awaitRead(ctx ending, r *areaRead, result *error) error {
	select {
	case *result = <-r.ended:
	case <-ctx.Done():
		if d.giveUp(r) {
			return d.late(ctx)
		}
		*result = <-r.ended
	}
	r.bufs[0], r.into = nil, nil
	d.areaReads.Put(r)
	return nil
}

// giveUp returns false if the read has ended. Otherwise the read goes on without its caller.
func (d *Disk) giveUp(r *areaRead) bool {
	n := int64(len(r.bufs[0]))
	d.givenUp.Add(n) // before endRead subtracts it
	if r.state.CompareAndSwap(readUnderWay, readGivenUp) {
		return true
	}
	d.givenUp.Add(-n)
	return false
}

// late returns the error of a call whose context has ended.
func (d *Disk) late(ctx ending) error {
	return model.Errorf(model.Unavailable, "disk %s has not answered in time: %w", d.super.disk, ctx.Err())
}

// awaitLeaf is like pinLeaf, but gives up when ctx ends.
func (d *Disk) awaitLeaf(ctx ending, k leafKey) (*leaf, error) {
	var got *leaf
	var failed error
	givenUp := false
	done := make(chan struct{})
	d.mu.Lock()
	d.withLeaf(k, func(l *leaf, err error) {
		switch {
		case err != nil:
			failed = err
			d.fail(err)
		case !givenUp:
			got = l
			l.pins++
		}
		close(done)
	})
	d.mu.Unlock()
	select {
	case <-done:
	case <-ctx.Done():
		d.mu.Lock()
		defer d.mu.Unlock()
		if givenUp = true; got == nil && failed == nil {
			return nil, d.late(ctx)
		}
	}
	return got, failed
}

// awaitList is like list, but gives up when ctx ends. The disk then makes the list to its end all the same.
func (d *Disk) awaitList(ctx context.Context, l List, to uint64) (out Listing, err error) {
	if ctx.Done() == nil {
		return d.list(l, to)
	}
	select {
	case d.lists <- struct{}{}:
	case <-ctx.Done():
		return out, d.late(ctx)
	}
	d.mu.Lock()
	d.users++ // until the list is made
	d.mu.Unlock()
	type result struct {
		Listing
		error
	}
	done := make(chan result, 1)
	d.tasks.Go(func() {
		defer d.exit()
		found, err := d.list(l, to)
		<-d.lists
		done <- result{found, err}
	})
	select {
	case r := <-done:
		return r.Listing, r.error
	case <-ctx.Done():
		return out, d.late(ctx)
	}
}

// awaitCheckpoint waits until d.room wakes it, as a checkpoint does, or until ctx ends. The mutex is held.
func (d *Disk) awaitCheckpoint(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.room.Broadcast()
	})()
	d.room.Wait()
	if ctx.Err() != nil {
		return d.late(ctx)
	}
	return nil
}
