package failover

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

const (
	lookEvery = 500 * time.Millisecond
	// stepTime bounds one step. Longer work is done by other packages, and the next steps check its
	// progress.
	stepTime = 2 * time.Minute
	// askTime is how long a request to the other cluster may take.
	askTime = 10 * time.Second
	// silence is how long the source waits for a target that does not answer. After that, the source starts its
	// machines again. This is safe, because it has not given them away yet.
	silence = 10 * time.Minute
)

// Config has the dependencies of an Executor. Every field without a default must be set.
type Config struct {
	Meta *meta.Record
	Dial replica.Dialer
	Log  *slog.Logger

	Start    func(ctx context.Context, vm model.VM) error // starts it on a node with enough room
	Shutdown func(ctx context.Context, vm model.VM) error // asks the guest to shut down, and does not wait; may be called repeatedly
	Cut      func(ctx context.Context, vm model.VMID, name string) error
	CutDue   func(ctx context.Context, due command.Due) error
	// Keep makes a new machine from the present data of a machine that is off.
	Keep func(ctx context.Context, vm model.VM, name string) error
	// Clone makes a machine with this identifier and name from a moment of a copy. Its network cards use the
	// given networks and are disconnected.
	Clone func(ctx context.Context, r model.Replica, then model.Moment, id model.VMID, name string, on []model.NetworkID) error
	// Network finds this cluster's network for a network card of a copy, if the group does not map it.
	Network func(view *state.View, r model.Replica, card int) (model.NetworkID, error)
	// Agents returns the machines with a guest agent that answers.
	Agents func(context.Context) map[model.VMID]bool
	// Screen takes a screenshot of a running machine: a PNG file of at most model.MaxScreen bytes.
	Screen func(ctx context.Context, vm model.VM) ([]byte, error)
	// Probe returns why a running machine is not ready yet, or nil.
	Probe func(ctx context.Context, vm model.VM, p model.Probe) error
	// Hosts returns the free capacity of the nodes. Room returns why no new data may be written, or nil.
	Hosts func(context.Context) []placement.Host
	Room  func(context.Context) error
	// RoomToKeep returns why no machine may be made that keeps present data, or nil. If it is not set, Room decides.
	RoomToKeep func(context.Context) error
}

// An Executor carries out this cluster's halves of failovers while this node leads.
type Executor struct {
	Config

	mu      sync.Mutex // guards the fields below; no code blocks while it holds mu
	busy    map[model.FailoverID]bool
	silent  map[model.FailoverID]time.Time // time of the first request that the other cluster did not answer
	pressed map[model.VMID]time.Time       // when each guest was last asked to shut down
}

func New(c Config) *Executor {
	if c.RoomToKeep == nil {
		c.RoomToKeep = c.Room
	}
	return &Executor{Config: c, busy: map[model.FailoverID]bool{}, silent: map[model.FailoverID]time.Time{}, pressed: map[model.VMID]time.Time{}}
}

// Run takes the steps of all failovers while this node leads, until ctx ends.
func (e *Executor) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		lead, err := e.Meta.Lead(ctx)
		if err != nil {
			return err
		}
		e.lead(lead)
	}
	return nil
}

func (e *Executor) lead(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { e.recordScreens(ctx) })
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		for _, f := range e.Meta.Local().Failovers() {
			if steps[f.State] != nil && e.take(f.ID) {
				work.Go(func() {
					defer e.drop(f.ID)
					e.do(ctx, f.ID)
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (e *Executor) take(id model.FailoverID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	was := e.busy[id]
	e.busy[id] = true
	return !was
}

func (e *Executor) drop(id model.FailoverID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.busy, id)
}

// steps has the next action for each state.
var steps = map[model.FailoverState]func(*Executor, context.Context, *job) error{
	model.FailoverSending:   (*Executor).send,
	model.FailoverStopping:  (*Executor).stop,
	model.FailoverFinishing: (*Executor).finish,
	model.FailoverGiven:     (*Executor).given,
	model.FailoverResuming:  (*Executor).resume,

	model.FailoverWaiting:    (*Executor).await,
	model.FailoverTaking:     (*Executor).promote,
	model.FailoverStarting:   (*Executor).start,
	model.FailoverTrial:      (*Executor).tell,
	model.FailoverSwitching:  (*Executor).change,
	model.FailoverProtecting: (*Executor).protect,
	model.FailoverReturning:  (*Executor).giveBack,

	model.FailoverTesting:  (*Executor).rehearse,
	model.FailoverRemoving: (*Executor).remove,
}

// A job is the present state of a half, with the record that it comes from.
type job struct {
	model.Failover

	view  *state.View
	other []model.FailoverStep // states of the other half, if it was asked
}

// do takes one step of a half and records problems.
func (e *Executor) do(ctx context.Context, id model.FailoverID) {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	view, err := e.Meta.View(ctx)
	if err != nil {
		return // there is no majority, so no step is taken
	}
	f, err := view.Failover(id)
	if err != nil || steps[f.State] == nil {
		return
	}
	j := &job{Failover: f, view: view}
	j.Machines = slices.Clone(f.Machines) // the record's slice is shared
	err = steps[f.State](e, ctx, j)
	if ctx.Err() != nil {
		return
	}
	e.recordFindings(ctx, f, j, err)
}

// recordFindings records what a step has found out, if the half is still in the same state. It changes only the fields
// that the step has changed, because an operator may have restarted a machine meanwhile.
func (e *Executor) recordFindings(ctx context.Context, was model.Failover, j *job, err error) {
	now, gone := e.Meta.Local().Failover(was.ID)
	if gone != nil || now.State != was.State {
		return
	}
	c := command.FailoverTurn{Failover: was.ID, From: was.State, To: was.State, Machines: slices.Clone(now.Machines), Problem: sentence(err)}
	news := c.Problem != now.Problem
	for i, m := range j.Machines {
		news = found(&c.Machines[i], was.Machines[i], m) || news
	}
	if there := (model.Failover{Steps: j.other}); len(j.other) != 0 && !there.Began().Equal(model.Failover{Steps: now.Other}.Began()) {
		c.Other, news = j.other, true
	}
	if !news {
		return
	}
	if _, err := e.Meta.Apply(ctx, model.System, c); err != nil {
		e.Log.Debug("findings about a failover were not recorded", "failover", was.ID, "err", err)
	}
}

// found compares a machine before and after a step, and copies the fields that the step has changed. It reports whether
// there are any.
func found(to *model.FailoverMachine, was, is model.FailoverMachine) (news bool) {
	if is.Problem != was.Problem {
		to.Problem, news = is.Problem, true
	}
	if is.Kept != was.Kept {
		to.Kept, news = is.Kept, true
	}
	if !is.Started.Equal(was.Started) {
		to.Started, news = is.Started, true
	}
	if !is.Ready.Equal(was.Ready) {
		to.Ready, news = is.Ready, true
	}
	return news
}

// proposeState proposes the step of a half to another state.
func (e *Executor) proposeState(ctx context.Context, j *job, to model.FailoverState, machines ...model.FailoverMachine) error {
	_, err := e.Meta.Apply(ctx, model.System, command.FailoverTurn{
		Failover: j.ID, From: j.State, To: to, Step: len(j.Steps), Machines: machines, Other: j.other, Decided: j.Decided,
	})
	if err == nil {
		e.logState(j.Failover, to)
	}
	return err
}
