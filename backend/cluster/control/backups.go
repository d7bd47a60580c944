package control

import (
	"cmp"
	"fmt"
	"time"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// backupAlarm returns the alarm for a machine whose last backup failed or whose newest backup is too old.
func backupAlarm(view *state.View, p model.Protection, interval time.Duration, now time.Time) (a model.Alarm, is bool) {
	b := p.Backups
	if b.Target == 0 {
		return a, false
	}
	vm, err := view.VM(p.VM)
	target, gone := view.BackupTarget(b.Target)
	if err != nil || gone != nil {
		return a, false
	}
	a = model.Alarm{Code: "backup_failed", Severity: model.Warning, Object: "vm " + p.VM.String()}
	newest, late := "there is no backup yet", isOld(b.Since, now, firstCopy)
	if !b.SentOf.IsZero() {
		newest = "the newest backup is from " + dated(b.SentOf, now)
		late = isOld(b.SentOf, now, behindMost*interval+spread+interval)
	}
	a.Text = fmt.Sprintf("machine %s gets no new backups at %s: %s; %s", vm.Name, target.Name, cmp.Or(b.Problem, "the next backup is being sent"), newest)
	return a, b.Problem != "" || late
}

// A verification may take verifyMost. It gets at least verifyLeast after the leader has seen that it is due, because an
// upgrade or a new interval can make it overdue at once.
const (
	verifyMost  = 7 * 24 * time.Hour
	verifyLeast = 2 * 24 * time.Hour
)

// targetAlarms returns the alarms for backup targets that are damaged, or whose verification is overdue.
func (c *Control) targetAlarms(view *state.View, now time.Time) (alarms []model.Alarm) {
	before := c.unverified
	c.unverified = map[model.BackupTargetID]time.Time{}
	for _, t := range view.BackupTargets() {
		if next := t.NextVerification(now); !next.IsZero() && !next.After(now) {
			c.unverified[t.ID] = cmp.Or(before[t.ID], now)
			a := model.Alarm{
				Code: "backups_unverified", Severity: model.Warning, Object: "backup target " + t.ID.String(),
				Text: fmt.Sprintf("the verification of the backups at %s was due at %s, and is not complete; if no task verifies them now, run: drystone backup target verify %s",
					t.Name, dated(next, now), t.Name),
			}
			if _, noted := view.Condition(alarmKey(a)); noted || now.Sub(next) > verifyMost && now.Sub(c.unverified[t.ID]) > verifyLeast {
				alarms = append(alarms, a)
			}
		}
		if t.Damage != "" {
			alarms = append(alarms, model.Alarm{
				Code: "backups_damaged", Severity: model.Serious, Object: "backup target " + t.ID.String(),
				Text: fmt.Sprintf("backups at %s are damaged: %s; the next backups send this data again; after them, delete the damaged backups and verify the target", t.Name, t.Damage),
			})
		}
	}
	return alarms
}
