package guard

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/proc"
	"drystone.example/drystone/backend/base/unixsock"
	"drystone.example/drystone/backend/model"
)

// The protocol consists of lines with one JSON object each. Every request gets one response, in the same order. The
// daemon and the guard are from the same release, with one exception: a newer guard asks an older one to end
// (Retire). So the format of this request must never change.

// A request is a request to the guard. At most one field is set. An empty request asks for the status.
type request struct {
	Register *proc.Guest `json:"register,omitempty"`
	Forget   model.VMID  `json:"forget,omitzero"`
	Deadline Boottime    `json:"deadline,omitzero"`
	Retire   bool        `json:"retire,omitempty"` // send the status, then end the guard
}

// A response has a code and a text if the request failed. It has the status if the request was empty or Retire.
type response struct {
	Code   model.Code `json:"code,omitempty"`
	Text   string     `json:"text,omitempty"`
	Status *Status    `json:"status,omitempty"`
}

// A Status has the guard's guests and their deadline.
type Status struct {
	Process  proc.ID      `json:"process"` // of the guard
	Deadline Boottime     `json:"deadline"`
	Guests   []proc.Guest `json:"guests"`
	Killed   int          `json:"killed"` // number of guests that this guard has killed
}

const (
	maxConns   = 8       // concurrent connections; a daemon has one
	maxRequest = 4 << 10 // bytes
	writeWait  = time.Second
)

// A server answers the requests of daemons.
type server struct {
	watchdog *watchdog
	mem      *memory
	retire   context.CancelFunc
	conns    chan struct{} // one token per connection
}

// serve accepts connections and answers their requests until ctx ends.
func (s *server) serve(ctx context.Context, l *unixsock.Listener) error {
	var serving sync.WaitGroup
	defer serving.Wait()
	defer func() { _ = l.Close() }() // also waits for the call below
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for {
		select {
		case s.conns <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		conn, err := l.AcceptUnix()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			s.retire() // also ends the open connections
			return errors.Join(fmt.Errorf("accept: %w", err), l.Close())
		}
		serving.Go(func() {
			defer func() { <-s.conns }()
			s.talk(ctx, conn)
		})
	}
}

// talk answers the requests of one connection. It accepts only root and the guard's own user.
func (s *server) talk(ctx context.Context, conn *net.UnixConn) {
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	defer func() { _ = conn.Close() }()
	if cred, err := credentials(conn); err != nil ||
		cred.Uid != 0 && int(cred.Uid) != os.Geteuid() {
		return
	}
	in := bufio.NewScanner(conn)
	in.Buffer(make([]byte, 0, maxRequest), maxRequest)
	for in.Scan() {
		resp := s.answer(in.Bytes())
		b, err := json.Marshal(resp)
		if err != nil {
			return
		}
		if err := conn.SetWriteDeadline(time.Now().Add(writeWait)); err != nil {
			return
		}
		if _, err := conn.Write(append(b, '\n')); err != nil {
			return
		}
	}
}

// answer carries out the request in a line.
func (s *server) answer(line []byte) response {
	var req request
	if err := json.Unmarshal(line, &req); err != nil {
		return failure(model.Errorf(model.Invalid, "the guard cannot decode the request: %w", err))
	}
	switch {
	case req.Register != nil:
		s.watchdog.prune()
		return failure(s.watchdog.register(*req.Register))
	case req.Forget != 0:
		s.watchdog.forget(req.Forget)
		return response{}
	case req.Deadline != 0:
		deadline, err := s.watchdog.renew(req.Deadline)
		if err == nil {
			s.mem.remember(deadline)
		}
		return failure(err)
	}
	status, err := s.watchdog.status()
	if err != nil {
		return failure(err)
	}
	if req.Retire {
		defer s.retire()
	}
	return response{Status: &status}
}

func failure(err error) response {
	if err == nil {
		return response{}
	}
	return response{Code: model.CodeOf(err), Text: err.Error()}
}

// credentials returns the process and the user at the other end of a connection.
func credentials(conn *net.UnixConn) (*unix.Ucred, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("identify the peer: %w", err)
	}
	var cred *unix.Ucred
	if e := raw.Control(func(fd uintptr) {
		cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); e != nil {
		err = e
	}
	if err != nil {
		return nil, fmt.Errorf("identify the peer: %w", err)
	}
	return cred, nil
}
