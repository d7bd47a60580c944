package control

import (
	"context"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

func (r *testLeader) upgrade() {
	r.t.Helper()
	n, err := r.rec.Local().Node(1)
	if err != nil {
		r.t.Fatal(err)
	}
	r.must(command.NodeUpdate{Node: 1, Address: n.Address, API: n.API, Version: n.Version, Level: model.Level})
}

// Two clusters are paired with this one. One of them is lost. The other one must still be met every few seconds,
// because a machine may run in both clusters until they meet ("at most ten seconds", docs/FAILOVER.md).
func TestLostPeerDelaysNoOther(t *testing.T) {
	leading(t, 1, 0, func(r *testLeader) {
		r.upgrade()
		for id, name := range map[model.ClusterID]string{60: "works", 61: "lost"} {
			r.must(command.PeerSet{Peer: model.Peer{ID: id, Name: name, Roots: "pem", Nodes: []model.PeerNode{{ID: 9, Address: "10.1.0.1:8443"}}}})
		}
		var met []time.Time
		r.cfg.Meet = func(ctx context.Context, p model.Peer) error {
			if p.Name == "works" {
				met = append(met, time.Now())
				return nil
			}
			<-ctx.Done() // its packets are dropped
			return ctx.Err()
		}
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute)
		defer cancel()
		_ = r.loop(ctx, meetEvery, state.Replicas, r.exchangeIdentities)
		longest := time.Duration(0)
		for i := range met[1:] {
			longest = max(longest, met[i+1].Sub(met[i]))
		}
		if longest > 10*time.Second {
			r.t.Errorf("in 5 minutes, the peer that works was met %d times, with pauses of up to %v", len(met), longest)
		}
	})
}
