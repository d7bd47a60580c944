package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// Copies of other clusters' machines. Their volumes are ordinary ones, but only transfers write to them. So
// every command that changes a volume's data calls notReplica first.

var replicaKind = &kind[model.VMID, model.Replica]{
	name: "replicas", noun: "copy of a peer's machine", watch: Replicas,
	key: func(r model.Replica) model.VMID { return r.VM }, text: model.VMID.String,
	order: func(a, b model.Replica) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.VM, b.VM)) },
}

func replicaObject(r model.Replica) string { return "replica " + r.VM.String() + " " + r.Name }

// replicaOf finds the replica that a volume belongs to.
func (t *tables) replicaOf(id model.VolumeID) (model.Replica, bool) {
	for _, r := range t.replicas.sorted() {
		if r.Has(id) {
			return r, true
		}
	}
	return model.Replica{}, false
}

// notReplica refuses to change a volume that only a peer's transfers may write.
func (x *tx) notReplica(v model.Volume) error {
	r, is := x.replicaOf(v.ID)
	if !is {
		return nil
	}
	peer, _ := x.peers.get(r.Peer)
	return model.Errorf(model.Conflict,
		"the volume %q belongs to a copy of the machine %s of the cluster %s, and only that cluster can change it; you can read and clone its snapshots",
		v.Name, r.Name, cmp.Or(peer.Name, r.Peer.String()))
}

func (x *tx) replicaSet(c command.ReplicaSet) (*model.Replica, error) {
	if _, err := x.peers.find(c.Peer); err != nil {
		return nil, err
	}
	if err := model.ValidateName("machine", c.Name); err != nil {
		return nil, err
	}
	if vm, here := x.vms.get(c.VM); here || c.VM == 0 {
		return nil, model.Errorf(model.Conflict, "the machine %q belongs to this cluster, so this cluster cannot also have a copy of it", vm.Name)
	}
	r, there := x.replicas.get(c.VM)
	switch {
	case !there && x.replicas.rows.len() >= model.MaxReplicas:
		return nil, model.Errorf(model.Conflict, "a cluster can have copies of at most %d machines", model.MaxReplicas)
	case !there:
		r = model.Replica{VM: c.VM, Peer: c.Peer, Created: x.at}
	case r.Peer != c.Peer:
		return nil, model.Errorf(model.Conflict, "this cluster already has a copy of the machine %s from another cluster", r.Name)
	}
	r.Name = c.Name
	x.object = replicaObject(r)
	r.Volumes = slices.Clone(r.Volumes)
	for _, more := range c.Volumes {
		if r.Copy(more.Of) == more.Volume && more.Volume != 0 {
			continue
		}
		if i := slices.IndexFunc(r.Volumes, func(v model.ReplicaVolume) bool { return v.Volume == more.Volume }); i >= 0 {
			r.Volumes[i] = more // the volume has another identifier at the peer by now
			continue
		}
		v, err := x.volumes.find(more.Volume)
		if err != nil {
			return nil, err
		}
		if err := x.notReplica(v); err != nil {
			return nil, err
		}
		vm, attached := vmOf(x.vms, v.ID)
		switch {
		case attached:
			return nil, model.Errorf(model.Conflict, "the volume %q belongs to the machine %q", v.Name, vm.Name)
		case v.Holder != 0 && v.Purpose != model.ForMaintenance:
			return nil, model.Errorf(model.Conflict, "the volume %q is in use", v.Name)
		case more.Of == 0 || r.Copy(more.Of) != 0:
			return nil, model.Errorf(model.Conflict, "there is a copy of the volume %s already", more.Of)
		case len(r.Volumes) >= 2*model.MaxCut:
			return nil, model.Errorf(model.Conflict, "the copy of the machine %s has too many volumes", r.Name)
		}
		r.Volumes = append(r.Volumes, more)
	}
	for _, g := range c.Grow {
		if err := x.growReplica(r, g); err != nil {
			return nil, err
		}
	}
	return &r, put(x, &x.replicas, r)
}

func (x *tx) growReplica(r model.Replica, g command.ReplicaGrow) error {
	v, err := x.volumes.find(g.Volume)
	switch {
	case err != nil:
		return err
	case !r.Has(v.ID):
		return model.Errorf(model.Conflict, "the volume %q is not part of the copy of the machine %s", v.Name, r.Name)
	case g.Size <= v.Size:
		return nil
	}
	v.Size = g.Size
	v.Revision++
	return errors.Join(model.ValidateSize(g.Size), put(x, &x.volumes, v))
}

func (x *tx) replicaPublish(c command.ReplicaPublish) error {
	r, err := x.replicas.find(c.VM)
	if err != nil {
		return err
	}
	x.object = replicaObject(r)
	if err := x.receives(r); err != nil {
		return err
	}
	create := command.SnapshotCreate{Name: x.nameInCopy(c), Quiesced: c.Quiesced}
	for _, cut := range c.Cuts {
		if !r.Has(cut.Volume) {
			return model.Errorf(model.Conflict, "the volume %s is not part of the copy of the machine %s", cut.Volume, r.Name)
		}
		if v, there := x.volumes.get(cut.Volume); there && cut.Size > v.Size {
			return model.Errorf(model.Conflict, "the snapshot for the volume %q has %d bytes, but the volume has only %d", v.Name, cut.Size, v.Size)
		}
		create.Cuts = append(create.Cuts, cut.SnapshotCut)
	}
	made, err := x.cut(create)
	if err != nil {
		return err
	}
	for i, s := range made.Snapshots {
		if s.Created, s.Due, s.Group = c.Taken, c.Due, c.Group; i < len(c.Cuts) {
			s.Size = c.Cuts[i].Size
		}
		if err := put(x, &x.snapshots, s); err != nil {
			return err
		}
	}
	if r.Machine, err = x.machineHere(r, c); err != nil {
		return err
	}
	if kept := (model.Schedule{Name: "kept", Rules: c.Rules, Zone: c.Zone}); len(c.Rules) > 0 || c.Zone != "" {
		if err := kept.Validate(); err != nil {
			return err
		}
	}
	r.Name, r.Networks, r.Rules, r.Zone, r.Updated = c.Machine.Name, c.Networks, c.Rules, c.Zone, x.at
	r.On = c.Machine.Power == model.PowerOn
	if err := x.seedReplica(r.VM, c.Seed); err != nil {
		return err
	}
	if x.level() >= levelCorrected {
		if err := x.forgetRemoved(&r); err != nil {
			return err
		}
	}
	return put(x, &x.replicas, r)
}

// forgetRemoved deletes volumes of a copy that the machine no longer has and that have no snapshot. Nothing can read their
// data any more.
func (x *tx) forgetRemoved(r *model.Replica) error {
	var left []model.ReplicaVolume
	for _, one := range r.Volumes {
		v, there := x.volumes.get(one.Volume)
		if !there || v.Holder != 0 && !v.Purpose.GivesWay() || slices.Contains(r.Machine.Volumes(), v.ID) || len(x.snapshots.group(uint64(v.ID))) > 0 {
			left = append(left, one)
		} else if err := x.forgetVolume(v); err != nil {
			return err
		}
	}
	r.Volumes = left
	return nil
}

// nameInCopy returns the name for a received snapshot. It is the name at the peer. If the copy still has
// another snapshot of that name, which the peer has deleted, a number is added.
func (x *tx) nameInCopy(c command.ReplicaPublish) string {
	taken := map[string]bool{}
	for _, cut := range c.Cuts {
		if s, there := x.snapshots.get(cut.ID); there {
			return s.Name // the command is repeated
		}
		for _, s := range x.snapshots.group(uint64(cut.Volume)) {
			taken[strings.ToLower(s.Name)] = true
		}
	}
	name := c.Name
	for n := 2; taken[strings.ToLower(name)]; n++ {
		number := fmt.Sprintf("-%d", n)
		name = c.Name[:min(len(c.Name), model.MaxName-len(number))] + number
	}
	return name
}

// machineHere returns a peer's machine with this cluster's volumes. It leaves out the node, the state and
// the discs, which belong to the peer.
func (x *tx) machineHere(r model.Replica, c command.ReplicaPublish) (model.VM, error) {
	vm := elsewhere(c.Machine)
	for i, d := range vm.Disks {
		vm.Disks[i].Volume, vm.Disks[i].Serial = r.Copy(d.Volume), d.SerialNumber()
	}
	if vm.NVRAM != 0 {
		vm.NVRAM = r.Copy(vm.NVRAM)
	}
	if vm.TPM != 0 {
		vm.TPM = r.Copy(vm.TPM)
	}
	whole := slices.EqualFunc(vm.Volumes(), c.Cuts, func(id model.VolumeID, cut command.ReplicaCut) bool { return id == cut.Volume })
	if len(c.Networks) != len(vm.NICs) || !whole {
		return vm, model.Errorf(model.Invalid, "the description of the machine %s does not match the data that was sent", r.Name)
	}
	return vm, vm.Validate()
}

// elsewhere returns another cluster's machine without the parts that only that cluster has: its nodes, its
// state and its discs.
func elsewhere(vm model.VM) model.VM {
	vm.Power, vm.Node, vm.Home, vm.Seed, vm.Status = model.PowerOff, 0, 0, 0, model.VMStatus{State: model.VMStopped}
	vm.Migration, vm.Moved, vm.Running, vm.Asked, vm.TakenBy = nil, model.Moved{}, nil, model.Asked{}, 0
	vm.Split, vm.RanAt = "", 0
	vm.Affinity = model.Affinity{Apart: vm.Affinity.Apart}
	vm.CDROMs, vm.Disks = slices.Clone(vm.CDROMs), slices.Clone(vm.Disks)
	for i := range vm.CDROMs {
		vm.CDROMs[i].Image = 0
	}
	return vm
}

func (x *tx) seedReplica(id model.VMID, c *command.Seed) error {
	if c == nil {
		drop(x, &x.seeds, id)
		return nil
	}
	seed, err := c.Model()
	if err != nil {
		return err
	}
	return put(x, &x.seeds, seedRowOf(id, seed))
}

func (x *tx) replicaDelete(c command.ReplicaDelete) (*model.Replica, error) {
	r, err := x.replicas.find(c.VM)
	if err != nil {
		return nil, err
	}
	x.object = replicaObject(r)
	if f, is := x.failoverOf(r.VM); is && f.State != model.FailoverProtecting {
		return nil, failingOver(f, r.Name)
	}
	if err := x.ownersOnly(x.approvalFor(r.VM)); err != nil && x.level() >= levelCorrected {
		return nil, err
	}
	drop(x, &x.replicas, r.VM)
	if _, runs := x.vms.get(r.VM); !runs {
		drop(x, &x.seeds, r.VM)
	}
	for _, one := range r.Volumes {
		if v, there := x.volumes.get(one.Volume); there {
			if err := x.forgetVolume(v); err != nil {
				return nil, err
			}
		}
	}
	return &r, nil
}

// receives refuses more data of a machine that this cluster is taking over.
func (x *tx) receives(r model.Replica) error {
	if f, is := x.failoverOf(r.VM); is && f.State == model.FailoverTaking {
		return failingOver(f, r.Name)
	}
	return nil
}

// newestOfReplica refuses to delete the newest snapshot of a replica's disk, because the next transfer from
// the peer builds on it. Disks that the machine no longer has at the peer do not count.
func (t *tables) newestOfReplica(s model.Snapshot) error {
	r, is := t.replicaOf(s.Volume)
	if !is || !slices.Contains(r.Machine.Volumes(), s.Volume) || slices.ContainsFunc(t.snapshots.group(uint64(s.Volume)), func(o model.Snapshot) bool { return o.Epoch > s.Epoch }) {
		return nil
	}
	return model.Errorf(model.Conflict,
		"the snapshot %q is the newest one of the copy of the machine %s; the next transfer needs it", s.Name, r.Name)
}

// machine finds a machine of this cluster, or the copy of a peer's machine.
func (t *tables) machine(id model.VMID) (vm model.VM, replica bool, err error) {
	if vm, there := t.vms.get(id); there {
		return vm, false, nil
	}
	if r, there := t.replicas.get(id); there {
		return r.Machine, true, nil
	}
	vm, err = t.vms.find(id)
	return vm, false, err
}

// Replicas returns the copies of other clusters' machines, in order of name.
func (v *View) Replicas() []model.Replica { return slices.Clone(v.replicas.sorted()) }

// Replica returns the copy of another cluster's machine, or model.NotFound.
func (v *View) Replica(id model.VMID) (model.Replica, error) { return v.replicas.find(id) }

// ReplicaOf returns the replica that a volume belongs to, or false.
func (v *View) ReplicaOf(id model.VolumeID) (model.Replica, bool) { return v.replicaOf(id) }

// Machine returns a machine of this cluster, or the copy of a peer's machine.
func (v *View) Machine(id model.VMID) (model.VM, error) {
	vm, _, err := v.machine(id)
	return cloneVM(vm), err
}

// FindReplica returns the copy of a machine by identifier or name. If two peers have a machine of that name,
// PEER/NAME identifies it.
func (v *View) FindReplica(ref string) (model.Replica, error) {
	if id, err := model.ParseID[model.VMID](ref); err == nil {
		if r, there := v.replicas.get(id); there {
			return r, nil
		}
	}
	peer, name, whole := strings.Cut(ref, "/")
	if !whole {
		peer, name = "", ref
	}
	var found []model.Replica
	for _, r := range v.replicas.sorted() {
		p, _ := v.peers.get(r.Peer)
		if strings.EqualFold(r.Name, name) && (peer == "" || strings.EqualFold(p.Name, peer)) {
			found = append(found, r)
		}
	}
	switch len(found) {
	case 0:
		return model.Replica{}, model.Errorf(model.NotFound, "there is no copy of a machine %q", ref)
	case 1:
		return found[0], nil
	}
	return model.Replica{}, model.Errorf(model.Conflict, "there are copies of %d machines named %q; name one as PEER/NAME, or by its identifier", len(found), ref)
}
