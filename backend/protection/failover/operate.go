package failover

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

// A Request asks for a failover to this cluster.
type Request struct {
	Ref    string // name or identifier of a group or of the copy of a machine
	Kind   model.FailoverKind
	Key    string // a second request with the same key returns the first one's failover; empty: always a new one
	Commit bool   // commit automatically, once all guests run
	Points Points // must be empty for a planned failover, which always uses the newest data
	Accept string // only for an unplanned failover: "NAME: REASON", with which the user accepts its risk and loss

	Off          bool // only for an unplanned failover: an operator starts the machines, and not the failover
	Disconnected bool // only for an unplanned failover: the machines' network cards are disconnected

	// ByHand means that the caller has asked the source about a single machine and its user about the risk. The machine
	// may be one of a group, and the source may answer.
	ByHand bool
}

// Begin starts to move a group or a machine of a peer to this cluster. If a check blocks the failover, Begin returns an
// error and changes nothing.
func (e *Executor) Begin(ctx context.Context, by model.Actor, r Request) (model.Failover, error) {
	view, err := e.Meta.View(ctx)
	if err != nil {
		return model.Failover{}, err
	}
	f, err := e.find(view, r.Ref, r.ByHand)
	for _, was := range view.Failovers() {
		if r.Key == "" || was.Key != r.Key {
			continue
		}
		if f.Name != "" && f.Name != was.Name {
			return f, model.Errorf(model.Conflict, "the key %q was already used for a failover of %s", r.Key, was.Name)
		}
		return was, nil // the request was repeated, perhaps after the machines had moved
	}
	if err != nil {
		return f, err
	}
	if (r.Off || r.Disconnected) && r.Kind != model.FailoverUnplanned {
		return f, model.Errorf(model.Invalid, "machines can be left off or disconnected only by an unplanned failover")
	}
	if f.Kind = r.Kind; !r.Points.none() {
		if err := r.Points.apply(view, &f); err != nil {
			return f, err
		}
	}
	for i := range f.Machines {
		m := &f.Machines[i]
		if m.Off, m.Disconnected = r.Off, r.Disconnected; f.Testing() {
			m.Test = model.NewID[model.VMID]()
		}
	}
	f.Checks = e.checks(ctx, view, f)
	for _, c := range f.Checks {
		if c.Verdict == model.CheckBlocks && (!r.ByHand || c.Code != checkSource) {
			if r.ByHand { // no command shows the checks of one machine of a group
				return f, model.Errorf(model.Conflict, "%s", c.Text)
			}
			return f, model.Errorf(model.Conflict, "%s (drystone dr check %s shows all checks)", c.Text, f.Name)
		}
	}
	if !r.Points.none() && !f.Testing() {
		if err := e.RoomToKeep(ctx); err != nil { // the newer data is kept in new machines
			return f, err
		}
	}
	if r.ByHand {
		f.Accepted = r.Accept
	} else if f.Kind == model.FailoverUnplanned {
		if f.Accepted, err = accepted(f, r.Accept); err != nil {
			return f, err
		}
	}
	f.ID, f.Key, f.Commit, f.By = model.NewID[model.FailoverID](), r.Key, r.Commit, by.Person()
	return command.Apply(ctx, e.Meta, by, command.FailoverBegin{Failover: f})
}

// accepted returns the reason why a user accepts an unplanned failover. Without a reason, the error
// describes what must be accepted.
func accepted(f model.Failover, text string) (string, error) {
	name, reason, _ := strings.Cut(text, ":")
	if reason = strings.TrimSpace(reason); reason != "" && strings.EqualFold(strings.TrimSpace(name), f.Name) && utf8.ValidString(reason) {
		return strings.ToValidUTF8(reason[:min(len(reason), model.MaxAccepted)], ""), nil
	}
	var loss []string
	risk := "the other cluster does not answer, and may still run the machines or start them again: both clusters then run them until they can reach each other, and only one cluster's data stays in use"
	for _, c := range f.Checks {
		if c.Code == checkSource && c.Verdict == model.CheckWarns {
			risk = c.Text
		}
		if c.Code == checkLoss {
			loss = append(loss, c.Text)
		}
	}
	return "", model.Errorf(model.Conflict,
		"%s; %s; to accept this, add: --accept %q",
		risk, strings.Join(loss, "; "), f.Name+": REASON")
}

// EndTest removes the machines of a rehearsal.
func (e *Executor) EndTest(ctx context.Context, by model.Actor, f model.Failover) (model.Failover, error) {
	switch f.State { //nolint:exhaustive // the other states are not those of a rehearsal
	case model.FailoverTesting, model.FailoverTested:
		return e.operate(ctx, by, f, model.FailoverRemoving)
	case model.FailoverRemoving, model.FailoverDone:
		if f.Testing() {
			return f, nil
		}
	}
	return f, model.Errorf(model.Conflict, "there is no rehearsal of %s to end", f.Name)
}

// Approve lets an unplanned failover begin that another user has requested. If the source answers again, Approve fails.
func (e *Executor) Approve(ctx context.Context, by model.Actor, f model.Failover) (model.Failover, error) {
	if !f.NeedsApproval() {
		return f, model.Errorf(model.Conflict, "the failover of %s is %s, and does not wait for an approval", f.Name, f.State)
	}
	view, err := e.Meta.View(ctx)
	if err != nil {
		return f, err
	}
	for _, c := range e.checkOther(ctx, view, f) {
		if c.Verdict == model.CheckBlocks {
			return f, model.Errorf(model.Conflict, "%s", c.Text)
		}
	}
	return e.operate(ctx, by, f, model.FailoverTaking)
}

// Commit makes a failover permanent. From then on, the source gets copies of the machines.
func (e *Executor) Commit(ctx context.Context, by model.Actor, f model.Failover) (model.Failover, error) {
	switch f.State { //nolint:exhaustive // a failover in another state cannot be committed
	case model.FailoverProtecting, model.FailoverDone:
		return f, nil
	case model.FailoverStarting, model.FailoverTrial:
		return e.commit(ctx, by, f)
	case model.FailoverGiven:
		return f, givenAway(f)
	case model.FailoverReturning:
		return f, model.Errorf(model.Conflict, "the machines of %s are about to return to the other cluster; to keep them here, first run: drystone dr cancel %s", f.Name, f.Name)
	}
	return f, model.Errorf(model.Conflict, "the failover of %s is %s; it can be committed only at the target, after the source has given the machines away", f.Name, f.State)
}

// commit commits a failover as soon as all its machines have started.
func (e *Executor) commit(ctx context.Context, by model.Actor, f model.Failover) (model.Failover, error) {
	view := e.Meta.Local()
	if err := view.LostToAThird(f); err != nil {
		return f, err
	}
	if reclaimed(view, f, 1) {
		return f, model.Errorf(model.Conflict, "the other cluster has taken machines of %s back; to let them continue there, and to keep the data from here in machines that are off, run: drystone dr undo %s", f.Name, f.Name)
	}
	if f.State != model.FailoverStarting || allStarted(view, f) {
		return e.operate(ctx, by, f, model.FailoverProtecting)
	}
	if view.Level() < command.Since["failover.turn.commit"].Level {
		return f, model.Errorf(model.Conflict, "machines of %s are still starting; commit the failover when drystone dr show %s says that they run", f.Name, f.Name)
	}
	return command.Apply(ctx, e.Meta, by, command.FailoverTurn{
		Failover: f.ID, From: f.State, To: f.State, Commit: true, Decided: ranTwice(view, f), Problem: f.Problem,
	})
}

// allStarted reports whether each machine that was on at the source is on here.
func allStarted(view *state.View, f model.Failover) bool {
	return !slices.ContainsFunc(f.Machines, func(m model.FailoverMachine) bool {
		vm, err := view.VM(m.VM)
		return err == nil && m.On && !m.Off && vm.Power != model.PowerOn
	})
}

// Undo gives the machines back to the source. The source continues with the data that it had when it gave
// them away.
func (e *Executor) Undo(ctx context.Context, by model.Actor, f model.Failover) (model.Failover, error) {
	to := model.FailoverReturning
	switch f.State { //nolint:exhaustive // a failover in another state cannot be undone
	case model.FailoverReturning, model.FailoverUndone:
		return f, nil
	case model.FailoverTaking:
		to = model.FailoverUndone
	case model.FailoverStarting, model.FailoverTrial:
	case model.FailoverGiven:
		return f, givenAway(f)
	case model.FailoverProtecting, model.FailoverDone:
		if err := e.Meta.Local().LostToAThird(f); err != nil {
			return f, err
		}
		return f, model.Errorf(model.Conflict, "the failover of %s is committed; to move the machines back without losing data, run at the other cluster: drystone dr failback %s", f.Name, f.Name)
	default:
		return f, model.Errorf(model.Conflict, "the failover of %s is %s; as long as the source has not given the machines away, cancel it instead: drystone dr cancel %s", f.Name, f.State, f.ID)
	}
	if err := e.untouched(ctx, &job{Failover: f}); err != nil {
		return f, err
	}
	if to == model.FailoverReturning { // before a guest is shut down
		if err := e.RoomToKeep(ctx); err != nil {
			return f, err
		}
	}
	return e.operate(ctx, by, f, to)
}

// Cancel cancels a failover before the source has given the machines away. If the source answers, it must agree. If it
// does not answer, this cluster no longer accepts the machines, and the source starts them again when it learns this.
//
// If the machines are about to return to the source after an undo, or to change to other snapshots, Cancel keeps them here
// as they are. An unplanned failover can also be cancelled as long as the copies are not machines yet.
func (e *Executor) Cancel(ctx context.Context, by model.Actor, f model.Failover) (model.Failover, error) {
	switch {
	case f.State == model.FailoverReturning, f.State == model.FailoverSwitching:
		return e.operate(ctx, by, f, model.FailoverStarting)
	case f.State == model.FailoverTaking && f.Kind == model.FailoverUnplanned:
		return e.operate(ctx, by, f, model.FailoverCalledOff)
	case f.State != model.FailoverWaiting:
		return e.callOff(ctx, by, f)
	}
	if f.NeedsApproval() { // the source does not know of the failover yet
		return e.operate(ctx, by, f, model.FailoverCalledOff)
	}
	ctx, cancel := context.WithTimeout(ctx, 3*askTime)
	defer cancel()
	p, err := e.peerOf(f)
	if err != nil {
		return f, err
	}
	err = replica.CallPeer(ctx, e.Dial, p, path+"/"+f.ID.String()+"/cancel", struct{}{}, nil)
	if code := model.CodeOf(err); err != nil && code != model.Unavailable && code != model.NotFound {
		return f, err
	}
	return e.operate(ctx, by, f, model.FailoverCalledOff)
}

// callOff cancels the source's half. Guests that were shut down are started again.
func (e *Executor) callOff(ctx context.Context, by model.Actor, f model.Failover) (model.Failover, error) {
	switch f.State { //nolint:exhaustive // in the other states it is too late
	case model.FailoverResuming, model.FailoverCalledOff:
		return f, nil
	case model.FailoverSending:
		return e.operate(ctx, by, f, model.FailoverCalledOff)
	case model.FailoverStopping, model.FailoverFinishing:
		return e.operate(ctx, by, f, model.FailoverResuming)
	}
	return f, givenAway(f)
}

// givenAway refuses to decide at the source about machines that the target has.
func givenAway(f model.Failover) error {
	return model.Errorf(model.Conflict, "the machines of %s were given away already; to get them back, run at the cluster that runs them: drystone dr undo %s; to leave them there: drystone dr commit %s", f.Name, f.Name, f.Name)
}

func (e *Executor) operate(ctx context.Context, by model.Actor, f model.Failover, to model.FailoverState) (model.Failover, error) {
	turn := command.FailoverTurn{Failover: f.ID, From: f.State, To: to}
	turn.Decided = to == model.FailoverProtecting && ranTwice(e.Meta.Local(), f)
	return command.Apply(ctx, e.Meta, by, turn)
}

// Hold pauses a failover before its next stage, or lets that stage start.
func (e *Executor) Hold(ctx context.Context, by model.Actor, f model.Failover, hold bool) (model.Failover, error) {
	return command.Apply(ctx, e.Meta, by, command.FailoverTurn{Failover: f.ID, From: f.State, To: f.State, Hold: &hold})
}

// Skip lets the machines of later stages start without waiting for one machine. That machine may still start.
func (e *Executor) Skip(ctx context.Context, by model.Actor, f model.Failover, vm model.VMID) (model.Failover, error) {
	return command.Apply(ctx, e.Meta, by, command.FailoverTurn{Failover: f.ID, From: f.State, To: f.State, Skip: vm})
}

// Retry restarts a machine that does not start or does not become ready. The other machines wait for it
// again.
func (e *Executor) Retry(ctx context.Context, by model.Actor, f model.Failover, vm model.VMID) (model.Failover, error) {
	at := slices.IndexFunc(f.Machines, func(m model.FailoverMachine) bool { return m.VM == vm })
	f, err := command.Apply(ctx, e.Meta, by, command.FailoverTurn{Failover: f.ID, From: f.State, To: f.State, Wait: vm})
	if err != nil || at < 0 {
		return f, err
	}
	if f.Testing() {
		vm = f.Machines[at].Test
	}
	if _, err := e.Meta.Local().VM(vm); err != nil {
		return f, nil //nolint:nilerr // the machine does not exist yet
	}
	if _, err = e.Meta.Apply(ctx, by, command.VMPower{VM: vm, Power: model.PowerOff}); err != nil {
		return f, err
	}
	again := slices.Clone(f.Machines) // the next steps start and probe the machine as if for the first time
	again[at].Started, again[at].Ready, again[at].Problem = time.Time{}, time.Time{}, ""
	return command.Apply(ctx, e.Meta, by, command.FailoverTurn{Failover: f.ID, From: f.State, To: f.State, Machines: again, Problem: f.Problem})
}
