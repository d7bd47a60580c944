package state

import (
	"cmp"
	"fmt"
	"slices"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// A turn makes the changes that belong to one change of state of a half. It changes f, and the caller writes f to the
// record. found has what the proposer of the command knows about the machines.
type turn func(x *tx, f *model.Failover, found []model.FailoverMachine) error

// maxState is the maximum length of the name of a state that a peer reports. The real names are shorter.
const maxState = 32

type states struct{ from, to model.FailoverState }

// turns has every allowed change of state of a half.
var turns = map[states]turn{
	{model.FailoverSending, model.FailoverStopping}:     noteWhoIsOn,
	{model.FailoverStopping, model.FailoverFinishing}:   allRest,
	{model.FailoverFinishing, model.FailoverGiven}:      giveAway,
	{model.FailoverSending, model.FailoverCalledOff}:    nothingMore,
	{model.FailoverStopping, model.FailoverResuming}:    startAgain,
	{model.FailoverFinishing, model.FailoverResuming}:   startAgain,
	{model.FailoverResuming, model.FailoverCalledOff}:   nothingMore,
	{model.FailoverGiven, model.FailoverDone}:           followAll,
	{model.FailoverGiven, model.FailoverUndone}:         takeBack,
	{model.FailoverWaiting, model.FailoverCalledOff}:    nothingMore,
	{model.FailoverWaiting, model.FailoverTaking}:       takeOver,
	{model.FailoverTaking, model.FailoverStarting}:      promoteAll,
	{model.FailoverTaking, model.FailoverUndone}:        returnAtOnce,
	{model.FailoverTaking, model.FailoverCalledOff}:     neverTaken,
	{model.FailoverStarting, model.FailoverTrial}:       nothingMore,
	{model.FailoverStarting, model.FailoverProtecting}:  protectAll,
	{model.FailoverTrial, model.FailoverProtecting}:     protectAll,
	{model.FailoverProtecting, model.FailoverDone}:      nothingMore,
	{model.FailoverProtecting, model.FailoverReturning}: undecided,
	{model.FailoverStarting, model.FailoverReturning}:   noteStarted,
	{model.FailoverReturning, model.FailoverStarting}:   stayHere,
	{model.FailoverTrial, model.FailoverReturning}:      noteStarted,
	{model.FailoverStarting, model.FailoverSwitching}:   chooseOthers,
	{model.FailoverTrial, model.FailoverSwitching}:      chooseOthers,
	{model.FailoverSwitching, model.FailoverStarting}:   switchAll,
	{model.FailoverTesting, model.FailoverTested}:       nothingMore,
	{model.FailoverTesting, model.FailoverRemoving}:     nothingMore,
	{model.FailoverTested, model.FailoverRemoving}:      nothingMore,
	{model.FailoverRemoving, model.FailoverDone}:        clonesGone,
	{model.FailoverReturning, model.FailoverUndone}:     giveBack,
}

func (x *tx) failoverTurn(c command.FailoverTurn) (*model.Failover, error) {
	f, err := x.failovers.find(c.Failover)
	if err != nil {
		return nil, err
	}
	x.object = failoverObject(f)
	f.Machines = slices.Clone(f.Machines)
	if f.State != c.From || c.Step != 0 && c.Step != len(f.Steps) {
		return &f, model.Errorf(model.Conflict, "the failover of %s is now in the state %s", f.Name, f.State)
	}
	if len(c.Other) > model.MaxSteps || slices.ContainsFunc(c.Other, func(s model.FailoverStep) bool { return len(s.State) > maxState }) {
		return nil, model.Errorf(model.Invalid, "the other cluster has reported too many states of the failover, or a state with too long a name")
	}
	if len(c.Other) > 0 {
		f.Other = c.Other
	}
	f.Decided, f.Commit = f.Decided || c.Decided, f.Commit || c.Commit
	if c.Hold != nil || c.Skip != 0 || c.Wait != 0 {
		return x.steerStart(f, c)
	}
	if c.From == c.To {
		return &f, x.noteProblems(f, c)
	}
	do, known := turns[states{c.From, c.To}]
	if !known {
		return &f, model.Errorf(model.Conflict, "a failover in the state %s cannot change to the state %s", c.From, c.To)
	}
	for i := range f.Machines {
		if !f.Testing() { // a rehearsal keeps its problems as its result
			f.Machines[i].Problem = ""
		}
	}
	if err := do(x, &f, c.Machines); err != nil {
		return nil, err
	}
	if err := x.recordFailoverState(&f, c.To); err != nil {
		return nil, err
	}
	return &f, nil
}

// noteProblems records problems, and the names of machines that keep data of the trial.
func (x *tx) noteProblems(f model.Failover, c command.FailoverTurn) error {
	f.Problem = shortProblem(c.Problem)
	if len(c.Machines) != 0 && len(c.Machines) != len(f.Machines) {
		return model.Errorf(model.Invalid, "the command has %d machines, but the failover has %d", len(c.Machines), len(f.Machines))
	}
	for i, m := range c.Machines {
		f.Machines[i].Problem = shortProblem(m.Problem)
		f.Machines[i].Kept, f.Machines[i].Started, f.Machines[i].Ready = m.Kept, m.Started, m.Ready
	}
	return put(x, &x.failovers, f)
}

// steerStart holds the next stage or lets it start, and sets which machines the others wait for.
func (x *tx) steerStart(f model.Failover, c command.FailoverTurn) (*model.Failover, error) {
	switch f.State { //nolint:exhaustive // in the other states no machine is about to start
	case model.FailoverWaiting, model.FailoverTaking, model.FailoverStarting, model.FailoverTesting:
	default:
		return &f, model.Errorf(model.Conflict, "the failover of %s is %s, and starts no machines now", f.Name, f.State)
	}
	if c.From != c.To {
		return &f, model.Errorf(model.Invalid, "a command that controls the start of machines cannot also change the state of the failover")
	}
	if c.Hold != nil {
		f.Held = *c.Hold
	}
	for _, id := range []model.VMID{c.Skip, c.Wait} {
		if id != 0 && !f.Has(id) {
			return &f, model.Errorf(model.NotFound, "the machine %s does not take part in the failover of %s", id, f.Name)
		}
	}
	for i := range f.Machines {
		m := &f.Machines[i]
		m.Skipped = (m.Skipped || m.VM == c.Skip) && m.VM != c.Wait
	}
	return &f, put(x, &x.failovers, f)
}

func shortProblem(text string) string { return text[:min(len(text), model.MaxProblem)] }

// undecided checks that a committed failover may be undone. That is allowed only if both clusters ran machines, and
// this was not known when the failover was committed.
func undecided(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	ran := slices.ContainsFunc(f.Machines, func(m model.FailoverMachine) bool {
		vm, _ := x.vms.get(m.VM)
		return vm.RanAt == f.From
	})
	if f.Decided || !ran {
		return model.Errorf(model.Conflict, "the failover of %s is committed", f.Name)
	}
	return nil
}

// neverTaken calls an unplanned failover off before the copies have become machines. The source does not know of it yet.
func neverTaken(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	if f.Kind != model.FailoverUnplanned || x.level() < levelCorrected {
		return model.Errorf(model.Conflict, "a failover in the state %s cannot change to the state %s", f.State, model.FailoverCalledOff)
	}
	return nil
}

// stayHere calls off the return of the machines to the source, or their switch to other snapshots. They start here again
// with their present data.
func stayHere(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	if x.level() < levelCorrected {
		return model.Errorf(model.Conflict, "a failover in the state %s cannot change to the state %s", f.State, model.FailoverStarting)
	}
	for i, m := range f.Machines {
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if err := x.notTaken(vm); err != nil {
			return err
		}
		f.Machines[i].Next = 0
	}
	f.Commit = false // an operator decides again
	return nil
}

// noteStarted notes which machines an operator has started, so that they start again if the next step shuts them down.
func noteStarted(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	for i := range f.Machines {
		vm, _ := x.vms.get(f.Machines[i].VM)
		f.Machines[i].Off = f.Machines[i].Off && vm.Power != model.PowerOn
	}
	return nil
}

func nothingMore(*tx, *model.Failover, []model.FailoverMachine) error { return nil }

// clonesGone checks that all machines of a rehearsal were deleted.
func clonesGone(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	for _, m := range f.Machines {
		if vm, there := x.vms.get(m.Test); there {
			return model.Errorf(model.Conflict, "the machine %q of the rehearsal still exists", vm.Name)
		}
	}
	return nil
}

func noteWhoIsOn(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	for i, m := range f.Machines {
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if err := x.notTaken(vm); err != nil {
			return err
		}
		f.Machines[i].On = vm.Power == model.PowerOn
	}
	return nil
}

// allRest checks that no guest runs and no node writes to a disk. From the state FailoverStopping on, no guest can
// start and no node can begin to write.
func allRest(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	for _, m := range f.Machines {
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if err := x.rests(vm); err != nil {
			return err
		}
	}
	return nil
}

func (x *tx) rests(vm model.VM) error {
	if !isOff(vm) {
		return model.Errorf(model.Conflict, "the machine %q is not off", vm.Name)
	}
	for _, id := range vm.Volumes() {
		v, err := x.volumes.find(id)
		switch {
		case err != nil:
			return err
		case v.Revert.Due():
			return reverting(v)
		case v.Holder != 0 && !v.Purpose.GivesWay():
			return model.Errorf(model.Conflict, "the volume %q is in use on %s for %s", v.Name, x.nodeName(v.Holder), purposeWord(v.Purpose))
		}
	}
	return nil
}

// giveAway decides the failover: from now on the target owns the machines. The target must have a snapshot
// of each machine that was made after all guests and disks came to rest.
func giveAway(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	if err := allRest(x, f, nil); err != nil {
		return err
	}
	view := View{tables: x.tables}
	for i := range f.Machines {
		m := &f.Machines[i]
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if err := x.notTaken(vm); err != nil {
			return err
		}
		last, err := view.Moment(vm, f.HandoverName())
		if err != nil {
			return err
		}
		newest, whole := view.NewestMoment(vm)
		p, _ := x.protections.get(vm.ID)
		if !whole || newest.Snapshots[0].Epoch < last.Snapshots[0].Epoch || p.Peer != f.To || p.Sent != newest.Snapshots[0].Moment() {
			return model.Errorf(model.Conflict, "the last snapshot of the machine %q has not arrived at the other cluster yet", vm.Name)
		}
		vm.TakenBy, vm.Home = f.To, 0
		vm.Term++
		m.Snapshot, m.Taken, m.Term, m.Schedule, m.Backup = p.Sent, newest.Created, vm.Term, p.Schedule, p.Backups.Target
		drop(x, &x.protections, vm.ID)
		if err := put(x, &x.vms, vm); err != nil {
			return err
		}
	}
	return x.groupMoves(f.Group, f.To)
}

// startAgain switches on the machines that were on before. The leader chooses their nodes.
func startAgain(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	for _, m := range f.Machines {
		vm, there := x.vms.get(m.VM)
		if !there || !m.On || !isOff(vm) || vm.TakenBy != 0 {
			continue
		}
		vm.Power, vm.Node, vm.Running = model.PowerOn, 0, nil
		vm.Status = model.VMStatus{State: model.VMStopped, Since: x.at}
		if err := put(x, &x.vms, vm); err != nil {
			return err
		}
	}
	return nil
}

// followAll turns the machines that were given away into copies of the target's machines.
func followAll(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	for i, m := range f.Machines {
		if len(found) == len(f.Machines) {
			f.Machines[i].Kept = found[i].Kept
		}
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if vm.TakenBy != f.To {
			return model.Errorf(model.Conflict, "the machine %q was taken back by hand", vm.Name)
		}
		if vm.Split != "" && !f.Decided {
			return model.Errorf(model.Conflict, "both clusters ran the machine %q; choose which data to keep with: drystone dr resolve", vm.Name)
		}
		if _, err := x.follow(vm, f.To, m.On, m.Schedule); err != nil {
			return err
		}
	}
	return nil
}

// takeBack makes this cluster the owner of the machines again, with its own data, after the target has given
// them back.
func takeBack(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	for i := range f.Machines {
		m := &f.Machines[i]
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if len(found) != len(f.Machines) || found[i].VM != m.VM || found[i].Term <= vm.Term || vm.TakenBy != f.To {
			return model.Errorf(model.Conflict, "the other cluster has not given the machine %q back", vm.Name)
		}
		m.Term = found[i].Term
		vm.Term = m.Term
		chooseHere(&vm)
		if err := put(x, &x.vms, vm); err != nil {
			return err
		}
		if err := x.protectAgain(*m, f.To); err != nil {
			return err
		}
	}
	if err := x.groupMoves(f.Group, f.From); err != nil {
		return err
	}
	return startAgain(x, f, nil)
}

// protectAgain restarts the schedule of a machine and the copies to a peer. The peer already has the
// snapshot with which the machine moved.
func (x *tx) protectAgain(m model.FailoverMachine, peer model.ClusterID) error {
	if _, there := x.schedules.get(m.Schedule); !there { // it was deleted meanwhile
		all := x.schedules.sorted()
		if len(all) == 0 || x.level() < levelCorrected {
			return nil // the machine is shown as unprotected
		}
		m.Schedule = all[0].ID
	}
	p := model.Protection{VM: m.VM, Schedule: m.Schedule, Last: x.at, Peer: peer, Since: x.at, Sent: m.Snapshot, SentOf: m.Taken}
	if _, there := x.targets.get(m.Backup); there {
		p.Backups = model.Backups{Target: m.Backup, Since: x.at}
	}
	return put(x, &x.protections, p)
}

// takeOver makes this cluster the owner of the machines. The source has given them away, or a second person has
// approved that they are taken without it.
func takeOver(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	if f.Kind != model.FailoverUnplanned {
		return hearOfIt(x, f, found)
	}
	if x.actor.UserID == 0 || x.actor.User == f.By {
		return model.Errorf(model.Denied, "%s has requested the failover of %s; another account must approve it, after drystone login or on the web page", f.By, f.Name)
	}
	return x.choosePoints(f, f.Machines) // newer snapshots may have arrived meanwhile
}

// hearOfIt records the machines that the source has given away. From now on this cluster accepts no more data for them.
func hearOfIt(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	if n := len(found); n == 0 || n > model.MaxGroupMachines {
		return model.Errorf(model.Invalid, "the other cluster gives away %d machines, which is not a valid number for a failover", n)
	}
	f.Machines = nil
	for _, m := range found {
		r, err := x.replicas.find(m.VM)
		if err != nil {
			return err
		}
		if r.Peer != f.From || m.Term <= r.Machine.Term || f.Has(m.VM) {
			return model.Errorf(model.Conflict, "the other cluster cannot give the machine %q away", r.Name)
		}
		if err := m.Validate(); err != nil {
			return err
		}
		m.Name = r.Name
		f.Machines = append(f.Machines, model.FailoverMachine{
			GroupMachine: m.GroupMachine, On: m.On, Snapshot: m.Snapshot, Taken: m.Taken, Term: m.Term,
		})
	}
	return nil
}

// promoteAll turns the copies into machines, in place. Each machine starts from its chosen snapshot.
func promoteAll(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	if len(found) != len(f.Machines) {
		return model.Errorf(model.Invalid, "the command has networks for %d machines, but the failover has %d", len(found), len(f.Machines))
	}
	for i := range f.Machines {
		m := &f.Machines[i]
		m.Networks, m.Schedule = found[i].Networks, found[i].Schedule
		if m.Point != 0 { // newer data is kept in another machine
			if err := x.setAside(m, found[i]); err != nil {
				return err
			}
		}
		if err := x.promote(*m); err != nil {
			return err
		}
	}
	return x.groupMoves(f.Group, f.To)
}

func (x *tx) promote(m model.FailoverMachine) error {
	r, err := x.replicas.find(m.VM)
	if err != nil {
		return err
	}
	if vm, here := x.vms.get(m.VM); here {
		return model.Errorf(model.Conflict, "the machine %q already belongs to this cluster", vm.Name)
	}
	vm := cloneVM(r.Machine)
	vm.ID, vm.Term, vm.TakenBy, vm.Created = m.VM, m.Term, 0, x.at
	vm.Status = model.VMStatus{State: model.VMStopped, Since: x.at}
	if len(m.Networks) != len(vm.NICs) {
		return model.Errorf(model.Conflict, "the machine %q has %d network cards, but the command has networks for %d", vm.Name, len(vm.NICs), len(m.Networks))
	}
	for i, n := range m.Networks {
		vm.NICs[i].Network = n
		vm.NICs[i].Disconnected = vm.NICs[i].Disconnected || m.Disconnected
	}
	if _, seeded := x.seeds.get(vm.ID); seeded {
		vm.Seed = x.index
	}
	view := View{tables: x.tables}
	from, err := view.Point(vm, m.From())
	if err != nil {
		return err
	}
	drop(x, &x.replicas, r.VM)
	if err := x.validVM(vm); err != nil {
		return err
	}
	if err := put(x, &x.vms, vm); err != nil {
		return err
	}
	if err := x.goOnFrom(from); err != nil { // an incomplete transfer may have written newer data
		return err
	}
	return x.nameDisks(vm)
}

// goOnFrom reverts the volumes of a machine to a moment.
func (x *tx) goOnFrom(from model.Moment) error {
	for _, s := range from.Snapshots {
		if _, err := x.snapshotRevert(command.SnapshotRevert{Volume: s.Volume, Snapshot: s.ID}); err != nil {
			return err
		}
	}
	return nil
}

// nameDisks renames the volumes of a machine after the machine, as for a machine made here, if these names
// are free.
func (x *tx) nameDisks(vm model.VM) error {
	for i, d := range vm.Disks {
		v, err := x.volumes.find(d.Volume)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%s-disk%d", vm.Name, i+1)
		if _, taken := x.volumes.names.get(lower(name)); taken || len(name) > model.MaxName {
			continue
		}
		v.Name = name
		if err := put(x, &x.volumes, v); err != nil {
			return err
		}
	}
	return nil
}

// protectAll commits a failover: the source now gets the copies.
func protectAll(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	for _, m := range f.Machines {
		if _, there := x.vms.get(m.VM); !there {
			continue // the machine was deleted in the trial
		}
		if p, is := x.protections.get(m.VM); is && x.level() >= levelCorrected { // an operator has set it in the trial
			if p.Peer != 0 && p.Peer != f.From {
				continue
			}
			m.Schedule, m.Backup = p.Schedule, cmp.Or(p.Backups.Target, m.Backup)
		}
		if err := x.protectAgain(m, f.From); err != nil {
			return err
		}
	}
	return nil
}

// giveBack undoes a failover: the source owns the machines again, with its own data. In this cluster they
// become copies again.
func giveBack(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	for i := range f.Machines {
		m := &f.Machines[i]
		if len(found) == len(f.Machines) {
			m.Kept = found[i].Kept
		}
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if err := x.rests(vm); err != nil {
			return err
		}
		vm.Term++
		m.Term = vm.Term
		drop(x, &x.protections, vm.ID)
		if _, err := x.follow(vm, f.From, m.On, m.Schedule); err != nil {
			return err
		}
	}
	return x.groupMoves(f.Group, f.From)
}

// returnAtOnce undoes a failover before the copies have become machines.
func returnAtOnce(x *tx, f *model.Failover, _ []model.FailoverMachine) error {
	for i := range f.Machines {
		m := &f.Machines[i]
		r, err := x.replicas.find(m.VM)
		if err != nil {
			return err
		}
		m.Term++
		r.Machine.Term = m.Term
		if err := put(x, &x.replicas, r); err != nil {
			return err
		}
	}
	return nil
}

// chooseOthers records the snapshots that machines will be switched to. The guests of these machines are then shut
// down, and cannot start before the switch is done.
func chooseOthers(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	if len(found) != len(f.Machines) {
		return model.Errorf(model.Invalid, "the command names no snapshot to switch to")
	}
	if err := noteStarted(x, f, nil); err != nil {
		return err
	}
	view, chosen := View{tables: x.tables}, 0
	for i := range f.Machines {
		m := &f.Machines[i]
		if m.Next = found[i].Next; m.Next == 0 {
			continue
		}
		chosen++
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if _, err := view.Point(vm, m.Next); err != nil {
			return err
		}
		if len(m.Aside) >= model.MaxAside {
			return model.Errorf(model.Conflict, "the machine %q was switched to another snapshot %d times in this failover, which is the maximum", vm.Name, model.MaxAside)
		}
	}
	if chosen == 0 {
		return model.Errorf(model.Invalid, "the command names no snapshot to switch to")
	}
	return nil
}

// switchAll reverts the machines to the chosen snapshots. Their newer data is kept in separate machines.
func switchAll(x *tx, f *model.Failover, found []model.FailoverMachine) error {
	if len(found) == 0 && x.level() >= levelCorrected { // an operator has called it off
		return stayHere(x, f, nil)
	}
	if len(found) != len(f.Machines) {
		return model.Errorf(model.Invalid, "the command does not name the machines that keep the newer data")
	}
	view := View{tables: x.tables}
	var all []model.Moment
	for i := range f.Machines {
		m := &f.Machines[i]
		if m.Next == 0 {
			continue
		}
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if err := x.rests(vm); err != nil {
			return err
		}
		if err := x.setAside(m, found[i]); err != nil {
			return err
		}
		from, err := view.Point(vm, m.Next)
		if err != nil {
			return err
		}
		m.Point, m.Next, m.Taken = m.Next, 0, from.Created
		all = append(all, from)
	}
	if err := put(x, &x.failovers, *f); err != nil { // this allows the changes to their disks below
		return err
	}
	for _, from := range all {
		if err := x.goOnFrom(from); err != nil {
			return err
		}
	}
	return nil
}

// setAside checks that another machine keeps the data that is newer than the chosen snapshot, and records the name of
// that machine.
func (x *tx) setAside(m *model.FailoverMachine, found model.FailoverMachine) error {
	if len(found.Aside) != len(m.Aside)+1 {
		return model.Errorf(model.Invalid, "the command names no machine that keeps the present data of the machine %q", m.Name)
	}
	name := found.Aside[len(m.Aside)]
	if _, there := x.vms.names.get(lower(name)); !there {
		return model.Errorf(model.Conflict, "the present data of the machine %q is not saved in another machine yet", m.Name)
	}
	m.Aside = append(slices.Clone(m.Aside), name)
	return nil
}
