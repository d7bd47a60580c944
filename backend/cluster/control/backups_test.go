package control

import (
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// An alarm says that a verification is a week overdue. One that has become overdue at once gets two days.
func TestOverdueVerificationRaisesAnAlarm(t *testing.T) {
	leading(t, 1, 0, func(r *testLeader) {
		r.upgrade()
		set := command.BackupTargetSet{
			Target: model.BackupTarget{ID: 5, Name: "nas", Folder: "/nas", Depot: "d"}, RecoveryKey: command.Keep(model.NewSecret("r")),
		}
		r.must(set)
		r.must(command.BackupVerified{Target: 5})
		raised := func(day int) bool { return len(r.targetAlarms(r.rec.Local(), time.Now().AddDate(0, 0, day))) > 0 }
		if got := [3]bool{raised(31), raised(36), raised(38)}; got != [3]bool{false, false, true} {
			r.t.Errorf("the alarm after 31, 36 and 38 days: %v", got)
		}
		raised(20)
		set.Target.VerifyDays = 1
		if r.must(set); raised(20) || !raised(23) {
			r.t.Error("a shorter interval raises the alarm at once, or never")
		}
		set.Target.VerifyDays = model.VerifyNever
		if r.must(set); raised(400) {
			r.t.Error("there is an alarm although verifications are switched off")
		}
	})
}
