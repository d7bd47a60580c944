package backup

import (
	"strconv"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// The clock of one leader is two months ahead while it makes one scheduled snapshot. The next leader has the right
// clock. Its scheduled snapshots must be backed up as before.
func TestBackupsGoOnAfterAWrongClock(t *testing.T) {
	store, err := state.Open(t.Context(), t.TempDir()+"/r.db")
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // a test
	index, now := uint64(0), time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	do := func(c command.Command) error {
		index++
		data, err := command.Encode(command.Envelope{Request: strconv.FormatUint(index, 10), Actor: model.System, At: now, Command: c})
		if err != nil {
			t.Fatal(err)
		}
		out, err := store.ApplyBatch([]state.Entry{{Index: index, Data: data}})
		if err != nil {
			t.Fatal(err)
		}
		return out[0].Err
	}
	ok := func(c command.Command) {
		t.Helper()
		if err := do(c); err != nil {
			t.Fatalf("%s: %v", c.Kind(), err)
		}
	}
	keep := func(s string) command.Secret { return command.Keep(model.NewSecret(s)) }
	ok(command.ClusterCreate{
		ID: 7, Name: "north", CA: "pem", CAKey: keep("k"), GossipKey: keep("key"),
		Node:  model.Node{ID: 1, Name: "n1", Address: "n1", API: "https://n1", Level: model.Level},
		Owner: command.UserCreate{ID: 1, Name: "kim", Role: model.Owner, PasswordHash: keep("h")},
	})
	for id := model.DiskID(7); id <= 8; id++ {
		ok(command.DiskAdd{Disk: model.Disk{ID: id, Node: 1, Path: "/d" + id.String(), State: model.DiskOnline, Size: 1 << 40}})
	}
	ok(command.ScheduleSet{Schedules: []model.Schedule{{ID: 3, Name: "hourly", Zone: "UTC", Rules: []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 24}}}}})
	ok(command.BackupTargetSet{Target: model.BackupTarget{ID: 5, Name: "nas", Folder: "/nas", Depot: "d"}, RecoveryKey: keep("r")})
	ok(command.VolumeCreate{ID: 1, Name: "disk", Use: model.VolumeDisk, Size: 1 << 30, Copies: 2, Columns: []model.Column{
		{Members: []model.Member{{Disk: 7, State: model.Active}, {Disk: 8, State: model.Active}}},
	}})
	ok(command.VMCreate{ID: 1, Name: "web", CPUs: 1, Memory: 1 << 30, Disks: []model.VMDisk{{Volume: 1}}})
	ok(command.ProtectionSet{VM: 1, Schedule: 3, Backup: 5})

	m := New(Config{Self: 1, Up: func(model.NodeID) bool { return true }})
	cut := func(id model.SnapshotID) {
		t.Helper()
		p, _ := store.View().Protection(1)
		v, _ := store.View().Volume(1)
		ok(command.SnapshotCreate{Name: "s" + id.String(), Due: &command.Due{VM: 1, Last: p.Last, At: now}, Cuts: []command.SnapshotCut{
			{ID: id, Volume: 1, Holder: v.Holder, Generation: v.Generation, Revision: v.Revision},
		}})
	}
	backUp := func(id model.SnapshotID) bool {
		t.Helper()
		list := m.due(store.View())
		for _, p := range list {
			ok(command.ProtectionNote{VM: 1, Backup: 5, Sent: id}) // as Maker.follow does after the backup
			m.queue(5).End(p.VM, p.Backups.Sent == 0, false)
		}
		return len(list) == 1
	}
	now = now.Add(time.Hour)
	if cut(100); !backUp(100) {
		t.Fatal("the first snapshot is not backed up")
	}
	right := now
	now = right.AddDate(0, 2, 0) // a leader whose clock is wrong
	if cut(101); !backUp(101) {
		t.Fatal("the snapshot of the wrong clock is not backed up")
	}
	missed := 0
	for hour := 1; hour <= 24*30; hour++ {
		now = right.Add(time.Duration(hour) * time.Hour)
		id := model.SnapshotID(200 + hour)
		if cut(id); !backUp(id) {
			missed++
		}
	}
	p, _ := store.View().Protection(1)
	if missed > 0 {
		t.Errorf("in the 30 days after the wrong clock, %d of 720 scheduled snapshots were not backed up; the record says that the newest backup is of %s, and it is %s",
			missed, p.Backups.SentOf.Format(time.DateTime), now.Format(time.DateTime))
	}
	if err := do(command.SnapshotDelete{Snapshot: 101}); err != nil {
		t.Errorf("a user deletes the snapshot with the wrong time, to help: %v", err)
	}
}

// A target that does not answer leaves the places of the other targets free.
func TestPlacesOfTargets(t *testing.T) {
	m := New(Config{})
	for vm := range model.VMID(machinesOnce + 1) {
		if began := m.queue(1).Begin(vm, false); began != (vm < machinesOnce) {
			t.Errorf("machine %d is sent to the first target: %v", vm, began)
		}
	}
	if !m.queue(2).Begin(machinesOnce, false) {
		t.Error("nothing is sent to the second target while the first is busy")
	}
}
