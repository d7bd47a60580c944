package replica

import (
	"crypto/tls"
	"net"
	"strconv"
	"strings"
	"testing"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/model"
)

// A peer can have only some boot files waiting for their machines. Other peers are not affected.
func TestBootFilesAreBounded(t *testing.T) {
	var w waitingFiles
	needed := ""
	waits := func(digest string) bool { return digest != needed }
	for i := range waitingMost {
		ended, err := w.admit(1, strconv.Itoa(i), waits)
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 { // the others are still being sent
			ended()
		}
	}
	if _, err := w.admit(1, "more", waits); model.CodeOf(err) != model.NoSpace {
		t.Errorf("one file too many: %v", err)
	}
	if _, err := w.admit(2, "other", waits); err != nil {
		t.Errorf("a file of another peer: %v", err)
	}
	needed = "0"
	if _, err := w.admit(1, "more", waits); err != nil {
		t.Errorf("after a machine has arrived: %v", err)
	}
}

// A peer cannot make this node connect to a node of its own cluster.
func TestPeerNamesAnAddressOfThisCluster(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	dial := NewDialer(func(model.Peer) *tls.Config { return nil }, netguard.Outside([]model.Node{{Address: "127.0.0.1"}}))
	_, err = Ask(t.Context(), dial, model.Peer{ID: 1, Nodes: []model.PeerNode{{ID: 1, Address: l.Addr().String()}}}, 1)
	if err == nil || !strings.Contains(err.Error(), "belongs to a node of this cluster") {
		t.Errorf("got %v", err)
	}
}
