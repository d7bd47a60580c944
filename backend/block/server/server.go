package server

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A Disk is a disk that a Server serves; *disk.Disk implements it.
type Disk interface {
	Prepare(ctx context.Context, p disk.Prepare) (disk.Promise, error)
	Apply(op *disk.Op, done func(error))
	ReadBuffer(ctx context.Context, r disk.Read, into *iobuf.Buffer, sums []uint32) error
	List(ctx context.Context, l disk.List) (disk.Listing, error)
	Digest(ctx context.Context, l disk.List) (disk.Digest, error)
	ReadVersion(ctx context.Context, vol model.VolumeID, gen model.Generation, column, page uint32,
		epoch model.Epoch, dst []byte) (disk.Version, error)
}

// A Config sets the rights of peers.
type Config struct {
	// MayHold returns nil if a peer may be the holder of a volume in a generation, or an error with a code. The server
	// calls it once for each connection, volume and generation, and waits for at most two seconds. If MayHold is nil,
	// every node may hold every volume. The disk checks the generation itself.
	MayHold func(ctx context.Context, peer model.NodeID, vol model.VolumeID, gen model.Generation) error
}

// A Server answers the requests of other nodes for the disks of this node. Its methods are safe for concurrent use.
type Server struct {
	cfg   Config
	disks atomic.Pointer[map[model.DiskID]Disk] // replaced, never changed

	mu       sync.Mutex // guards sessions, and the replacing of disks
	sessions map[client]*session
}

// A client is one Client of one node; only its newest connection counts.
type client struct {
	node     model.NodeID
	instance uint64
}

// New makes a server without disks.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, sessions: map[client]*session{}}
	s.disks.Store(&map[model.DiskID]Disk{})
	return s
}

// Add begins to serve a disk.
func (s *Server) Add(id model.DiskID, d Disk) {
	s.change(func(m map[model.DiskID]Disk) { m[id] = d })
}

// Remove ends the serving of a disk. Requests that the disk already has are still answered; all others are refused with
// model.Unavailable.
func (s *Server) Remove(id model.DiskID) {
	s.change(func(m map[model.DiskID]Disk) { delete(m, id) })
}

func (s *Server) change(f func(map[model.DiskID]Disk)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := maps.Clone(*s.disks.Load())
	f(m)
	s.disks.Store(&m)
}

func (s *Server) disk(id model.DiskID) (Disk, error) {
	if d, ok := (*s.disks.Load())[id]; ok {
		return d, nil
	}
	return nil, model.Errorf(model.Unavailable, "the node does not serve disk %s at present", id)
}

// Serve answers one connection until it ends: register it with
// wire.Transport.Serve(Proto, s.Serve).
func (s *Server) Serve(ctx context.Context, peer model.NodeID, conn net.Conn) {
	var one *session
	var key client
	err := greet(conn, func(instance uint64) {
		one, key = newSession(ctx, s, peer, conn), client{peer, instance}
		s.endOlderSession(key, one)
	})
	if one == nil {
		slog.DebugContext(ctx, "block connection refused", "node", peer, "err", err)
		return
	}
	if err == nil {
		err = one.run()
	} else {
		one.end()
	}
	slog.DebugContext(ctx, "block connection ended", "node", peer, "err", err)
	s.mu.Lock()
	if s.sessions[key] == one {
		delete(s.sessions, key)
	}
	s.mu.Unlock()
}

// greet exchanges hellos. It calls met before it answers a valid hello. Once a client has the answer, it may connect
// again at any time, and then the newer connection must be the one that counts.
func greet(conn net.Conn, met func(instance uint64)) error {
	if err := conn.SetDeadline(time.Now().Add(helloTimeout)); err != nil {
		return err
	}
	if f, ok := conn.(flusher); ok {
		f.Buffer(connBuffer)
	}
	h, err := readHello(conn)
	if err != nil {
		return err
	}
	v := h.choose()
	if v != 0 {
		met(h.instance)
	}
	if _, err := conn.Write(hello{low: v, high: v, instance: h.instance}.encode()); err != nil {
		return err
	}
	if f, ok := conn.(flusher); ok {
		if err := f.Flush(); err != nil {
			return err
		}
	}
	if v == 0 {
		return model.Errorf(model.Invalid, "the peer supports only versions %d to %d of the block protocol", h.low, h.high)
	}
	return conn.SetDeadline(time.Time{})
}

// endOlderSession ends the older connection of the same client. From now on none of its requests is handed to a
// disk.
func (s *Server) endOlderSession(key client, by *session) {
	s.mu.Lock()
	old := s.sessions[key]
	s.sessions[key] = by
	s.mu.Unlock()
	if old != nil {
		old.end()
	}
}
