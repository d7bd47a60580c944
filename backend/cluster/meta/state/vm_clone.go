package state

import (
	"slices"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

func (x *tx) vmClone(c command.VMClone) (*model.VMCloned, error) {
	if n := len(c.Volumes); n > model.MaxCut {
		return nil, model.Errorf(model.Invalid, "at most %d volumes can be cloned together, not %d", model.MaxCut, n)
	}
	var out model.VMCloned // until all volumes are cloned, it has them as they were before
	for _, one := range c.Volumes {
		v, err := x.volumes.find(one.Volume)
		if err != nil {
			return nil, err
		}
		out.Volumes = append(out.Volumes, v)
	}
	if vm, there := x.vms.get(c.ID); there && vm.Name == c.Name {
		x.object, out.VM = vmObject(vm), vm
		return &out, nil // the command is repeated
	}
	of, replica, err := x.machine(c.VM)
	if err != nil {
		return nil, err
	}
	if _, taken := x.vms.get(c.ID); taken || c.ID == 0 {
		return nil, model.Errorf(model.Conflict, "another machine has the identifier %s", c.ID)
	}
	if c.ID == c.VM {
		if err := x.mayReplace(of); err != nil {
			return nil, err
		}
	}
	clones, now, err := x.cloneAll(c.Volumes)
	if err != nil {
		return &out, err
	}
	vm, err := likeVM(of, c, clones)
	if err != nil {
		return &out, err
	}
	if err := connect(&vm, c, replica); err != nil {
		return &out, err
	}
	vm.Created, vm.Status = x.at, model.VMStatus{State: model.VMStopped, Since: x.at}
	x.object = vmObject(vm)
	if err := x.storeCloudInit(&vm, c.Seed); err != nil {
		return nil, err
	}
	if err := x.validVM(vm); err != nil {
		return &out, err
	}
	return new(model.VMCloned{Volumes: now, VM: vm}), put(x, &x.vms, vm)
}

// mayReplace returns why a clone of a copy cannot take the place of the machine at its peer, or nil. As long as the
// clusters are paired, only a failover does that. Both clusters then have the same owner in their records.
func (x *tx) mayReplace(of model.VM) error {
	if f, is := x.failoverOf(of.ID); is {
		return failingOver(f, of.Name)
	}
	r, _ := x.replicas.get(of.ID)
	if _, paired := x.peers.get(r.Peer); paired && x.level() >= levelCorrected {
		return model.Errorf(model.Conflict, "to start the machine %s here in place of the one at the other cluster, use: drystone dr unplanned %s", of.Name, of.Name)
	}
	return nil
}

// connect assigns this cluster's networks to the network cards, if the clone is made from a peer's machine.
func connect(vm *model.VM, c command.VMClone, replica bool) error {
	if replica != (len(c.Networks) > 0) && len(vm.NICs) > 0 || len(c.Networks) > 0 && len(c.Networks) != len(vm.NICs) {
		return model.Errorf(model.Invalid, "the machine %q has %d network cards, but the command has networks for %d", vm.Name, len(vm.NICs), len(c.Networks))
	}
	for i := range vm.NICs {
		if replica {
			vm.NICs[i].Network = c.Networks[i]
		}
		vm.NICs[i].Disconnected = vm.NICs[i].Disconnected || c.Disconnected
	}
	return nil
}

// cloneAll clones volumes. It returns the clone of each, and the new records of the volumes.
func (x *tx) cloneAll(list []command.VolumeClone) (clones map[model.VolumeID]model.VolumeID, now []model.Volume, err error) {
	clones = map[model.VolumeID]model.VolumeID{}
	for _, one := range list {
		v, _ := x.volumes.get(one.Volume)
		if _, there := x.volumes.get(one.ID); there {
			return nil, nil, model.Errorf(model.Conflict, "the identifier %s was used for another volume", one.ID)
		}
		if _, twice := clones[one.Volume]; twice {
			return nil, nil, model.Errorf(model.Invalid, "the volume %q is cloned twice", v.Name)
		}
		made, err := x.volumeClone(one)
		if err != nil {
			return nil, nil, err
		}
		clones[one.Volume] = made.Clone.ID
		now = append(now, made.Volume)
	}
	return clones, now, nil
}

// likeVM returns a copy of a machine, with clones of its volumes and new addresses. The copy has no state
// and no node.
func likeVM(of model.VM, c command.VMClone, clones map[model.VolumeID]model.VolumeID) (model.VM, error) {
	if len(c.MACs) != len(of.NICs) {
		return model.VM{}, model.Errorf(model.Conflict, "the machine %q has %d network cards, not %d", of.Name, len(of.NICs), len(c.MACs))
	}
	vm := of
	vm.ID, vm.Name, vm.Power, vm.Node, vm.Home, vm.Seed = c.ID, c.Name, model.PowerOff, 0, 0, 0
	vm.Migration, vm.Moved, vm.Running, vm.Asked = nil, model.Moved{}, nil, model.Asked{}
	vm.Term, vm.TakenBy, vm.Split, vm.RanAt = 0, 0, "", 0
	if c.ID == c.VM { // it replaces the copy of a peer's machine
		vm.Term = of.Term + 1
	}
	vm.Tags, vm.CDROMs = slices.Clone(of.Tags), slices.Clone(of.CDROMs)
	vm.NICs = slices.Clone(of.NICs)
	for i, mac := range c.MACs {
		vm.NICs[i].MAC = mac
	}
	used := 0
	take := func(id model.VolumeID) model.VolumeID {
		clone, there := clones[id]
		if there {
			used++
		}
		return clone
	}
	vm.Disks = nil
	for _, d := range of.PlacedDisks() {
		if c.ID != c.VM { // another machine gets new serial numbers
			d.Serial = ""
		}
		if d.Volume = take(d.Volume); d.Volume != 0 {
			vm.Disks = append(vm.Disks, d)
		}
	}
	vm.NVRAM, vm.TPM = take(of.NVRAM), take(of.TPM)
	past := slices.ContainsFunc(c.Volumes, func(v command.VolumeClone) bool { return v.Snapshot != 0 })
	if used != len(clones) || !past && used != len(of.Volumes()) {
		return vm, model.Errorf(model.Conflict, "the disks of the machine %q were changed meanwhile", of.Name)
	}
	if vm.NVRAM == 0 && of.NVRAM != 0 {
		vm.Firmware = model.FirmwareBIOS // as at the time of the snapshots
	}
	vm.BootOrder = slices.DeleteFunc(slices.Clone(of.BootOrder), func(name string) bool {
		return vm.ValidateBootOrder([]string{name}) != nil // of a disk that has no clone
	})
	return vm, nil
}
