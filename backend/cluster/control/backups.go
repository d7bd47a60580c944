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
	newest, late := "there is no backup yet", now.Sub(b.Since) > firstCopy
	if !b.SentOf.IsZero() {
		newest = "the newest backup is from " + dated(b.SentOf, now)
		late = isOld(b.SentOf, now, behindMost*interval+spread+interval)
	}
	a.Text = fmt.Sprintf("machine %s gets no new backups at %s: %s; %s", vm.Name, target.Name, cmp.Or(b.Problem, "the next backup is being sent"), newest)
	return a, b.Problem != "" || late
}

// damaged returns the alarms for backup targets that were damaged at their last verification.
func damaged(view *state.View) (alarms []model.Alarm) {
	for _, t := range view.BackupTargets() {
		if t.Damage != "" {
			alarms = append(alarms, model.Alarm{
				Code: "backups_damaged", Severity: model.Serious, Object: "backup target " + t.ID.String(),
				Text: fmt.Sprintf("backups at %s are damaged: %s; the next backups send this data again; after them, delete the damaged backups and verify the target", t.Name, t.Damage),
			})
		}
	}
	return alarms
}
