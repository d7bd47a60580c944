package pairing

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net"
	"strings"
	"testing"

	"drystone.example/drystone/backend/agent/local/localtest"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/pki"
	"drystone.example/drystone/backend/cluster/wire/wiretest"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

// A peer is a paired cluster whose nodes send their cards to a node of this cluster.
type peer struct {
	t  *testing.T
	ca *wiretest.Cluster
	c  *Pairing
}

// pair makes a node of this cluster, paired with a cluster of three nodes.
func pair(t *testing.T) *peer {
	t.Helper()
	n := localtest.Node(t)
	localtest.Must(t, n, command.NodeUpdate{Node: n.Self, Level: model.Level})
	p := &peer{t, wiretest.NewCluster(t), New(Config{
		Record: n.Meta, Keeper: wiretest.NewCluster(t).Keeper(t, n.Self), Log: slog.New(slog.DiscardHandler),
	})}
	localtest.Must(t, n, command.PeerSet{Peer: p.card(1, 1, 2, 3).Peer})
	return p
}

// card returns the card that a node sends, with a list of the cluster's nodes.
func (p *peer) card(from model.NodeID, nodes ...model.NodeID) replica.Card {
	p.t.Helper()
	key, err := pki.NewKey()
	if err != nil {
		p.t.Fatal(err)
	}
	request, err := key.Request()
	if err != nil {
		p.t.Fatal(err)
	}
	certs, err := p.ca.CA.Issue(request, from, nil)
	if err != nil {
		p.t.Fatal(err)
	}
	card := replica.Card{Peer: model.Peer{ID: p.ca.ID, Name: "north", Roots: certs.Roots}, By: &tls.ConnectionState{HandshakeComplete: true}}
	for rest := []byte(certs.Node); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			p.t.Fatal(err)
		}
		card.By.PeerCertificates = append(card.By.PeerCertificates, cert)
	}
	for _, id := range nodes {
		card.Nodes = append(card.Nodes, model.PeerNode{ID: id, Address: "10.1.0." + id.String() + ":8443"})
	}
	return card
}

// after returns this cluster's record of the peer after a node has sent its card.
func (p *peer) after(card replica.Card) model.Peer {
	p.t.Helper()
	if _, err := p.c.Met(p.t.Context(), card); err != nil {
		p.t.Fatal(err)
	}
	now, err := p.c.Record.Local().Peer(p.ca.ID)
	if err != nil {
		p.t.Fatal(err)
	}
	return now
}

// This cluster follows a peer that replaces its authority, but not a node that only claims so.
func TestPeerCannotReplaceItsRoots(t *testing.T) {
	p := pair(t)
	was := p.ca.CA.PEM()
	stranger, err := pki.NewCA(p.ca.ID)
	if err != nil {
		t.Fatal(err)
	}
	for name, roots := range map[string]string{"another": stranger.PEM(), "one more": was + stranger.PEM(), "none": "x"} {
		card := p.card(1, 1, 2, 3)
		card.Roots = roots
		if now := p.after(card); now.Roots != was {
			t.Errorf("%s: the roots were replaced", name)
		}
	}
	if p.ca.CA, err = p.ca.CA.Succeed(); err != nil {
		t.Fatal(err)
	}
	card := p.card(1, 1, 2, 3)
	if now := p.after(card); now.Roots != card.Roots || now.Roots == was {
		t.Error("the next authority of the peer was refused")
	}
}

// One node cannot make this cluster refuse the others. It can only add nodes, which need certificates of their own.
func TestPeerCannotLockNodesOut(t *testing.T) {
	p := pair(t)
	for _, list := range [][]model.NodeID{{1}, {1, 4}} {
		now := p.after(p.card(1, list...))
		for _, id := range append([]model.NodeID{1, 2, 3}, list...) {
			if !now.HasNode(id) {
				t.Errorf("after the list %v, the node %d is refused", list, id)
			}
		}
	}
}

// Pairing does not connect to a node of this cluster.
func TestPeerAddress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	p := pair(t)
	self := p.c.Record.Local().Nodes()[0]
	if _, err := p.c.Record.Apply(t.Context(), model.System, command.NodeUpdate{Node: self.ID, Level: model.Level, Address: "127.0.0.1"}); err != nil {
		t.Fatal(err)
	}
	token := pki.NewToken(pki.Fingerprint{}).Reveal()
	_, _, err = p.c.AddPeer(t.Context(), model.System, schema.PeerSpec{Address: l.Addr().String(), Token: token})
	if err == nil || !strings.Contains(err.Error(), "belongs to a node of this cluster") {
		t.Errorf("pairing with the own address: %v", err)
	}
}

// A group that this cluster shares with a third one does not keep it from learning the peer's other groups.
func TestDisputedGroupStopsNoOther(t *testing.T) {
	p := pair(t)
	self, _ := p.c.Record.Local().Cluster()
	third := &peer{t, wiretest.NewCluster(t), p.c}
	west := third.card(1, 1)
	west.Name = "west"
	if _, err := p.c.Record.Apply(t.Context(), model.System, command.PeerSet{Peer: west.Peer}); err != nil {
		t.Fatal(err)
	}
	group := func(id model.GroupID, owner model.ClusterID, term uint64) model.Group {
		return model.Group{
			ID: id, Name: "g" + id.String(), Owner: owner, Peer: self.ID, Term: term,
			Machines: []model.GroupMachine{{VM: model.VMID(id), Name: "web", Stage: 1}},
		}
	}
	west.Groups = &[]model.Group{group(1, west.ID, 0)}
	third.after(west)
	north := p.card(1, 1, 2, 3)
	north.Groups = &[]model.Group{group(1, north.ID, 1), group(2, north.ID, 0)}
	p.after(north)
	if all := p.c.Record.Local().Groups(); len(all) != 2 || all[0].Owner != west.ID {
		t.Errorf("the groups are %+v", all)
	}
}
