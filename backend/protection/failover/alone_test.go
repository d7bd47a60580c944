package failover

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// takenByHand moves the machine web, which is on at south, to north with the command for a single machine, and waits
// until south knows of it.
func takenByHand(t *testing.T) (south, north *place, half model.Failover) {
	t.Helper()
	south, north = twoClusters(t)
	south.webRuns()
	north.copyOf(webVM(1), 500)
	south.tends()
	north.tends()
	vm, err := north.TakeOver(t.Context(), kim, Request{Ref: model.VMID(1).String()})
	if err != nil {
		t.Fatal(err)
	}
	if vm.Name != "web" || vm.Power != model.PowerOff {
		t.Errorf("the machine is %s and %s", vm.Name, vm.Power)
	}
	south.off(1)
	south.must(command.VMTaken{VM: 1, By: north.id, Term: vm.Term}) // as soon as the clusters meet
	f, _ := north.rec.Local().FailoverOf(1)
	return south, north, south.until(f.ID, model.FailoverGiven)
}

// tends does the work of the rest of a node until the test ends.
func (p *place) tends() {
	stop, ended := make(chan struct{}), make(chan struct{})
	p.t.Cleanup(func() {
		close(stop)
		<-ended
	})
	go func() {
		defer close(ended)
		for {
			select {
			case <-stop:
				return
			case <-time.After(50 * time.Millisecond):
				p.tend()
			}
		}
	}()
}

// A single machine is taken over, and its old cluster follows. South keeps its own data, and gets copies.
func TestTakenOverAndFollowed(t *testing.T) {
	t.Parallel()
	south, north, half := takenByHand(t)
	north.older.Store(true)
	if err := south.Follow(t.Context(), half); err == nil || !strings.Contains(err.Error(), "drystone dr commit web") {
		t.Errorf("an older target does not take the request, and the user is told: %v", err)
	}
	north.older.Store(false)
	if err := south.Follow(t.Context(), half); err != nil {
		t.Fatal(err)
	}
	if r, err := south.rec.Local().Replica(1); err != nil || r.Peer != north.id {
		t.Errorf("south has no copy of the machine at north: %v", err)
	}
	if !slices.ContainsFunc(south.rec.Local().VMs(), func(vm model.VM) bool { return strings.HasPrefix(vm.Name, "web-lost-") }) {
		t.Error("south has not kept the data that it had not sent")
	}
	north.until(half.ID, model.FailoverProtecting, model.FailoverDone)
}

// A single machine is taken over, and its old cluster wants it back. It must be off at north, and north keeps its data.
func TestTakenOverAndReclaimed(t *testing.T) {
	t.Parallel()
	south, north, half := takenByHand(t)
	vm, _ := north.rec.Local().VM(1)
	if err := north.Start(t.Context(), vm); err != nil {
		t.Fatal(err)
	}
	_, err := south.Begin(t.Context(), kim, Request{Ref: "web", Kind: model.FailoverPlanned})
	if err == nil || !strings.Contains(err.Error(), "drystone dr undo web") {
		t.Errorf("the source's user is not told how the machine returns: %v", err)
	}
	if _, err := south.Reclaim(t.Context(), half); err == nil || !strings.Contains(err.Error(), "is on at") {
		t.Errorf("south switches off a guest of north: %v", err)
	}
	north.off(1)
	if returned, err := south.Reclaim(t.Context(), half); err != nil || !returned {
		t.Fatalf("the machine has not returned: %v", err)
	}
	south.runs()
	if f := north.until(half.ID, model.FailoverUndone); f.Machines[0].Kept == "" {
		t.Error("north has not kept its data")
	}
}

// The operator starts the machine, and then chooses an older snapshot, or undoes the failover and calls that off. The
// machine goes on in the end.
func TestTakenOverGoesOn(t *testing.T) {
	t.Parallel()
	south, north, half := takenByHand(t)
	vm, _ := north.rec.Local().VM(1)
	if err := north.Start(t.Context(), vm); err != nil {
		t.Fatal(err)
	}
	now := func() model.Failover { f, _ := north.rec.Local().Failover(half.ID); return f }
	if _, err := north.SwitchTo(t.Context(), kim, now(), Points{Before: time.Now()}); err != nil {
		t.Fatal(err)
	}
	north.until(half.ID, model.FailoverTrial)
	north.runs()

	if _, err := north.Undo(t.Context(), kim, now()); err != nil {
		t.Fatal(err)
	}
	north.brim.Store(true) // so the undo does not end
	for vm, _ := north.rec.Local().VM(1); vm.Power == model.PowerOn; vm, _ = north.rec.Local().VM(1) {
		time.Sleep(20 * time.Millisecond)
	}
	south.deaf.Store(true)
	north.brim.Store(false)
	if _, err := north.Cancel(t.Context(), kim, now()); err != nil {
		t.Fatal(err)
	}
	north.runs()
}

// A third cluster has taken the machine over too. This cluster can give it up.
func TestTakenOverByAThird(t *testing.T) {
	t.Parallel()
	south, north := twoClusters(t)
	south.webRuns()
	north.copyOf(webVM(1), 500)
	south.deaf.Store(true)
	north.tends()
	vm, err := north.TakeOver(t.Context(), kim, Request{Ref: model.VMID(1).String()})
	if err != nil {
		t.Fatal(err)
	}
	const west = 99
	north.must(command.PeerSet{Peer: model.Peer{ID: west, Name: "west", Roots: "pem", Nodes: []model.PeerNode{{ID: 1, Address: "127.0.0.1:1"}}}})
	north.must(command.VMTaken{VM: 1, By: west, Term: vm.Term + 1})
	f, _ := north.rec.Local().FailoverOf(1)
	_, committed := north.Commit(t.Context(), kim, f)
	_, undone := north.Undo(t.Context(), kim, f)
	for _, err := range []error{committed, undone} {
		if err == nil || !strings.Contains(err.Error(), "replica follow web") {
			t.Errorf("a decision about a machine that west has: %v", err)
		}
	}
	north.must(command.ReplicaFollow{VM: 1})
	north.until(f.ID, model.FailoverUndone)
}

// A copy is found by its name although a machine of this cluster has the same name. The checks then name the obstacle.
func TestCopyWithTheNameOfAMachineHere(t *testing.T) {
	t.Parallel()
	south, north := twoClusters(t)
	south.webRuns()
	north.copyOf(webVM(1), 500)
	north.disk(7, "other")
	north.must(command.VMCreate{ID: 7, Name: "web", CPUs: 1, Memory: 256 << 20, Disks: []model.VMDisk{{Volume: 7}}})
	_, err := north.Begin(t.Context(), kim, Request{Ref: "web", Kind: model.FailoverPlanned})
	if err == nil || !strings.Contains(err.Error(), "rename") {
		t.Errorf("got %v", err)
	}
}

// One machine of a group is taken over. The other one can follow, because the group cannot. Protection that an operator
// has chosen before the commit stays.
func TestTakenOverOutOfAGroup(t *testing.T) {
	t.Parallel()
	south, north := twoClusters(t)
	north.copyOf(webVM(1), 500)
	north.copyOf(mailVM(), 501)
	south.lose()
	north.must(command.GroupLearn{Peer: south.id, Groups: []model.Group{{ID: 9, Name: "shop", Owner: south.id, Peer: north.id, Machines: []model.GroupMachine{
		{VM: 1, Name: "web", Stage: 1}, {VM: 2, Name: "mail", Stage: 1},
	}}}})
	mail := Request{Ref: "mail", Kind: model.FailoverUnplanned, Accept: "mail: fire"}
	if _, err := north.Begin(t.Context(), kim, mail); err == nil || !strings.Contains(err.Error(), "with its group") {
		t.Errorf("a machine leaves its group, which could move: %v", err)
	}
	north.tends()
	if _, err := north.TakeOver(t.Context(), kim, Request{Ref: model.VMID(1).String()}); err != nil {
		t.Fatal(err)
	}
	f, err := north.Begin(t.Context(), kim, mail)
	if err != nil {
		t.Fatal(err)
	}
	f = north.until(f.ID, model.FailoverTrial)

	const west = 99
	north.must(command.PeerSet{Peer: model.Peer{ID: west, Name: "west", Roots: "pem", Nodes: []model.PeerNode{{ID: 1, Address: "127.0.0.1:1"}}}})
	north.must(command.ProtectionSet{VM: 2, Schedule: 3, Peer: west})
	north.commit(f)
	north.until(f.ID, model.FailoverDone)
	if p, err := north.rec.Local().Protection(2); err != nil || p.Peer != west {
		t.Errorf("after the commit, the machine is copied to %s: %v", p.Peer, err)
	}
}

// A group has moved from south to north, without a machine that was deleted at south. As long as this is not decided, south
// does not take that machine over, although it has a copy again: the clusters could not agree on the group any more.
func TestNoMachineLeavesItsGroupAmidAFailover(t *testing.T) {
	t.Parallel()
	south, north, f := shopWithoutWeb(t)
	south.until(f.ID, model.FailoverGiven)
	south.must(command.GroupLearn{Peer: north.id, Groups: []model.Group{{ID: 9, Name: "shop", Owner: north.id, Peer: south.id, Machines: []model.GroupMachine{
		{VM: 1, Name: "web", Stage: 1}, {VM: 2, Name: "mail", Stage: 2},
	}}}})
	south.copyOf(webVM(1), 600)
	_, err := south.TakeOver(t.Context(), kim, Request{Ref: model.VMID(1).String()})
	if err == nil || !strings.Contains(err.Error(), "the group shop is in another failover") {
		t.Errorf("south takes the machine over: %v", err)
	}
}
