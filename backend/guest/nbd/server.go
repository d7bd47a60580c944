package nbd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"drystone.example/drystone/backend/base/unixsock"
	"drystone.example/drystone/backend/guest/throttle"
	"drystone.example/drystone/backend/model"
)

// A Config describes the device to serve and its socket.
type Config struct {
	Path     string         // of the socket
	Owner    unixsock.Owner // the user that may connect
	Name     string         // of the export; clients may also use the empty name
	Device   Device
	ReadOnly bool
	// Resumes means that the clients reconnect and repeat unanswered requests, as QEMU does for a guest. When such a
	// Server ends, it closes the connections without answering the requests in flight. An error in an answer would
	// look like a failed disk to the guest.
	Resumes bool
	// Limit limits the rate of the clients' requests, possibly for several Servers together; nil means no limit.
	// Requests over the limit wait in the client's socket.
	Limit *throttle.Limiter
	Log   *slog.Logger // nil: nothing is logged
}

// The limits of a Server.
const (
	connectionsMax = 16
	depthMax       = 128              // requests in flight per connection
	payloadMax     = 32 << 20         // bytes of one request
	heldMax        = payloadMax       // bytes in flight per connection
	handshakeMax   = 10 * time.Second // from connect to the first request
	drainMax       = 10 * time.Second // for the requests in flight, when the Server ends
	acceptPause    = 100 * time.Millisecond
)

// A Server listens on one socket and serves one Device.
type Server struct {
	cfg   Config
	log   *slog.Logger
	l     *unixsock.Listener
	drain time.Duration // drainMax, except in tests
	stats counters
	limit *throttle.Limiter
}

// Listen opens the socket. Clients can connect from then on, but are served only when Run is called. Run must be
// called, because it also closes the socket.
func Listen(ctx context.Context, cfg Config) (*Server, error) {
	if cfg.Device == nil {
		return nil, model.Errorf(model.Invalid, "an export needs a device")
	}
	if len(cfg.Name) > nameMax {
		return nil, model.Errorf(model.Invalid, "an export's name has at most %d bytes", nameMax)
	}
	l, err := unixsock.Listen(ctx, cfg.Path, cfg.Owner)
	if err != nil {
		return nil, err
	}
	log := cfg.Log
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Server{cfg: cfg, log: log.With("socket", cfg.Path), l: l, drain: drainMax, limit: cmp.Or(cfg.Limit, &throttle.Limiter{})}, nil
}

// URI returns the address that clients use.
func (s *Server) URI() string { return "nbd+unix:///" + s.cfg.Name + "?socket=" + s.l.Path() }

// Run serves clients until ctx ends. It then reads no more requests, waits up to ten seconds for those in flight, and
// cancels the others. With Config.Resumes, it cancels all requests in flight at once and answers none of them. When
// Run returns, no call of the Device is under way, and the path is removed.
func (s *Server) Run(ctx context.Context) error {
	var conns sync.WaitGroup
	defer conns.Wait()
	defer func() { // also waits for the call below
		if err := s.l.Close(); err != nil {
			s.log.Warn("nbd socket not closed cleanly", "err", err)
		}
	}()
	defer context.AfterFunc(ctx, func() { _ = s.l.Close() })()
	places := make(chan struct{}, connectionsMax)
	for {
		select {
		case places <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		nc, err := s.l.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil { // probably no free file descriptors; some may be closed soon
			s.log.Warn("nbd connection not accepted", "err", err)
			<-places
			select {
			case <-time.After(acceptPause):
			case <-ctx.Done():
			}
			continue
		}
		conns.Go(func() {
			defer func() { <-places }()
			s.serve(ctx, nc)
		})
	}
}

// Stats returns the present state and the counters.
func (s *Server) Stats() Stats { return s.stats.snapshot() }

// Stats has the present state of a Server, and counters since its creation.
type Stats struct {
	Connections           int // number of open connections
	InFlight              int // number of requests in flight
	Reads, Writes         uint64
	Flushes               uint64
	Discards, WriteZeroes uint64
	ReadBytes, WriteBytes uint64
	ReadTime, WriteTime   time.Duration // sum over all finished requests
	Errors                uint64        // requests answered with an error
}

type counters struct {
	connections, inFlight atomic.Int64
	reads, writes         atomic.Uint64
	flushes               atomic.Uint64
	discards, zeroes      atomic.Uint64
	readBytes, writeBytes atomic.Uint64
	readTime, writeTime   atomic.Int64
	errors                atomic.Uint64
}

func (c *counters) snapshot() Stats {
	return Stats{
		Connections: int(c.connections.Load()), InFlight: int(c.inFlight.Load()),
		Reads: c.reads.Load(), Writes: c.writes.Load(), Flushes: c.flushes.Load(),
		Discards: c.discards.Load(), WriteZeroes: c.zeroes.Load(),
		ReadBytes: c.readBytes.Load(), WriteBytes: c.writeBytes.Load(),
		ReadTime: time.Duration(c.readTime.Load()), WriteTime: time.Duration(c.writeTime.Load()),
		Errors: c.errors.Load(),
	}
}
