package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/cluster/schedule"
	"drystone.example/drystone/backend/model"
)

const (
	protectEvery = 10 * time.Second
	// levelSchedules is the lowest level of the cluster that has schedules.
	levelSchedules = 2
	// spread is the longest delay of a scheduled snapshot. Without it, a hundred snapshots in the same
	// second would delay each other.
	spread   = time.Minute
	cutsOnce = 4 // machines whose snapshots are made at the same time
	cutTime  = 2 * time.Minute
	// missedMost is how many intervals a machine may go without a new snapshot before an alarm is raised.
	missedMost = 3
)

// FirstSchedules returns the schedules of a new cluster.
func FirstSchedules() []model.Schedule {
	of := func(name string, rules ...model.ScheduleRule) model.Schedule {
		return model.Schedule{ID: model.NewID[model.ScheduleID](), Name: name, Zone: schedule.LocalZone(), Rules: rules}
	}
	week := model.ScheduleRule{When: "FREQ=WEEKLY;BYDAY=SU", Keep: 8}
	return []model.Schedule{
		of("often", model.ScheduleRule{When: "FREQ=MINUTELY;INTERVAL=15", Keep: 16}, model.ScheduleRule{When: "FREQ=HOURLY", Keep: 24},
			model.ScheduleRule{When: "FREQ=DAILY", Keep: 14}, week),
		of("hourly", model.ScheduleRule{When: "FREQ=HOURLY", Keep: 24}, model.ScheduleRule{When: "FREQ=DAILY", Keep: 14}, week),
		of("daily", model.ScheduleRule{When: "FREQ=DAILY", Keep: 14}, week),
	}
}

// protect makes the snapshots that schedules ask for, and deletes those that no rule keeps. If several scheduled times
// were missed, it makes a snapshot for the newest of them only. If the next scheduled time is nearer, it makes none.
func (c *Control) protect(ctx context.Context, view *state.View) error {
	if view.Level() < levelSchedules {
		return nil
	}
	if cluster, known := view.Cluster(); known && !view.Scheduled() && cluster.ID != 0 {
		_, err := c.cfg.Meta.Apply(ctx, model.System, command.ScheduleSet{Schedules: FirstSchedules(), First: true})
		return err
	}
	list, alarms := view.Protections(), c.targetAlarms(view, time.Now())
	if len(list) == 0 {
		c.setProtectionAlarms(alarms)
		return c.expire(ctx, view, nil)
	}
	now := time.Now()
	full := placement.RoomForNew(c.cfg.Situation(ctx, view).Disks)
	group, inner := errgroup.WithContext(ctx)
	group.SetLimit(cutsOnce)
	read, intervals := map[model.ScheduleID]*schedule.Schedule{}, map[model.ScheduleID]time.Duration{}
	for _, p := range list {
		rec, err := view.Schedule(p.Schedule)
		vm, gone := view.VM(p.VM)
		if err != nil || gone != nil || len(vm.Volumes()) == 0 {
			continue
		}
		s := read[p.Schedule]
		if s == nil {
			if s, err = c.plans.read(rec); err != nil {
				alarms = append(alarms, model.Alarm{
					Code: "snapshots_late", Severity: model.Warning, Object: "vm " + p.VM.String(),
					Text: fmt.Sprintf("machine %s gets no scheduled snapshots: the schedule %s cannot be used: %s", vm.Name, rec.Name, err),
				})
				continue
			}
			read[p.Schedule], intervals[p.Schedule] = s, s.Interval(now)
		}
		interval := intervals[p.Schedule]
		if a, is := lateSnapshotAlarm(view, p, interval, now, full); is {
			alarms = append(alarms, a)
		}
		if a, is := c.lateCopyAlarm(view, p, interval, now); is {
			alarms = append(alarms, a)
		}
		if a, is := backupAlarm(view, p, interval, now); is {
			alarms = append(alarms, a)
		}
		at := due(s, p, interval, now)
		if at.IsZero() || full != nil {
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(inner, cutTime)
			defer cancel()
			err := c.cfg.Cut(ctx, command.Due{VM: p.VM, Last: p.Last, At: at})
			if c.notCut(p.VM, err) {
				c.cfg.Log.Warn("scheduled snapshot of a machine failed, and is tried again", "vm", p.VM, "err", err)
			}
			return nil
		})
	}
	c.setProtectionAlarms(alarms)
	return errors.Join(group.Wait(), c.expire(ctx, c.cfg.Meta.Local(), read))
}

// due returns the scheduled time that needs a snapshot now, or zero.
func due(s *schedule.Schedule, p model.Protection, interval time.Duration, now time.Time) time.Time {
	after := p.Last
	if after.Sub(now) >= model.WrongClock {
		after = now.Add(-interval)
	}
	at := s.Last(after, now.Add(-delay(p.VM, interval)))
	if now.Sub(at) > interval/2+spread {
		return time.Time{}
	}
	return at
}

// notCut notes the result of a scheduled snapshot, and reports whether its error is new.
func (c *Control) notCut(vm model.VMID, err error) (news bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.uncut, vm)
		return false
	}
	was := c.uncut[vm]
	c.uncut[vm] = err.Error()
	return was != err.Error()
}

// delay returns how long after the scheduled time the snapshot of a machine is made.
func delay(vm model.VMID, interval time.Duration) time.Duration {
	return time.Duration(uint64(vm) % uint64(min(spread, interval/5)))
}

// isOld reports whether a time is longer ago than most. A time in the future shows that a clock was wrong, and counts as
// old.
func isOld(t, now time.Time, most time.Duration) bool {
	age := now.Sub(t)
	return age > most || age <= -model.WrongClock
}

// dated returns a time for the text of an alarm.
func dated(t, now time.Time) string {
	text := t.UTC().Format("2006-01-02 15:04 MST")
	if now.Sub(t) <= -model.WrongClock {
		text += ", by a clock that was wrong"
	}
	return text
}

// lateSnapshotAlarm returns the alarm for a machine that has missed several scheduled snapshots.
func lateSnapshotAlarm(view *state.View, p model.Protection, interval time.Duration, now time.Time, full error) (a model.Alarm, is bool) {
	if !isOld(p.Last, now, missedMost*interval+spread) {
		return a, false
	}
	vm, err := view.VM(p.VM)
	why := "the log of the leading node has the reason"
	if full != nil {
		why = full.Error()
	}
	return model.Alarm{
		Code: "snapshots_late", Severity: model.Warning, Object: "vm " + p.VM.String(),
		Text: fmt.Sprintf("machine %s has had no scheduled snapshot since %s: %s", vm.Name, dated(p.Last, now), why),
	}, err == nil
}

func (c *Control) setProtectionAlarms(alarms []model.Alarm) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.late = since(alarms, c.late, time.Now())
}
