package operations

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/depot"
)

// However many users ask for the backups at a target, it gets one request at a time. No answer is older than its question.
func TestBackupsAreListedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s shared[time.Time]
		runs, now := 0, 0
		work := func(_ context.Context, last time.Time) (time.Time, error) {
			if runs++; runs > 1 && last.IsZero() {
				t.Error("a run does not get the last result")
			}
			if now++; now > 1 {
				t.Errorf("%d runs are in progress", now)
			}
			began := time.Now()
			time.Sleep(time.Minute)
			now--
			return began, nil
		}
		var all sync.WaitGroup
		for range 100 {
			time.Sleep(time.Second)
			all.Go(func() {
				asked := time.Now()
				if began, err := s.get(t.Context(), work); err != nil || began.Before(asked) {
					t.Errorf("asked at %s, the answer is from %s, %v", asked, began, err)
				}
			})
		}
		all.Wait()
		if runs != 3 { // for the first user, for those of the first minute, and for the others
			t.Errorf("there were %d runs, want 3", runs)
		}
	})
}

// A user does not wait longer than the request may take. The work goes on, for the next request.
func TestSharedWorkGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s shared[int]
		ended := false
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, model.Errorf(model.Unavailable, "later"))
		defer cancel()
		_, err := s.get(ctx, func(ctx context.Context, _ int) (int, error) {
			time.Sleep(time.Minute)
			ended = ctx.Err() == nil
			return 1, nil
		})
		if model.CodeOf(err) != model.Unavailable {
			t.Errorf("got %v, want %s", err, model.Unavailable)
		}
		if got, err := s.get(t.Context(), func(_ context.Context, last int) (int, error) { return last + 1, nil }); err != nil || got != 2 || !ended {
			t.Errorf("the next request gets %d, %v; the first work ended: %v", got, err, ended)
		}
	})
}

// A backup is found by the name that it shows, also if another machine has the name now.
func TestBackupsByName(t *testing.T) {
	old := depot.Listed{Head: depot.Head{VM: 1, Name: "web"}}
	renamed := depot.Listed{Head: depot.Head{VM: 2, Name: "before"}}
	for _, c := range []struct {
		machine      string
		vm           model.VMID
		old, renamed bool
	}{
		{"", 0, true, true},
		{"WEB", 2, true, true}, // machine 2 is named web now
		{"before", 0, false, true},
		{"db", 0, false, false},
		{model.VMID(2).String(), 2, false, true},
	} {
		if a, b := isBackupOf(old, c.machine, c.vm), isBackupOf(renamed, c.machine, c.vm); a != c.old || b != c.renamed {
			t.Errorf("%q: got %v and %v, want %v and %v", c.machine, a, b, c.old, c.renamed)
		}
	}
}
