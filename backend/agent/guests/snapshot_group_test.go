package guests

import (
	"testing"
	"time"

	"drystone.example/drystone/backend/model"
)

// Snapshots of one minute have different names, and those of a schedule have short ones. After a leader with a clock that
// is behind, there are snapshots for the same time.
func TestDueName(t *testing.T) {
	noon := time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)
	for at, want := range map[time.Time]string{
		noon: "auto-2026-12-21-1200", noon.Add(7 * time.Second): "auto-2026-12-21-120007", noon.Add(8 * time.Second): "auto-2026-12-21-120008",
	} {
		have := []model.Moment{{Name: "auto-2026-12-21-1300"}, {Name: "auto-2026-12-21-1300-2"}}
		if got := dueName(have, at); got != want {
			t.Errorf("%v: %s, not %s", at, got, want)
		}
		have[0].Name = want
		if got := dueName(have, at); got != want+"-2" {
			t.Errorf("%v: the name %s is taken, and the next one is %s", at, want, got)
		}
	}
}
