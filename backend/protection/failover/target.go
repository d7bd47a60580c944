package failover

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// startPatience is how long later stages wait for a machine that does not start.
const startPatience = 5 * time.Minute

// await asks the source to begin. It then waits until the source has given the machines away.
func (e *Executor) await(ctx context.Context, j *job) error {
	if j.NeedsApproval() {
		return model.Errorf(model.Conflict, "%s has requested this failover, and another account must approve it: drystone dr approve %s", j.By, j.Name)
	}
	other, err := e.ask(ctx, j, true)
	if err != nil && model.CodeOf(err) != model.Unavailable { // for example, a user has deleted a machine there just now
		return model.Errorf(model.CodeOf(err), "the other cluster refuses: %s; to end the failover, run: drystone dr cancel %s", sentence(err), j.Name)
	}
	if err != nil {
		return err
	}
	switch other.State { //nolint:exhaustive // in the other states, the source is still working
	case model.FailoverGiven:
		return e.proposeState(ctx, j, model.FailoverTaking, other.Machines...)
	case model.FailoverResuming, model.FailoverCalledOff:
		return e.proposeState(ctx, j, model.FailoverCalledOff)
	}
	for _, m := range other.Machines {
		for i := range j.Machines {
			if j.Machines[i].VM == m.VM {
				j.Machines[i].Problem = m.Problem
			}
		}
	}
	if other.Problem != "" {
		return model.Errorf(model.Unavailable, "%s", other.Problem)
	}
	return nil
}

// promote turns the copies into machines. The record refuses this while a node still holds a copy to receive
// data.
func (e *Executor) promote(ctx context.Context, j *job) error {
	for i := range j.Machines {
		m := &j.Machines[i]
		r, err := j.view.Replica(m.VM)
		if err != nil {
			return err
		}
		if m.Networks, err = e.networks(j.view, j.Failover, r); err != nil {
			return err
		}
		if m.Schedule, err = e.schedule(ctx, r); err != nil {
			return err
		}
		if m.Point != 0 {
			if err := e.keepNewer(ctx, j, r, m); err != nil {
				return err
			}
		}
	}
	return e.proposeState(ctx, j, model.FailoverStarting, j.Machines...)
}

// sameSchedule finds this cluster's schedule with the same rules as a schedule of the other cluster.
func sameSchedule(view *state.View, other model.Schedule) model.ScheduleID {
	for _, s := range view.Schedules() {
		if slices.Equal(s.Rules, other.Rules) && s.Zone == other.Zone {
			return s.ID
		}
	}
	return 0
}

// schedule finds this cluster's schedule with the rules of a copy, or makes one.
func (e *Executor) schedule(ctx context.Context, r model.Replica) (model.ScheduleID, error) {
	s := model.Schedule{ID: model.NewID[model.ScheduleID](), Name: fmt.Sprintf("from-%s", r.Peer), Zone: r.Zone, Rules: r.Rules}
	view := e.Meta.Local()
	if id := sameSchedule(view, s); id != 0 {
		return id, nil
	}
	if len(r.Rules) == 0 { // the copy comes from a release that did not keep them
		if all := view.Schedules(); len(all) > 0 {
			return all[0].ID, nil
		}
		s.Zone, s.Rules = "UTC", []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 24}}
	}
	for n := 2; ; n++ {
		if _, err := view.FindSchedule(s.Name); err != nil {
			break
		}
		s.Name = fmt.Sprintf("from-%s-%d", r.Peer, n)
	}
	_, err := e.Meta.Apply(ctx, model.System, command.ScheduleSet{Schedules: []model.Schedule{s}})
	return s.ID, err
}

// start starts the guests that ran at the source, stage by stage.
func (e *Executor) start(ctx context.Context, j *job) error {
	if !e.inStages(ctx, j, e.startOne) {
		return nil
	}
	if j.Commit {
		return e.proposeState(ctx, j, model.FailoverProtecting)
	}
	return e.proposeState(ctx, j, model.FailoverTrial)
}

// A starter starts a machine if necessary. It reports whether later stages may start, and since when the
// machine has been running.
type starter func(ctx context.Context, j *job, m *model.FailoverMachine, began time.Time) (ready bool, since time.Time)

// inStages starts the machines of the present stage. It reports whether the last stage is complete.
func (e *Executor) inStages(ctx context.Context, j *job, start starter) bool {
	began, at := j.Began(), 0
	for at < len(j.Machines) {
		end := at
		for end < len(j.Machines) && j.Machines[end].Stage == j.Machines[at].Stage {
			end++
		}
		next, ready := began, true
		for i := at; i < end; i++ {
			runs, since := start(ctx, j, &j.Machines[i], began)
			ready = ready && runs
			if since.After(next) {
				next = since
			}
		}
		if !ready {
			return false
		}
		if j.Held && end < len(j.Machines) {
			return false // an operator has paused the failover before the next stage
		}
		began, at = next, end
	}
	return true
}

func (e *Executor) startOne(ctx context.Context, j *job, m *model.FailoverMachine, began time.Time) (ready bool, since time.Time) {
	vm, err := j.view.VM(m.VM)
	if err != nil || reverting(j.view, vm) {
		return false, since
	}
	due := began.Add(time.Duration(m.Delay) * time.Second)
	if !m.On || m.Skipped || m.Off {
		m.Problem = ""
		return true, vm.Status.Since
	}
	if runs(vm) {
		return e.probeOne(ctx, vm, m, m.Probe), vm.Status.Since
	}
	if time.Now().Before(due) {
		return false, since
	}
	if err = failure(vm); vm.Power == model.PowerOff && !vm.Runs() {
		err = e.Start(ctx, vm)
	}
	if err != nil {
		m.Problem = sentence(err)
	}
	return m.Problem != "" && time.Since(due) > startPatience, since
}

// runs reports whether a machine runs and should run. This is false if it is about to be restarted.
func runs(vm model.VM) bool { return vm.Status.State == model.VMRunning && vm.Power == model.PowerOn }

// probeOne probes a running machine, unless a probe has succeeded before. It reports whether later stages may start:
// after a success, or if the machine is still not ready startPatience after its start.
func (e *Executor) probeOne(ctx context.Context, vm model.VM, m *model.FailoverMachine, p model.Probe) bool {
	if p == "" || !m.Ready.IsZero() {
		m.Problem = ""
		return true
	}
	err := e.Probe(ctx, vm, p)
	if err == nil {
		m.Ready, m.Problem = time.Now().UTC().Truncate(time.Second), ""
		return false // later stages start after m.Ready is in the record
	}
	m.Problem = "it runs, but is not ready: " + sentence(err)
	return time.Since(vm.Status.Since) > startPatience
}

func reverting(view *state.View, vm model.VM) bool {
	return slices.ContainsFunc(vm.Volumes(), func(id model.VolumeID) bool {
		v, err := view.Volume(id)
		return err == nil && v.Revert.Due()
	})
}

// protect waits until the source has copies of all machines, each with a snapshot made in this cluster.
func (e *Executor) protect(ctx context.Context, j *job) error {
	if err := j.view.LostToAThird(j.Failover); err != nil {
		return err
	}
	other, err := e.askSource(ctx, j)
	if model.CodeOf(err) == model.Unavailable {
		if !copiedTo(j.view, j.Failover, j.From) { // users have given the source up
			return e.proposeState(ctx, j, model.FailoverDone)
		}
		return model.Errorf(model.Unavailable, "%w; if that cluster is lost for good, run for each machine: drystone vm protect VM --no-peer, or --to with another cluster", err)
	}
	if err != nil {
		return err
	}
	if other.State != model.FailoverDone {
		if !j.Decided && ranTwice(j.view, j.Failover) {
			return undecided(j.Failover)
		}
		if other.State.Ended() {
			return model.Errorf(model.Conflict, "an operator has taken machines back at the other cluster, so it accepts no copies of them")
		}
		return nil
	}
	ready := true
	for i := range j.Machines {
		m := &j.Machines[i]
		if at := slices.IndexFunc(other.Machines, func(o model.FailoverMachine) bool { return o.VM == m.VM }); at >= 0 {
			m.Kept = other.Machines[at].Kept
		}
		p, err := j.view.Protection(m.VM)
		if err != nil || p.Peer != j.From || p.Sent != m.Snapshot {
			m.Problem = ""
			continue // the snapshot has arrived, or a user has changed the protection
		}
		ready = false
		vm, err := j.view.VM(m.VM)
		if newest, found := j.view.NewestMoment(vm); err == nil && found && newest.Snapshots[0].Moment() == p.Sent {
			err = e.cutNow(ctx, p)
		} else if err == nil {
			err = problemOf(p)
		}
		m.Problem = sentence(err)
	}
	if !ready {
		return nil
	}
	return e.proposeState(ctx, j, model.FailoverDone)
}

// copiedTo reports whether a machine of a failover is still copied to a peer.
func copiedTo(view *state.View, f model.Failover, peer model.ClusterID) bool {
	return slices.ContainsFunc(f.Machines, func(m model.FailoverMachine) bool {
		p, err := view.Protection(m.VM)
		return err == nil && p.Peer == peer
	})
}

// giveBack shuts the guests down, keeps the data written here, and gives the machines back to the source.
// The source continues with its own data.
func (e *Executor) giveBack(ctx context.Context, j *job) error {
	if err := e.untouched(ctx, j); err != nil {
		return err
	}
	if !e.shutAll(ctx, j) {
		return nil
	}
	return e.keepRest(ctx, j, "undone", model.FailoverUndone)
}

// keepRest keeps the data that only this cluster has, before the other cluster's data replaces it. Each
// machine's data becomes a new machine that is off.
func (e *Executor) keepRest(ctx context.Context, j *job, what string, then model.FailoverState) error {
	for i := range j.Machines {
		m := &j.Machines[i]
		vm, err := j.view.VM(m.VM)
		if err != nil {
			return err
		}
		if vm.Split.Rests() { // the guest was paused until now, and its data was not chosen
			_, err = e.Meta.Apply(ctx, model.System, command.VMPower{VM: vm.ID, Power: model.PowerOff})
		}
		if vm.Runs() || err != nil {
			return err // the machine was switched off a moment ago
		}
		name := nameAfter(vm.Name, what+again(j.Failover), j.ID)
		if _, err := j.view.FindVM(name); err != nil {
			if err := e.Keep(ctx, vm, name); err != nil {
				return err
			}
		}
		m.Kept = name
	}
	return e.proposeState(ctx, j, then, j.Machines...)
}

// untouched checks that the source can continue with its machines, which are unchanged since it gave them away. If the
// source has taken all of them back by force already, this cluster can give them up too.
func (e *Executor) untouched(ctx context.Context, j *job) error {
	if err := e.Meta.Local().LostToAThird(j.Failover); err != nil {
		return err
	}
	other, err := e.askSource(ctx, j)
	if err != nil {
		return err
	}
	if len(other.Machines) < len(j.Machines) {
		return model.Errorf(model.Conflict, "the other cluster does not have all machines of %s any more; to keep them here, run: drystone dr commit %s", j.Name, j.Name)
	}
	if other.State != model.FailoverGiven && !reclaimed(e.Meta.Local(), j.Failover, len(j.Machines)) {
		return model.Errorf(model.Conflict, "the other cluster has changed the machines since it gave them away; to keep them here, run: drystone dr commit %s", j.Name)
	}
	return nil
}

// reclaimed reports whether the source has taken at least n machines back by force.
func reclaimed(view *state.View, f model.Failover, n int) bool {
	for _, m := range f.Machines {
		if vm, err := view.VM(m.VM); err == nil && vm.TakenBy == f.From {
			n--
		}
	}
	return n <= 0
}

// again returns a number for the names of machines that keep data, if the machines were about to return before. What was
// kept then is out of date. The first time has no number.
func again(f model.Failover) string {
	n := 0
	for _, s := range f.Steps {
		if s.State == model.FailoverReturning {
			n++
		}
	}
	if n < 2 {
		return ""
	}
	return strconv.Itoa(n)
}

// nameAfter names a machine that a failover makes from another machine.
func nameAfter(vm, what string, id model.FailoverID) string {
	end := "-" + what + "-" + id.String()[9:]
	return vm[:min(len(vm), model.MaxName-len(end))] + end
}
