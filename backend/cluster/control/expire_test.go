package control

import (
	"slices"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/schedule"
	"drystone.example/drystone/backend/model"
)

// One command deletes the old snapshots of several machines. If one of them is gone already, the others are
// deleted all the same.
func TestOldSnapshotsAreDeletedTogether(t *testing.T) {
	leading(t, 2, 1<<30, func(r *testLeader) {
		var members []model.Member
		for id := model.DiskID(1); id <= 2; id++ {
			r.must(command.DiskAdd{Disk: model.Disk{ID: id, Node: model.NodeID(id), Path: "/disk", Size: 1 << 30}})
			members = append(members, model.Member{Disk: id, State: model.Active})
		}
		for id := model.NodeID(1); id <= 2; id++ {
			r.must(command.NodeUpdate{Node: id, Version: model.Version, Level: model.Level})
		}
		var old []moment
		for id := model.SnapshotID(1); id <= 3; id++ {
			volume := model.VolumeID(id)
			r.must(command.VolumeCreate{
				ID: volume, Name: "data" + id.String(), Use: model.VolumeDisk, Size: 1 << 20, Copies: 2,
				Columns: []model.Column{{Members: members}},
			})
			v, err := r.rec.Local().Volume(volume)
			if err != nil {
				t.Fatal(err)
			}
			r.must(command.SnapshotCreate{Name: "old", Cuts: []command.SnapshotCut{
				{ID: id, Volume: volume, Generation: v.Generation, Revision: v.Revision},
			}})
			old = append(old, moment{snaps: []model.SnapshotID{id}})
		}
		r.must(command.SnapshotDelete{Snapshot: 2})
		if err := r.delete(r.t.Context(), old); model.CodeOf(err) != model.NotFound {
			t.Errorf("deleting a snapshot that is gone: %v", err)
		}
		if left := r.rec.Local().Snapshots(); len(left) > 0 {
			t.Errorf("these are left: %+v", left)
		}
	})
}

// Each planned failover makes a last snapshot of each machine, named after the failover. The machine runs here since, with
// a schedule that keeps the last two snapshots. The snapshots of old failovers must go too: each one
// keeps the space of all data that was overwritten since.
func TestSnapshotsOfOldFailoversGo(t *testing.T) {
	leading(t, 1, 0, func(r *testLeader) {
		r.upgrade()
		for id := model.DiskID(7); id <= 8; id++ {
			r.must(command.DiskAdd{Disk: model.Disk{ID: id, Node: 1, Path: "/d" + id.String(), State: model.DiskOnline, Size: 1 << 40}})
		}
		r.must(command.VolumeCreate{ID: 1, Name: "disk", Use: model.VolumeDisk, Size: 1 << 30, Copies: 2, Columns: []model.Column{
			{Members: []model.Member{{Disk: 7, State: model.Active}, {Disk: 8, State: model.Active}}},
		}})
		r.must(command.VMCreate{ID: 1, Name: "web", CPUs: 1, Memory: 1 << 30, Disks: []model.VMDisk{{Volume: 1}}})
		daily := model.Schedule{ID: 3, Name: "often", Zone: "UTC", Rules: []model.ScheduleRule{{When: "FREQ=MINUTELY;INTERVAL=5", Keep: 2}}}
		r.must(command.ScheduleSet{Schedules: []model.Schedule{daily}})
		r.must(command.ProtectionSet{VM: 1, Schedule: 3})
		cut := func(name string, due bool) {
			v, _ := r.rec.Local().Volume(1)
			c := command.SnapshotCreate{Name: name, Cuts: []command.SnapshotCut{{ID: model.NewID[model.SnapshotID](), Volume: 1, Holder: v.Holder, Generation: v.Generation, Revision: v.Revision}}}
			if due {
				p, _ := r.rec.Local().Protection(1)
				c.Due = &command.Due{VM: 1, Last: p.Last, At: time.Now().Truncate(5 * time.Minute)}
			}
			r.must(c)
		}
		read, err := schedule.Parse(daily)
		if err != nil {
			r.t.Fatal(err)
		}
		for range 6 { // failovers
			cut(model.Failover{ID: model.NewID[model.FailoverID]()}.HandoverName(), false)
			for range 4 {
				time.Sleep(5 * time.Minute)
				cut("auto-"+time.Now().Format("2006-01-02-1504"), true)
				if err := r.expire(r.t.Context(), r.rec.Local(), map[model.ScheduleID]*schedule.Schedule{3: read}); err != nil {
					r.t.Fatal(err)
				}
			}
		}
		if all := r.rec.Local().SnapshotsOf(1); len(all) > 3 {
			r.t.Errorf("after 6 failovers the disk has %d snapshots, and the schedule keeps 2; the oldest are %s and %s", len(all), all[0].Name, all[1].Name)
		}
	})
}

// Snapshots of a clock that was ahead do not take the places of those that are made afterwards.
func TestSnapshotsFromTheFutureTakeNoPlaces(t *testing.T) {
	by, err := schedule.Parse(model.Schedule{Name: "s", Zone: "UTC", Rules: []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 2}}})
	if err != nil {
		t.Fatal(err)
	}
	var times []time.Time
	for _, hours := range []int{-3, -2, -1, 1000, 1001, 1002} {
		times = append(times, time.Now().Truncate(time.Hour).Add(time.Duration(hours)*time.Hour))
	}
	if old := new(scheduleCache).drop(1, by, times); !slices.Equal(old, []int{0, 3}) {
		t.Errorf("the snapshots %v are deleted, want the oldest of each clock", old)
	}
}
