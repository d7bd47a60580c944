package control

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
)

func TestFullness(t *testing.T) {
	for used, want := range map[model.Bytes]model.Severity{
		0: "", 74: "", 75: model.Warning, 84: model.Warning, 85: model.Serious, 91: model.Serious,
		92: model.Critical, 100: model.Critical,
	} {
		if share, got := fullness(used, 100); got != want || share != int(used) {
			t.Errorf("fullness(%d, 100) = %d, %q, want %q", used, share, got, want)
		}
	}
	if _, got := fullness(0, 0); got != "" {
		t.Errorf("of nothing: %q", got)
	}
}

// An alarm keeps the time when it began, for as long as it lasts.
func TestAlarmsAreDated(t *testing.T) {
	first, later := time.Unix(1000, 0), time.Unix(2000, 0)
	full := model.Alarm{Code: "disk_full", Object: "disk 1", Text: "75 %"}
	before := since([]model.Alarm{full}, nil, first)
	full.Text = "76 %"
	other := model.Alarm{Code: "disk_full", Object: "disk 2"}
	got := since([]model.Alarm{full, other}, before, later)
	full.Since, other.Since = first, later
	if diff := cmp.Diff([]model.Alarm{full, other}, got); diff != "" {
		t.Error(diff)
	}
}

// A node that may soon be unable to write its record is named, with the missing space and the remedy, until
// it has enough space again. Former members are not named.
func TestNodeRunsOutOfRoom(t *testing.T) {
	leading(t, 2, 0, func(r *testLeader) {
		short := map[model.NodeID]model.Bytes{2: 300 << 20, 9: 1 << 30}
		r.cfg.Short = func() map[model.NodeID]model.Bytes { return short }
		r.cfg.Ailments = func() map[model.DiskID]model.Ailment { return nil }
		r.cfg.Situation = func(context.Context, *state.View) placement.Situation { return placement.Situation{} }
		look := func() []model.Alarm {
			time.Sleep(movesIdle)
			if err := r.rebalanceDisks(t.Context(), r.rec.Local()); err != nil {
				t.Fatal(err)
			}
			return r.Leading().Alarms
		}
		got := look()
		if len(got) != 1 || got[0].Code != "node_full" || got[0].Object != "node 0000000000002" {
			t.Fatalf("there are %+v", got)
		}
		for _, part := range []string{"node b ", "300 MiB", "delete nothing"} {
			if !strings.Contains(got[0].Text, part) {
				t.Errorf("it says %q, without %q", got[0].Text, part)
			}
		}
		delete(short, 2)
		if got := look(); len(got) > 0 {
			t.Errorf("with room again there are %+v", got)
		}
	})
}

// A disk whose device does not answer is named, also for a while after it answers again.
func TestDeviceIsSilent(t *testing.T) {
	for want, s := range map[string]model.Silence{
		"":                                     {},
		"disk 0000000000001 does not answer; ": {Lasts: true, Most: time.Minute},
		"disk 0000000000001 did not answer for 7s within": {Most: 7*time.Second + 1},
	} {
		got := diskHealthAlarms(model.Disk{ID: 1}, true, troubles{ailing: map[model.DiskID]model.Ailment{1: {Silent: s}}})
		if want == "" && len(got) == 0 {
			continue
		}
		if len(got) != 1 || got[0].Code != "disk_silent" || !strings.HasPrefix(got[0].Text, want) {
			t.Errorf("with %+v there are %+v", s, got)
		}
	}
}

// A device that reports its own failure is named, so that it can be found in the server.
func TestDeviceReportsItsFailure(t *testing.T) {
	look := func(dev model.Hardware) []model.Alarm {
		return diskHealthAlarms(model.Disk{ID: 1}, true, troubles{ailing: map[model.DiskID]model.Ailment{1: {Device: dev}}})
	}
	got := look(model.Hardware{Model: "HDD-4000", Serial: "E4K17", Health: model.HealthFailing})
	if len(got) != 1 || got[0].Code != "disk_failing" || !strings.Contains(got[0].Text, "HDD-4000, serial number E4K17") {
		t.Errorf("alarms: %+v", got)
	}
	if got := look(model.Hardware{}); len(got) != 0 {
		t.Errorf("alarms for a healthy device: %+v", got)
	}
}

// A time in the future does not hide that nothing was made since.
func TestIsOld(t *testing.T) {
	now := time.Date(2026, 3, 22, 12, 0, 0, 0, time.UTC)
	for ago, want := range map[time.Duration]bool{
		time.Minute: false, time.Hour: false, 2 * time.Hour: true, -time.Minute: false, -2 * time.Hour: true,
	} {
		if got := isOld(now.Add(-ago), now, time.Hour); got != want {
			t.Errorf("%v ago is old: %v, want %v", ago, got, want)
		}
	}
}
