package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// The leader reports conditions that have differed from the record for long enough. A lost node comes first,
// because it causes the other conditions.
func TestObserverCompares(t *testing.T) {
	var o observer
	at := time.Date(2026, 1, 1, 9, 0, 0, 0, time.UTC)
	see := func(kind model.EventKind) sight { return sight{model.Event{Kind: kind}, settlesOf(kind)} }
	now := map[string]sight{
		"alarm": see(model.EventAlarmRaised), "node 2": see(model.EventNodeLost), "data": see(model.EventDataUnreachable),
	}
	var noted []model.Condition
	is := func(after time.Duration, begun, ended []string) {
		t.Helper()
		at = at.Add(after)
		cmd := o.compare(now, noted, at)
		var keys []string
		for _, c := range cmd.Begun {
			keys = append(keys, c.Key)
		}
		if !slices.Equal(keys, begun) || !slices.Equal(cmd.Ended, ended) {
			t.Errorf("begun are %q and ended %q, want %q and %q", keys, cmd.Ended, begun, ended)
		}
		noted = slices.Concat(noted, cmd.Begun)
		noted = slices.DeleteFunc(noted, func(c model.Condition) bool { return slices.Contains(cmd.Ended, c.Key) })
	}
	is(0, []string{"node 2"}, nil)
	is(dataSettles, []string{"data"}, nil)
	is(time.Second, nil, nil)
	is(alarmSettles, []string{"alarm"}, nil)

	delete(now, "node 2")
	delete(now, "alarm")
	is(time.Second, nil, []string{"node 2"})
	now["alarm"] = see(model.EventAlarmRaised) // the alarm comes and goes
	is(alarmSettles, nil, nil)
	delete(now, "alarm")
	is(time.Second, nil, nil)
	is(alarmSettles, nil, []string{"alarm"})
}

// A witness is lost for hours. After the leader changes, no event may say that the witness works again.
func TestNewLeaderDoesNotEndTheAlarmOfAWitness(t *testing.T) {
	leading(t, 1, 0, func(r *testLeader) {
		n, _ := r.rec.Local().Node(1)
		r.must(command.NodeUpdate{Node: 1, Address: n.Address, API: n.API, Version: n.Version, Level: model.Level})
		r.must(command.PeerSet{Peer: model.Peer{ID: 60, Name: "north", Roots: "pem", Nodes: []model.PeerNode{{ID: 9, Address: "10.1.0.1:8443"}}}})
		r.must(command.WitnessSet{Witness: model.Witness{Peer: 60, Address: "third:7422"}, Token: command.Keep(model.NewSecret("dry1-token"))})
		r.cfg.Meet = func(context.Context, model.Peer) error { return nil }
		r.cfg.Tell = func(context.Context, model.Witness) error {
			return model.Errorf(model.Unavailable, "it does not answer")
		}
		r.cfg.Up = func(model.NodeID) bool { return true }
		r.cfg.Lost = func() map[model.VolumeID][]model.LostRange { return nil }
		reign := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(r.t.Context(), d)
			defer cancel()
			var watch sync.WaitGroup
			watch.Go(func() { _ = r.loop(ctx, observeEvery, state.Disks, r.observe) })
			_ = r.loop(ctx, meetEvery, state.Replicas, r.exchangeIdentities)
			watch.Wait()
			r.observer.since = nil // as in Run
			r.forgetContacts()
		}
		reign(time.Hour)
		before := len(r.rec.Local().Events())
		reign(time.Hour) // another leader
		for _, e := range r.rec.Local().Events()[before:] {
			if strings.Contains(e.Text, "witness") {
				r.t.Errorf("the witness never answered, and the new leader reports %q at %s: %s", e.Kind, e.Time.Format(time.TimeOnly), e.Text)
			}
		}
	})
}

// A node is lost for good, and an operator removes it from the cluster. No event may say that it is back.
func TestRemovedNodeIsNotBack(t *testing.T) {
	leading(t, 4, 0, func(r *testLeader) {
		for id := model.NodeID(1); id <= 4; id++ {
			n, _ := r.rec.Local().Node(id)
			r.must(command.NodeUpdate{Node: id, Address: n.Address, API: n.API, Version: n.Version, Level: model.Level})
		}
		r.cfg.Up = func(model.NodeID) bool { return false }
		r.cfg.Lost = func() map[model.VolumeID][]model.LostRange { return nil }
		look := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(r.t.Context(), d)
			defer cancel()
			_ = r.loop(ctx, observeEvery, state.Disks, r.observe)
		}
		look(time.Minute)
		if _, away := r.rec.Local().Condition(state.AwayKey(4)); !away {
			r.t.Fatal("the node is not recorded as lost")
		}
		r.must(command.NodeRemove{Node: 4, Lost: true})
		look(time.Minute)
		for _, e := range r.rec.Local().Events() {
			if e.Kind == model.EventNodeBack {
				r.t.Errorf("the node %s was removed for good, and its event is %q at %s", e.Node.Name, e.Kind, e.Time.Format(time.TimeOnly))
			}
		}
	})
}

// A peer with the copies of 4000 machines is lost (model.MaxReplicas is 4096). Half a minute later, all alarms are recorded
// with one command, which is too large. A node that is lost meanwhile must still be reported.
func TestManyAlarmsFitInTheLog(t *testing.T) {
	leading(t, 4, 0, func(r *testLeader) {
		for id := model.NodeID(1); id <= 4; id++ {
			n, _ := r.rec.Local().Node(id)
			r.must(command.NodeUpdate{Node: id, Address: n.Address, API: n.API, Version: n.Version, Level: model.Level})
		}
		away := false
		r.cfg.Up = func(model.NodeID) bool { return !away }
		r.cfg.Lost = func() map[model.VolumeID][]model.LostRange { return nil }
		problem := strings.Repeat("the other cluster does not answer at 10.1.0.11:8443: dial tcp: i/o timeout; ", 4) // one for each node
		for i := range 4000 {
			r.late = append(r.late, model.Alarm{Code: "copy_late", Object: fmt.Sprintf("vm %013d", i), Text: fmt.Sprintf(
				"the copy of machine web-%d at north is out of date, from 2026-12-22 19:00 UTC: %s", i, problem)})
		}
		away = true
		ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute)
		defer cancel()
		var last error
		_ = r.loop(ctx, observeEvery, state.Disks, func(ctx context.Context, view *state.View) error {
			err := r.observe(ctx, view)
			if err != nil && ctx.Err() == nil {
				last = err
			}
			return err
		})
		if last != nil {
			r.t.Errorf("no alarm is recorded: there are %d conditions, and each attempt fails: %v", len(r.rec.Local().Conditions()), last)
		}
	})
}
