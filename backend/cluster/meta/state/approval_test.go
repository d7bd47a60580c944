package state

import (
	"testing"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// An unplanned failover of a group with Approval waits until another account approves it. Until then, nothing
// moves, and it can be called off. Only owners change such a group.
func TestApproval(t *testing.T) {
	p := newPair(t, 1)
	south, north := p.sites[0], p.sites[1]
	admin := model.Actor{User: "sam", UserID: 3, Role: model.Admin}
	kim := model.Actor{User: "kim", UserID: owner, Role: model.Owner}

	for _, s := range p.sites {
		s.ok(command.UserCreate{ID: admin.UserID, Name: admin.User, Role: admin.Role, PasswordHash: secret("phc")})
	}
	g, err := south.store.View().Group(shop)
	if err != nil {
		t.Fatal(err)
	}
	g.Approval = true
	south.by = admin
	south.refused(model.Denied, command.GroupSet{Group: g})
	south.by = kim
	south.ok(command.GroupSet{Group: g})
	g.Approval = false
	south.by = admin
	south.refused(model.Denied, command.GroupSet{Group: g})
	south.by = model.System
	p.meet()

	begin := command.FailoverBegin{Failover: model.Failover{
		ID: 900, Kind: model.FailoverUnplanned, Group: shop, Name: "shop", From: southID, To: northID, Accepted: "fire", By: "sam",
	}}
	approve := command.FailoverTurn{Failover: 900, From: model.FailoverWaiting, To: model.FailoverTaking}
	north.by = admin
	if f := north.ok(begin).(model.Failover); !f.NeedsApproval() { //nolint:errcheck,forcetypeassert // each command has one type of result
		t.Fatalf("the failover begins without an approval: %+v", f)
	}
	for _, by := range []model.Actor{admin, model.System, {User: "root", Role: model.Owner}} {
		north.by = by
		north.refused(model.Denied, approve)
	}
	north.by = admin
	north.ok(command.FailoverTurn{Failover: 900, From: model.FailoverWaiting, To: model.FailoverCalledOff})

	begin.Failover.ID, approve.Failover = 901, 901
	north.ok(begin)
	north.by = kim
	north.ok(approve)
	if f := north.half(); f.State != model.FailoverTaking || f.Machines[0].Snapshot == 0 {
		t.Errorf("after the approval the failover is %+v", f)
	}
}

// The group shop needs the approval of a second person, and only an owner may change that. An administrator at north
// must not be able to take its machines over alone.
func TestAdministratorCannotAvoidTheApproval(t *testing.T) {
	p := newPair(t, 1)
	south, north := p.sites[0], p.sites[1]
	north.upgrade()
	g, err := south.store.View().Group(shop)
	if err != nil {
		t.Fatal(err)
	}
	g.Approval = true
	south.by = model.Actor{User: "kim", UserID: owner, Role: model.Owner}
	south.ok(command.GroupSet{Group: g})
	south.by = model.System
	p.meet()
	north.ok(command.UserCreate{ID: 3, Name: "sam", Role: model.Admin, PasswordHash: secret("phc")})
	north.by = model.Actor{User: "sam", UserID: 3, Role: model.Admin}
	north.refused(model.Conflict, command.GroupDelete{Group: shop})

	north.refused(model.Denied, command.PeerDelete{Peer: southID}) // the group would be gone with its rule
	vm := g.Machines[0].VM
	north.refused(model.Denied, command.ReplicaDelete{VM: vm})
	north.refused(model.Conflict, command.VMClone{ID: vm, VM: vm, Name: "db"})
	begin := command.FailoverBegin{Failover: model.Failover{
		ID: 902, Kind: model.FailoverUnplanned, Name: "db", From: southID, To: northID, Accepted: "fire", By: "sam",
		Machines: []model.FailoverMachine{{GroupMachine: model.GroupMachine{VM: vm, Name: "db", Stage: 1}}},
	}}
	if f := north.ok(begin).(model.Failover); !f.NeedsApproval() { //nolint:errcheck,forcetypeassert // each command has one type of result
		t.Errorf("a single machine of the group is %s without an approval", f.State)
	}
}
