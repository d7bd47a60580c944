package state

import (
	"strings"
	"testing"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// smallNow returns a small cluster at the newest level.
func smallNow(t *testing.T, id model.ClusterID) *record {
	t.Helper()
	first := clusterCreate()
	first.ID, first.Node.Level = id, model.Level
	return smallOf(t, first)
}

// Two clusters have the same machine with the same term, because one of them has restored it from a backup while the
// other one took it over. When they meet, exactly one of them stops it.
func TestEqualTermsHaveOneOwner(t *testing.T) {
	run := func(self, other model.ClusterID) *record {
		r := smallNow(t, self)
		r.ok(peer(other, "other"))
		r.ok(volume(1, "db-disk1"))
		r.ok(command.VMRestore{Machine: model.VM{ID: 70, Name: "db", CPUs: 2, Memory: 256 << 20, Term: 1, Disks: []model.VMDisk{{Volume: 1}}}})
		r.ok(command.VMPower{VM: 70, Power: model.PowerOn, Node: 1})
		r.ok(command.VMReport{VM: 70, Node: 1, State: model.VMRunning})
		r.ok(command.VMTaken{VM: 70, By: other, Term: 1, Ran: true})
		return r
	}
	if vm := run(7, 60).vm(70); vm.TakenBy != 60 || vm.Split != model.SplitHeard {
		t.Errorf("the lower identifier does not give way: %+v", vm)
	}
	if vm := run(60, 7).vm(70); vm.TakenBy != 0 || vm.Power != model.PowerOn {
		t.Errorf("the higher identifier gives way: %+v", vm)
	}
}

// During a failover, the source does not become a copy before its unsent data is kept. The refusal names the commands
// that decide.
func TestFollowWaitsForTheFailover(t *testing.T) {
	south := smallNow(t, 7)
	south.ok(peer(60, "north"))
	south.ok(volume(1, "db-disk1"))
	south.ok(machine(70, "db", 1))
	south.ok(command.VMTaken{VM: 70, By: 60, Term: 1})
	south.ok(command.FailoverBegin{Failover: model.Failover{
		ID: 5, Kind: model.FailoverUnplanned, Name: "db", From: 7, To: 60,
		Machines: []model.FailoverMachine{{GroupMachine: model.GroupMachine{VM: 70, Name: "db", Stage: 1}}},
	}})
	south.refused(model.Conflict, command.ReplicaFollow{VM: 70})
	err := south.do(command.VMPower{VM: 70, Power: model.PowerOn, Node: 1}).Err
	if err == nil || !strings.Contains(err.Error(), "drystone dr commit db") || strings.Contains(err.Error(), "replica follow") {
		t.Errorf("the start says: %v", err)
	}
	south.ok(command.VMReclaim{VM: 70, Term: 2})
	if f, err := south.store.View().Failover(5); err != nil || f.State != model.FailoverUndone {
		t.Errorf("after a reclaim by force the half is %s, %v", f.State, err)
	}
}
