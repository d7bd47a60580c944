package failover

import (
	"context"
	"net/http"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

// The requests that the two clusters of a failover send to each other. Each cluster returns its half as its record has
// it. If it has no half, it answers with model.NotFound.
//
//	POST dr/failovers             begins the source's half if it does not exist, and returns it
//	GET  dr/failovers/ID          returns the half
//	POST dr/failovers/ID/resolve  decides which data is kept, after both clusters ran machines
//	POST dr/failovers/ID/cancel   cancels the source's half, if the source has not given the machines away
//	POST dr/outlook               returns the state of machines that may leave, and the time
const path = "dr/failovers"

// A beginning is the request that the source begin its half of a failover.
type beginning struct {
	model.Failover

	// Schedules are the target's schedules for the machines, in the order of Machines. A source that was lost no longer
	// knows which schedules the machines had, and uses its own ones with the same rules. A planned failover needs none.
	Schedules []model.Schedule `json:"schedules,omitempty"`
}

// peerOf returns the other cluster of a failover.
func (e *Executor) peerOf(f model.Failover) (model.Peer, error) {
	view := e.Meta.Local()
	if p, err := view.Peer(f.From); err == nil {
		return p, nil
	}
	return view.Peer(f.To)
}

// ask asks the other cluster for its half of a failover. If begin is set, the other cluster is the source, and first
// begins its half if it does not exist.
func (e *Executor) ask(ctx context.Context, j *job, begin bool) (other model.Failover, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	p, err := e.peerOf(j.Failover)
	if err != nil {
		return other, err
	}
	if begin {
		ask := beginning{Failover: j.Failover}
		for _, m := range j.Machines {
			s, _ := e.Meta.Local().Schedule(m.Schedule) // empty if the schedule was deleted
			ask.Schedules = append(ask.Schedules, s)
		}
		err = replica.CallPeer(ctx, e.Dial, p, path, ask, &other)
	} else {
		err = replica.CallPeer(ctx, e.Dial, p, path+"/"+j.ID.String(), nil, &other)
	}
	if model.CodeOf(err) == model.Unavailable {
		return other, model.Errorf(model.Unavailable, "the cluster %s does not answer: %w", p.Name, err)
	}
	e.mu.Lock()
	delete(e.silent, j.ID)
	e.mu.Unlock()
	if err == nil {
		j.other = shortened(other.Steps)
	}
	return other, err
}

// shortened returns the first and the last states of a half, as many as the record keeps.
func shortened(steps []model.FailoverStep) []model.FailoverStep {
	const part = model.MaxSteps / 2
	if len(steps) <= model.MaxSteps {
		return steps
	}
	return slices.Concat(steps[:part], steps[len(steps)-part:])
}

// askSource asks the source of machines that run here for its half, and begins it if necessary. The source may have lost
// some machines, for example because a user has deleted them there. It then takes part with the others. If it has none
// of them, its part is done.
func (e *Executor) askSource(ctx context.Context, j *job) (model.Failover, error) {
	other, err := e.ask(ctx, j, j.Kind == model.FailoverUnplanned)
	if model.CodeOf(err) != model.NotFound && (err != nil || other.State != model.FailoverUndone) {
		return other, err
	}
	p, unpaired := e.peerOf(j.Failover)
	if unpaired != nil {
		return other, unpaired
	}
	there, unknown := e.inspectSource(ctx, p, j.Failover)
	if unknown != nil {
		return other, err
	}
	rest := &job{Failover: j.Failover, view: j.view}
	rest.Machines = nil
	for i, m := range there.Machines {
		if m.Here {
			rest.Machines = append(rest.Machines, j.Machines[i])
		}
	}
	switch {
	case len(rest.Machines) == 0:
		return model.Failover{ID: j.ID, State: model.FailoverDone}, nil
	case err == nil || len(rest.Machines) == len(j.Machines) || j.Kind != model.FailoverUnplanned:
		return other, err
	}
	other, err = e.ask(ctx, rest, true)
	j.other = rest.other
	return other, err
}

// lost reports whether the target has not answered for so long that the source starts its machines again without it.
func (e *Executor) lost(id model.FailoverID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.silent[id].IsZero() {
		e.silent[id] = time.Now()
	}
	return time.Since(e.silent[id]) > silence
}

// Routes returns the requests about failovers that this cluster answers.
func (e *Executor) Routes() []replica.Route {
	return []replica.Route{
		{Method: http.MethodPost, Pattern: outlookPath, Do: e.outlookFor},
		{Method: http.MethodPost, Pattern: path, Do: e.beginHalf},
		{Method: http.MethodGet, Pattern: path + "/{id}", Do: func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
			return e.half(ctx, p, req.PathValue("id"))
		}},
		{Method: http.MethodPost, Pattern: path + "/{id}/resolve", Do: e.resolveFor},
		{Method: http.MethodPost, Pattern: path + "/{id}/settle", Do: e.settleFor},
		{Method: http.MethodPost, Pattern: path + "/{id}/cancel", Do: func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
			f, err := e.half(ctx, p, req.PathValue("id"))
			if err != nil {
				return nil, err
			}
			return e.asked(e.callOff(ctx, model.Actor{User: "cluster " + p.Name}, f))
		}},
	}
}

func (e *Executor) half(ctx context.Context, p model.Peer, ref string) (f model.Failover, err error) {
	id, err := model.ParseID[model.FailoverID](ref)
	if err != nil {
		return f, err
	}
	view, err := e.Meta.View(ctx)
	if err != nil {
		return f, err
	}
	if f, err = view.Failover(id); err == nil && f.From != p.ID && f.To != p.ID {
		return model.Failover{}, model.Errorf(model.NotFound, "there is no failover %s", id)
	}
	return f, err
}

// beginHalf begins the source's half, for the cluster that has copies of the machines.
func (e *Executor) beginHalf(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
	var f beginning
	if err := replica.Decode(req, &f); err != nil {
		return nil, err
	}
	if f.To != p.ID {
		return nil, model.Errorf(model.Denied, "a cluster may request machines only for itself, not for another cluster")
	}
	if half, err := e.half(ctx, p, f.ID.String()); model.CodeOf(err) != model.NotFound {
		return half, err
	}
	half := model.Failover{ID: f.ID, Kind: f.Kind, Group: f.Group, Name: f.Name, From: f.From, To: f.To, By: model.Legible(f.By)}
	half.Machines = slices.Clone(f.Machines)
	for i := range half.Machines {
		m := &half.Machines[i]
		m.Off, m.Disconnected = false, false // the target's affair
		if m.Schedule = 0; len(f.Schedules) == len(half.Machines) {
			m.Schedule = sameSchedule(e.Meta.Local(), f.Schedules[i])
		}
	}
	return e.asked(command.Apply(ctx, e.Meta, model.Actor{User: "cluster " + p.Name}, command.FailoverBegin{Failover: half}))
}

// asked logs the new state of a half, after a request of the other cluster has changed it. It returns its arguments.
func (e *Executor) asked(f model.Failover, err error) (model.Failover, error) {
	if err == nil {
		e.logState(f, f.State)
	}
	return f, err
}

func (e *Executor) logState(f model.Failover, now model.FailoverState) {
	e.Log.Info("failover has reached a new state", "failover", f.ID, "name", f.Name, "state", now)
}
