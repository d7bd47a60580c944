package control

import (
	"context"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/cluster/schedule"
	"drystone.example/drystone/backend/model"
)

// In two weeks, each hour has at most one snapshot. An hour has none only if the cluster had no leader or a
// wrong clock for most of it. The clocks are changed to summer time, and one leader's clock is two months
// ahead for a while.
func TestWeeksOfASchedule(t *testing.T) {
	s, err := schedule.Parse(model.Schedule{Name: "s", Zone: "Europe/Berlin", Rules: []model.ScheduleRule{
		{When: "FREQ=HOURLY", Keep: 24}, {When: "FREQ=DAILY", Keep: 14},
	}})
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Date(2026, 3, 22, 12, 30, 0, 0, time.UTC)
	away := func(h int) bool { return h >= 50 && h < 75 }
	ahead := func(h int) bool { return h >= 100 && h < 103 }
	p := model.Protection{VM: 7, Last: begin}
	cuts := map[time.Time]int{}
	for minute := range 14 * 24 * 60 {
		now := begin.Add(time.Duration(minute) * time.Minute)
		if away(minute / 60) {
			continue
		}
		if ahead(minute / 60) {
			now = now.Add(60 * 24 * time.Hour)
		}
		if at := due(s, p, s.Interval(now), now); !at.IsZero() {
			p.Last = at
			cuts[at]++
		}
	}
	for h := range 14*24 - 1 {
		at := begin.Add(30*time.Minute + time.Duration(h)*time.Hour)
		want := 1
		if away(h) && away(h+1) || ahead(h) && ahead(h+1) {
			want = 0
		}
		if got := cuts[at]; got > 1 || got < want {
			t.Errorf("hour %d has %d snapshots, want %d", h, got, want)
		}
	}
}

// This node cannot read the schedule of one machine. An alarm says so, and the leader goes on with the other machines.
func TestOneScheduleCannotBeRead(t *testing.T) {
	leading(t, 1, 1<<30, func(r *testLeader) {
		r.must(command.NodeUpdate{Node: 1, Level: model.Level})
		for id := model.DiskID(1); id <= 2; id++ {
			r.must(command.DiskAdd{Disk: model.Disk{ID: id, Node: 1, Path: "/disk" + id.String(), Size: 1 << 40}})
		}
		hourly := []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 24}}
		r.must(command.ScheduleSet{Schedules: []model.Schedule{{ID: 1, Name: "far", Zone: "Mars/Olympus", Rules: hourly}, {ID: 2, Name: "near", Rules: hourly}}, First: true})
		for id := model.VMID(1); id <= 2; id++ {
			r.must(command.VolumeCreate{
				ID: model.VolumeID(id), Name: "disk" + id.String(), Use: model.VolumeDisk, Size: 1 << 20, Copies: 2,
				Columns: []model.Column{{Members: []model.Member{{Disk: 1, State: model.Active}, {Disk: 2, State: model.Active}}}},
			})
			r.must(command.VMCreate{ID: id, Name: "web" + id.String(), CPUs: 1, Memory: 1 << 30, Disks: []model.VMDisk{{Volume: model.VolumeID(id)}}})
			r.must(command.ProtectionSet{VM: id, Schedule: model.ScheduleID(id)})
		}
		r.cfg.Situation = func(context.Context, *state.View) placement.Situation {
			return placement.Situation{Disks: []placement.Disk{{ID: 1, Node: 1, Size: 1 << 40, Free: 1 << 40, Up: true}}}
		}
		time.Sleep(5 * time.Hour) // rules begin later than the test's clock, so the other machine is late too
		if err := r.protect(r.t.Context(), r.rec.Local()); err != nil {
			t.Error(err)
		}
		if len(r.late) != 2 || !strings.Contains(r.late[0].Text, "the schedule far cannot be used") || r.late[1].Object != "vm "+model.VMID(2).String() {
			t.Errorf("the alarms are %+v, want one for each machine", r.late)
		}
	})
}
