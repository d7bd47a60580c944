package state

import (
	"cmp"
	"slices"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// Machines that another cluster has taken over, because this cluster was lost or seemed lost.
//
// Invariant: if two clusters that can reach each other have a machine with the same identifier, only the one
// with the higher term is on.

func (x *tx) vmTaken(c command.VMTaken) (*model.VM, error) {
	vm, err := x.vms.find(c.VM)
	if err != nil {
		return nil, err
	}
	x.object = vmObject(vm)
	if vm.TakenBy != 0 || !x.givesWay(vm, c.By, c.Term) {
		return &vm, nil
	}
	if _, err := x.peers.find(c.By); err != nil {
		return nil, err
	}
	vm.RanAt = 0
	if c.Ran && !atRest(vm) {
		vm.Split = model.SplitHeard
	}
	// A later takeover by this cluster needs a higher term than the other cluster's.
	vm.TakenBy, vm.Term, vm.Power, vm.Home = c.By, c.Term, model.PowerOff, 0
	drop(x, &x.protections, vm.ID) // the other cluster protects its machine
	return &vm, put(x, &x.vms, vm)
}

// givesWay reports whether a machine of this cluster stops because a peer has it too. The higher term wins. Two clusters
// can have the same term, for example if one of them has restored the machine from a backup, or if both have taken it
// over from a third one. Then the lower cluster identifier gives way, so that both clusters come to the same decision.
func (t tables) givesWay(vm model.VM, peer model.ClusterID, term uint64) bool {
	if vm.Term != term || t.level() < levelCorrected {
		return vm.Term < term
	}
	cluster, known := t.cluster.get(clusterKey)
	return known && cluster.ID < peer
}

// GivesWay reports whether a machine of this cluster stops because a peer has it too, with a term.
func (v *View) GivesWay(vm model.VM, peer model.ClusterID, term uint64) bool {
	return v.givesWay(vm, peer, term)
}

// splitAfter returns the new Split of a machine after a report of its node.
func splitAfter(vm model.VM, c command.VMReport) model.Split {
	ended := c.State == model.VMStopped || c.State == model.VMFailed
	switch {
	case vm.Split == model.SplitHeard && c.Reason == model.SplitReason:
		return model.SplitPaused
	case vm.Split == model.SplitHeard && ended: // the guest did not run after all
		return ""
	case vm.Split == model.SplitOver && ended:
		return ""
	}
	return vm.Split
}

// chooseHere makes a machine continue with this cluster's data. If its guest is paused, the guest resumes.
func chooseHere(vm *model.VM) {
	vm.TakenBy = 0
	if vm.Split.Rests() && !atRest(*vm) {
		vm.Split, vm.Power = model.SplitOver, model.PowerOn
		return
	}
	vm.Split = ""
}

func (x *tx) vmRanAt(c command.VMRanAt) (*model.VM, error) {
	vm, err := x.vms.find(c.VM)
	if err != nil {
		return nil, err
	}
	x.object = vmObject(vm)
	switch {
	case c.Settled && vm.RanAt == c.Peer:
		vm.RanAt = 0
	case !c.Settled && vm.RanAt == 0 && vm.TakenBy == 0:
		if _, err := x.peers.find(c.Peer); err != nil {
			return nil, err
		}
		vm.RanAt = c.Peer
	default:
		return &vm, nil
	}
	return &vm, put(x, &x.vms, vm)
}

// notTaken refuses to start a machine that another cluster has taken over.
func (x *tx) notTaken(vm model.VM) error {
	if vm.TakenBy == 0 {
		return nil
	}
	peer, _ := x.peers.get(vm.TakenBy)
	if f, is := x.failoverOf(vm.ID); is && f.State == model.FailoverGiven {
		return movedAway(f, vm, cmp.Or(peer.Name, vm.TakenBy.String()))
	}
	return takenOver(vm, peer)
}

func takenOver(vm model.VM, peer model.Peer) error {
	return model.Errorf(model.Conflict,
		"the cluster %s has taken the machine %q over; to make the machine here a copy of the one there, use: drystone replica follow %s; to start it here again, use: drystone replica reclaim %s",
		cmp.Or(peer.Name, vm.TakenBy.String()), vm.Name, vm.Name, vm.Name)
}

// LostToAThird returns an error if a cluster without a part in a failover has taken one of its machines over. The failover
// cannot decide about this machine any more. The error names the commands that can, which also end the failover.
func (v *View) LostToAThird(f model.Failover) error {
	for _, m := range f.Machines {
		if vm, _ := v.vms.get(m.VM); vm.TakenBy != 0 && !f.Involves(vm.TakenBy) {
			peer, _ := v.peers.get(vm.TakenBy)
			return takenOver(vm, peer)
		}
	}
	return nil
}

// movedAway refuses to use a machine that a failover has moved to another cluster, and names the decisions that are
// possible.
func movedAway(f model.Failover, vm model.VM, peer string) error {
	if vm.Split != "" {
		return model.Errorf(model.Conflict, "both clusters ran the machine %q, which continues at %s; to choose which data to keep, run: drystone dr resolve %s --keep here|there", vm.Name, peer, f.Name)
	}
	return model.Errorf(model.Conflict,
		"a failover has moved the machine %q to the cluster %s; to leave it there, run at %s: drystone dr commit %s; to get it back, run there: drystone dr undo %s; if %s is lost for good, run here: drystone replica reclaim %s --force",
		vm.Name, peer, peer, f.Name, f.Name, peer, vm.Name)
}

func (x *tx) vmReclaim(c command.VMReclaim) (*model.VM, error) {
	vm, err := x.vms.find(c.VM)
	if err != nil {
		return nil, err
	}
	x.object = vmObject(vm)
	if vm.TakenBy == 0 {
		return nil, model.Errorf(model.Conflict, "no other cluster has taken the machine %q over", vm.Name)
	}
	if err := x.endByHand(vm); err != nil {
		return nil, err
	}
	chooseHere(&vm)
	vm.Term = max(vm.Term, c.Term) + 1
	return &vm, put(x, &x.vms, vm)
}

func (x *tx) replicaFollow(c command.ReplicaFollow) (*model.Replica, error) {
	vm, err := x.vms.find(c.VM)
	if err != nil {
		return nil, err
	}
	x.object = vmObject(vm)
	if vm.TakenBy == 0 {
		return nil, model.Errorf(model.Conflict, "no other cluster has taken the machine %q over", vm.Name)
	}
	if f, is := x.failoverOf(vm.ID); is && f.State == model.FailoverGiven && x.level() >= levelCorrected {
		return nil, x.notTaken(vm) // the failover keeps the data that was not sent, and then makes the copy
	}
	if err := x.endByHand(vm); err != nil {
		return nil, err
	}
	r, err := x.follow(vm, vm.TakenBy, true, 0)
	return &r, err
}

// follow turns a machine into a copy of the peer's machine. The copy keeps the machine's volumes. on says whether
// the peer's machine is on, until a snapshot of it arrives. schedule is the one that the machine had here, or zero.
func (x *tx) follow(vm model.VM, peer model.ClusterID, on bool, schedule model.ScheduleID) (r model.Replica, err error) {
	if !isOff(vm) {
		return r, model.Errorf(model.Conflict, "the machine %q is not off", vm.Name)
	}
	// Volumes of an older copy, from before the machine was here, stay unchanged, so that users can still
	// read their data.
	r = model.Replica{VM: vm.ID, Peer: peer, Name: vm.Name, Machine: vm, On: on, Created: x.at, Updated: x.at}
	for _, n := range vm.NICs {
		network, _ := x.networks.get(n.Network)
		r.Networks = append(r.Networks, network.Name)
	}
	for _, id := range vm.Volumes() {
		v, err := x.volumes.find(id)
		if err != nil {
			return r, err
		}
		if v.Revert.Due() {
			return r, reverting(v)
		}
		r.Volumes = append(r.Volumes, model.ReplicaVolume{Of: id, Volume: id, Root: v.Root()})
	}
	r.Machine.TakenBy, r.Machine.Split, r.Machine.RanAt = 0, "", 0
	r.Machine.Disks = slices.Clone(vm.Disks)
	for i, d := range vm.Disks {
		r.Machine.Disks[i].Serial = d.SerialNumber() // so that the guest still finds its disks
	}
	if s, there := x.schedules.get(schedule); there && x.level() >= levelCorrected { // for the next time that the machine moves here
		r.Rules, r.Zone = s.Rules, s.Zone
	}
	drop(x, &x.vms, vm.ID)
	return r, put(x, &x.replicas, r)
}
