package failover

import (
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

const (
	// small is the greatest age of the newest copy at which a guest may be shut down. Later changes are sent while the
	// machine is off, so its downtime grows with this age.
	small = 8 * time.Second
	// roundsMost is how often the changes are sent before the shutdown. Some guests write as fast as the
	// data is sent.
	roundsMost = 4
	// shutdownTime is how long a guest may take to shut down before a problem is reported.
	shutdownTime = 2 * time.Minute
	pressEvery   = 20 * time.Second
	// resumeTime is how long after a request to shut down a guest may still shut down.
	resumeTime = 3 * time.Minute
)

// targetWaits reports whether the target still waits for the machines. If it does not, or has not answered for too
// long, targetWaits cancels the source's half.
func (e *Executor) targetWaits(ctx context.Context, j *job) (bool, error) {
	other, err := e.ask(ctx, j, false)
	over := err == nil && other.State != model.FailoverWaiting || model.CodeOf(err) == model.NotFound
	if model.CodeOf(err) == model.Unavailable {
		over = e.lost(j.ID)
	}
	if !over {
		return err == nil, err
	}
	_, err = e.callOff(ctx, model.System, j.Failover)
	return false, err
}

// send copies the changes while the guests run.
func (e *Executor) send(ctx context.Context, j *job) error {
	if waits, err := e.targetWaits(ctx, j); !waits {
		return err
	}
	round, err := nextRound(j.view, j.Failover, time.Now())
	if err != nil {
		return err
	}
	if len(round.copy) == 0 && !round.underWay {
		return e.proposeState(ctx, j, model.FailoverStopping)
	}
	for i := range j.Machines {
		m := &j.Machines[i]
		m.Problem = sentence(round.problems[m.VM])
		if p, is := round.copy[m.VM]; is {
			m.Problem = sentence(e.cutNow(ctx, p))
		}
	}
	return nil
}

// A round is one copy of each machine that needs one before the guests may be shut down.
type round struct {
	underWay bool                            // copies of the last round have not arrived
	problems map[model.VMID]error            // why a machine's copy has not arrived; nil if the reason is unknown
	copy     map[model.VMID]model.Protection // the machines to copy now
}

// nextRound finds the machines that need another copy: all before the first round, and then those whose copy is too
// old, at most roundsMost times. A round begins when all copies of the last one have arrived. Otherwise the copy of a
// small machine would get old, and use up its rounds, while a large machine is sent.
func nextRound(view *state.View, f model.Failover, now time.Time) (next round, err error) {
	next = round{problems: map[model.VMID]error{}, copy: map[model.VMID]model.Protection{}}
	for _, m := range f.Machines {
		vm, err := view.VM(m.VM)
		if err != nil {
			return next, err
		}
		p, err := view.Protection(m.VM)
		if err != nil {
			return next, err
		}
		newest, found := view.NewestMoment(vm)
		if found && p.Sent != newest.Snapshots[0].Moment() {
			next.underWay = true
			next.problems[m.VM] = problemOf(p)
			continue
		}
		if n := rounds(view, vm, f.Asked()); n == 0 || n < roundsMost && now.Sub(p.SentOf) >= small {
			next.copy[m.VM] = p
		}
	}
	if next.underWay {
		clear(next.copy)
	}
	return next, nil
}

// cutNow makes a snapshot that the machine's schedule will delete. The schedule cannot have two snapshots for the same
// second. If it has one for this second already, or makes another snapshot at the same time, cutNow does nothing, and a
// later step calls it again.
func (e *Executor) cutNow(ctx context.Context, p model.Protection) error {
	at := time.Now().UTC().Truncate(time.Second)
	if since := at.Sub(p.Last); since <= 0 && since > -time.Second {
		return nil
	}
	err := e.CutDue(ctx, command.Due{VM: p.VM, Last: p.Last, At: at})
	if model.CodeOf(err) == model.Conflict {
		return nil
	}
	return err
}

// problemOf returns why the newest snapshot of a machine has not reached its peer, if the reason is known.
func problemOf(p model.Protection) error {
	if p.Problem == "" {
		return nil
	}
	return model.Errorf(model.Unavailable, "its newest snapshot was not copied: %s", p.Problem)
}

func rounds(view *state.View, vm model.VM, since time.Time) (n int) {
	for _, m := range view.Moments(vm) {
		if m.Created.After(since) {
			n++
		}
	}
	return n
}

// stop shuts the guests down, the last stage first.
func (e *Executor) stop(ctx context.Context, j *job) error {
	if waits, err := e.targetWaits(ctx, j); !waits {
		return err
	}
	if !e.shutAll(ctx, j) {
		return nil
	}
	return e.proposeState(ctx, j, model.FailoverFinishing)
}

// shutAll reports whether all guests are off. If not, it asks the guests of the next stage to shut down. It
// never cuts their power: if a guest does not shut down, an operator decides.
func (e *Executor) shutAll(ctx context.Context, j *job) bool {
	stage := 0
	for i := range j.Machines {
		m := &j.Machines[i]
		vm, err := j.view.VM(m.VM)
		m.Problem = ""
		if err == nil && mustBeOff(j, *m) && !vm.Split.Rests() && (vm.Power == model.PowerOn || vm.Runs()) {
			stage = max(stage, m.Stage)
		}
	}
	if stage == 0 {
		return true
	}
	for i := range j.Machines {
		m := &j.Machines[i]
		vm, err := j.view.VM(m.VM)
		if err != nil || m.Stage != stage || vm.Power != model.PowerOn || !mustBeOff(j, *m) {
			continue // the machine is off, or about to be
		}
		if !vm.Runs() { // the machine did not start
			_, err = e.Meta.Apply(ctx, model.System, command.VMPower{VM: vm.ID, Power: model.PowerOff})
			m.Problem = sentence(err)
			continue
		}
		if vm.Status.State != model.VMRunning {
			continue
		}
		late := vm.Asked.Ask == model.AskShutdown && time.Since(vm.Asked.At) > shutdownTime
		if e.pressAgain(vm.ID) {
			err = e.Shutdown(ctx, vm)
		}
		if err == nil && late {
			err = model.Errorf(model.Conflict, "its guest does not shut down; drystone vm stop %s switches it off, as if unplugged", vm.Name)
		}
		m.Problem = sentence(err)
	}
	return false
}

// mustBeOff reports whether a machine must be off. If only some machines are switched to other snapshots, the others
// keep running.
func mustBeOff(j *job, m model.FailoverMachine) bool {
	return j.State != model.FailoverSwitching || m.Next != 0
}

// pressAgain reports whether to ask a guest to shut down now. The request is repeated, because a guest that
// is still starting ignores it.
func (e *Executor) pressAgain(id model.VMID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.pressed[id]) < pressEvery {
		return false
	}
	e.pressed[id] = time.Now()
	return true
}

// finish sends the last snapshot of each machine. It gives the machines away when all snapshots have
// arrived.
func (e *Executor) finish(ctx context.Context, j *job) error {
	waits, err := e.targetWaits(ctx, j)
	if !waits {
		return err
	}
	arrived := true
	for i := range j.Machines {
		there, err := e.sentLast(ctx, j, j.Machines[i].VM)
		arrived = arrived && there
		j.Machines[i].Problem = sentence(err)
	}
	if !arrived {
		return nil
	}
	return e.proposeState(ctx, j, model.FailoverGiven)
}

func (e *Executor) sentLast(ctx context.Context, j *job, id model.VMID) (bool, error) {
	vm, err := j.view.VM(id)
	if err != nil {
		return false, err
	}
	if _, err := j.view.Moment(vm, j.HandoverName()); err != nil {
		if model.CodeOf(err) != model.NotFound {
			return false, err
		}
		return false, e.Cut(ctx, id, j.HandoverName())
	}
	p, err := j.view.Protection(id)
	if err != nil {
		return false, err
	}
	newest, found := j.view.NewestMoment(vm)
	if !found || p.Sent != newest.Snapshots[0].Moment() {
		return false, problemOf(p)
	}
	return true, nil
}

// given waits until the target reports whether it keeps the machines.
func (e *Executor) given(ctx context.Context, j *job) error {
	other, err := e.ask(ctx, j, false)
	if err != nil {
		return err
	}
	switch other.State { //nolint:exhaustive // in the other states, the target has not decided yet
	case model.FailoverProtecting, model.FailoverDone:
		if j.Kind != model.FailoverUnplanned {
			return e.proposeState(ctx, j, model.FailoverDone)
		}
		if ranTwice(j.view, j.Failover) && !other.Decided {
			return undecided(j.Failover)
		}
		j.Decided = other.Decided
		return e.keepRest(ctx, j, "lost", model.FailoverDone)
	case model.FailoverUndone:
		return e.proposeState(ctx, j, model.FailoverUndone, other.Machines...)
	case model.FailoverCalledOff:
		return e.recover(ctx, j)
	}
	return nil
}

// recover makes this cluster the owner of the machines again. The target has cancelled the failover before it learned
// that they were given away, so they are off in both clusters.
func (e *Executor) recover(ctx context.Context, j *job) error {
	p, err := e.peerOf(j.Failover)
	if err != nil {
		return err
	}
	there, err := e.inspectSource(ctx, p, j.Failover)
	if err != nil {
		return err
	}
	back := slices.Clone(j.Machines)
	for i := range back {
		vm, err := j.view.VM(back[i].VM)
		if err != nil {
			return err
		}
		if there.Machines[i].Here {
			return model.Errorf(model.Conflict, "the other cluster has cancelled the failover, but has taken the machine %s over by hand; delete it there, or stop it there and run here: drystone replica reclaim %s", vm.Name, vm.Name)
		}
		back[i].Term = vm.Term + 1 // as if the target had returned the machine
	}
	return e.proposeState(ctx, j, model.FailoverUndone, back...)
}

// resume waits until each guest that was on before the failover has started again, or has failed to start for
// startPatience. A guest that was asked to shut down may still do so for resumeTime.
func (e *Executor) resume(ctx context.Context, j *job) error {
	ready := true
	for i := range j.Machines {
		m := &j.Machines[i]
		vm, err := j.view.VM(m.VM)
		if err != nil || !m.On || vm.TakenBy != 0 {
			continue
		}
		started, now := !m.Started.IsZero(), time.Now().UTC().Truncate(time.Second)
		running := vm.Status.State == model.VMRunning
		if !started && running && (vm.Asked.Ask != model.AskShutdown || time.Since(vm.Asked.At) > resumeTime) {
			m.Started, started = now, true
		}
		if started && (running || vm.Power == model.PowerOff) { // it is started only once; since then, users may switch it off
			m.Problem = ""
			continue
		}
		if err = failure(vm); vm.Power == model.PowerOff && !vm.Runs() {
			if err = e.Start(ctx, vm); err == nil {
				m.Started = now
			}
		}
		m.Problem = sentence(err)
		ready = ready && m.Problem != "" && time.Since(j.Began()) > startPatience
	}
	if !ready {
		return nil
	}
	return e.proposeState(ctx, j, model.FailoverCalledOff)
}

// sentence returns an error as text for people, or nothing.
func sentence(err error) string {
	if err == nil {
		return ""
	}
	return local.Sentence(err)
}

// failure returns why a machine does not start.
func failure(vm model.VM) error {
	if vm.Status.State != model.VMFailed {
		return nil
	}
	return model.Errorf(model.Unavailable, "it does not start: %s", vm.Status.Reason)
}
