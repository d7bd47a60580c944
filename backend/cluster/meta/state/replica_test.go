package state

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

func peer(id model.ClusterID, name string) command.PeerSet {
	return command.PeerSet{Peer: model.Peer{
		ID: id, Name: name, Roots: "pem", Nodes: []model.PeerNode{{ID: 90, Address: "10.1.0.1:8443"}},
	}}
}

// copied returns a record with the copy of a peer's machine 70. Volume 1 is the copy of the peer's volume
// 71, and a node holds it to write it.
func copied(t *testing.T) *record {
	t.Helper()
	r := small(t)
	r.ok(peer(60, "north"))
	r.ok(volume(1, "copy"))
	r.ok(command.ReplicaSet{VM: 70, Peer: 60, Name: "db", Volumes: []model.ReplicaVolume{{Of: 71, Volume: 1}}})
	r.hold(1, model.ForReplica)
	return r
}

func (r *record) hold(id model.VolumeID, purpose model.Purpose) {
	r.t.Helper()
	v := r.volume(id)
	r.ok(command.VolumeAcquire{Volume: id, Node: 1, Purpose: purpose, Generation: v.Generation, Revision: v.Revision})
}

// publish returns the publication of a peer's snapshot.
func (r *record) publish(id model.SnapshotID, name string) command.ReplicaPublish {
	v := r.volume(1)
	return command.ReplicaPublish{
		VM: 70, Name: name, Taken: noon.Add(-time.Hour), Due: noon.Add(-time.Hour),
		Cuts: []command.ReplicaCut{{
			SnapshotCut: command.SnapshotCut{ID: id, Volume: 1, Holder: 1, Generation: v.Generation, Revision: v.Revision}, Size: 1 << 30,
		}},
		Machine: model.VM{
			ID: 70, Name: "db", CPUs: 2, Memory: 256 << 20, Power: model.PowerOn, Node: 90, Disks: []model.VMDisk{{Volume: 71}},
			NICs: []model.NIC{{MAC: "52:54:00:00:00:01", Model: model.NICVirtio, Network: 80}},
		},
		Networks: []string{"office"},
	}
}

// Only transfers from its peer can change the data of a copy.
func TestReplicaIsOnlyWrittenByItsPeer(t *testing.T) {
	r := copied(t)
	r.ok(r.publish(100, "one"))
	r.ok(r.publish(101, "two"))
	v := r.volume(1)
	acquire := command.VolumeAcquire{Volume: 1, Node: 1, Purpose: model.ForExport, Generation: v.Generation, Revision: v.Revision}
	cut := command.SnapshotCreate{Name: "mine", Cuts: []command.SnapshotCut{{ID: 9, Volume: 1, Holder: 1, Generation: v.Generation, Revision: v.Revision}}}
	refuse(t, r, []refusal{
		{"an export", acquire, model.Conflict},
		{"a machine", machine(5, "mine", 1), model.Conflict},
		{"another size", command.VolumeResize{Volume: 1, Size: 2 << 30}, model.Conflict},
		{"a revert", command.SnapshotRevert{Volume: 1, Snapshot: 100}, model.Conflict},
		{"a snapshot", cut, model.Conflict},
		{"a clone of what has not arrived as a whole", command.VolumeClone{
			ID: 9, Name: "mine", Use: model.VolumeDisk, Volume: 1, Holder: 1, Generation: v.Generation, Revision: v.Revision,
		}, model.Conflict},
		{"its deletion", command.VolumeDelete{Volume: 1}, model.Conflict},
		{"the newest snapshot", command.SnapshotDelete{Snapshot: 101}, model.Conflict},
		{"a volume of somebody else's as its copy", command.ReplicaSet{VM: 72, Peer: 60, Name: "web", Volumes: []model.ReplicaVolume{{Of: 73, Volume: 1}}}, model.Conflict},
		{"a machine of this cluster as a copy", command.ReplicaSet{VM: 0, Peer: 60, Name: "web"}, model.Conflict},
		{"another peer", command.ReplicaSet{VM: 70, Peer: 61, Name: "db"}, model.NotFound},
	})
	r.ok(command.ReplicaSet{VM: 70, Peer: 60, Name: "db", Grow: []command.ReplicaGrow{{Volume: 1, Size: 2 << 30}}})
	r.ok(command.SnapshotDelete{Snapshot: 100})
	r.ok(volume(2, "own"))
	w := r.volume(2)
	r.refused(model.Conflict, command.VolumeAcquire{Volume: 2, Node: 1, Purpose: model.ForReplica, Generation: w.Generation, Revision: w.Revision})
}

// A snapshot of a copy has the same identifier as at the peer, and is made once.
func TestReplicaPublish(t *testing.T) {
	r := copied(t)
	first := r.publish(100, "one")
	r.ok(first)
	r.ok(first) // the answer was lost
	view := r.store.View()
	rep, err := view.FindReplica("north/DB")
	if err != nil {
		t.Fatal(err)
	}
	if got := rep.Machine.Disks[0].Volume; got != 1 || rep.Machine.Node != 0 || rep.Machine.Power != model.PowerOff {
		t.Errorf("the machine has the volume %s and is %s on node %s", got, rep.Machine.Power, rep.Machine.Node)
	}
	if n := len(view.SnapshotsOf(1)); n != 1 {
		t.Errorf("there are %d snapshots", n)
	}
	m, err := view.WholeMoment(rep.Machine, "one")
	if err != nil || m.Of(1) != 100 || !m.Created.Equal(first.Taken) {
		t.Errorf("the moment is %v, %v", m, err)
	}
	next := r.publish(101, "two")
	next.Cuts[0].Revision--
	r.refused(model.Conflict, next)
	larger := r.publish(101, "two")
	larger.Cuts[0].Size = 2 << 30
	r.refused(model.Conflict, larger)
	r.ok(volume(2, "copy2"))
	r.ok(command.ReplicaSet{VM: 70, Peer: 60, Name: "db", Volumes: []model.ReplicaVolume{{Of: 72, Volume: 2}}})
	part := r.publish(101, "two")
	part.Machine.Disks = append(part.Machine.Disks, model.VMDisk{Volume: 72})
	r.refused(model.Invalid, part) // has only one of two disks
	foreign := r.publish(101, "two")
	foreign.Machine.Disks[0].Volume = 75
	r.refused(model.Invalid, foreign)
}

// The peer deletes a snapshot and uses its name again. The copy still has the old snapshot, and the new one
// arrives nevertheless.
func TestReplicaKeepsTwoOfOneName(t *testing.T) {
	r := copied(t)
	long := strings.Repeat("n", model.MaxName)
	for i, name := range []string{"last", "LAST", "last", long, long} {
		one := r.publish(model.SnapshotID(100+i), name)
		r.ok(one)
		r.ok(one) // the answer was lost
	}
	var names []string
	for _, s := range r.store.View().SnapshotsOf(1) {
		names = append(names, s.Name)
	}
	want := []string{"last", "LAST-2", "last-3", long, long[:model.MaxName-2] + "-2"}
	if !slices.Equal(names, want) {
		t.Errorf("the copy has %v", names)
	}
}

// A machine can be made from a copy, with this cluster's networks and the copy's identifier. After that the
// copy accepts no more data.
func TestReplicaBecomesMachine(t *testing.T) {
	r := copied(t)
	r.ok(network(1, "lan", "br0"))
	r.ok(r.publish(100, "one"))
	v := r.volume(1)
	clone := command.VMClone{ID: 70, Name: "db", VM: 70, MACs: []model.MAC{"52:54:00:00:00:01"}, Volumes: []command.VolumeClone{
		{ID: 11, Name: "db-disk1", Use: model.VolumeDisk, Volume: 1, Snapshot: 100, Holder: 1, Generation: v.Generation, Revision: v.Revision},
	}}
	r.refused(model.Invalid, clone)
	clone.Networks = []model.NetworkID{1}
	r.ok(clone)
	if vm := r.vm(70); vm.Disks[0].Volume != 11 || vm.Disks[0].SerialNumber() != model.VolumeID(71).String() || vm.NICs[0].Network != 1 {
		t.Errorf("the machine is %+v", vm)
	}
	r.refused(model.Conflict, command.ReplicaSet{VM: 70, Peer: 60, Name: "db"})
}

// The snapshots that the next transfer needs cannot be deleted until others have replaced them.
func TestProtectionPins(t *testing.T) {
	r := small(t)
	r.ok(peer(60, "north"))
	r.ok(volume(1, "data"))
	r.ok(machine(1, "web", 1))
	r.ok(command.ScheduleSet{Schedules: []model.Schedule{hourly(5, "hourly")}})
	r.refused(model.NotFound, command.ProtectionSet{VM: 1, Schedule: 5, Peer: 61})
	r.ok(command.ProtectionSet{VM: 1, Schedule: 5, Peer: 60})
	for id := range model.SnapshotID(3) {
		v := r.volume(1)
		r.ok(command.SnapshotCreate{Name: string(rune('a' + id)), Cuts: []command.SnapshotCut{{ID: 10 + id, Volume: 1, Generation: v.Generation, Revision: v.Revision}}})
	}
	r.ok(command.ProtectionNote{VM: 1, Peer: 60, Sending: 10})
	r.refused(model.Conflict, command.SnapshotDelete{Snapshot: 10})
	r.ok(command.ProtectionNote{VM: 1, Peer: 60, Sent: 10})
	r.ok(command.ProtectionNote{VM: 1, Peer: 60, Sending: 11})
	r.refused(model.Conflict, command.SnapshotDelete{Snapshot: 10})
	r.refused(model.Conflict, command.SnapshotDelete{Snapshot: 11})
	r.ok(command.ProtectionNote{VM: 1, Peer: 60, Sent: 11})
	r.ok(command.SnapshotDelete{Snapshot: 10})
	r.refused(model.NotFound, command.ProtectionNote{VM: 1, Peer: 60, Sending: 10})
	r.refused(model.Conflict, command.PeerDelete{Peer: 60})
	r.ok(command.ProtectionSet{VM: 1, Schedule: 5})
	r.ok(command.SnapshotDelete{Snapshot: 11})
	r.refused(model.Conflict, command.ProtectionNote{VM: 1, Peer: 60, Sending: 12})
	r.ok(command.PeerDelete{Peer: 60})
}

// A token for a peer cannot be used by a node, and a node's token cannot be used by a peer. It works once.
func TestPeerToken(t *testing.T) {
	r := small(t)
	forPeer := token("peer", 1)
	forPeer.ForPeer = true
	r.ok(command.TokenCreate{Token: forPeer})
	r.ok(command.TokenCreate{Token: token("node", 1)})
	r.refused(model.Unknown, command.TokenRedeem{Token: "peer", SecretHash: hashA, KeyHash: keyHash(4), Node: node(4)})
	ask := peer(60, "north")
	ask.Token, ask.SecretHash = "node", hashA
	r.refused(model.Unknown, ask)
	ask.Token = "peer"
	r.ok(ask)
	ask.Peer.Roots += "another"
	r.refused(model.Conflict, ask) // a token cannot replace the root certificates of a known cluster
	ask.Peer.ID = 61
	r.refused(model.Denied, ask)
	other := r.ok(peer(62, "North")).(model.Peer) //nolint:errcheck,forcetypeassert // each command has one type of result
	if other.Name == "North" {
		t.Error("two peers have one name")
	}
}

// A machine that another cluster has taken over stays off until it follows the other cluster's machine or is
// reclaimed. If both clusters took it over, the later term counts.
func TestVMTaken(t *testing.T) {
	r := small(t)
	r.ok(peer(60, "north"))
	r.ok(volume(1, "data"))
	r.ok(machine(1, "web", 1))
	r.ok(command.VMPower{VM: 1, Power: model.PowerOn, Node: 1})
	r.ok(command.VMTaken{VM: 1, By: 60, Term: 0}) // the machine here has the same term
	if vm := r.vm(1); vm.Power != model.PowerOn || vm.TakenBy != 0 {
		t.Fatalf("the machine is %s, taken by %s", vm.Power, vm.TakenBy)
	}
	r.ok(command.VMTaken{VM: 1, By: 60, Term: 1})
	if vm := r.vm(1); vm.Power != model.PowerOff || vm.TakenBy != 60 {
		t.Fatalf("the machine is %s, taken by %s", vm.Power, vm.TakenBy)
	}
	r.refused(model.Conflict, command.VMPower{VM: 1, Power: model.PowerOn, Node: 1})
	r.refused(model.Conflict, command.ReplicaFollow{VM: 1}) // its guest may still run
	r.ok(command.VMReport{VM: 1, Node: 1, State: model.VMStopped})
	r.ok(command.VMReclaim{VM: 1, Term: 1})
	r.ok(command.VMPower{VM: 1, Power: model.PowerOn, Node: 1})
	r.ok(command.VMTaken{VM: 1, By: 60, Term: 1}) // the other cluster's report is outdated
	if vm := r.vm(1); vm.Power != model.PowerOn || vm.Term != 2 {
		t.Fatalf("the machine is %s at term %d", vm.Power, vm.Term)
	}

	r.ok(command.VMTaken{VM: 1, By: 60, Term: 3})
	r.ok(command.VMReport{VM: 1, Node: 1, State: model.VMStopped})
	r.ok(command.ReplicaFollow{VM: 1})
	view := r.store.View()
	if _, err := view.VM(1); model.CodeOf(err) != model.NotFound {
		t.Errorf("the machine is there: %v", err)
	}
	if rep, err := view.FindReplica("web"); err != nil || !rep.Has(1) || rep.Peer != 60 {
		t.Errorf("the copy is %+v, %v", rep, err)
	}
	if rep, _ := view.FindReplica("web"); rep.Machine.Term != 3 || rep.Machine.Disks[0].Serial == "" {
		t.Errorf("the copy has the term %d and the disks %+v", rep.Machine.Term, rep.Machine.Disks)
	}
	// The volume has another identifier at the peer.
	r.ok(command.ReplicaSet{VM: 1, Peer: 60, Name: "web", Volumes: []model.ReplicaVolume{{Of: 99, Volume: 1}}})
	if rep, _ := r.store.View().Replica(1); rep.Copy(99) != 1 || len(rep.Volumes) != 1 {
		t.Errorf("the volumes are %+v", rep.Volumes)
	}
}

// A machine is taken over by hand from the last one of its Moments. One of them was made while the clock of a leader of the
// other cluster was ahead.
func TestMomentsAfterAWrongClock(t *testing.T) {
	r := copied(t)
	old := r.publish(100, "auto-2026-03-01-1200")
	old.Taken, old.Due = noon.AddDate(0, 2, 0), noon.AddDate(0, 2, 0) // the wrong clock
	r.ok(old)
	for day := 1; day <= 30; day++ {
		next := r.publish(model.SnapshotID(100+day), "auto-"+noon.AddDate(0, 0, day).Format("2006-01-02-1504"))
		next.Taken, next.Due = noon.AddDate(0, 0, day), noon.AddDate(0, 0, day)
		r.ok(next)
	}
	view := r.store.View()
	rep, _ := view.Replica(70)
	all := view.Moments(rep.Machine)
	newest, _ := view.NewestMoment(rep.Machine)
	if chosen := all[len(all)-1]; chosen.ID() != newest.ID() {
		t.Errorf("a takeover starts from the snapshot %s, which arrived before %d others; the newest is %s", chosen.Name, len(all)-1, newest.Name)
	}
}

// A machine at the other cluster had a second disk for a while. The copy here has received snapshots without that disk
// since, and retention has deleted all snapshots that show it. Nothing can read its data any more, so its space must
// come back.
func TestRemovedDiskLeavesTheCopy(t *testing.T) {
	r := copied(t)
	r.upgrade()
	r.ok(volume(2, "copy-2"))
	r.ok(command.ReplicaSet{VM: 70, Peer: 60, Name: "db", Volumes: []model.ReplicaVolume{{Of: 72, Volume: 2}}})
	r.hold(2, model.ForReplica)
	two := r.publish(100, "with")
	v := r.volume(2)
	two.Group = 100
	two.Machine.Disks = append(two.Machine.Disks, model.VMDisk{Volume: 72})
	two.Cuts = append(two.Cuts, command.ReplicaCut{Size: 1 << 30, SnapshotCut: command.SnapshotCut{
		ID: 101, Volume: 2, Holder: 1, Generation: v.Generation, Revision: v.Revision,
	}})
	r.ok(two)
	r.ok(r.publish(102, "without"))
	v = r.volume(2)
	r.ok(command.VolumeRelease{Volume: 2, Node: 1, Generation: v.Generation})
	r.ok(command.SnapshotDelete{Snapshot: 100, With: []model.SnapshotID{101}}) // retention
	r.ok(r.publish(103, "later"))
	view := r.store.View()
	if _, err := view.Volume(2); model.CodeOf(err) != model.NotFound {
		t.Errorf("the copy of the removed disk is still there: %v", err)
	}
	if rep, err := view.Replica(70); err != nil || len(rep.Volumes) != len(rep.Machine.Disks) {
		t.Errorf("the copy has %d volumes for %d disks, %v", len(rep.Volumes), len(rep.Machine.Disks), err)
	}
}
