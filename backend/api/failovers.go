package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// failoverTexts describes each state of a cluster's half.
var failoverTexts = map[model.FailoverState]string{
	model.FailoverSending:    "the latest changes are sent while the guests run",
	model.FailoverStopping:   "the guests are shut down",
	model.FailoverFinishing:  "all guests are off, and the last snapshots are sent",
	model.FailoverGiven:      "the other cluster has the machines; the disks here stay unchanged until the failover is committed",
	model.FailoverResuming:   "the failover was called off, and the guests start again",
	model.FailoverWaiting:    "the other cluster prepares to hand the machines over",
	model.FailoverTaking:     "the machines are created from their copies",
	model.FailoverStarting:   "the guests start",
	model.FailoverTrial:      "the machines run here: commit the failover to keep it, or undo it",
	model.FailoverSwitching:  "the guests shut down, and start again from the snapshots that were chosen",
	model.FailoverProtecting: "the failover is committed, and the other cluster gets copies of the machines",
	model.FailoverReturning:  "the failover is undone: the guests are shut down, and the other cluster gets its machines back",
	model.FailoverTesting:    "clones of the copies start, without a network",
	model.FailoverTested:     "the test is complete; its machines run until it is ended",
	model.FailoverRemoving:   "the machines of the test are removed",
	model.FailoverDone:       "the failover is complete",
	model.FailoverUndone:     "the failover was undone",
	model.FailoverCalledOff:  "the failover was called off; nothing has moved",
}

// textOf describes a state of a half of f.
func textOf(f model.Failover, s model.FailoverState) string {
	if f.Testing() && s == model.FailoverDone {
		return "the test has ended"
	}
	return failoverTexts[s]
}

// failoverActions has the possible actions in each state.
var failoverActions = map[model.FailoverState][]schema.FailoverAction{
	model.FailoverSending:   {schema.FailoverCancel},
	model.FailoverStopping:  {schema.FailoverCancel},
	model.FailoverFinishing: {schema.FailoverCancel},
	model.FailoverWaiting:   {schema.FailoverCancel},
	model.FailoverTaking:    {schema.FailoverUndo},
	model.FailoverStarting:  {schema.FailoverCommit, schema.FailoverUndo, schema.FailoverPoint},
	model.FailoverSwitching: {schema.FailoverCancel},
	model.FailoverReturning: {schema.FailoverCancel},
	model.FailoverTesting:   {schema.FailoverEnd},
	model.FailoverTested:    {schema.FailoverEnd},
	model.FailoverTrial:     {schema.FailoverCommit, schema.FailoverUndo, schema.FailoverPoint},
}

func failoverOf(view *state.View, f model.Failover) schema.Failover {
	o := schema.Failover{
		ID: f.ID, Kind: f.Kind, Name: f.Name, Group: f.Group, From: peerName(view, f.From), To: peerName(view, f.To),
		State: f.State, Text: textOf(f, f.State), Ended: f.State.Ended(), Commit: f.Commit, By: f.By, Problem: f.Problem, Paused: f.Held,
		Actions: append([]schema.FailoverAction{}, failoverActions[f.State]...), Machines: make([]schema.FailoverMachine, len(f.Machines)),
		Steps: stepsOf(f, f.Steps), Other: stepsOf(f, f.Other),
	}
	if f.NeedsApproval() {
		o.Text, o.Actions = "another account has to approve the failover", append(o.Actions, schema.FailoverApprove)
	}
	if f.State == model.FailoverTaking && f.Kind == model.FailoverUnplanned { // an undo needs the other cluster
		o.Actions = append(o.Actions, schema.FailoverCancel)
	}
	ranTwice := false
	for i, m := range f.Machines {
		o.Machines[i] = schema.FailoverMachine{VM: m.VM, Name: m.Name, Stage: m.Stage, On: m.On, Kept: m.Kept, Aside: m.Aside, Problem: m.Problem}
		o.Machines[i].Probe, o.Machines[i].Skipped, o.Machines[i].Ready = m.Probe, m.Skipped, timeOf(m.Ready)
		if vm, err := view.VM(m.VM); err == nil && !f.State.Ended() {
			o.Machines[i].RanTwice = vm.RanTwice()
			ranTwice = ranTwice || vm.RanTwice()
		}
		if o.Machines[i].Test = m.Test; !m.Started.IsZero() {
			o.Machines[i].Started = &m.Started
		}
		if !m.Taken.IsZero() {
			o.Machines[i].Taken = &m.Taken
		}
	}
	if starts := f.State == model.FailoverStarting || f.State == model.FailoverTesting; starts {
		o.Actions = append(o.Actions, pauseOr(f.Held), schema.FailoverSkip, schema.FailoverRetry)
	}
	if ranTwice && !f.Decided && slices.Contains(resolvable, f.State) {
		o.Actions = append(o.Actions, schema.FailoverResolve)
	}
	if view.LostToAThird(f) != nil {
		o.Actions = slices.DeleteFunc(o.Actions, func(a schema.FailoverAction) bool {
			return a == schema.FailoverCommit || a == schema.FailoverUndo || a == schema.FailoverResolve
		})
	}
	return o
}

// timeOf returns nil for the zero time.
func timeOf(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

func pauseOr(held bool) schema.FailoverAction {
	if held {
		return schema.FailoverResume
	}
	return schema.FailoverPause
}

// resolvable lists the states in which an operator can decide which cluster's data is kept.
var resolvable = []model.FailoverState{model.FailoverGiven, model.FailoverStarting, model.FailoverTrial, model.FailoverProtecting}

func stepsOf(f model.Failover, steps []model.FailoverStep) []schema.FailoverStep {
	list := make([]schema.FailoverStep, len(steps))
	for i, s := range steps {
		list[i] = schema.FailoverStep{State: s.State, Text: textOf(f, s.State), Began: s.Began}
		if i+1 < len(steps) {
			took := steps[i+1].Began.Sub(s.Began).Seconds()
			list[i].Seconds = &took
		}
	}
	return list
}

// reportOf summarises a failover. Facts that only the other cluster knows are left out.
func reportOf(view *state.View, f model.Failover) schema.FailoverReport {
	o := schema.FailoverReport{
		Failover: failoverOf(view, f), Began: f.Asked(), Machines: make([]schema.MachineReport, len(f.Machines)), Checks: []schema.Check{}, Accepted: f.Accepted,
	}
	if f.State.Ended() {
		end := f.Began()
		o.Ended = &end
	}
	source, target := f, model.Failover{Steps: f.Other}
	self, _ := view.Cluster()
	if f.To == self.ID {
		source, target = target, f
	}
	from, until := source.Reached(model.FailoverStopping), target.Reached(model.FailoverTrial)
	if until.IsZero() {
		until = target.Reached(model.FailoverProtecting)
	}
	if !from.IsZero() && !until.IsZero() {
		down := until.Sub(from).Seconds()
		o.Down = &down
	}
	undone := f.State == model.FailoverUndone || f.State == model.FailoverReturning // the source has its own data again
	for i, m := range f.Machines {
		o.Machines[i] = schema.MachineReport{VM: m.VM, Name: m.Name, Kept: m.Kept, Aside: m.Aside, Probe: m.Probe, Ready: timeOf(m.Ready)}
		if !m.Taken.IsZero() {
			o.Machines[i].Taken = &m.Taken
		}
		if s, err := view.Screen(f.ID, m.VM); err == nil {
			o.Machines[i].Screen = &s.Taken
		}
		if f.Kind == model.FailoverUnplanned && f.To == self.ID && !undone {
			o.Machines[i].Lost = max(0, f.Asked().Sub(m.Taken).Seconds())
		}
		if m.Kept != "" { // the source keeps its unsent data, and the target the data of an undone failover
			o.Machines[i].At = peerName(view, f.From)
			if undone {
				o.Machines[i].At = peerName(view, f.To)
			}
		}
	}
	for _, c := range f.Checks {
		o.Checks = append(o.Checks, schema.Check(c))
	}
	return o
}

func (s *Server) reportFailover(ctx context.Context, in *byFailover) (*out[schema.FailoverReport], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	f, err := view.FindFailover(in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(reportOf(view, f), nil)
}

// failoverScreen answers with the screenshot of a machine in a failover.
func (s *Server) failoverScreen(w http.ResponseWriter, req *http.Request) error {
	view, err := s.Record.View(req.Context())
	if err != nil {
		return err
	}
	f, err := view.FindFailover(req.PathValue("ref"))
	if err != nil {
		return err
	}
	i := slices.IndexFunc(f.Machines, func(m model.FailoverMachine) bool {
		return m.VM.String() == req.PathValue("vm") || strings.EqualFold(m.Name, req.PathValue("vm"))
	})
	if i < 0 {
		return model.Errorf(model.NotFound, "no such machine takes part in the failover of %s", f.Name)
	}
	screen, err := view.Screen(f.ID, f.Machines[i].VM)
	if err != nil {
		return model.Errorf(model.NotFound, "the failover of %s has no screenshot of %s", f.Name, f.Machines[i].Name)
	}
	w.Header().Set("Content-Type", "image/png")
	_, err = w.Write(screen.PNG)
	return err //nolint:wrapcheck // the connection is gone
}

type checksInput struct {
	Ref  string             `path:"ref" minLength:"1" maxLength:"127" doc:"name or identifier of a group, or of the replica of a machine without a group"`
	Kind model.FailoverKind `query:"kind" enum:"planned,unplanned,test" default:"planned"`
}

func (s *Server) checkFailover(ctx context.Context, in *checksInput) (*out[schema.List[schema.Check]], error) {
	checks, err := s.Service.FailoverChecks(ctx, in.Ref, in.Kind)
	if err != nil {
		return nil, err
	}
	list := []schema.Check{}
	for _, c := range checks {
		list = append(list, schema.Check(c))
	}
	return answer(schema.ListOf(list), nil)
}

func (s *Server) getChoices(ctx context.Context, in *byFailover) (*out[schema.Choices], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	machines, err := machinesOf(view, in.Ref)
	if err != nil {
		return nil, err
	}
	o := schema.Choices{Machines: make([]schema.MachineChoices, len(machines))}
	for i, m := range machines {
		o.Machines[i] = schema.MachineChoices{VM: m.VM, Name: m.Name, Points: []schema.Point{}}
		vm, err := view.Machine(m.VM)
		if err != nil {
			continue // no snapshot of the machine has arrived
		}
		present := model.SnapshotID(0)
		if f, is := view.FailoverOf(m.VM); is {
			at := slices.IndexFunc(f.Machines, func(o model.FailoverMachine) bool { return o.VM == m.VM })
			present = f.Machines[at].From()
		}
		for _, p := range view.Points(vm) {
			o.Machines[i].Points = append(o.Machines[i].Points, schema.Point{
				Snapshot: p.Name, Time: p.Created, Quiesced: p.Quiesced, Missing: max(0, time.Since(p.Created).Seconds()), Present: p.ID() == present,
			})
		}
	}
	return answer(o, nil)
}

// machinesOf returns the machines of a group, or the single machine that fails over without one.
func machinesOf(view *state.View, ref string) ([]model.GroupMachine, error) {
	if g, err := view.FindGroup(ref); err == nil {
		return g.Machines, nil
	}
	if f, err := view.FindFailover(ref); err == nil && !f.State.Ended() {
		list := make([]model.GroupMachine, len(f.Machines))
		for i, m := range f.Machines {
			list[i] = m.GroupMachine
		}
		return list, nil
	}
	r, err := view.FindReplica(ref)
	if err != nil {
		return nil, model.Errorf(model.NotFound, "there is no group %q, and no copy of a machine of that name", ref)
	}
	return []model.GroupMachine{{VM: r.VM, Name: r.Name, Stage: 1}}, nil
}

func (s *Server) listFailovers(ctx context.Context, _ *none) (*out[schema.List[schema.Failover]], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	list := []schema.Failover{}
	for _, f := range slices.Backward(view.Failovers()) {
		list = append(list, failoverOf(view, f))
	}
	return answer(schema.ListOf(list), nil)
}

type byFailover struct {
	Ref string `path:"ref" minLength:"1" maxLength:"63" doc:"identifier of a failover; or name of a group or a machine, for its newest failover"`
}

func (s *Server) getFailover(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	f, err := view.FindFailover(in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(failoverOf(view, f), nil)
}

type failoverInput struct {
	Body schema.FailoverSpec
}

func (s *Server) beginFailover(ctx context.Context, in *failoverInput) (*out[schema.Failover], error) {
	f, err := s.Service.BeginFailover(ctx, actorOf(ctx), in.Body)
	if err != nil {
		return nil, err
	}
	return answer(failoverOf(s.Record.Local(), f), nil)
}

func (s *Server) commitFailover(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	return s.turnFailover(ctx, in.Ref, schema.FailoverCommit)
}

func (s *Server) approveFailover(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	return s.turnFailover(ctx, in.Ref, schema.FailoverApprove)
}

func (s *Server) undoFailover(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	return s.turnFailover(ctx, in.Ref, schema.FailoverUndo)
}

func (s *Server) cancelFailover(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	return s.turnFailover(ctx, in.Ref, schema.FailoverCancel)
}

func (s *Server) endTest(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	return s.turnFailover(ctx, in.Ref, schema.FailoverEnd)
}

type pointInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63" doc:"identifier of a failover; or name of a group or a machine, for its newest failover"`
	Body schema.PointSpec
}

func (s *Server) switchFailover(ctx context.Context, in *pointInput) (*out[schema.Failover], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	f, err := view.FindFailover(in.Ref)
	if err != nil {
		return nil, err
	}
	if f, err = s.Service.SwitchFailover(ctx, actorOf(ctx), f, in.Body); err != nil {
		return nil, err
	}
	return answer(failoverOf(s.Record.Local(), f), nil)
}

func (s *Server) pauseFailover(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	return s.turnFailover(ctx, in.Ref, schema.FailoverPause)
}

func (s *Server) resumeFailover(ctx context.Context, in *byFailover) (*out[schema.Failover], error) {
	return s.turnFailover(ctx, in.Ref, schema.FailoverResume)
}

type machineOfFailover struct {
	Ref string `path:"ref" minLength:"1" maxLength:"63" doc:"identifier of a failover; or name of a group or a machine, for its newest failover"`
	VM  string `path:"vm" minLength:"1" maxLength:"63" doc:"identifier or name of a machine of the failover"`
}

func (s *Server) skipMachine(ctx context.Context, in *machineOfFailover) (*out[schema.Failover], error) {
	return s.steerFailover(ctx, in, schema.FailoverSkip)
}

func (s *Server) retryMachine(ctx context.Context, in *machineOfFailover) (*out[schema.Failover], error) {
	return s.steerFailover(ctx, in, schema.FailoverRetry)
}

func (s *Server) steerFailover(ctx context.Context, in *machineOfFailover, do schema.FailoverAction) (*out[schema.Failover], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	f, err := view.FindFailover(in.Ref)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(f.Machines, func(m model.FailoverMachine) bool {
		return strings.EqualFold(m.Name, in.VM) || m.VM.String() == in.VM
	})
	if at < 0 {
		return nil, model.Errorf(model.NotFound, "the machine %q does not take part in the failover of %s", in.VM, f.Name)
	}
	if f, err = s.Service.SteerFailover(ctx, actorOf(ctx), f, f.Machines[at].VM, do); err != nil {
		return nil, err
	}
	return answer(failoverOf(s.Record.Local(), f), nil)
}

type resolveInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63" doc:"identifier of a failover; or name of a group or a machine, for its newest failover"`
	Body schema.Resolution
}

func (s *Server) resolveFailover(ctx context.Context, in *resolveInput) (*out[schema.Failover], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	f, err := view.FindFailover(in.Ref)
	if err != nil {
		return nil, err
	}
	if f, err = s.Service.ResolveFailover(ctx, actorOf(ctx), f, in.Body.Keep); err != nil {
		return nil, err
	}
	return answer(failoverOf(s.Record.Local(), f), nil)
}

func (s *Server) turnFailover(ctx context.Context, ref string, do schema.FailoverAction) (*out[schema.Failover], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	f, err := view.FindFailover(ref)
	if err != nil {
		return nil, err
	}
	if f, err = s.Service.ApplyFailoverAction(ctx, actorOf(ctx), f, do); err != nil {
		return nil, err
	}
	return answer(failoverOf(s.Record.Local(), f), nil)
}
