package control

import (
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
)

// voterGrace is how long a voter may be away before another node replaces it. Until then the voters stay the
// same, whatever gossip reports.
const voterGrace = 10 * time.Minute

// members makes raft's membership match the record. Every node takes part, placement decides how many vote,
// and removed nodes are taken out. Each change starts only when the last one is done.
//
// Invariant: only the removal of a node by an operator makes a quorum smaller. To replace a voter, the new
// one is added first.
func (c *Control) members(ctx context.Context, view *state.View) error {
	servers := c.cfg.Meta.Servers()
	for _, s := range servers {
		if view.Removed(s.ID) && s.ID != c.cfg.Self {
			return c.cfg.Meta.RemoveServer(ctx, s.ID)
		}
	}
	nodes := view.Nodes()
	for _, n := range nodes {
		if !slices.ContainsFunc(servers, func(s meta.Server) bool { return s.ID == n.ID }) {
			return c.cfg.Meta.AddNonvoter(ctx, n.ID)
		}
	}
	c.note(nodes, time.Now())
	return c.voters(ctx, nodes, servers)
}

// note remembers since when each node has been away.
func (c *Control) note(nodes []model.Node, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range nodes {
		_, known := c.away[n.ID]
		switch up := n.ID == c.cfg.Self || c.cfg.Up(n.ID); {
		case up:
			delete(c.away, n.ID)
		case !known:
			c.away[n.ID] = now
		}
	}
}

// voters makes the next of the changes that are due: it records a change of the voters, promotes a node, or demotes a
// node.
func (c *Control) voters(ctx context.Context, nodes []model.Node, servers []meta.Server) error {
	votes := map[model.NodeID]bool{}
	for _, s := range servers {
		votes[s.ID] = s.Voter
	}
	for _, n := range nodes { // users and the seal key need the voters in the record
		if n.Voter != votes[n.ID] {
			_, err := c.cfg.Meta.Apply(ctx, model.System, command.NodeVoter{Node: n.ID, Voter: votes[n.ID]})
			return err
		}
	}
	// Gossip may hear a node that raft cannot reach. Such a node has no lease, and as a voter it could cost the majority.
	up := func(id model.NodeID) bool { return id == c.cfg.Self || c.cfg.Up(id) && !c.expired(id) }
	switch promote, demote := nextVote(nodes, votes, c.cfg.Self, c.lost(nodes, votes, time.Now()), up); {
	case promote != 0:
		return c.cfg.Meta.AddVoter(ctx, promote)
	case demote != 0:
		return c.cfg.Meta.Demote(ctx, demote)
	}
	return nil
}

// nextVote returns the next node to promote or to demote. The leader always votes. The number of voters should be odd:
// of two voters, for example, neither can work without the other.
func nextVote(nodes []model.Node, votes map[model.NodeID]bool, leader, lost model.NodeID, up func(model.NodeID) bool,
) (promote, demote model.NodeID) {
	count, spare := 0, lost
	for _, n := range nodes {
		if !votes[n.ID] {
			if promote == 0 && up(n.ID) {
				promote = n.ID
			}
			continue
		}
		count++
		if lost == 0 && n.ID != leader {
			spare = n.ID
		}
	}
	switch want := placement.Voters(len(nodes)); {
	case count < want, lost != 0 && count == want:
		return promote, 0
	case count > want:
		return 0, spare
	}
	return 0, 0
}

// lost returns a voter that has been away for longer than the grace, or zero.
func (c *Control) lost(nodes []model.Node, votes map[model.NodeID]bool, now time.Time) model.NodeID {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range nodes {
		since, away := c.away[n.ID]
		if votes[n.ID] && away && now.Sub(since) > voterGrace {
			return n.ID
		}
	}
	return 0
}
