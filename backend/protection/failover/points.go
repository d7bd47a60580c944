package failover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// Points choose the snapshots from which machines start. At the beginning of a failover, a machine without a choice
// starts from its newest snapshot. Later, it keeps its present data.
type Points struct {
	Before time.Time         // choose each machine's newest snapshot that is not later; zero: not set
	Of     map[string]string // names of snapshots, by names or identifiers of machines
}

func (p Points) none() bool { return p.Before.IsZero() && len(p.Of) == 0 }

// choose returns the chosen snapshot of each machine, in the order of machines. It is zero if none was chosen.
func (p Points) choose(view *state.View, machines []model.FailoverMachine) ([]model.SnapshotID, error) {
	chosen := make([]model.SnapshotID, len(machines))
	if !p.Before.IsZero() {
		for i, m := range machines {
			vm, err := view.Machine(m.VM)
			if err != nil {
				return nil, err
			}
			all := view.Points(vm)
			at := slices.IndexFunc(all, func(one model.Moment) bool { return !one.Created.After(p.Before) })
			if at < 0 {
				return nil, model.Errorf(model.NotFound, "there is no snapshot of the whole machine %s from before %s", m.Name, p.Before.UTC().Format(moment))
			}
			chosen[i] = all[at].ID()
		}
	}
	named := make([]bool, len(machines))
	for ref, name := range p.Of {
		i := slices.IndexFunc(machines, func(m model.FailoverMachine) bool {
			return strings.EqualFold(m.Name, ref) || m.VM.String() == ref
		})
		switch {
		case i < 0:
			return nil, model.Errorf(model.NotFound, "the machine %q is not part of the failover", ref)
		case named[i]:
			return nil, model.Errorf(model.Invalid, "the request names two snapshots for the machine %s", machines[i].Name)
		}
		named[i] = true
		vm, err := view.Machine(machines[i].VM)
		if err != nil {
			return nil, err
		}
		all := view.Points(vm)
		at := slices.IndexFunc(all, func(one model.Moment) bool { return strings.EqualFold(one.Name, name) })
		if at < 0 {
			return nil, model.Errorf(model.NotFound, "there is no snapshot %q of the whole machine %s here; drystone dr points lists them", name, machines[i].Name)
		}
		chosen[i] = all[at].ID()
	}
	return chosen, nil
}

// apply records the chosen snapshots in a failover.
func (p Points) apply(view *state.View, f *model.Failover) error {
	if f.Kind == model.FailoverPlanned {
		return model.Errorf(model.Invalid, "a planned failover always uses the newest data; an older snapshot can be chosen when the machines run here, before the commit")
	}
	chosen, err := p.choose(view, f.Machines)
	for i := range chosen {
		f.Machines[i].Point = chosen[i]
	}
	return err
}

// moment is the format of times in sentences.
const moment = "2006-01-02 15:04:05 MST"

// pointOf returns the moment from which a machine starts: the chosen one, or the newest if id is zero.
func pointOf(view *state.View, r model.Replica, id model.SnapshotID) (model.Moment, error) {
	if id != 0 {
		return view.Point(r.Machine, id)
	}
	newest, found := view.NewestMoment(r.Machine)
	if !found {
		return newest, model.Errorf(model.Conflict, "no snapshot of the machine %s has arrived yet", r.Name)
	}
	return newest, nil
}

// SwitchTo restarts machines from other snapshots. The failover must not be committed yet.
func (e *Executor) SwitchTo(ctx context.Context, by model.Actor, f model.Failover, p Points) (model.Failover, error) {
	if f.State != model.FailoverStarting && f.State != model.FailoverTrial {
		return f, model.Errorf(model.Conflict, "the failover of %s is %s; another snapshot can be chosen only at the target, after the machines have started and before the commit", f.Name, f.State)
	}
	if p.none() {
		return f, model.Errorf(model.Invalid, "the request names no snapshot from which the machines should start")
	}
	if err := e.RoomToKeep(ctx); err != nil { // before a guest is shut down
		return f, err
	}
	view, err := e.Meta.View(ctx)
	if err != nil {
		return f, err
	}
	chosen, err := p.choose(view, f.Machines)
	if err != nil {
		return f, err
	}
	turn := command.FailoverTurn{Failover: f.ID, From: f.State, To: model.FailoverSwitching, Machines: slices.Clone(f.Machines)}
	for i := range turn.Machines {
		turn.Machines[i].Next = chosen[i]
	}
	return command.Apply(ctx, e.Meta, by, turn)
}

// change shuts down the guests that will start from other snapshots, and keeps their present data in new machines.
func (e *Executor) change(ctx context.Context, j *job) error {
	if !e.shutAll(ctx, j) {
		return nil
	}
	found := slices.Clone(j.Machines)
	for i := range found {
		m := &found[i]
		if m.Next == 0 {
			continue
		}
		vm, err := j.view.VM(m.VM)
		if err != nil {
			return err
		}
		name := nameAside(vm.Name, j.Failover)
		if _, err := j.view.FindVM(name); err != nil {
			if err := e.Keep(ctx, vm, name); err != nil {
				return err
			}
		}
		m.Aside = append(slices.Clone(m.Aside), name)
	}
	return e.proposeState(ctx, j, model.FailoverStarting, found...)
}

// keepNewer makes a new machine from the newest snapshot of a copy, because the copy's own machine starts from an older
// one.
func (e *Executor) keepNewer(ctx context.Context, j *job, r model.Replica, m *model.FailoverMachine) error {
	name := nameAside(r.Name, j.Failover)
	if _, err := j.view.FindVM(name); err != nil {
		newest, err := pointOf(j.view, r, 0)
		if err != nil {
			return err
		}
		if err := e.Clone(ctx, r, newest, model.NewID[model.VMID](), name, m.Networks); err != nil {
			return err
		}
	}
	m.Aside = append(slices.Clone(m.Aside), name)
	return nil
}

// nameAside returns the name of the machine that keeps newer data after an older snapshot was chosen. Each later choice has
// a number of its own, because one that was called off may have left a machine with data that is out of date now.
func nameAside(vm string, f model.Failover) string {
	what, n := "aside", 0
	for _, s := range f.Steps {
		if s.State == model.FailoverSwitching {
			n++
			what = fmt.Sprintf("aside%d", n)
		}
	}
	return nameAfter(vm, what, f.ID)
}
