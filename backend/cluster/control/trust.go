package control

import (
	"context"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// How long a step in replacing the gossip key waits for members that have not confirmed the keys: keyAway for a member
// that seems to be away, and keyPatience for every other member. Both times are generous, because the other nodes do
// not hear a member without the new keys until it has read them from the record.
const (
	keyAway     = 5 * time.Second
	keyPatience = 10 * time.Minute
)

// trust completes changes of the gossip key and of the root certificate, one step a call. The record checks
// the invariants of each step (meta/state).
func (c *Control) trust(ctx context.Context, view *state.View) error {
	up := func(id model.NodeID) bool { return id == c.cfg.Self || c.cfg.Up(id) }
	cmd := trustOrder(view, up, c.began, time.Now())
	if cmd == nil {
		return nil
	}
	_, err := c.cfg.Meta.Apply(ctx, model.System, cmd)
	return err
}

// trustOrder returns the next command, or nil. For some time after the start of this daemon, it treats no member as
// away, because the daemon has not received gossip from all of them yet.
func trustOrder(view *state.View, up func(model.NodeID) bool, began, now time.Time) command.Command {
	cluster, _ := view.Cluster()
	ring := cluster.Keyring
	if ring.Phase == model.KeySettled && ring.Due {
		return command.NewKeyRotate()
	}
	nodes := view.Nodes()
	if ring.Phase != model.KeySettled {
		if without, ready := keysReady(ring, nodes, up, began, now); ready {
			return command.TrustStep{Keys: ring.Step, Except: without}
		}
	}
	if last := cluster.Succession; last.Rotating() {
		for _, n := range nodes {
			if n.Trust.Epoch < last.Epoch {
				return nil
			}
		}
		return command.TrustStep{Epoch: last.Epoch}
	}
	return nil
}

// keysReady reports whether the next step in replacing the gossip key can begin, and which nodes have not confirmed the
// present one.
func keysReady(ring model.Keyring, nodes []model.Node, up func(model.NodeID) bool, began, now time.Time,
) (without []model.NodeID, ready bool) {
	since := ring.Since
	if began.After(since) || since.After(now) { // the latter if a clock was ahead
		since = began
	}
	for _, n := range nodes {
		if n.Trust.Keys >= ring.Step {
			continue
		}
		patience := keyPatience
		if !up(n.ID) {
			patience = keyAway
		}
		if now.Sub(since) < patience {
			return nil, false
		}
		without = append(without, n.ID)
	}
	return without, true
}
