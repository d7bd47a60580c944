package state

import (
	"crypto/subtle"
	"errors"
	"slices"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

func (x *tx) clusterCreate(c command.ClusterCreate) (*model.Cluster, error) {
	if x.cluster.rows.len() > 0 {
		return nil, model.Errorf(model.Conflict, "the cluster exists already")
	}
	if err := model.ValidateName("cluster", c.Name); err != nil {
		return nil, err
	}
	if c.ID == 0 || c.CA == "" || c.CAKey.Reveal() == "" || c.GossipKey.Reveal() == "" {
		return nil, model.Errorf(model.Invalid, "a cluster needs an identifier, a certificate and its keys")
	}
	row := clusterRow{
		Cluster:   model.Cluster{ID: c.ID, Name: c.Name, CA: c.CA, Created: x.at, Level: c.Node.Level},
		SealedKey: c.CAKey.Reveal(), Gossip: c.GossipKey.Reveal(),
	}
	if err := put(x, &x.cluster, row); err != nil {
		return nil, err
	}
	first := c.Node
	first.Voter = true
	if _, err := x.addNode(nodeRow{Node: first}); err != nil {
		return nil, err
	}
	if c.Owner.Role != model.Owner {
		return nil, model.Errorf(model.Invalid, "the first user must have the role owner, not %q", c.Owner.Role)
	}
	if _, err := x.userCreate(c.Owner); err != nil {
		return nil, err
	}
	if c.Network != nil {
		if _, err := x.networkCreate(command.NetworkCreate{Network: *c.Network}); err != nil {
			return nil, err
		}
	}
	x.object = "cluster " + c.Name
	return new(row.model()), nil
}

func (x *tx) clusterSet(c command.ClusterSet) (*model.Cluster, error) {
	row, err := x.clusterNow()
	if err != nil {
		return nil, err
	}
	x.object = "cluster " + row.Name
	if c.Balance != nil {
		row.Settings.BalanceOff = !*c.Balance
	}
	if c.RebuildAfter != nil {
		d := *c.RebuildAfter
		if least, most := int64(model.MinRebuildAfter.Seconds()), int64(model.MaxRebuildAfter.Seconds()); d < least || d > most {
			return nil, model.Errorf(model.Invalid,
				"the time before the data of an absent node is rebuilt must be %d to %d seconds, not %d", least, most, d)
		}
		row.Settings.RebuildAfter = d
	}
	return new(row.model()), put(x, &x.cluster, row)
}

// addNode adds a member. Its name and its identifier must be new.
func (x *tx) addNode(n nodeRow) (model.Node, error) {
	if err := model.ValidateName("node", n.Name); err != nil {
		return model.Node{}, err
	}
	if n.ID == 0 || n.Address == "" {
		return model.Node{}, model.Errorf(model.Invalid, "the node %q needs an identifier and an address", n.Name)
	}
	if _, taken := x.nodes.names.get(lower(n.Name)); taken {
		return model.Node{}, model.Errorf(model.Conflict, "there is already a node named %q", n.Name)
	}
	_, here := x.nodes.get(n.ID)
	_, gone := x.removed.get(n.ID)
	if here || gone {
		return model.Node{}, model.Errorf(model.Conflict, "the identifier %s was used for another node", n.ID)
	}
	if n.Level < x.level() {
		return model.Node{}, model.Errorf(model.Conflict, "the version on %s (%s) is too old for this cluster: "+
			"install the one that the other nodes have", n.Name, n.Version)
	}
	n.Joined = x.at
	return n.Node, put(x, &x.nodes, n)
}

func (x *tx) tokenCreate(c command.TokenCreate) (*model.JoinToken, error) {
	t := c.Token
	switch {
	case !t.ForPeer && x.actor.UserID != 0 && x.actor.Role != model.Owner && x.level() >= levelCorrected:
		return nil, model.Errorf(model.Denied, "only an owner can let servers join, because root on a node has the rights of an owner")
	case t.ID == "" || len(t.ID) > 64 || len(t.SecretHash) != 64:
		return nil, model.Errorf(model.Invalid, "a token needs an identifier and the digest of its secret")
	case t.Uses < 1 || t.Uses > 1000:
		return nil, model.Errorf(model.Invalid, "a token can be used 1 to 1000 times, not %d", t.Uses)
	case !t.Expires.After(x.at):
		return nil, model.Errorf(model.Invalid, "the expiry time of the token is in the past")
	}
	if _, taken := x.tokens.get(t.ID); taken {
		return nil, model.Errorf(model.Conflict, "there is already a token %s", t.ID)
	}
	t.Created = x.at
	return &t, put(x, &x.tokens, t)
}

func (x *tx) tokenRedeem(c command.TokenRedeem) (*model.Node, error) {
	t, ok := x.tokens.get(c.Token)
	if !ok || t.ForPeer || subtle.ConstantTimeCompare([]byte(t.SecretHash), []byte(c.SecretHash)) != 1 {
		return nil, model.Errorf(model.Unknown, "this cluster does not know the join token")
	}
	if len(c.KeyHash) != 64 {
		return nil, model.Errorf(model.Invalid, "a request to join needs the digest of the node's key")
	}
	for _, n := range x.nodes.rows.all() { // at most one node has this key
		if n.KeyHash == c.KeyHash {
			return &n.Node, nil
		}
	}
	if t.Uses == 0 {
		return nil, model.Errorf(model.Denied, "the join token has no uses left; create another one with: drystone token create")
	}
	if !t.Expires.After(x.at) {
		return nil, model.Errorf(model.Denied, "the join token has expired; create another one with: drystone token create")
	}
	n := c.Node
	n.Voter = false
	made, err := x.addNode(nodeRow{Node: n, KeyHash: c.KeyHash})
	if err != nil {
		return nil, err
	}
	made.Joined = x.at
	t.Uses--
	x.object = "node " + n.ID.String() + " " + n.Name
	return &made, put(x, &x.tokens, t)
}

func (x *tx) tokenDelete(c command.TokenDelete) error {
	drop(x, &x.tokens, c.ID)
	return nil
}

func (x *tx) nodeUpdate(c command.NodeUpdate) (*model.Node, error) {
	n, err := x.nodes.find(c.Node)
	if err != nil {
		return nil, err
	}
	changed := set(&n.Address, c.Address)
	changed = set(&n.API, c.API) || changed
	changed = set(&n.Version, c.Version) || changed
	changed = set(&n.Serial, c.Serial) || changed
	changed = set(&n.Level, c.Level) || changed
	x.object = "node " + n.ID.String() + " " + n.Name
	if !changed {
		return &n.Node, nil
	}
	if err := put(x, &x.nodes, n); err != nil {
		return nil, err
	}
	return &n.Node, x.levelIsDue()
}

// set replaces a value unless the new one is zero, and reports whether the value has changed.
func set[T comparable](into *T, value T) (changed bool) {
	var zero T
	if value == zero || value == *into {
		return false
	}
	*into = value
	return true
}

func (x *tx) nodeOffers(c command.NodeOffers) (*model.Node, error) {
	n, err := x.nodes.find(c.Node)
	if err != nil {
		return nil, err
	}
	x.object = "node " + n.ID.String() + " " + n.Name
	if err := model.CheckCPUs(c.CPUs); err != nil {
		return nil, err
	}
	if slices.Equal(n.CPUs, c.CPUs) && n.QEMU == c.QEMU {
		return &n.Node, nil
	}
	n.CPUs, n.QEMU = c.CPUs, c.QEMU
	return &n.Node, put(x, &x.nodes, n)
}

func (x *tx) nodeVoter(c command.NodeVoter) (*model.Node, error) {
	n, err := x.nodes.find(c.Node)
	if err != nil {
		return nil, err
	}
	x.object = "node " + n.ID.String() + " " + n.Name
	if n.Voter == c.Voter {
		return &n.Node, nil
	}
	n.Voter = c.Voter
	return &n.Node, put(x, &x.nodes, n)
}

func (x *tx) nodeRemove(c command.NodeRemove) (*model.Node, error) {
	n, err := x.nodes.find(c.Node)
	if err != nil {
		return nil, err
	}
	x.object = "node " + n.ID.String() + " " + n.Name
	if x.nodes.rows.len() == 1 {
		return nil, model.Errorf(model.Conflict, "%s is the only node of the cluster", n.Name)
	}
	if err := x.emptyVMs(n.Node, c.Lost); err != nil {
		return nil, err
	}
	if err := x.emptyVolumes(n.Node, c.Lost); err != nil {
		return nil, err
	}
	for _, id := range x.disks.keys() {
		switch d := x.disks.rows.at(id); {
		case d.Node == n.ID:
			drop(x, &x.disks, id)
		case d.Twin.Node == n.ID: // the node that found the second copy is gone
			d.Twin = model.Twin{}
			if err := put(x, &x.disks, d); err != nil {
				return nil, err
			}
		}
	}
	if err := x.forgetBridges(n.ID); err != nil {
		return nil, err
	}
	if err := x.removeFromAffinities(n.ID); err != nil {
		return nil, err
	}
	drop(x, &x.nodes, n.ID)
	if x.level() >= levelCorrected {
		drop(x, &x.conditions, AwayKey(n.ID)) // it is not back
	}
	if err := errors.Join(x.keyIsDue(), x.levelIsDue()); err != nil {
		return nil, err
	}
	return &n.Node, put(x, &x.removed, removedRow{ID: n.ID, Name: n.Name, At: x.at})
}

// emptyVMs checks that no machine is placed on a leaving node or is migrating to it. Machines that are off
// are no longer placed on any node.
func (x *tx) emptyVMs(n model.Node, lost bool) error {
	for _, id := range x.vms.keys() {
		vm := x.vms.rows.at(id)
		if m := vm.Migration; m != nil && m.To == n.ID {
			if !lost {
				return model.Errorf(model.Conflict, "the machine %q is being migrated to %s", vm.Name, n.Name)
			}
			vm.Migration = nil
			if err := put(x, &x.vms, vm); err != nil {
				return err
			}
		}
		if vm.Node != n.ID {
			continue
		}
		off := isOff(vm)
		if !off && !lost {
			return model.Errorf(model.Conflict, "the machine %q is still placed on %s and is not off", vm.Name, n.Name)
		}
		vm.Node, vm.Migration, vm.Running = 0, nil, nil
		vm.Status = model.VMStatus{State: model.VMStopped, Since: x.at}
		if !off {
			vm.Status.Reason = "its node was removed"
		}
		if err := put(x, &x.vms, vm); err != nil {
			return err
		}
	}
	return nil
}

// emptyVolumes checks that a leaving node holds no volume and has no member of one.
func (x *tx) emptyVolumes(n model.Node, lost bool) error {
	for _, id := range x.volumes.keys() {
		v := cloneVolume(x.volumes.rows.at(id))
		held := v.Holder == n.ID
		if held && !lost {
			return model.Errorf(model.Conflict, "%s still holds the volume %q", n.Name, v.Name)
		}
		dropped, err := x.dropMembers(&v, n, lost)
		if err != nil {
			return err
		}
		if !held && !dropped {
			continue
		}
		if held {
			v.Holder, v.Purpose = 0, ""
		}
		v.Revision++
		if err := put(x, &x.volumes, v); err != nil {
			return err
		}
	}
	return nil
}

// dropMembers removes the members on a node's disks.
func (x *tx) dropMembers(v *model.Volume, n model.Node, lost bool) (dropped bool, err error) {
	for i, column := range v.Columns {
		kept := make([]model.Member, 0, len(column.Members))
		for _, m := range column.Members {
			if d, ok := x.disks.get(m.Disk); ok && d.Node == n.ID {
				continue
			}
			kept = append(kept, m)
		}
		if len(kept) == len(column.Members) {
			continue
		}
		if !lost {
			return false, model.Errorf(model.Conflict, "the volume %q still has data on the disks of %s",
				v.Name, n.Name)
		}
		v.Columns[i].Members = kept
		if v.Columns[i].Count(model.Active) == 0 {
			return false, model.Errorf(model.Conflict,
				"%s has the only up-to-date copy of a part of the volume %q", n.Name, v.Name)
		}
		dropped = true
	}
	return dropped, nil
}

func (x *tx) diskAdd(c command.DiskAdd) (*model.Disk, error) {
	d := c.Disk
	if _, err := x.nodes.find(d.Node); err != nil {
		return nil, err
	}
	if d.ID == 0 || d.Path == "" || d.Size <= 0 {
		return nil, model.Errorf(model.Invalid, "a disk needs an identifier, a path and a size")
	}
	if _, taken := x.disks.get(d.ID); taken {
		return nil, model.Errorf(model.Conflict, "the disk %s is in the pool already", d.ID)
	}
	d.State, d.Error, d.Added = model.DiskOnline, "", x.at
	return &d, put(x, &x.disks, d)
}

func (x *tx) diskUpdate(c command.DiskUpdate) (*model.Disk, error) {
	d, err := x.disks.find(c.Disk)
	if err != nil {
		return nil, err
	}
	switch c.State {
	case "", model.DiskOnline, model.DiskOffline, model.DiskFailed:
	default:
		return nil, model.Errorf(model.Invalid, "%q is not a state of a disk", c.State)
	}
	if d.State == model.DiskFailed && c.State != "" && c.State != model.DiskFailed {
		return nil, model.Errorf(model.Conflict, "the disk %s has failed and cannot be used again; replace it", d.ID)
	}
	old := d
	set(&d.State, c.State)
	set(&d.Path, c.Path)
	set(&d.Size, c.Size)
	d.Error = c.Error
	if d == old {
		return &d, nil
	}
	return &d, put(x, &x.disks, d)
}
