package state

import (
	"cmp"
	"slices"
	"strings"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// A failover has two halves, and each of the two clusters has one in its record. The rules come from the model in
// tests/model/failover, which must be changed first.
//
// Invariant: the source gives all machines away with one write (FailoverGiven), after all guests are off and
// the target has all their data. Until that write, the source can resume without the target. After it, the
// source gets the machines back only if the target returns them.

var failoverKind = &kind[model.FailoverID, model.Failover]{
	name: "failovers", noun: "failover", watch: Replicas,
	key: func(f model.Failover) model.FailoverID { return f.ID }, text: model.FailoverID.String,
	order: func(a, b model.Failover) int {
		return cmp.Or(a.Asked().Compare(b.Asked()), cmp.Compare(a.ID, b.ID))
	},
}

func failoverObject(f model.Failover) string { return "failover " + f.ID.String() + " " + f.Name }

func failingOver(f model.Failover, name string) error {
	return model.Errorf(model.Conflict, "%q takes part in a failover that is under way; see drystone dr show %s", name, f.ID)
}

// failoverOf finds the failover under way that a machine takes part in. It ignores rehearsals, because they
// block nothing.
func (t *tables) failoverOf(id model.VMID) (model.Failover, bool) {
	return t.failoverWith(func(f model.Failover) bool { return f.Has(id) })
}

func (t *tables) failoverOfGroup(id model.GroupID) (model.Failover, bool) {
	return t.failoverWith(func(f model.Failover) bool { return f.Group == id && id != 0 })
}

func (t *tables) failoverWith(is func(model.Failover) bool) (model.Failover, bool) {
	all := t.failovers.sorted()
	i := slices.IndexFunc(all, func(f model.Failover) bool { return !f.State.Ended() && !f.Testing() && is(f) })
	if i < 0 {
		return model.Failover{}, false
	}
	return all[i], true
}

// notLeaving refuses to start or change a machine while it leaves this cluster. Its guest must stay off,
// because the other cluster only gets the data of its last snapshot.
func (x *tx) notLeaving(vm model.VM) error {
	f, is := x.failoverOf(vm.ID)
	if !is {
		return nil
	}
	switch f.State { //nolint:exhaustive // the others let a machine be used
	case model.FailoverStopping, model.FailoverFinishing, model.FailoverGiven, model.FailoverReturning:
		return failingOver(f, vm.Name)
	case model.FailoverSwitching:
		if slices.ContainsFunc(f.Machines, func(m model.FailoverMachine) bool { return m.VM == vm.ID && m.Next != 0 }) {
			return failingOver(f, vm.Name)
		}
	}
	return nil
}

// pinnedByFailover refuses to delete two kinds of snapshots: the last one that both clusters have of a
// moving machine, and one that an operator chose for it.
func (t *tables) pinnedByFailover(s model.Snapshot) error {
	f, is := t.failoverWith(func(f model.Failover) bool {
		return slices.ContainsFunc(f.Machines, func(m model.FailoverMachine) bool {
			return slices.Contains([]model.SnapshotID{m.Snapshot, m.Point, m.Next}, s.Moment())
		})
	})
	if !is {
		return nil
	}
	return failingOver(f, s.Name)
}

func (x *tx) failoverBegin(c command.FailoverBegin) (*model.Failover, error) {
	f := c.Failover
	if x.level() >= levelCorrected { // the other cluster may have chosen the name, which messages put into commands
		if err := model.ValidateName("failover", f.Name); err != nil {
			return nil, err
		}
	}
	x.object = failoverObject(f)
	for _, was := range x.failovers.sorted() {
		if was.ID == f.ID || f.Key != "" && was.Key == f.Key {
			if was.Name != f.Name || was.From != f.From || was.To != f.To {
				return nil, model.Errorf(model.Conflict, "the key %q was used for another failover, of %s", was.Key, was.Name)
			}
			return &was, nil
		}
	}
	cluster, err := x.clusterNow()
	if err != nil {
		return nil, err
	}
	peer := f.From
	if f.From == cluster.ID {
		peer = f.To
	}
	if _, err := x.peers.find(peer); err != nil {
		return nil, err
	}
	if f.ID == 0 || f.From == f.To || f.From != cluster.ID && f.To != cluster.ID || len(f.Key) > model.MaxFailoverKey || len(f.Checks) > model.MaxChecks {
		return nil, model.Errorf(model.Invalid, "this is not a valid failover between %s and a peer", cluster.Name)
	}
	if f.State, err = firstState(f, cluster.ID); err != nil {
		return nil, err
	}
	if f.Machines, err = x.whoMoves(f); err != nil {
		return nil, err
	}
	if f.State == model.FailoverTaking && x.needsApproval(f) {
		f.State = model.FailoverWaiting
	}
	for i, m := range f.Machines {
		at := slices.IndexFunc(c.Failover.Machines, func(o model.FailoverMachine) bool { return o.VM == m.VM })
		if at >= 0 && f.Kind == model.FailoverUnplanned && f.To == cluster.ID {
			f.Machines[i].Off, f.Machines[i].Disconnected = c.Failover.Machines[at].Off, c.Failover.Machines[at].Disconnected
		}
		if err := x.notMovingYet(f, m); err != nil {
			return nil, err
		}
		if err := x.mayMove(f, m, peer); err != nil {
			return nil, err
		}
	}
	if err := x.endTests(f, c.Failover.Machines); err != nil {
		return nil, err
	}
	if f.Kind != model.FailoverPlanned && f.To == cluster.ID {
		if err := x.choosePoints(&f, c.Failover.Machines); err != nil {
			return nil, err
		}
	}
	f.Steps = []model.FailoverStep{{State: f.State, Began: x.at}}
	f.Problem = ""
	x.forgetFailovers()
	return &f, put(x, &x.failovers, f)
}

// needsApproval reports whether a second person must approve an unplanned failover: that of a group with this rule, or of
// one of its machines.
func (x *tx) needsApproval(f model.Failover) bool {
	if g, _ := x.groups.get(f.Group); f.Group != 0 || x.level() < levelCorrected {
		return g.Approval
	}
	return slices.ContainsFunc(f.Machines, func(m model.FailoverMachine) bool { return x.approvalFor(m.VM) })
}

// approvalFor reports whether a machine belongs to a group whose unplanned failovers need an approval.
func (t *tables) approvalFor(id model.VMID) bool {
	return slices.ContainsFunc(t.groups.sorted(), func(g model.Group) bool { return g.Approval && g.Has(id) })
}

// endTests ends the rehearsals of machines that now fail over for real. For a new rehearsal it does two checks instead:
// none of the machines may be in another rehearsal, and the request must have an identifier for each machine's clone.
func (x *tx) endTests(f model.Failover, made []model.FailoverMachine) error {
	for i := range f.Machines {
		m := &f.Machines[i]
		for _, other := range x.failovers.sorted() {
			switch {
			case !other.Testing() || other.State.Ended() || other.State == model.FailoverRemoving || !other.Has(m.VM):
			case f.Testing():
				return model.Errorf(model.Conflict, "a rehearsal of %s is running already; end it with: drystone dr test %s --end", other.Name, other.Name)
			default:
				if err := x.recordFailoverState(&other, model.FailoverRemoving); err != nil {
					return err
				}
			}
		}
		if !f.Testing() {
			continue
		}
		at := slices.IndexFunc(made, func(o model.FailoverMachine) bool { return o.VM == m.VM })
		if at < 0 || made[at].Test == 0 {
			return model.Errorf(model.Invalid, "the clone of the machine %q needs an identifier", m.Name)
		}
		m.Test = made[at].Test
	}
	return nil
}

// firstState returns the first state of a half of a failover.
func firstState(f model.Failover, self model.ClusterID) (model.FailoverState, error) {
	source := f.From == self
	switch f.Kind {
	case model.FailoverPlanned:
		if source {
			return model.FailoverSending, nil
		}
		return model.FailoverWaiting, nil
	case model.FailoverTest:
		if !source {
			return model.FailoverTesting, nil
		}
	case model.FailoverUnplanned:
		if source { // the source is back, and knows that its machines were taken over
			return model.FailoverGiven, nil
		}
		if f.Accepted == "" || len(f.Accepted) > model.MaxAccepted {
			return "", model.Errorf(model.Invalid, "an unplanned failover needs a reason of at most %d bytes", model.MaxAccepted)
		}
		return model.FailoverTaking, nil
	}
	return "", model.Errorf(model.Invalid, "this cluster cannot take part in a failover of the kind %q", f.Kind)
}

// notMovingYet refuses machines that take part in another failover. There is one exception: if the source
// gave the machines to the same cluster, which never learned of it, that older failover is ended.
func (x *tx) notMovingYet(f model.Failover, m model.FailoverMachine) error {
	other, is := x.failoverOf(m.VM)
	if is && f.State == model.FailoverGiven && other.State == model.FailoverGiven && other.To == f.To {
		return x.recordFailoverState(&other, model.FailoverCalledOff)
	}
	if is {
		return failingOver(other, m.Name)
	}
	return nil
}

// choosePoints chooses the snapshot that each machine continues from: the newest one, or the one in the
// request. In an unplanned failover this write decides that this cluster now owns the machines.
func (x *tx) choosePoints(f *model.Failover, asked []model.FailoverMachine) error {
	view := View{tables: x.tables}
	for i := range f.Machines {
		m := &f.Machines[i]
		r, err := x.replicas.find(m.VM)
		if err != nil {
			return err
		}
		newest, found := view.NewestMoment(r.Machine)
		if !found {
			return model.Errorf(model.Conflict, "no snapshot of the machine %s has arrived yet", r.Name)
		}
		m.Taken = newest.Created
		if at := slices.IndexFunc(asked, func(o model.FailoverMachine) bool { return o.VM == m.VM }); at >= 0 && asked[at].Point != 0 {
			chosen, err := view.Point(r.Machine, asked[at].Point)
			if err != nil {
				return err
			}
			if m.Taken = chosen.Created; chosen.ID() != newest.ID() {
				m.Point = chosen.ID()
			}
		}
		if !f.Testing() {
			m.On, m.Snapshot, m.Term = r.On, newest.ID(), r.Machine.Term+1
		}
	}
	return nil
}

// whoMoves returns the machines of a failover, from the plan of its group or from the request.
func (x *tx) whoMoves(f model.Failover) (list []model.FailoverMachine, err error) {
	if f.State == model.FailoverGiven {
		return x.whoWasTaken(f)
	}
	if f.Group == 0 {
		if len(f.Machines) != 1 {
			return nil, model.Errorf(model.Invalid, "a failover without a group has one machine, not %d", len(f.Machines))
		}
		m := f.Machines[0].GroupMachine
		m.Stage, m.Delay = 1, 0
		return []model.FailoverMachine{{GroupMachine: m}}, validNames([]model.GroupMachine{m})
	}
	g, err := x.groups.find(f.Group)
	if err != nil {
		return nil, err
	}
	if g.Owner != f.From || g.Peer != f.To {
		return nil, model.Errorf(model.Conflict, "the group %q does not belong to the source of this failover, or is not copied to its target", g.Name)
	}
	for _, m := range g.Machines {
		list = append(list, model.FailoverMachine{GroupMachine: m})
	}
	return list, nil
}

// whoWasTaken returns the machines of an unplanned failover, for a source that is back and learns of it.
func (x *tx) whoWasTaken(f model.Failover) (list []model.FailoverMachine, err error) {
	if n := len(f.Machines); n == 0 || n > model.MaxGroupMachines {
		return nil, model.Errorf(model.Invalid, "a failover has 1 to %d machines, not %d", model.MaxGroupMachines, n)
	}
	for _, m := range f.Machines {
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return nil, err
		}
		if vm.TakenBy != f.To || slices.ContainsFunc(list, func(o model.FailoverMachine) bool { return o.VM == m.VM }) {
			return nil, model.Errorf(model.Conflict, "this cluster has not learned yet that the machine %q was taken over", vm.Name)
		}
		m.Name = vm.Name
		list = append(list, model.FailoverMachine{
			GroupMachine: m.GroupMachine, On: m.On, Snapshot: m.Snapshot, Taken: m.Taken, Term: vm.Term, Schedule: m.Schedule,
		})
	}
	return list, nil
}

// mayMove returns why a machine cannot take part in a failover, or nil.
func (x *tx) mayMove(f model.Failover, m model.FailoverMachine, peer model.ClusterID) error {
	if f.State == model.FailoverGiven {
		return nil // the machines have moved already
	}
	if f.State == model.FailoverSending {
		vm, err := x.vms.find(m.VM)
		if err != nil {
			return err
		}
		if err := x.notTaken(vm); err != nil {
			return err
		}
		if p, _ := x.protections.get(m.VM); p.Peer != peer {
			return model.Errorf(model.Conflict, "the machine %q is not copied to the target of this failover", vm.Name)
		}
		return nil
	}
	r, err := x.replicas.find(m.VM)
	if err != nil {
		return err
	}
	vm, here := x.vms.get(m.VM)
	switch {
	case here:
		return model.Errorf(model.Conflict, "the machine %q already belongs to this cluster", vm.Name)
	case r.Peer != peer:
		return model.Errorf(model.Conflict, "the copy of the machine %s does not come from the source of this failover", r.Name)
	case len(r.Machine.Volumes()) == 0:
		return model.Errorf(model.Conflict, "no snapshot of the machine %s has arrived yet", r.Name)
	}
	return nil
}

// forgetFailovers removes the oldest ended failovers if there are too many.
func (x *tx) forgetFailovers() {
	all := x.failovers.sorted()
	for left := len(all); left >= model.MaxFailovers && len(all) > 0; all = all[1:] {
		if all[0].State.Ended() {
			drop(x, &x.failovers, all[0].ID)
			x.forgetScreens(all[0].ID)
			left--
		}
	}
}

// endByHand ends this cluster's half of a failover when an operator decides about its machines one by one. That happens
// if the other cluster is lost and cannot finish the failover, or if this cluster has the machines from the failover and
// must give them up, to the source or to a third cluster.
func (x *tx) endByHand(vm model.VM) error {
	f, is := x.failoverOf(vm.ID)
	if !is {
		return nil
	}
	self, _ := x.cluster.get(clusterKey)
	if f.State != model.FailoverGiven && vm.TakenBy != f.From && (f.To != self.ID || x.level() < levelCorrected) {
		return failingOver(f, f.Name)
	}
	return x.recordFailoverState(&f, model.FailoverUndone)
}

// recordFailoverState records the new state of a failover.
func (x *tx) recordFailoverState(f *model.Failover, to model.FailoverState) error {
	f.State, f.Problem = to, ""
	f.Steps = append(slices.Clone(f.Steps), model.FailoverStep{State: to, Began: x.at})
	return put(x, &x.failovers, *f)
}

// Failovers returns this cluster's halves of failovers, oldest first.
func (v *View) Failovers() []model.Failover { return slices.Clone(v.failovers.sorted()) }

// Failover returns this cluster's half of a failover, or model.NotFound.
func (v *View) Failover(id model.FailoverID) (model.Failover, error) { return v.failovers.find(id) }

// FailoverOf returns the failover under way that a machine takes part in, or false.
func (v *View) FailoverOf(id model.VMID) (model.Failover, bool) { return v.failoverOf(id) }

// IsOn reports whether a machine is on, or is off only because a failover moves it away from this cluster.
func (v *View) IsOn(vm model.VM) bool {
	if vm.Power == model.PowerOn {
		return true
	}
	f, moving := v.FailoverOf(vm.ID)
	cluster, _ := v.Cluster()
	return moving && f.From == cluster.ID && f.WasOn(vm.ID)
}

// FindFailover returns the failover with an identifier, or the newest one for a group or machine of that
// name.
func (v *View) FindFailover(ref string) (model.Failover, error) {
	if id, err := model.ParseID[model.FailoverID](ref); err == nil {
		if f, there := v.failovers.get(id); there {
			return f, nil
		}
	}
	for _, f := range slices.Backward(v.failovers.sorted()) {
		if strings.EqualFold(f.Name, ref) {
			return f, nil
		}
	}
	return model.Failover{}, model.Errorf(model.NotFound, "there is no failover %q", ref)
}
