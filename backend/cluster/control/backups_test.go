package control

import (
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// An alarm says that a verification is a week overdue. A daemon that has just started gets a day for it.
func TestOverdueVerificationRaisesAnAlarm(t *testing.T) {
	leading(t, 1, 0, func(r *testLeader) {
		r.upgrade()
		set := command.BackupTargetSet{
			Target: model.BackupTarget{ID: 5, Name: "nas", Folder: "/nas", Depot: "d"}, RecoveryKey: command.Keep(model.NewSecret("r")),
		}
		r.must(set)
		r.must(command.BackupVerified{Target: 5})
		raised := func(started, now int) bool {
			return len(targetAlarms(r.rec.Local(), time.Now().AddDate(0, 0, started), time.Now().AddDate(0, 0, now))) > 0
		}
		if got := [3]bool{raised(0, 36), raised(0, 38), raised(38, 38)}; got != [3]bool{false, true, false} {
			r.t.Errorf("the alarm after 36 days, after 38, and after a start: %v", got)
		}
		set.Target.VerifyDays = model.VerifyNever
		if r.must(set); raised(0, 400) {
			r.t.Error("there is an alarm although verifications are switched off")
		}
	})
}
