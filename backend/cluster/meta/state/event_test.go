package state

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// eventful returns a small record of the present level with a machine, and an administrator as the actor.
func eventful(t *testing.T) *record {
	t.Helper()
	r := small(t)
	r.upgrade()
	r.ok(volume(1, "web-0"))
	r.by = model.Actor{User: "kim", UserID: owner, Role: model.Owner}
	r.ok(machine(5, "web", 1))
	return r
}

// told returns the events after the first n in a short form: kind, actor, cause, subject, source and target.
func (r *record) told(n int) string {
	var all []string
	for _, e := range r.store.View().Events()[n:] {
		var words []string
		for _, w := range []string{
			string(e.Kind), e.Actor, string(e.Cause), e.VM.Name, e.Volume.Name, e.Snapshot, e.From.Name, e.Node.Name, e.Text,
		} {
			if w != "" {
				words = append(words, w)
			}
		}
		if e.Times > 0 {
			words = append(words, fmt.Sprint("x", e.Times))
		}
		all = append(all, strings.Join(words, " "))
	}
	return strings.Join(all, "\n")
}

// Every change that users care about makes one event, with the user or the cause.
func TestEvents(t *testing.T) {
	task := model.TaskID(9)
	kim := model.Actor{User: "kim", UserID: owner, Role: model.Owner}
	runs := func(node model.NodeID) command.VMReport {
		return command.VMReport{VM: 5, Node: node, State: model.VMRunning}
	}
	on := command.VMPower{VM: 5, Power: model.PowerOn, Node: 1}
	off := command.VMPower{VM: 5, Power: model.PowerOff}
	cut := command.SnapshotCreate{Name: "s", Cuts: []command.SnapshotCut{{ID: 3, Volume: 1, Revision: 1}}}
	tests := []struct {
		name   string
		before []command.Command
		by     model.Actor // actor of the commands in after
		after  []command.Command
		want   string
	}{
		{"started", nil, kim, []command.Command{on, on, runs(1), runs(1)}, "vm.started kim web n1"},
		{"stopped", []command.Command{on, runs(1)}, kim, []command.Command{off}, "vm.stopped kim web n1"},
		{"by-the-guest", []command.Command{on, runs(1)}, model.System, []command.Command{off}, "vm.stopped guest web n1"},
		{
			"by-the-guest-that-was-asked",
			[]command.Command{on, runs(1), command.VMAsk{VM: 5, Ask: model.AskShutdown}},
			model.System,
			[]command.Command{off},
			"vm.stopped kim web n1",
		},
		{"reset", []command.Command{on, runs(1)}, kim, []command.Command{command.VMAsk{VM: 5, Ask: model.AskReset}}, "vm.reset kim web n1"},
		{
			"moved-by-somebody", []command.Command{on, runs(1), command.VMAsk{VM: 5, Ask: model.AskMove}}, model.System, []command.Command{
				command.VMMigrate{VM: 5, Task: task, From: 1, To: 2}, command.VMMigrateEnd{VM: 5, Task: task, From: 1, Moved: true},
			}, "vm.moved kim web n1 n2",
		},
		{
			"moved-off-a-drained-node", []command.Command{on, runs(1)}, model.System, []command.Command{
				command.VMMigrate{VM: 5, Task: task, From: 1, To: 2, For: model.MoveDrain}, command.VMMigrateEnd{VM: 5, Task: task, From: 1, Moved: true},
			}, "vm.moved drain web n1 n2",
		},
		{
			"not-moved", []command.Command{on, runs(1)}, model.System, []command.Command{
				command.VMMigrate{VM: 5, Task: task, From: 1, To: 2}, command.VMMigrateEnd{VM: 5, Task: task, From: 1},
			}, "",
		},
		{
			"node-lost",
			[]command.Command{on, runs(1)},
			model.System,
			[]command.Command{command.VMPlace{VM: 5, Node: 3, Expected: 1}, runs(3)},
			"vm.restarted node_lost web n1 n3",
		},
		{
			"not-started", []command.Command{on}, model.System, []command.Command{
				command.VMReport{VM: 5, Node: 1, State: model.VMFailed, Reason: "no bridge"},
				command.VMPlace{VM: 5, Node: 2, Expected: 1, Rests: true},
			}, "vm.failed web n1 no bridge\nvm.restarted not_started web n1 n2",
		},
		{
			"ended-by-itself",
			[]command.Command{on, runs(1)},
			model.System,
			[]command.Command{command.VMReport{VM: 5, Node: 1, State: model.VMStarting}},
			"vm.restarted guest_ended web n1",
		},
		{
			"snapshot-and-revert", nil, kim,
			[]command.Command{cut, command.SnapshotRevert{Volume: 1, Snapshot: 3}},
			"vm.snapshot kim web s\nvm.reverted kim web s",
		},
		{"drained", nil, kim, []command.Command{command.NodeDrain{Node: 2}, command.NodeDrain{Node: 2, Cancel: true}}, "node.drained kim n2\nnode.undrained kim n2"},
		{
			"disk-failed", nil, model.System,
			[]command.Command{command.DiskUpdate{Disk: 31, State: model.DiskFailed, Error: "i/o error"}},
			"disk.failed n3 i/o error",
		},
		{
			"disk-damaged", nil, model.System,
			[]command.Command{command.DiskFound{Disk: 31, Node: 3, Error: "its journal is damaged", Damaged: true}},
			"disk.failed n3 its journal is damaged",
		},
		{"deleted", nil, kim, []command.Command{command.VMDelete{VM: 5}}, "vm.deleted kim web"},
		{"what-nobody-looks-for", nil, model.System, []command.Command{
			command.VolumeAcquire{Volume: 1, Node: 1, Purpose: model.ForMaintenance, Revision: 1}, command.NodeUpdate{Node: 1, Version: "9"},
		}, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := eventful(t)
			for _, c := range test.before {
				r.ok(c)
			}
			r.at = r.at.Add(time.Minute)
			n := len(r.store.View().Events())
			r.by = test.by
			for _, c := range test.after {
				r.ok(c)
			}
			if got := r.told(n); got != test.want {
				t.Errorf("got\n%s\nwant\n%s", got, test.want)
			}
		})
	}
}

// The audit log distinguishes a start from a stop. The event of a shutdown names the requesting user.
func TestAuditNamesWhoAsked(t *testing.T) {
	r := eventful(t)
	r.ok(command.VMPower{VM: 5, Power: model.PowerOn, Node: 1})
	r.ok(command.VMAsk{VM: 5, Ask: model.AskShutdown})
	r.by = model.System
	r.ok(command.VMPower{VM: 5, Power: model.PowerOff})
	rows, err := r.store.View().NewestAudit(t.Context(), 3)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"vm.power stop", "vm.ask shutdown", "vm.power start"} {
		if got := rows[i]; got.Verb+" "+got.Action != want || got.Actor.User != "kim" {
			t.Errorf("row %d is %+v, want %s", i, got, want)
		}
	}
}

// The beginning and the end of an observed condition make one event each, also when the leader changes.
func TestObserve(t *testing.T) {
	r := eventful(t)
	r.by = model.System
	n := len(r.store.View().Events())
	lost := model.Condition{Key: "node 2", Event: model.Event{Kind: model.EventNodeLost, Node: model.Subject{ID: "2", Name: "n2"}}}
	r.ok(command.Observe{Begun: []model.Condition{lost}})
	r.at = r.at.Add(time.Minute)
	r.ok(command.Observe{Begun: []model.Condition{lost}}) // from the next leader
	if c, there := r.store.View().Condition("node 2"); !there || !c.Event.Time.Equal(noon) {
		t.Errorf("it is since %+v", c)
	}
	r.ok(command.Observe{Ended: []string{"node 2", "node 3"}})
	r.ok(command.Observe{Ended: []string{"node 2"}})
	if got := r.told(n); got != "node.lost n2\nnode.back n2" {
		t.Errorf("got\n%s", got)
	}
	if e := r.store.View().Events()[n+1]; !e.Since.Equal(noon) || !e.Time.Equal(noon.Add(time.Minute)) {
		t.Errorf("it was away from %v to %v", e.Since, e.Time)
	}
	r.refused(model.Invalid, command.Observe{Begun: []model.Condition{{Key: "x", Event: model.Event{Kind: model.EventVMStarted}}}})
}

// Repeated events are merged and counted. Many events about machines do not remove other events.
func TestEventsAreBounded(t *testing.T) {
	r := eventful(t)
	r.by = model.System
	n := len(r.store.View().Events())
	for range 3 {
		r.at = r.at.Add(time.Minute)
		r.ok(command.VMPlace{VM: 5, Node: 1, Expected: r.vm(5).Node})
		r.ok(command.DiskDrain{Disk: 11})
		r.ok(command.DiskDrain{Disk: 11, Cancel: true})
	}
	if got := r.told(n); got != "disk.drained n1 x3" {
		t.Errorf("got\n%s", got)
	}
	x := newTx(r.store.View().tables)
	for i := range 2*MaxEvents + 5 {
		x.index, x.at = uint64(1000+i), x.at.Add(time.Minute)
		if err := x.event(model.Event{Kind: model.EventVMStarted, VM: model.Subject{ID: strconv.Itoa(i)}}); err != nil {
			t.Fatal(err)
		}
	}
	machines, rest := 0, 0
	for _, e := range x.events.rows.all() {
		if e.Kind.OfMachine() {
			machines++
		} else {
			rest++
		}
	}
	if machines != MaxEvents || rest == 0 {
		t.Errorf("%d events of machines are kept and %d others, want %d and some", machines, rest, MaxEvents)
	}
}

// While a node of the cluster has an older version there are no events, because that node could not store
// them.
func TestNoEventsAtLevel1(t *testing.T) {
	r := small(t)
	r.ok(command.NodeDrain{Node: 2})
	if got := r.told(0); got != "" {
		t.Errorf("got\n%s", got)
	}
}

// An operator can decide that the cluster does not wait for a node that is away. This ends when the node is
// back.
func TestNodeRebuild(t *testing.T) {
	r := eventful(t)
	r.refused(model.Conflict, command.NodeRebuild{Node: 2})
	patience := func() time.Duration {
		n, err := r.store.View().Node(2)
		if err != nil {
			t.Fatal(err)
		}
		return model.Settings{}.PatienceFor(n)
	}
	away := model.Condition{Key: AwayKey(2), Event: model.Event{Kind: model.EventNodeLost, Node: model.Subject{ID: "2", Name: "n2"}}}
	r.ok(command.Observe{Begun: []model.Condition{away}})
	if patience() == 0 {
		t.Error("nobody waits for a node that was just lost")
	}
	r.ok(command.NodeRebuild{Node: 2})
	if patience() != 0 {
		t.Error("it is still waited for")
	}
	r.ok(command.Observe{Ended: []string{AwayKey(2)}})
	if patience() == 0 {
		t.Error("it is back, and will not be waited for the next time")
	}
}

// A leader whose clock was two months ahead has reported that node 2 was lost. In the weeks after that, leaders have
// the right clock. Each loss of node 2 must still be reported.
func TestEventsAfterAWrongClock(t *testing.T) {
	r := eventful(t)
	r.by = model.System
	lost := model.Condition{Key: AwayKey(2), Event: model.Event{Kind: model.EventNodeLost, Node: subject(model.NodeID(2), "n2")}}
	right := r.at
	r.at = right.AddDate(0, 2, 0)
	r.ok(command.Observe{Begun: []model.Condition{lost}})
	r.ok(command.Observe{Ended: []string{lost.Key}})
	before := len(r.store.View().Events())
	for day := 1; day <= 30; day++ {
		r.at = right.AddDate(0, 0, day)
		r.ok(command.Observe{Begun: []model.Condition{lost}})
		r.at = r.at.Add(time.Hour)
		r.ok(command.Observe{Ended: []string{lost.Key}})
	}
	reported := 0
	for _, e := range r.store.View().Events()[before:] {
		if e.Kind == model.EventNodeLost {
			reported += max(1, e.Times)
		}
	}
	if reported < 30 {
		t.Errorf("the node was lost on 30 days, and %d losses are in the list of events", reported)
	}
}

// The peer of a cluster with a thousand machines is lost, so a thousand machines have the alarm copy_late. Then a node
// is lost. Its loss must be in the list of events, and an operator must be able to have its data rebuilt.
func TestManyAlarmsHideNoLostNode(t *testing.T) {
	r := eventful(t)
	r.by = model.System
	for i := range 20 { // in several commands, as the alarms settle
		var cmd command.Observe
		for j := range 50 {
			key := fmt.Sprintf("alarm copy_late vm %d", 50*i+j)
			cmd.Begun = append(cmd.Begun, model.Condition{Key: key, Event: model.Event{Kind: model.EventAlarmRaised, Text: key}})
		}
		r.ok(cmd)
	}
	lost := model.Condition{Key: AwayKey(2), Event: model.Event{Kind: model.EventNodeLost, Node: subject(model.NodeID(2), "n2")}}
	r.ok(command.Observe{Begun: []model.Condition{lost}})
	events := r.store.View().Events()
	if last := events[len(events)-1]; last.Kind != model.EventNodeLost {
		t.Errorf("the node is lost, and the last event is %s", last.Kind)
	}
	r.by = model.Actor{User: "kim", UserID: owner, Role: model.Owner}
	if out := r.do(command.NodeRebuild{Node: 2}); out.Err != nil {
		t.Errorf("an operator wants to rebuild the data of the lost node: %v", out.Err)
	}
}
