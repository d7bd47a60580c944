package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"drystone.example/drystone/backend/model"
)

// A link is one connection to a peer. It lives from the attempt to connect until all its requests have been
// answered. One goroutine connects and then writes; another one reads.
type link struct {
	peer   *peer
	out    *outbox
	ctx    context.Context //nolint:containedctx // ends with the link
	cancel context.CancelCauseFunc
	// version is the protocol version that the server has chosen. Only the writing goroutine uses it.
	version uint16

	// Guarded by peer.mu.
	lastID  uint64
	pending map[uint64]*call

	heard atomic.Int64 // when bytes last arrived, in Unix nanoseconds
	armed atomic.Bool  // watch is running
	watch *time.Timer
}

func newLink(p *peer) *link {
	l := &link{peer: p, pending: map[uint64]*call{}}
	l.out = newOutbox(func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(l.pending) > 1
	})
	l.ctx, l.cancel = context.WithCancelCause(p.client.ctx)
	l.watch = time.AfterFunc(time.Hour, l.endIfSilent)
	l.watch.Stop()
	return l
}

// end makes the link end soon, and does not wait for that. Its unanswered requests fail with why.
func (l *link) end(why error) {
	l.cancel(why)
	l.out.close()
}

// endIfSilent ends a link that has been silent for too long while requests wait for answers.
func (l *link) endIfSilent() {
	l.peer.mu.Lock()
	waiting := len(l.pending) > 0
	if !waiting {
		l.armed.Store(false)
	}
	l.peer.mu.Unlock()
	if !waiting {
		return
	}
	if silent := time.Since(time.Unix(0, l.heard.Load())); silent >= stallAfter {
		l.end(errStalled)
		return
	}
	if l.ctx.Err() == nil {
		l.watch.Reset(busyEvery)
	}
}

var errStalled = model.Errorf(model.Unavailable, "the node sent nothing for %s", stallAfter)

// run connects the link and serves it until it ends. Then it fails all requests that were not answered.
func (l *link) run() {
	stood, err := l.live()
	if cause := context.Cause(l.ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause
	}
	l.end(err)
	l.watch.Stop()
	if stood {
		err = fmt.Errorf("connection with node %s: %w", l.peer.node, unavailable(err))
	}
	for _, c := range l.peer.lost(l, stood, err) {
		c.finish(err)
	}
}

// unavailable gives every error of a connection the code model.Unavailable, because the request may be sent again.
func unavailable(err error) error {
	if model.CodeOf(err) == model.Unavailable {
		return err
	}
	return model.Errorf(model.Unavailable, "the connection broke: %w", err)
}

// live connects, and serves until the link ends. When it returns, no goroutine of the link reads or writes any more.
// stood reports whether there was a connection.
func (l *link) live() (stood bool, err error) {
	conn, err := l.connect()
	if err != nil {
		return false, err
	}
	defer context.AfterFunc(l.ctx, func() { abort(conn) })()
	l.heard.Store(time.Now().UnixNano())
	var reader sync.WaitGroup
	var readErr error
	reader.Go(func() {
		readErr = l.read(conn)
		l.end(readErr)
	})
	writeErr := l.out.run(conn)
	l.end(writeErr)
	abort(conn)
	reader.Wait()
	if writeErr != nil && errors.Is(readErr, net.ErrClosed) {
		return true, writeErr
	}
	return true, readErr
}

func abort(conn net.Conn) {
	if a, ok := conn.(interface{ Abort() }); ok {
		a.Abort()
		return
	}
	_ = conn.Close()
}

// connect dials and exchanges hellos.
func (l *link) connect() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.ctx, dialTimeout)
	defer cancel()
	conn, err := l.peer.client.dialer.Dial(ctx, l.peer.node, Proto)
	if err != nil {
		return nil, err
	}
	if err := l.greet(conn); err != nil {
		abort(conn)
		return nil, unavailable(fmt.Errorf("greet node %s: %w", l.peer.node, err))
	}
	return conn, nil
}

func (l *link) greet(conn net.Conn) error {
	defer context.AfterFunc(l.ctx, func() { abort(conn) })()
	if err := conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	mine := hello{low: versionLowest, high: versionHighest, instance: l.peer.client.instance}
	if _, err := conn.Write(mine.encode()); err != nil {
		return err
	}
	h, err := readHello(conn)
	if err != nil {
		return err
	}
	if h.low != h.high || h.low < versionLowest || h.low > versionHighest {
		return model.Errorf(model.Invalid, "the two nodes support no common version of the block protocol")
	}
	l.version = h.low
	if f, ok := conn.(flusher); ok {
		f.Buffer(connBuffer)
	}
	return conn.SetDeadline(time.Time{})
}

// read takes answers until the connection ends or the peer violates the protocol.
func (l *link) read(conn net.Conn) error {
	return readFrames(heard{conn, l}, l.accept)
}

// A heard is a connection that records in its link when bytes arrive.
type heard struct {
	net.Conn
	link *link
}

func (h heard) Read(p []byte) (int, error) {
	n, err := h.Conn.Read(p)
	h.link.heard.Store(time.Now().UnixNano())
	return n, err
}

// accept takes one answer and notifies its caller.
func (l *link) accept(in *bufio.Reader, h header, meta []byte) error {
	if h.kind == kindBusy|answerBit {
		_, err := in.Discard(headerSize + h.meta)
		return err
	}
	p := l.peer
	p.mu.Lock()
	c := l.pending[h.id]
	if c == nil || c.kind|answerBit != h.kind || c.answered || c.remote.id != h.disk {
		p.mu.Unlock()
		return errFrame
	}
	c.filling = true
	abandoned := c.abandoned
	p.mu.Unlock()

	result, err := take(in, c, h, meta, abandoned)

	p.mu.Lock()
	c.filling = false
	over := false
	if err == nil {
		c.answered, c.err = true, result
		if over = c.written; over {
			l.close(c)
		}
	}
	p.mu.Unlock()
	if over {
		c.finish(result)
	}
	return err // after an error the link answers c with everything else that is pending
}

// close takes a call out of the windows; the caller then has to call finish. peer.mu is held.
func (l *link) close(c *call) {
	delete(l.pending, c.id)
	c.over = true
	c.release()
	c.remote.applyLater()
	if l.peer.waiting > 0 {
		l.peer.room.Broadcast()
	}
}

// take reads the rest of an answer, or discards it if the call was abandoned. Discard only moves on within
// the buffer, so meta stays valid until data is read.
func take(in *bufio.Reader, c *call, h header, meta []byte, abandoned bool) (result, err error) {
	if _, err := in.Discard(headerSize + h.meta); err != nil {
		return nil, err
	}
	if abandoned {
		_, err := io.CopyN(io.Discard, in, int64(h.data))
		return nil, err
	}
	return c.receive(in, h, meta)
}
