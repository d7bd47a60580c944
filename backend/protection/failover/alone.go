package failover

import (
	"context"
	"net/http"
	"time"

	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

// This file is for the commands that move a single machine step by step: replica takeover, follow and reclaim. They are
// names for steps of a failover. The target begins it, and the source asks the target to commit or to undo it.

// aloneTime is how long a command waits for its step.
const aloneTime = time.Minute

// TakeOver starts an unplanned failover of a single machine, and waits until the machine belongs to this cluster. The
// machine is off. The caller has asked the source whether it is off there.
func (e *Executor) TakeOver(ctx context.Context, by model.Actor, r Request) (model.VM, error) {
	r.Kind, r.ByHand, r.Off, r.Accept = model.FailoverUnplanned, true, true, "drystone replica takeover"
	f, err := e.Begin(ctx, by, r)
	if err != nil {
		return model.VM{}, err
	}
	f, err = e.reach(ctx, f, func(f model.Failover) bool {
		return f.State != model.FailoverTaking && f.State != model.FailoverStarting
	})
	if err != nil {
		return model.VM{}, err
	}
	return e.Meta.Local().VM(f.Machines[0].VM)
}

// Follow commits a failover at its source: the machine stays at the target, and the source gets copies. The data that
// only the source has is kept in a machine that is off.
func (e *Executor) Follow(ctx context.Context, f model.Failover) error {
	p, err := e.peerOf(f)
	if err != nil {
		return err
	}
	there := model.Errorf(model.Conflict, "a failover has moved the machines of %s; to make them copies of those at %s, run there: drystone dr commit %s", f.Name, p.Name, f.Name)
	if len(f.Machines) > 1 {
		return there
	}
	if err := e.RoomToKeep(ctx); err != nil { // for the data that only this cluster has
		return err
	}
	return e.settle(ctx, p, f, f.To, there)
}

// Reclaim undoes a failover at its source, so that the source continues with its own data. As long as the target answers
// and has its half, only this keeps the data of both clusters. If Reclaim returns false and no error, the target has no
// part in the failover any more, and the source may take its machines back by itself.
func (e *Executor) Reclaim(ctx context.Context, f model.Failover) (returned bool, err error) {
	if f.State != model.FailoverGiven {
		return false, nil
	}
	other, err := e.ask(ctx, &job{Failover: f}, false)
	code := model.CodeOf(err)
	switch {
	case err != nil && (code == model.Unavailable || code == model.NotFound):
		return false, nil
	case err != nil:
		return false, err
	case other.State == model.FailoverProtecting || other.State == model.FailoverDone:
		return false, model.Errorf(model.Conflict, "the failover of %s is committed; to move the machines back without losing data, run here: drystone dr failback %s", f.Name, f.Name)
	case other.State.Ended():
		return false, nil
	}
	there := model.Errorf(model.Conflict, "the other cluster answers, and has the machines of %s; to get them back, run there: drystone dr undo %s", f.Name, f.Name)
	if len(f.Machines) > 1 {
		return false, there
	}
	p, err := e.peerOf(f)
	if err == nil {
		err = e.settle(ctx, p, f, f.From, there)
	}
	return err == nil, err
}

// settle asks the target of a single machine to commit or to undo the failover, and waits until the source's half has
// ended. If the target does not take the request, for example because its release is older, settle returns there, which
// names the command to use at the target.
func (e *Executor) settle(ctx context.Context, p model.Peer, f model.Failover, keep model.ClusterID, there error) error {
	if ranTwice(e.Meta.Local(), f) {
		return undecided(f)
	}
	asking, cancel := context.WithTimeout(ctx, 3*askTime)
	defer cancel()
	if err := replica.CallPeer(asking, e.Dial, p, path+"/"+f.ID.String()+"/settle", choice{Keep: keep}, nil); err != nil {
		if code := model.CodeOf(err); code == model.Unavailable || code == model.NotFound {
			return there
		}
		return err
	}
	_, err := e.reach(ctx, f, func(f model.Failover) bool { return f.State.Ended() })
	return err
}

// settleFor commits or undoes a failover at the target, for a user at the source. The source cannot switch off guests of
// the target.
func (e *Executor) settleFor(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
	f, keep, err := e.choiceOf(ctx, p, req)
	if err != nil {
		return nil, err
	}
	by := model.Actor{User: "cluster " + p.Name}
	if keep == f.To {
		return e.asked(e.Commit(ctx, by, f))
	}
	view := e.Meta.Local()
	for _, m := range f.Machines {
		if vm, err := view.VM(m.VM); err == nil && (vm.Power == model.PowerOn || vm.Runs()) {
			self, _ := view.Cluster()
			return nil, model.Errorf(model.Conflict, "the machine %s is on at %s; stop it there first", vm.Name, self.Name)
		}
	}
	return e.asked(e.Undo(ctx, by, f))
}

// reach waits until this cluster's half satisfies done. If that takes too long, the failover goes on without the caller.
func (e *Executor) reach(ctx context.Context, f model.Failover, done func(model.Failover) bool) (model.Failover, error) {
	ctx, cancel := context.WithTimeout(ctx, aloneTime)
	defer cancel()
	for {
		view := e.Meta.Local()
		now, err := view.Failover(f.ID)
		if err != nil || done(now) {
			return now, err
		}
		select {
		case <-view.Next():
		case <-ctx.Done():
			return now, goesOn(now)
		}
	}
}

func goesOn(f model.Failover) error {
	why := f.Problem
	for _, m := range f.Machines {
		if why == "" {
			why = m.Problem
		}
	}
	if why != "" {
		why = " (" + why + ")"
	}
	return model.Errorf(model.Unavailable, "the failover of %s has begun and continues by itself%s; to follow it, run: drystone dr show %s", f.Name, why, f.Name)
}
