package outbox

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/model"
)

// A node sends a limited number of machines at once, and fewer of them for the first time. After a failure
// a machine waits.
func TestQueue(t *testing.T) {
	q := New(2, 1)
	steps := []struct {
		vm    model.VMID
		first bool
		want  bool
	}{{1, true, true}, {1, true, false}, {2, true, false}, {3, false, true}, {4, false, false}}
	for _, s := range steps {
		if got := q.Begin(s.vm, s.first); got != s.want {
			t.Errorf("machine %d may be sent: %v, want %v", s.vm, got, s.want)
		}
	}
	q.End(1, true, true)
	q.End(3, false, false)
	if q.Begin(1, true) {
		t.Error("a machine that failed is tried again at once")
	}
	if !q.Begin(2, true) || !q.Begin(3, false) {
		t.Error("others wait for a machine that is done")
	}
}

// Machines whose transfers always fail, and slowly, leave turns for the others.
func TestFailingMachinesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, waiting := New(1, 1), []model.VMID{1, 2, 3}
		for range 3 {
			slices.SortStableFunc(waiting, func(a, b model.VMID) int { return q.Served(a, time.Time{}).Compare(q.Served(b, time.Time{})) })
			vm := waiting[slices.IndexFunc(waiting, func(vm model.VMID) bool { return q.Begin(vm, true) })]
			if vm == 3 {
				return
			}
			time.Sleep(2 * againMost)
			q.End(vm, true, true)
		}
		t.Error("the third machine gets no turn")
	})
}
