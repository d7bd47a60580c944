package replica

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/outbox"
)

const (
	// patience is how long a request without an answer is repeated. A short failure of the link does not end
	// a transfer.
	patience  = 2 * time.Minute
	retryMost = 10 * time.Second
)

// A link is the connection to one node of a peer.
type link struct {
	http    *http.Client
	address string
	rate    *rate.Limiter // limit in bytes per second

	proven func(*tls.ConnectionState) // gets the verified connection of an answer; nil: nobody needs it
}

// order returns the nodes of a peer in the order in which they are tried.
func order(p model.Peer, id uint64) []model.PeerNode {
	return outbox.Order(p.Nodes, id, func(n model.PeerNode) model.NodeID { return n.ID })
}

// ask sends JSON and reads the answer. The request may be repeated.
func (l *link) ask(ctx context.Context, path string, in, out any) error {
	text, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	return l.send(ctx, http.MethodPost, path, text, out)
}

// send repeats a request until it is answered or patience has passed.
func (l *link) send(ctx context.Context, method, path string, body []byte, out any) error {
	began := time.Now()
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, retryMost) {
		if err := l.wait(ctx, len(body)); err != nil {
			return err
		}
		err := l.once(ctx, method, path, body, out)
		if model.CodeOf(err) != model.Unavailable || time.Since(began) > patience {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

// wait waits until the rate limit allows n bytes.
func (l *link) wait(ctx context.Context, n int) error {
	for n > 0 {
		part := min(n, max(1, l.rate.Burst()))
		if err := l.rate.WaitN(ctx, part); err != nil {
			return model.Errorf(model.Unavailable, "the transfer was ended while it waited for the rate limit: %w", err)
		}
		n -= part
	}
	return nil
}

func (l *link) once(ctx context.Context, method, path string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "https://"+l.address+Root+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("make request: %w", err)
	}
	req.Header["User-Agent"] = []string{""}
	req.Header["Idempotency-Key"] = nil // this header is not sent; it only lets net/http repeat the request on another connection
	resp, err := l.http.Do(req)
	if err != nil {
		return model.Errorf(model.Unavailable, "the other cluster does not answer at %s: %w", l.address, model.WithoutAddress(err))
	}
	defer resp.Body.Close()
	if l.proven != nil {
		l.proven(resp.TLS)
	}
	in := json.NewDecoder(io.LimitReader(resp.Body, headMost))
	if resp.StatusCode != http.StatusOK {
		var p problem
		if err := in.Decode(&p); err != nil || p.Code == "" {
			return model.Errorf(model.Unavailable, "the other cluster answered %s at %s", resp.Status, l.address)
		}
		return &model.Error{Code: p.Code, Text: model.Legible(p.Text)}
	}
	if out == nil {
		_, err = io.Copy(io.Discard, resp.Body)
	} else {
		err = in.Decode(out)
	}
	if err != nil {
		return model.Errorf(model.Unavailable, "the answer from %s is incomplete: %w", l.address, err)
	}
	return nil
}

// Meet sends this cluster's card to a peer, and returns the peer's card.
func Meet(ctx context.Context, dial Dialer, p model.Peer, self Card) (now Card, err error) {
	text, err := json.Marshal(self)
	if err != nil {
		return now, fmt.Errorf("encode the identity of this cluster: %w", err)
	}
	by, err := anyNode(ctx, dial, p, uint64(self.ID), http.MethodPost, "meet", text, &now)
	now.By = by
	return now, err
}

// Ask asks a peer about a machine.
func Ask(ctx context.Context, dial Dialer, p model.Peer, id model.VMID) (out Presence, err error) {
	_, err = anyNode(ctx, dial, p, uint64(id), http.MethodGet, id.String()+"/presence", nil, &out)
	return out, err
}

// CallPeer sends a peer the request of a Route, and reads the answer. If in is nil, the request is a GET.
func CallPeer(ctx context.Context, dial Dialer, p model.Peer, path string, in, out any) error {
	if in == nil {
		_, err := anyNode(ctx, dial, p, 0, http.MethodGet, path, nil, out)
		return err
	}
	text, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	_, err = anyNode(ctx, dial, p, 0, http.MethodPost, path, text, out)
	return err
}

// nextAfter is how long a node may take to answer before the next one is asked too. A host that is off does not refuse a
// connection, it does not answer at all.
const nextAfter = time.Second

// anyNode asks the nodes of a peer, until one answers. It asks the next node when one has failed. If the request is a GET,
// which changes nothing, it also does so after nextAfter, and takes the first answer. It returns the verified connection from
// which the answer came.
func anyNode(ctx context.Context, dial Dialer, p model.Peer, first uint64, method, path string, body []byte, out any,
) (by *tls.ConnectionState, err error) {
	type answer struct {
		node model.NodeID
		by   *tls.ConnectionState
		text json.RawMessage
		err  error
	}
	var asked sync.WaitGroup
	defer asked.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, left := dial.client(p), dial.nodes(p, first)
	answers := make(chan answer, len(left))
	ask := func() {
		if len(left) == 0 {
			return
		}
		n := left[0]
		left = left[1:]
		asked.Go(func() {
			a := answer{node: n.ID}
			l := link{http: client, address: n.Address, proven: func(by *tls.ConnectionState) { a.by = by }}
			if out == nil {
				a.err = l.once(ctx, method, path, body, nil)
			} else {
				a.err = l.once(ctx, method, path, body, &a.text)
			}
			answers <- a
		})
	}
	ask()
	var errs []error
	for len(errs) < cap(answers) {
		var late <-chan time.Time
		if method == http.MethodGet {
			late = time.After(nextAfter)
		}
		select {
		case <-late:
		case a := <-answers:
			if model.CodeOf(a.err) != model.Unavailable {
				dial.answered(p.ID, a.node)
				if a.err == nil && out != nil {
					a.err = json.Unmarshal(a.text, out)
				}
				return a.by, a.err
			}
			errs = append(errs, a.err)
		}
		ask()
	}
	return nil, errors.Join(errs...)
}
