package state

import (
	"cmp"
	"crypto/subtle"
	"slices"
	"strings"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

var peerKind = &kind[model.ClusterID, model.Peer]{
	name: "peers", noun: "peer", watch: Replicas,
	key: func(p model.Peer) model.ClusterID { return p.ID }, text: model.ClusterID.String,
	title: func(p model.Peer) string { return p.Name },
	order: func(a, b model.Peer) int { return cmp.Compare(a.Name, b.Name) },
}

func peerObject(p model.Peer) string { return "peer " + p.ID.String() + " " + p.Name }

func (x *tx) peerSet(c command.PeerSet) (*model.Peer, error) {
	p := c.Peer
	cluster, err := x.clusterNow()
	if err != nil {
		return nil, err
	}
	if p.ID == cluster.ID {
		return nil, model.Errorf(model.Invalid, "a cluster cannot be paired with itself")
	}
	was, known := x.peers.get(p.ID)
	p.Limits, p.Paired = was.Limits, was.Paired
	if p.Paired.IsZero() {
		p.Paired = x.at
	}
	if other, taken := x.peers.names.get(lower(p.Name)); taken && other != p.ID && len(p.Name)+5 <= model.MaxName {
		p.Name += "-" + p.ID.String()[9:]
	}
	if err := p.Validate(); err != nil {
		return nil, err
	}
	if other, taken := x.peers.names.get(lower(p.Name)); taken && other != p.ID {
		return nil, model.Errorf(model.Conflict, "there is already a peer named %q", p.Name)
	}
	if !known && x.peers.rows.len() >= model.MaxPeers {
		return nil, model.Errorf(model.Conflict, "a cluster has at most %d peers", model.MaxPeers)
	}
	if c.Token != "" {
		if known && was.Roots != p.Roots {
			return nil, model.Errorf(model.Conflict, "the cluster %s is paired already; end that pairing first", was.Name)
		}
		if err := x.redeemForPeer(c); err != nil {
			return nil, err
		}
	}
	x.object = peerObject(p)
	return &p, put(x, &x.peers, p)
}

// redeemForPeer uses the token with which another cluster asks for a pairing.
func (x *tx) redeemForPeer(c command.PeerSet) error {
	t, ok := x.tokens.get(c.Token)
	if !ok || !t.ForPeer || subtle.ConstantTimeCompare([]byte(t.SecretHash), []byte(c.SecretHash)) != 1 {
		return model.Errorf(model.Unknown, "this cluster does not know the pairing token")
	}
	if t.Uses == 0 || !t.Expires.After(x.at) {
		return model.Errorf(model.Denied, "the pairing token has been used or has expired; create another one with: drystone peer token")
	}
	t.Uses--
	return put(x, &x.tokens, t)
}

func (x *tx) peerLimit(c command.PeerLimit) (*model.Peer, error) {
	p, err := x.peers.find(c.Peer)
	if err != nil {
		return nil, err
	}
	x.object = peerObject(p)
	p.Limits = c.Limits
	if err := p.Validate(); err != nil {
		return nil, err
	}
	return &p, put(x, &x.peers, p)
}

func (x *tx) peerDelete(c command.PeerDelete) (*model.Peer, error) {
	p, err := x.peers.find(c.Peer)
	if err != nil {
		return nil, err
	}
	x.object = peerObject(p)
	for _, q := range x.protections.sorted() {
		if q.Peer == p.ID {
			vm, _ := x.vms.get(q.VM)
			return nil, model.Errorf(model.Conflict,
				"the peer %q is in use: end the copies of the machine %q with: drystone vm protect %s --no-peer",
				p.Name, vm.Name, vm.Name)
		}
	}
	if f, is := x.failoverWith(func(f model.Failover) bool { return f.From == p.ID || f.To == p.ID }); is {
		return nil, failingOver(f, f.Name)
	}
	for _, g := range x.groups.sorted() {
		if g.Owner == p.ID || g.Peer == p.ID {
			if err := x.ownersOnly(g.Approval); err != nil && x.level() >= levelCorrected {
				return nil, err
			}
			drop(x, &x.groups, g.ID)
		}
	}
	drop(x, &x.witnesses, p.ID)
	drop(x, &x.peers, p.ID)
	return &p, nil
}

func (x *tx) protectionNote(c command.ProtectionNote) (*model.Protection, error) {
	if c.Backup != 0 {
		return x.backupNote(c)
	}
	p, err := x.protections.find(c.VM)
	if err != nil {
		return nil, err
	}
	if vm, there := x.vms.get(c.VM); there {
		x.object = vmObject(vm)
	}
	if p.Peer != c.Peer {
		return nil, model.Errorf(model.Conflict, "the machine is now copied to another peer")
	}
	at, err := x.sentOf(c)
	if err != nil {
		return nil, err
	}
	if c.Sent != 0 && c.Sent != p.Sent {
		if p.Differs { // all data has been compared, so the difference is repaired
			p.Compared, p.Differs = time.Time{}, false
		}
		p.Sent, p.SentOf, p.Sending, p.Problem, p.Failing = c.Sent, at, 0, "", time.Time{}
	}
	if p.Problem == "" && c.Problem != "" {
		p.Failing = x.at
	}
	if c.Compared {
		p.Compared, p.Differs = x.at, c.Differs
	}
	p.Problem, p.Sending = cmp.Or(problem(c), p.Problem), cmp.Or(c.Sending, p.Sending)
	return &p, put(x, &x.protections, p)
}

// sentOf returns when the snapshots in Sent were made. It refuses a note about snapshots that were deleted.
func (x *tx) sentOf(c command.ProtectionNote) (at time.Time, err error) {
	if c.Sent != 0 {
		s, there := x.moment(c.Sent)
		if !there {
			return at, model.Errorf(model.NotFound, "the snapshot that was sent was deleted meanwhile")
		}
		at = s.Created
	}
	if c.Sending != 0 {
		if _, there := x.moment(c.Sending); !there {
			return at, model.Errorf(model.NotFound, "the snapshot that is to be sent was deleted meanwhile")
		}
	}
	return at, nil
}

func problem(c command.ProtectionNote) string {
	return strings.ToValidUTF8(c.Problem[:min(len(c.Problem), model.MaxProblem)], "")
}

// moment returns one of the snapshots of a moment.
func (x *tx) moment(id model.SnapshotID) (model.Snapshot, bool) {
	if s, there := x.snapshots.get(id); there {
		return s, true
	}
	// A moment has the identifier of its first snapshot, which may have been deleted with its volume.
	i := slices.IndexFunc(x.snapshots.sorted(), func(s model.Snapshot) bool { return s.Group == id })
	if i < 0 {
		return model.Snapshot{}, false
	}
	return x.snapshots.sorted()[i], true
}

// unpinned refuses to delete a snapshot that the next transfer or backup needs.
func (t *tables) unpinned(s model.Snapshot) error {
	vm, attached := vmOf(t.vms, s.Volume)
	p, protected := t.protections.get(vm.ID)
	if !attached || !protected {
		return nil
	}
	if p.Backups.Pins(s) {
		return model.Errorf(model.Conflict,
			"the snapshot %q of the machine %q is needed for the machine's next backup, which contains only the changes since this snapshot; you can delete it after that backup", s.Name, vm.Name)
	}
	if p.Pins(s) {
		peer, _ := t.peers.get(p.Peer)
		return model.Errorf(model.Conflict,
			"the snapshot %q of the machine %q is needed to update the machine's copy at %s; you can delete it after the next snapshot has been sent", s.Name, vm.Name, peer.Name)
	}
	return nil
}

// Peers returns the clusters that are paired with this one, in order of name.
func (v *View) Peers() []model.Peer { return slices.Clone(v.peers.sorted()) }

// Peer returns a cluster that is paired with this one, or model.NotFound.
func (v *View) Peer(id model.ClusterID) (model.Peer, error) { return v.peers.find(id) }

// FindPeer returns the peer with an identifier or a name.
func (v *View) FindPeer(ref string) (model.Peer, error) { return resolve(v.peers, ref) }
