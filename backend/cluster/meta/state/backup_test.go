package state

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

func target(id model.BackupTargetID, name, depot string) command.BackupTargetSet {
	return command.BackupTargetSet{
		Target:    model.BackupTarget{ID: id, Name: name, URL: "https://s3.example.com/" + name, AccessKey: "kim", Depot: depot},
		SecretKey: secret("canary-1"), RecoveryKey: secret("canary-2"),
	}
}

// The keys of a backup target are in the record and its snapshots, and in no output for users.
func TestBackupTargetKeys(t *testing.T) {
	r := small(t)
	out := r.ok(target(50, "cloud", "ab"))
	kept, err := r.store.View().FindBackupTarget("Cloud")
	if err != nil || kept.SecretKey.Reveal() != "canary-1" || kept.RecoveryKey.Reveal() != "canary-2" {
		t.Errorf("the keys are not kept: %v", err)
	}
	rows, err := r.store.View().Audit(t.Context(), 0, 100)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal([]any{out, rows, kept})
	if err != nil || strings.Contains(string(text), "canary") {
		t.Errorf("a key is shown: %s, %v", text, err)
	}
	if !bytes.Contains(encode(t, r.store), []byte("canary-2")) {
		t.Error("a snapshot of the record has not got the recovery key")
	}
	stolen := target(50, "cloud", "ab")
	stolen.Target.AccessKey, stolen.SecretKey = "lee", secret("canary-3")
	r.ok(stolen)
	if kept, err = r.store.View().BackupTarget(50); err != nil || kept.AccessKey != "lee" || kept.SecretKey.Reveal() != "canary-3" {
		t.Errorf("the access key is not replaced: %v", err)
	}
	if bytes.Contains(encode(t, r.store), []byte("canary-1")) {
		t.Error("the record still has the old secret")
	}
	refuse(t, r, []refusal{
		{"a name that is taken", target(51, "cloud", "cd"), model.Conflict},
		{"the same backups twice", target(51, "other", "ab"), model.Conflict},
		{"no secret", command.BackupTargetSet{Target: target(51, "other", "cd").Target, RecoveryKey: secret("x")}, model.Invalid},
	})
}

// The result of a verification is kept until the next one. The audit log names the user who deletes a
// backup.
func TestBackupVerified(t *testing.T) {
	r := small(t)
	r.ok(target(50, "cloud", "ab"))
	for _, damage := range []string{"web@monday is damaged", ""} {
		r.ok(command.BackupVerified{Target: 50, Damage: damage})
		r.ok(target(50, "cloud", "ab")) // with another secret, for example
		if got, err := r.store.View().BackupTarget(50); err != nil || got.Damage != damage || got.Verified.IsZero() {
			t.Errorf("after a verification it is %+v, %v", got, err)
		}
	}
	was, _ := r.store.View().BackupTarget(50)
	r.at = r.at.Add(time.Hour)
	r.ok(command.BackupVerified{Target: 50, Damage: "data is missing", Partly: true})
	if got, err := r.store.View().BackupTarget(50); err != nil || got.Damage == "" || !got.Verified.Equal(was.Verified) {
		t.Errorf("damage that was found without a verification: %+v, %v", got, err)
	}
	r.ok(command.BackupDelete{Target: 50, Machine: "web", Backup: "monday"})
	rows, err := r.store.View().Audit(t.Context(), 0, 100)
	if err != nil || !slices.ContainsFunc(rows, func(a model.AuditRow) bool { return a.Object == "backup web@monday at cloud" }) {
		t.Errorf("the audit log has %+v, %v", rows, err)
	}
	refuse(t, r, []refusal{
		{"an unknown target", command.BackupVerified{Target: 51}, model.NotFound},
		{"a backup at an unknown target", command.BackupDelete{Target: 51, Machine: "web", Backup: "monday"}, model.NotFound},
		{"a backup without a name", command.BackupDelete{Target: 50, Machine: "web"}, model.Invalid},
	})
}

// The snapshot that the next backup builds on cannot be deleted, and neither can a target that a machine
// uses.
func TestBackupPins(t *testing.T) {
	r := small(t)
	r.ok(target(50, "cloud", "ab"))
	r.ok(volume(1, "root"))
	r.ok(machine(1, "web", 1))
	r.ok(command.ScheduleSet{Schedules: []model.Schedule{hourly(5, "hourly")}})
	r.ok(command.ProtectionSet{VM: 1, Schedule: 5, Backup: 50})
	for id := range model.SnapshotID(2) {
		v := r.volume(1)
		r.ok(command.SnapshotCreate{Name: string('a' + rune(id)), Cuts: []command.SnapshotCut{{ID: 10 + id, Volume: 1, Generation: v.Generation, Revision: v.Revision}}})
	}
	r.ok(command.ProtectionNote{VM: 1, Backup: 50, Problem: "full"})
	r.ok(command.ProtectionNote{VM: 1, Backup: 50, Sending: 10})
	r.ok(command.ProtectionNote{VM: 1, Backup: 50, Sent: 10})
	p, err := r.store.View().Protection(1)
	if b := p.Backups; err != nil || b.Sent != 10 || b.Sending != 0 || b.Problem != "" || b.SentOf.IsZero() {
		t.Errorf("after a backup it is %+v, %v", b, err)
	}
	refuse(t, r, []refusal{
		{"the base of the next backup", command.SnapshotDelete{Snapshot: 10}, model.Conflict},
		{"a target in use", command.BackupTargetDelete{Target: 50}, model.Conflict},
		{"a note for another target", command.ProtectionNote{VM: 1, Backup: 51, Sent: 11}, model.Conflict},
	})
	r.ok(command.ProtectionNote{VM: 1, Backup: 50, Sent: 11})
	r.ok(command.SnapshotDelete{Snapshot: 10})
	r.ok(command.ProtectionSet{VM: 1, Schedule: 5})
	r.ok(command.SnapshotDelete{Snapshot: 11})
	r.ok(command.BackupTargetDelete{Target: 50})
}

// A machine restored from a backup has its old description, without the other cluster's state.
func TestRestore(t *testing.T) {
	r := small(t)
	r.ok(volume(1, "root"))
	vm := model.VM{
		ID: 80, Name: "db", CPUs: 2, Memory: 256 << 20, Power: model.PowerOn, Node: 90, Home: 91, Tags: []string{"sql"},
		Disks: []model.VMDisk{{Volume: 1, Serial: "old", Slot: 2}}, CDROMs: []model.CDROM{{Bus: model.BusSATA, Image: 92}},
		Status: model.VMStatus{State: model.VMRunning, Node: 90},
	}
	r.ok(command.VMRestore{Machine: vm, Seed: &command.Seed{User: secret("#cloud-config")}})
	got, err := r.store.View().FindVM("db")
	if err != nil || got.Power != model.PowerOff || got.Node != 0 || got.Runs() || got.CDROMs[0].Image != 0 || got.Home != 0 {
		t.Errorf("it is restored as %+v, %v", got, err)
	}
	if got.Disks[0] != vm.Disks[0] || got.Tags[0] != "sql" || got.Seed == 0 || !got.Created.Equal(r.at) {
		t.Errorf("it has lost something: %+v", got)
	}
	refuse(t, r, []refusal{{"the same machine again", command.VMRestore{Machine: vm}, model.Conflict}})
}
