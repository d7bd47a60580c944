package replica

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/model"
)

const (
	dialTime = 5 * time.Second
	// idleMost is how long an idle connection is kept. It is longer than the shortest interval of a
	// schedule, because a handshake with two certificates takes more bytes than a snapshot without changes.
	idleMost = 330 * time.Second
	// ageMost is how long a connection is used after its verification.
	ageMost = time.Hour
	// A lost node is detected by keepalive, or when it has not confirmed data for userTimeout.
	keepAliveIdle     = time.Minute
	keepAliveInterval = 5 * time.Second
	keepAliveCount    = 3
	userTimeout       = 10 * time.Second
)

// A Dialer holds the connections to other clusters. All requests of this node share them.
type Dialer interface {
	client(model.Peer) *http.Client
	// nodes returns the nodes of a peer in the order in which they are asked. The one that answered last is the first.
	nodes(p model.Peer, first uint64) []model.PeerNode
	answered(model.ClusterID, model.NodeID)
}

// NewDialer makes a Dialer. prove returns the TLS configuration that authenticates this node and the peer to
// each other. The peer chooses the addresses of its nodes, so each address must pass the checks.
func NewDialer(prove func(model.Peer) *tls.Config, checks ...netguard.Check) Dialer {
	return &dialer{prove: prove, checks: checks, all: map[model.ClusterID]connected{}, last: map[model.ClusterID]model.NodeID{}}
}

// NewDialerOver makes a Dialer that sends all requests over a given transport. Tests use it instead of a network.
func NewDialerOver(to http.RoundTripper) Dialer { return &over{http.Client{Transport: to}} }

type over struct{ http http.Client }

func (o *over) client(model.Peer) *http.Client                  { return &o.http }
func (*over) nodes(p model.Peer, first uint64) []model.PeerNode { return order(p, first) }
func (*over) answered(model.ClusterID, model.NodeID)            {}

type dialer struct {
	prove  func(model.Peer) *tls.Config
	checks []netguard.Check

	mu   sync.Mutex // guards the fields below; no code blocks while it holds mu
	all  map[model.ClusterID]connected
	last map[model.ClusterID]model.NodeID // the node of each peer that answered last
}

func (d *dialer) answered(p model.ClusterID, node model.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last[p] = node
}

func (d *dialer) nodes(p model.Peer, first uint64) []model.PeerNode {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := order(p, first)
	slices.SortStableFunc(all, func(a, b model.PeerNode) int {
		switch d.last[p.ID] {
		case a.ID:
			return -1
		case b.ID:
			return 1
		}
		return 0
	})
	return all
}

// A connected is the client for a peer, with the root certificates that verified the peer.
type connected struct {
	http  *http.Client
	roots string
	since time.Time
}

func (d *dialer) client(p model.Peer) *http.Client {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.all[p.ID]
	if now.http != nil && now.roots == p.Roots && time.Since(now.since) < ageMost {
		return now.http
	}
	if now.http != nil {
		now.http.CloseIdleConnections() // busy connections close after their requests
	}
	now = connected{http: newClient(d.prove(p), d.checks), roots: p.Roots, since: time.Now()}
	d.all[p.ID] = now
	return now.http
}

func newClient(prove *tls.Config, checks []netguard.Check) *http.Client {
	control := func(network, address string, c syscall.RawConn) error {
		if err := netguard.Control(checks...)(network, address, c); err != nil {
			return err
		}
		return setUserTimeout(c)
	}
	return &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, Transport: &http.Transport{
		DialContext: (&net.Dialer{Timeout: dialTime, Control: control, KeepAliveConfig: net.KeepAliveConfig{
			Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount,
		}}).DialContext,
		TLSClientConfig:     prove,
		TLSHandshakeTimeout: dialTime,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 2 * sendsOnce,
		IdleConnTimeout:     idleMost,
	}}
}

func setUserTimeout(c syscall.RawConn) (err error) {
	failed := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(userTimeout.Milliseconds()))
	})
	if failed != nil {
		err = failed
	}
	if err != nil {
		return fmt.Errorf("set the timeout for a lost node: %w", err)
	}
	return nil
}
