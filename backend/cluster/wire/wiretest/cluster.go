package wiretest

import (
	"testing"

	"drystone.example/drystone/backend/cluster/pki"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/model"
)

// A Cluster is the certificate authority of a test's cluster.
type Cluster struct {
	ID model.ClusterID
	CA *pki.CA
}

// NewCluster makes an authority. A test in a testing/synctest bubble must call it in the bubble, because the
// certificates are valid from the bubble's time on.
func NewCluster(tb testing.TB) *Cluster {
	tb.Helper()
	id := model.NewID[model.ClusterID]()
	ca, err := pki.NewCA(id)
	if err != nil {
		tb.Fatalf("NewCA: %v", err)
	}
	return &Cluster{ID: id, CA: ca}
}

// Alone makes the connections of node 1, which reaches no other node.
func (c *Cluster) Alone(tb testing.TB) *wire.Transport {
	tb.Helper()
	return wire.New(wire.Config{
		Self: 1, Cluster: c.ID, Listen: "n1:7420", Network: NewNet().Host("n1"), TLS: c.Keeper(tb, 1),
		Allowed: func(model.NodeID) error { return nil },
		Resolve: func(model.NodeID) (string, error) { return "", model.Errorf(model.Unavailable, "it is away") },
	})
}

// Keeper makes a node's certificates in a temporary folder.
func (c *Cluster) Keeper(tb testing.TB, node model.NodeID, addresses ...string) *pki.Keeper {
	tb.Helper()
	dir := tb.TempDir()
	key, err := pki.NewKey()
	if err != nil {
		tb.Fatalf("NewKey: %v", err)
	}
	request, err := key.Request()
	if err != nil {
		tb.Fatalf("Request: %v", err)
	}
	certs, err := c.CA.Issue(request, node, addresses)
	if err != nil {
		tb.Fatalf("Issue: %v", err)
	}
	if err := pki.Save(dir, key, certs); err != nil {
		tb.Fatalf("Save: %v", err)
	}
	k, err := pki.OpenKeeper(dir)
	if err != nil {
		tb.Fatalf("OpenKeeper: %v", err)
	}
	return k
}
