// Package pairing pairs this cluster with others. Paired clusters exchange their root certificates, their
// nodes, and which of them owns a machine or a group of machines.
package pairing

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/client"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/pki"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/node/config"
	"drystone.example/drystone/backend/protection/failover"
	"drystone.example/drystone/backend/protection/replica"
)

// Config has the parts that a Pairing needs.
type Config struct {
	Record *meta.Record
	Keeper *pki.Keeper
	Dial   replica.Dialer
	Log    *slog.Logger
}

// A Pairing has the identities of the paired clusters.
type Pairing struct{ Config }

// New returns the Pairing of a node.
func New(c Config) *Pairing { return &Pairing{c} }

// RootsOf returns the roots of a paired cluster, or nothing.
func (c *Pairing) RootsOf(id model.ClusterID) string {
	p, err := c.Record.Local().Peer(id)
	if err != nil {
		return ""
	}
	return p.Roots
}

// Paired finds the peer from which a node sent a request.
//
// Invariant: a node that was removed from its cluster has no access, although its certificate may still be valid. So
// Paired accepts only the nodes in the newest list that the peer has sent.
func (c *Pairing) Paired(req *http.Request) (model.Peer, error) {
	who, err := pki.PeerIdentity(*req.TLS)
	if err != nil {
		return model.Peer{}, err
	}
	p, err := c.Record.Local().Peer(who.Cluster)
	if err != nil {
		return p, model.Errorf(model.Denied, "the cluster %s is not paired with this one", who.Cluster)
	}
	if !p.HasNode(who.Node) {
		return p, model.Errorf(model.Denied, "the cluster %[2]s has not listed the node %[1]s as one of its nodes; if the node is new, try again in a minute", who.Node, p.Name)
	}
	return p, nil
}

// cardFor returns the card of this cluster, with the groups and machines that concern one peer.
func (c *Pairing) cardFor(view *state.View, peer model.ClusterID) (replica.Card, error) {
	card, err := c.card(view)
	groups := []model.Group{}
	for _, g := range view.Groups() {
		if g.Owner == card.ID && g.Peer == peer {
			groups = append(groups, g)
		}
	}
	card.Groups = &groups
	for _, vm := range view.VMs() {
		if vm.TakenBy == peer && vm.Split.Undecided() {
			card.Ran = append(card.Ran, vm.ID)
		}
	}
	return card, err
}

// learn updates the record with the groups that a peer owns, if they have changed.
func (c *Pairing) learn(ctx context.Context, view *state.View, now replica.Card) error {
	if now.Groups == nil || view.Level() < command.Since["group.learn"].Level {
		return nil
	}
	// With three clusters, a peer may report a group that this cluster shares with another one. The record would refuse it,
	// and all other groups with it.
	groups := slices.DeleteFunc(slices.Clone(*now.Groups), func(g model.Group) bool {
		was, err := view.Group(g.ID)
		return err == nil && was.Owner != now.ID && was.Peer != now.ID
	})
	known := 0
	for _, g := range view.Groups() {
		if g.Owner == now.ID {
			known++
		}
	}
	news := slices.ContainsFunc(groups, func(g model.Group) bool {
		was, err := view.Group(g.ID)
		return err != nil || was.Term < g.Term || !strings.HasPrefix(was.Name, g.Name) || !slices.Equal(was.Machines, g.Machines) || !slices.Equal(was.Networks, g.Networks) || was.Approval != g.Approval
	})
	if !news && known == len(groups) {
		return nil
	}
	_, err := c.Record.Apply(ctx, model.System, command.GroupLearn{Peer: now.ID, Groups: groups})
	return err
}

// card returns the identity of this cluster, for others.
func (c *Pairing) card(view *state.View) (replica.Card, error) {
	cluster, known := view.Cluster()
	if !known {
		return replica.Card{}, model.Errorf(model.Unavailable, "this node does not know its cluster yet")
	}
	p := replica.Card{Peer: model.Peer{ID: cluster.ID, Name: cluster.Name, Roots: c.Keeper.RootsPEM()}}
	if cpu, err := model.CommonCPU(view.Nodes()); err == nil {
		p.CPU = cpu
	}
	for _, vm := range view.VMs() {
		if vm.Term > 0 && vm.TakenBy == 0 {
			p.Taken = append(p.Taken, model.Taken{VM: vm.ID, Term: vm.Term})
		}
	}
	for _, rec := range view.Nodes() {
		if address, is := strings.CutPrefix(rec.API, "https://"); is && len(p.Nodes) < model.MaxPeerNodes {
			p.Nodes = append(p.Nodes, model.PeerNode{ID: rec.ID, Address: address})
		}
	}
	return p, nil
}

// Met updates the record with the identity of a peer, and returns the identity of this cluster. Machines
// that the peer has taken over are switched off here, and paused if they ran.
//
// Invariant: a single node of the peer can neither replace its authority nor remove its other nodes. A node that was removed
// there could otherwise lock the others out.
func (c *Pairing) Met(ctx context.Context, now replica.Card) (replica.Card, error) {
	return c.met(ctx, now, false)
}

// met is Met. complete says that a second node has confirmed which nodes the peer has.
func (c *Pairing) met(ctx context.Context, now replica.Card, complete bool) (replica.Card, error) {
	view := c.Record.Local()
	was, err := view.Peer(now.ID)
	if err != nil {
		return replica.Card{}, err
	}
	for _, taken := range now.Taken {
		vm, err := view.VM(taken.VM)
		if err != nil || vm.TakenBy != 0 || !view.GivesWay(vm, now.ID, taken.Term) {
			continue
		}
		if err := c.taken(ctx, now.ID, taken, true); err != nil {
			return replica.Card{}, err
		}
	}
	if err := c.ranAt(ctx, view, now); err != nil {
		return replica.Card{}, err
	}
	if now.Roots != was.Roots && (now.By == nil || !pki.Follows(*now.By, was.Roots, now.Roots)) {
		now.Roots = was.Roots
	}
	if !complete {
		now.Nodes = withFormer(now.Nodes, was.Nodes)
	}
	if now.Roots != was.Roots || now.CPU != was.CPU || !slices.Equal(now.Nodes, was.Nodes) {
		now.Name = was.Name // the name that users of this cluster know
		if _, err := c.Record.Apply(ctx, model.System, command.PeerSet{Peer: now.Peer}); err != nil {
			return replica.Card{}, err
		}
	}
	if err := c.learn(ctx, view, now); err != nil { // the peer must still hear which machines this cluster has taken over
		c.Log.Debug("groups of a peer were not recorded", "peer", now.ID, "err", err)
	}
	return c.cardFor(c.Record.Local(), now.ID)
}

// ranAt records which machines of this cluster also ran at a peer.
func (c *Pairing) ranAt(ctx context.Context, view *state.View, now replica.Card) error {
	for _, vm := range view.VMs() {
		ran := slices.Contains(now.Ran, vm.ID)
		if ran == (vm.RanAt == now.ID) || ran && vm.TakenBy != 0 {
			continue
		}
		if _, err := c.Record.Apply(ctx, model.System, command.VMRanAt{VM: vm.ID, Peer: now.ID, Settled: !ran}); err != nil {
			return err
		}
	}
	return nil
}

// Meet exchanges identities with a peer.
func (c *Pairing) Meet(ctx context.Context, p model.Peer) error {
	card, err := c.cardFor(c.Record.Local(), p.ID)
	if err != nil {
		return err
	}
	now, err := replica.Meet(ctx, c.Dial, p, card)
	if err != nil {
		return err
	}
	if now.ID != p.ID {
		return model.Errorf(model.Denied, "another cluster answers at the addresses of the cluster %s", p.Name)
	}
	_, err = c.met(ctx, now, c.isComplete(ctx, p, now, card))
	return err
}

// withFormer returns the nodes that a peer has according to one of its nodes, together with those known before.
func withFormer(now, was []model.PeerNode) []model.PeerNode {
	if hasAll(now, was) {
		return now
	}
	all := slices.Clone(was)
	for _, n := range now {
		i := slices.IndexFunc(all, func(o model.PeerNode) bool { return o.ID == n.ID })
		switch {
		case i >= 0:
			all[i] = n
		case len(all) < model.MaxPeerNodes:
			all = append(all, n)
		}
	}
	return all
}

// hasAll reports whether a list has all nodes of another one.
func hasAll(list, others []model.PeerNode) bool {
	return !slices.ContainsFunc(others, func(o model.PeerNode) bool {
		return !slices.ContainsFunc(list, func(n model.PeerNode) bool { return n.ID == o.ID })
	})
}

// confirmTime bounds the search for a second node, because machines that run in both clusters wait for the next meeting.
const confirmTime = 3 * time.Second

// isComplete reports whether the card of a peer names all its nodes. If nodes are missing that this cluster knows, another
// known node has to send the same list. A peer that had two nodes has no other one.
func (c *Pairing) isComplete(ctx context.Context, p model.Peer, now, self replica.Card) bool {
	if hasAll(now.Nodes, p.Nodes) || len(p.Nodes) == 2 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	first, err := nodeOf(now)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(now.Nodes, func(n model.PeerNode) bool {
		if n.ID == first || !p.HasNode(n.ID) {
			return false
		}
		one := p
		one.Nodes = []model.PeerNode{n}
		there, err := replica.Meet(ctx, c.Dial, one, self)
		if err != nil {
			return false
		}
		second, err := nodeOf(there)
		return err == nil && second == n.ID && hasAll(there.Nodes, now.Nodes) && hasAll(now.Nodes, there.Nodes)
	})
}

// nodeOf returns the node that sent a card, by its certificate.
func nodeOf(card replica.Card) (model.NodeID, error) {
	if card.By == nil {
		return 0, model.Errorf(model.Denied, "the card came from no node")
	}
	who, err := pki.PeerIdentity(*card.By)
	return who.Node, err
}

// TakenOver asks whether another cluster has taken a machine over, and records that.
func (c *Pairing) TakenOver(ctx context.Context, vm model.VM) bool {
	by, t, is := failover.TakenOver(ctx, c.Dial, c.Record.Local(), vm)
	return is && c.taken(ctx, by, t, false) == nil
}

// taken records that another cluster has taken a machine over, which switches the machine off. A machine
// that may have run since is paused.
func (c *Pairing) taken(ctx context.Context, by model.ClusterID, t model.Taken, ran bool) error {
	c.Log.Warn("machine is switched off, because another cluster has taken it over", "vm", t.VM, "peer", by)
	_, err := c.Record.Apply(ctx, model.System, command.VMTaken{VM: t.VM, By: by, Term: t.Term, Ran: ran})
	return err
}

// AddPeer pairs this cluster with the one that has issued the token. The token proves this cluster to the
// other one. Before that, the other cluster has to prove its own identity. AddPeer also returns the addresses of the other
// cluster's nodes that do not answer this node.
func (c *Pairing) AddPeer(ctx context.Context, by model.Actor, spec schema.PeerSpec) (p model.Peer, silent []string, err error) {
	token, err := pki.ParseToken(spec.Token)
	if err != nil {
		return p, nil, err
	}
	view, err := c.Record.View(ctx)
	if err != nil {
		return p, nil, err
	}
	if err := command.Supported(command.KindPeerSet, view.Level()); err != nil {
		return p, nil, err
	}
	card, err := c.card(view)
	if err != nil {
		return p, nil, err
	}
	there := client.WithTLS(config.WithPort(spec.Address, config.APIPort), pki.JoinerTLS(token.Fingerprint), model.Secret{},
		netguard.Outside(view.Nodes()))
	defer there.Close()
	other, err := there.Pair(ctx, schema.PairRequest{TokenID: token.ID, Secret: token.Secret.Reveal(), Cluster: schema.IdentityOf(card.Peer)})
	if err != nil {
		return p, nil, err
	}
	if p, err = command.Apply(ctx, c.Record, by, command.PeerSet{Peer: other.Peer()}); err != nil {
		return p, nil, err
	}
	return p, c.silent(ctx, p), nil
}

// silentTime is how long the nodes of a new peer may take to answer. They may hear of the pairing a moment later.
const silentTime = 5 * time.Second

// silent returns the addresses of a peer's nodes that do not answer. If a cluster is behind an address translation, its nodes
// name addresses that work only there.
func (c *Pairing) silent(ctx context.Context, p model.Peer) (list []string) {
	ctx, cancel := context.WithTimeout(ctx, silentTime)
	defer cancel()
	answers := func(n model.PeerNode) bool {
		one := p
		one.Nodes = []model.PeerNode{n}
		for {
			if _, err := replica.Ask(ctx, c.Dial, one, 1); model.CodeOf(err) != model.Unavailable {
				return true
			}
			select {
			case <-time.After(silentTime / 10):
			case <-ctx.Done():
				return false
			}
		}
	}
	heard := make([]bool, len(p.Nodes))
	var all sync.WaitGroup
	for i, n := range p.Nodes {
		all.Go(func() { heard[i] = answers(n) })
	}
	all.Wait()
	for i, n := range p.Nodes {
		if !heard[i] {
			list = append(list, n.Address)
		}
	}
	return list
}

// Pair redeems a token that another cluster has sent.
func (c *Pairing) Pair(ctx context.Context, from string, req schema.PairRequest) (model.Peer, error) {
	actor := model.Actor{User: "token " + req.TokenID, Address: from}
	_, err := c.Record.Apply(ctx, actor, command.PeerSet{
		Peer: req.Cluster.Peer(), Token: req.TokenID, SecretHash: pki.HashSecret(model.NewSecret(req.Secret)),
	})
	switch model.CodeOf(err) { //nolint:exhaustive // the rest is passed on as it is
	case "":
		card, err := c.card(c.Record.Local())
		return card.Peer, err
	case model.Unknown, model.Denied:
		err = pki.ErrToken
	}
	return model.Peer{}, err
}
