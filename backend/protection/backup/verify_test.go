package backup

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/agent"
	"drystone.example/drystone/backend/agent/local/localtest"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/depot"
)

// A filled is a volume whose bytes are all the same.
type filled struct{ size int64 }

func (f filled) ReadAt(_ context.Context, p []byte, _ int64) error {
	copy(p, strings.Repeat("x", len(p)))
	return nil
}

func (f filled) Data(_ context.Context, each func(off, n int64) error) error { return each(0, f.size) }

func (filled) Changes(context.Context, model.SnapshotID, func(off, n int64) error) error { return nil }

// withBackup returns a Maker with a target in a folder that has one backup, and the folder.
func withBackup(t *testing.T) (*Maker, model.BackupTarget, string) {
	t.Helper()
	n, dir, key := localtest.Node(t), t.TempDir(), depot.NewKey()
	open := func(ctx context.Context, how func(context.Context, depot.Store, model.Secret) (*depot.Depot, error)) (*depot.Depot, error) {
		store, err := depot.OpenFolder(ctx, dir, "nas", true)
		if err != nil {
			return nil, err
		}
		return how(ctx, store, key)
	}
	d, err := open(t.Context(), depot.Create)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close() //nolint:errcheck // a test
	b := depot.Backup{Head: depot.Head{VM: 7, Name: "web", Snapshot: "one", Taken: time.Now()}, Machine: model.VM{ID: 7}}
	in := []depot.Input{{Volume: depot.Volume{Of: 1, Size: 1 << 20, Snapshot: 1}, From: filled{1 << 20}}}
	if _, err := d.Write(t.Context(), b, in, func(model.SnapshotID) bool { return false }, func(model.Bytes) {}); err != nil {
		t.Fatal(err)
	}
	target := model.BackupTarget{ID: 5, Name: "nas", Folder: filepath.Join(dir, "nas"), Depot: d.ID().String()}
	localtest.Must(t, n, command.NodeUpdate{Node: n.Self, Level: model.Level})
	localtest.Must(t, n, command.BackupTargetSet{Target: target, RecoveryKey: command.Keep(key)})
	return New(Config{
		Self: n.Self, Meta: n.Meta, Agent: &agent.Agent{Node: n}, Up: n.Up, Log: slog.New(slog.DiscardHandler),
		Open: func(ctx context.Context, _ model.BackupTarget) (*depot.Depot, error) { return open(ctx, depot.Open) },
	}), target, target.Folder
}

// Damage is found although no user asks. A verification gives way to a restore, and is not repeated before its time.
func TestVerificationRunsByItself(t *testing.T) {
	m, target, dir := withBackup(t)
	packs, _ := filepath.Glob(filepath.Join(dir, "packs", "*", "*"))
	if err := os.Truncate(packs[0], 20); err != nil {
		t.Fatal(err)
	}
	after := func(days int) model.BackupTarget { // a look of a node that has not verified the target lately
		t.Helper()
		var v verifications
		m.beginVerifications(t.Context(), &v, time.Now().AddDate(0, 0, days))
		v.work.Wait()
		now, err := m.Meta.Local().BackupTarget(target.ID)
		if err != nil {
			t.Fatal(err)
		}
		return now
	}
	if now := after(0); !now.Verified.IsZero() {
		t.Error("a new target was verified at once")
	}
	_, restore := m.Agent.Tasks.Begin(t.Context(), "kim", RestoreKind, "web")
	if now := after(2); !now.Verified.IsZero() {
		t.Error("the target was verified during a restore")
	}
	restore.End(nil)
	if now := after(2); !strings.Contains(now.Damage, "web@one") {
		t.Fatalf("the damage is: %q", now.Damage)
	}
	if err := os.RemoveAll(filepath.Join(dir, "backups")); err != nil { // the damaged backup has expired
		t.Fatal(err)
	}
	if now := after(6); now.Damage == "" {
		t.Error("the target was verified again within a week")
	}
	if now := after(8); now.Damage != "" {
		t.Errorf("a week after the damaged backup has gone, the damage is: %q", now.Damage)
	}
}

// A verification that fails is no damage, and the node pauses before the next one.
func TestFailedVerificationPauses(t *testing.T) {
	m, target, _ := withBackup(t)
	opened := 0
	m.Open = func(context.Context, model.BackupTarget) (*depot.Depot, error) {
		opened++
		return nil, model.Errorf(model.Unavailable, "it does not answer")
	}
	var v verifications
	for range 3 {
		m.beginVerifications(t.Context(), &v, time.Now().AddDate(0, 0, 2))
		v.work.Wait()
	}
	if now, _ := m.Meta.Local().BackupTarget(target.ID); opened != 1 || now.Damage != "" || !now.Verified.IsZero() {
		t.Errorf("after %d attempts, the target is %+v", opened, now)
	}
}

// A finding names the backups that need the damaged data; of many, the first ones.
func TestDamages(t *testing.T) {
	if err := damages(nil); err != nil {
		t.Errorf("nothing damaged: %v", err)
	}
	f := depot.Finding{Object: "packs/ab/abcd"}
	if err := damages([]depot.Finding{f}); model.CodeOf(err) != model.Corrupt || !strings.Contains(err.Error(), "no backup needs them") {
		t.Errorf("damage that nobody needs: %v", err)
	}
	for range 30 {
		f.Backups = append(f.Backups, depot.Head{Name: "web", Snapshot: strings.Repeat("s", len(f.Backups)+1)})
	}
	if err := damages([]depot.Finding{f, f}); !strings.Contains(err.Error(), "web@s, web@ss,") || !strings.Contains(err.Error(), "and 10 more") {
		t.Errorf("many: %v", err)
	}
}
