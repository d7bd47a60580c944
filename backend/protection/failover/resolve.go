package failover

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

// This file is for machines that ran in both clusters, because the clusters could not reach each other. Since they can
// again, the guests at the source are paused (package agent). The user's decision is carried out at the target: a
// commit keeps the target's data in use, and an undo keeps the source's.

// A choice asks the target to keep the data of one cluster.
type choice struct {
	Keep model.ClusterID `json:"keep"`
	Ran  []model.VMID    `json:"ran"` // machines that the source has paused
}

// ranTwice reports whether both clusters ran a machine of the failover and no user has decided yet which
// data is kept.
func ranTwice(view *state.View, f model.Failover) bool {
	return slices.ContainsFunc(f.Machines, func(m model.FailoverMachine) bool {
		vm, err := view.VM(m.VM)
		return err == nil && vm.RanTwice()
	})
}

// Resolve decides which cluster's data stays in use, after both clusters ran machines: this cluster's if here is set,
// or else the other one's. The other data is kept in new machines, which are off.
func (e *Executor) Resolve(ctx context.Context, by model.Actor, f model.Failover, here bool) (model.Failover, error) {
	view, err := e.Meta.View(ctx)
	if err != nil {
		return f, err
	}
	self, _ := view.Cluster()
	keep := f.From
	if here == (self.ID == f.To) {
		keep = f.To
	}
	if self.ID == f.To {
		return e.resolve(ctx, by, f, keep)
	}
	if f.State != model.FailoverGiven || !ranTwice(view, f) {
		return f, notTwice(f)
	}
	ask := choice{Keep: keep}
	for _, m := range f.Machines {
		if vm, err := view.VM(m.VM); err == nil && vm.Split.Undecided() {
			ask.Ran = append(ask.Ran, vm.ID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*askTime)
	defer cancel()
	p, err := e.peerOf(f)
	if err != nil {
		return f, err
	}
	return f, replica.CallPeer(ctx, e.Dial, p, path+"/"+f.ID.String()+"/resolve", ask, nil)
}

func undecided(f model.Failover) error {
	return model.Errorf(model.Conflict, "both clusters ran machines of this failover; to choose which data stays in use, run: drystone dr resolve %s", f.Name)
}

func notTwice(f model.Failover) error {
	return model.Errorf(model.Conflict, "no machine of %s ran in both clusters and still needs a decision", f.Name)
}

// resolveFor makes the decision at the target, for a user at the source.
func (e *Executor) resolveFor(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
	f, keep, err := e.choiceOf(ctx, p, req)
	if err != nil {
		return nil, err
	}
	return e.resolve(ctx, model.Actor{User: "cluster " + p.Name}, f, keep)
}

// choiceOf reads a choice that the source has sent, and returns the cluster whose data stays in use.
func (e *Executor) choiceOf(ctx context.Context, p model.Peer, req *http.Request) (f model.Failover, keep model.ClusterID, err error) {
	var c choice
	if err := replica.Decode(req, &c); err != nil {
		return f, 0, err
	}
	if f, err = e.half(ctx, p, req.PathValue("id")); err != nil {
		return f, 0, err
	}
	if f.From != p.ID || c.Keep != f.From && c.Keep != f.To {
		return f, 0, model.Errorf(model.Invalid, "the request must come from the source, and name one of the two clusters")
	}
	for _, id := range c.Ran { // the target may not know yet that both clusters ran these machines
		if !f.Has(id) {
			continue
		}
		if _, err := e.Meta.Apply(ctx, model.System, command.VMRanAt{VM: id, Peer: p.ID}); err != nil {
			return f, 0, err
		}
	}
	return f, c.Keep, nil
}

// resolve carries out a decision at the target.
func (e *Executor) resolve(ctx context.Context, by model.Actor, f model.Failover, keep model.ClusterID) (model.Failover, error) {
	view, err := e.Meta.View(ctx)
	if err != nil {
		return f, err
	}
	switch f.State { //nolint:exhaustive // in the other states, a decision is not possible or not needed
	case model.FailoverStarting, model.FailoverTrial, model.FailoverProtecting:
	default:
		return f, model.Errorf(model.Conflict, "the failover of %s is %s; the data to keep can be chosen only while its machines run at the target", f.Name, f.State)
	}
	if f.Decided || !ranTwice(view, f) {
		return f, notTwice(f)
	}
	if keep == f.To {
		return e.commit(ctx, by, f)
	}
	if err := errors.Join(e.RoomToKeep(ctx), e.untouched(ctx, &job{Failover: f})); err != nil {
		return f, err
	}
	return e.operate(ctx, by, f, model.FailoverReturning)
}

// tell asks the source to begin its half when it is back, so that its users can see the failover.
func (e *Executor) tell(ctx context.Context, j *job) error {
	if err := j.view.LostToAThird(j.Failover); err != nil {
		return err // the source must not give its machines to this cluster
	}
	if j.Kind == model.FailoverUnplanned && len(j.Other) == 0 {
		_, _ = e.askSource(ctx, j) // an error only means that the source is not ready yet
	}
	return nil
}
