package replica

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/model"
)

// Requests to a peer share a connection, even with pauses between them. A new connection is made when the
// peer has other roots or has closed the old one. Callers do not notice that.
func TestConnectionsAreKept(t *testing.T) {
	var made atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method != http.MethodPost || req.URL.Path != Root+"word" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write([]byte(`{"pages":[7]}`))
	}))
	server.Config.ConnState = func(_ net.Conn, now http.ConnState) {
		if now == http.StateNew {
			made.Add(1)
		}
	}
	server.StartTLS()
	defer server.Close()
	dial := NewDialer(func(model.Peer) *tls.Config { return &tls.Config{InsecureSkipVerify: true} })
	p := model.Peer{ID: 1, Roots: "one", Nodes: []model.PeerNode{{ID: 1, Address: strings.TrimPrefix(server.URL, "https://")}}}
	ask := func(want int32) {
		t.Helper()
		var out wanted
		if err := CallPeer(t.Context(), dial, p, "word", struct{}{}, &out); err != nil || len(out.Pages) != 1 {
			t.Fatalf("the answer is %v, %v", out, err)
		}
		if n := made.Load(); n != want {
			t.Errorf("there were %d connections, want %d", n, want)
		}
	}
	ask(1)
	ask(1)
	p.Roots = "two"
	ask(2)
	server.CloseClientConnections()
	ask(3)
}

// A roundTrip answers the requests of a client, in the virtual time of a test.
type roundTrip func(*http.Request) (*http.Response, error)

func (r roundTrip) RoundTrip(req *http.Request) (*http.Response, error) { return r(req) }

// If a node of the peer is off, its host does not answer at all. A question is answered all the same, in little more than a
// second, and the next one at once. A request that changes something never runs on two nodes at a time.
func TestNodeThatIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := model.Peer{ID: 1, Nodes: []model.PeerNode{{ID: 1, Address: "off"}, {ID: 2, Address: "on"}}}
		dial := &dialer{all: map[model.ClusterID]connected{}, last: map[model.ClusterID]model.NodeID{}}
		dial.all[p.ID] = connected{since: time.Now(), http: &http.Client{Transport: roundTrip(func(req *http.Request) (*http.Response, error) {
			if req.URL.Host == "off" {
				<-req.Context().Done()
				return nil, req.Context().Err()
			}
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"here":true}`))}, nil
		})}}
		for _, tt := range []struct {
			method string
			last   model.NodeID
			want   time.Duration
		}{
			{http.MethodGet, 1, nextAfter},
			{http.MethodGet, 2, 0},
			{http.MethodPost, 1, requestTime},
		} {
			dial.answered(p.ID, tt.last)
			var out Presence
			began := time.Now()
			_, err := anyNode(t.Context(), dial, p, 0, tt.method, "7/presence", nil, &out)
			if took := time.Since(began); err != nil || !out.Here || took != tt.want {
				t.Errorf("%s, first node %d: %+v, %v after %v, want %v", tt.method, tt.last, out, err, took, tt.want)
			}
		}
	})
}

// A peer cannot write more than a sentence into this cluster's logs and errors, and nothing that a terminal obeys.
func TestForeignErrors(t *testing.T) {
	p := model.Peer{ID: 1, Nodes: []model.PeerNode{{ID: 1, Address: "north"}}}
	dial := &dialer{all: map[model.ClusterID]connected{}, last: map[model.ClusterID]model.NodeID{}}
	dial.all[p.ID] = connected{since: time.Now(), http: &http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		text := `{"code":"conflict","text":"\u001b[2Jno` + strings.Repeat("!", 1<<16) + `"}`
		return &http.Response{StatusCode: http.StatusConflict, Body: io.NopCloser(strings.NewReader(text))}, nil
	})}}
	_, err := Ask(t.Context(), dial, p, 7)
	if model.CodeOf(err) != model.Conflict || !strings.HasPrefix(err.Error(), "?[2Jno!") || len(err.Error()) > model.MaxForeign {
		t.Errorf("the error is %.40q, with %d bytes", err, len(err.Error()))
	}
}
