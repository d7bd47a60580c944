package control

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/schedule"
	"drystone.example/drystone/backend/model"
)

// A moment has the snapshots of a machine that were made at the same time.
type moment struct {
	at    time.Time
	snaps []model.SnapshotID
}

// expire deletes snapshots that no rule keeps. For a machine of this cluster these are only the snapshots made by its
// schedule, and those of failovers that have ended. For the copy of a peer's machine they are all snapshots, by the rules
// that came with them. Snapshots made by users of this cluster stay, and so do those of machines without a schedule.
func (c *Control) expire(ctx context.Context, view *state.View, read map[model.ScheduleID]*schedule.Schedule) error {
	protected, copied := map[model.VolumeID]model.Protection{}, map[model.VolumeID]model.VMID{}
	rules := map[model.VMID]*schedule.Schedule{}
	for _, p := range view.Protections() {
		if vm, err := view.VM(p.VM); err == nil && read[p.Schedule] != nil { // a new schedule is read at the next look
			rules[vm.ID] = read[p.Schedule]
			for _, id := range vm.Volumes() {
				protected[id] = p
			}
		}
	}
	for _, r := range view.Replicas() {
		if s, err := c.plans.read(model.Schedule{Name: "replica", Zone: r.Zone, Rules: r.Rules}); err == nil && rules[r.VM] == nil {
			rules[r.VM] = s
			for _, v := range r.Volumes {
				copied[v.Volume] = r.VM
			}
		}
	}
	made := map[model.VMID][]moment{}
	for _, s := range view.Snapshots() {
		p, vm := protected[s.Volume], copied[s.Volume]
		if s.Due.IsZero() && vm == 0 && !isOfEndedFailover(view, p.VM, s) {
			continue
		}
		if vm = cmp.Or(vm, p.VM); vm != 0 {
			made[vm] = add(made[vm], s)
		}
	}
	var old []moment
	for vm, all := range made {
		times := make([]time.Time, len(all))
		for i, m := range all {
			times[i] = m.at
		}
		for _, i := range c.plans.drop(vm, rules[vm], times) {
			if !slices.ContainsFunc(all[i].snaps, view.Needs) {
				old = append(old, all[i])
			}
		}
	}
	return c.delete(ctx, old)
}

// isOfEndedFailover reports whether a snapshot was the last one of a machine before it moved, and the move has ended.
func isOfEndedFailover(view *state.View, vm model.VMID, s model.Snapshot) bool {
	if !s.IsHandover() {
		return false
	}
	_, moving := view.FailoverOf(vm)
	return !moving
}

// deletesOnce is how many machines' snapshots one command deletes.
const deletesOnce = 32

// delete deletes the snapshots of some moments with few commands. If a command is refused because one of its snapshots
// is needed or was deleted meanwhile, each moment gets its own command.
func (c *Control) delete(ctx context.Context, old []moment) error {
	var errs []error
	for some := range slices.Chunk(old, deletesOnce) {
		var all []model.SnapshotID
		for _, m := range some {
			all = append(all, m.snaps...)
		}
		_, err := c.cfg.Meta.Apply(ctx, model.System, command.SnapshotDelete{Snapshot: all[0], With: all[1:]})
		if code := model.CodeOf(err); len(some) > 1 && (code == model.Conflict || code == model.NotFound) {
			for _, m := range some {
				errs = append(errs, c.delete(ctx, []moment{m}))
			}
			continue
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// add inserts a snapshot into the moments of its machine, which are sorted by time.
func add(all []moment, s model.Snapshot) []moment {
	at := s.Due
	if at.IsZero() {
		at = s.Created
	}
	i, there := slices.BinarySearchFunc(all, at, func(m moment, t time.Time) int { return m.at.Compare(t) })
	if !there {
		all = slices.Insert(all, i, moment{at: at})
	}
	all[i].snaps = append(all[i].snaps, s.ID)
	return all
}
