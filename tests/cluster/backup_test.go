package cluster

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"drystone.example/drystone/tests/internal/devcluster"
)

// backups is the output of drystone backup list.
type backups struct{ Items []backup }

type backup struct {
	ID, Name, Snapshot, Target string
	Size                       int64 `json:"size_bytes"`
	Sent                       int64 `json:"sent_bytes"`
}

// A machine is restored on another cluster after its own was lost. Each backup equals its snapshot to the
// byte. Only changes are sent. Damage is found, and the affected backups are named.
func TestBackup(t *testing.T) {
	t.Parallel()
	mount := t.TempDir()
	place := filepath.Join(mount, "drystone")
	key := filepath.Join(t.TempDir(), "recovery.key")
	sums := map[string]string{}
	t.Run("made", func(t *testing.T) {
		c := up(t, "--storage-only", "--name", "south")
		if r := c.run("backup", "target", "add", "nas", "--folder", place); r.status != 1 || !strings.Contains(r.errs, "export_dirs") {
			t.Errorf("a folder that no node allows: %v", r)
		}
		allow(c, mount)
		added := get[struct {
			Key string `json:"recovery_key"`
		}](c, "backup", "target", "add", "nas", "--folder", place)
		if err := os.WriteFile(key, []byte(added.Key), 0o600); err != nil {
			t.Fatal(err)
		}
		c.must("vm", "create", "web", "--disk", "64M", "--disk", "64M", "--nic", "none")
		for i, value := range []uint64{1, 2} {
			c.scribble("web-disk1", value)
			c.must("backup", "now", "web")
			all := get[backups](c, "backup", "list", "web").Items
			if len(all) != i+1 {
				t.Fatalf("there are %d backups, want %d", len(all), i+1)
			}
			sums[all[i].Snapshot] = c.first("web-disk1")
		}
		all := get[backups](c, "backup", "list").Items
		if all[1].Sent > all[0].Sent*3/4 {
			t.Errorf("the second backup sends %d bytes, the first %d", all[1].Sent, all[0].Sent)
		}
		c.revertsToBackups(all, sums)
		c.editsTarget(place)
		c.must("vm", "protect", "web", "--schedule", "often", "--backup", "nas")
		if r := c.run("backup", "target", "remove", "nas", "--yes"); r.status != 1 || !strings.Contains(r.errs, "web") {
			t.Errorf("a target that a machine needs: %v", r)
		}
	})
	if t.Failed() {
		return
	}
	c := up(t, "--storage-only", "--name", "north")
	allow(c, mount)
	if r := c.run("backup", "target", "add", "nas", "--folder", place); r.status != 1 || !strings.Contains(r.errs, "recovery key") {
		t.Errorf("backups of others are taken for nothing: %v", r)
	}
	c.must("backup", "target", "add", "nas", "--folder", place, "--key-file", key)
	for snapshot, want := range sums {
		c.must("backup", "restore", "web@"+snapshot, snapshot)
		if got := c.first(snapshot + "-disk1"); got != want {
			t.Errorf("%s is restored as something else", snapshot)
		}
	}
	c.must("backup", "target", "verify", "nas")
	c.deletesBackups(sums)
	c.must("backup", "restore", "web", "web")
	e := c.export("web-disk1", "node2")
	if err := dialed(t, e).trim(0, replicaDisk); err != nil { // so a revert needs all data of the backup
		t.Fatal(err)
	}
	e.stop()
	c.awaitFree("web-disk1")
	flipBit(t, place)
	if r := c.run("backup", "target", "verify", "nas"); r.status == 0 || !strings.Contains(r.errs, "web@") {
		t.Errorf("a flipped bit: %v", r)
	}
	damaged := 0
	for snapshot := range sums {
		if r := c.run("backup", "restore", "web@"+snapshot, "bad"); r.status != 0 {
			damaged++
			c.keepsWhatItIs(snapshot)
		} else {
			c.must("vm", "delete", "bad", "--yes")
		}
	}
	if damaged == 0 {
		t.Error("no backup is refused, though one is damaged")
	}
	eventually(t, patience, "nothing is left of what was refused", func() bool { return !strings.Contains(c.must("volume", "list"), "bad-") })
	c.must("backup", "now", "web")
	if err := os.RemoveAll(filepath.Join(place, "packs")); err != nil {
		t.Fatal(err)
	}
	c.must("backup", "now", "web")
	c.must("backup", "restore", "web", "again")
	if c.first("again-disk1") != c.first("web-disk1") {
		t.Error("the backup after a loss of data at the target is restored as something else")
	}
	c.forgetsInterruptedRestore(place)
}

// editsTarget changes the settings of a target in a folder, which has lost the object that marks it.
func (c *cluster) editsTarget(place string) {
	c.t.Helper()
	if err := os.Remove(filepath.Join(place, "drystone-backup.json")); err != nil {
		c.t.Fatal(err)
	}
	c.must("backup", "list", "--from", "nas") // writes the object again, which the next cluster needs
	if r := c.run("backup", "target", "edit", "nas", "--limit", "2M"); r.status != 1 || !strings.Contains(r.errs, "only for a bucket") {
		c.t.Errorf("a limit for a folder: %v", r)
	}
	c.must("backup", "target", "edit", "nas", "--verify-days", "90")
	if list := c.must("backup", "target", "list"); !strings.Contains(list, "every 90 days") {
		c.t.Errorf("the targets are:\n%s", list)
	}
}

// forgetsInterruptedRestore kills a node while its restore waits for the target. The node then deletes the unfinished volumes.
func (c *cluster) forgetsInterruptedRestore(place string) {
	c.t.Helper()
	packs, _ := filepath.Glob(filepath.Join(place, "packs", "*", "*"))
	for _, pack := range packs { // a pipe without a writer never answers
		if err := errors.Join(os.Remove(pack), syscall.Mkfifo(pack, 0o600)); err != nil {
			c.t.Fatal(err)
		}
	}
	begun := func() bool { return strings.Contains(c.must("volume", "list"), "half-disk1") }
	c.must("backup", "restore", "web", "half", "--no-wait")
	eventually(c.t, patience, "the restore has begun", func() bool {
		return begun() && get[volume](c, "volume", "show", "half-disk1").Holder != ""
	})
	c.must("dev", "kill", "node1")
	c.must("dev", "start", "node1")
	eventually(c.t, patience, "the unfinished volume is deleted", func() bool { return !begun() })
}

// revertsToBackups reverts a machine to the older of two backups, and then back to its previous state.
func (c *cluster) revertsToBackups(all []backup, sums map[string]string) {
	c.t.Helper()
	c.must("vm", "edit", "web", "--add-disk", "64M") // not in any backup
	disks := []string{"web-disk1", "web-disk2", "web-disk3"}
	for _, disk := range disks {
		c.scribble(disk, 3)
	}
	state := func() (sums [3]string) {
		for i, disk := range disks {
			sums[i] = c.first(disk)
		}
		return sums
	}
	now := state()
	for _, args := range [][]string{{"web@nothing"}, {"web@" + all[0].ID, "--no-snapshot", "--snapshot", "a"}} {
		if r := c.run(append([]string{"backup", "revert"}, args...)...); r.status == 0 {
			c.t.Errorf("it reverts to nothing: %v", r)
		}
	}
	c.must("backup", "revert", "web@"+all[0].Snapshot, "--snapshot", "before")
	if then := state(); then[0] != sums[all[0].Snapshot] || then[1] == now[1] || then[2] != now[2] {
		c.t.Error("the machine is not as in its backup")
	}
	c.must("vm", "revert", "web@before", "--no-snapshot")
	if state() != now {
		c.t.Error("the machine as it was before was not kept")
	}
}

// keepsWhatItIs tries to revert a machine to a damaged backup. That fails and changes nothing.
func (c *cluster) keepsWhatItIs(damaged string) {
	c.t.Helper()
	was := c.first("web-disk1")
	r := c.run("backup", "revert", "web@"+damaged, "--no-snapshot", "--yes")
	eventually(c.t, patience, "the machine can be used again", func() bool {
		return c.run("snapshot", "create", "web-disk1", "free").status == 0
	})
	c.must("snapshot", "delete", "web-disk1@free", "--yes")
	if r.status == 0 || c.first("web-disk1") != was {
		c.t.Errorf("a machine becomes what it was in a damaged backup: %v", r)
	}
	eventually(c.t, patience, "no snapshot is left of the revert", func() bool { return !strings.Contains(c.must("snapshot", "list"), "revert-") })
}

// deletesBackups deletes one of two backups, and is asked before the newest goes.
func (c *cluster) deletesBackups(sums map[string]string) {
	c.t.Helper()
	c.must("vm", "create", "web", "--disk", "16M", "--nic", "none")
	for range 2 {
		c.must("backup", "now", "web")
	}
	all := slices.DeleteFunc(get[backups](c, "backup", "list", "web").Items, func(b backup) bool { return sums[b.Snapshot] != "" })
	if len(all) != 2 {
		c.t.Fatalf("there are %d new backups, want 2", len(all))
	}
	for snapshot, want := range sums { // of a machine that had this name
		c.must("backup", "restore", "web@"+snapshot, "old")
		if c.first("old-disk1") != want {
			c.t.Errorf("%s is restored as something else while another machine has its name", snapshot)
		}
		c.must("vm", "delete", "old", "--yes")
	}
	newest := "web@" + all[1].ID // both may be of one second, and have one name
	if r := c.run("backup", "delete", newest); r.status != 1 || !strings.Contains(r.errs, "newest") {
		c.t.Errorf("the newest is deleted without a question: %v", r)
	}
	c.must("backup", "delete", "web@"+all[0].ID)
	c.must("backup", "delete", newest, "--newest")
	c.must("vm", "delete", "web", "--yes")
	if left := get[backups](c, "backup", "list").Items; len(left) != len(sums) {
		c.t.Errorf("there are %d backups, want %d", len(left), len(sums))
	}
}

// returnsFromBackup deletes a running machine, and restores it with its identity. The guest finds its disk
// unchanged.
func (c *cluster) returnsFromBackup(name string, seen devcluster.Seen) {
	c.t.Helper()
	type machine struct {
		ID   string
		NICs []struct{ MAC string }
	}
	was := get[machine](c, "vm", "show", name)
	c.must("backup", "target", "add", "nas", "--folder", filepath.Join(c.dir, "exports", "nas"))
	c.must("backup", "now", name)
	c.must("vm", "stop", name)
	c.awaitVM(name, "stopped")
	c.must("vm", "delete", name, "--yes")
	c.must("backup", "restore", name, name, "--keep-identity", "--start")
	c.awaitVM(name, "running")
	c.beginsAgain(name, seen)
	if is := get[machine](c, "vm", "show", name); !reflect.DeepEqual(is, was) {
		c.t.Errorf("the machine is restored as %+v, it was %+v", is, was)
	}
}

// flipBit changes the largest pack.
func flipBit(t *testing.T, place string) {
	t.Helper()
	largest, size := "", int64(0)
	err := filepath.WalkDir(filepath.Join(place, "packs"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Size() > size {
			largest, size = path, info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(largest)
	if err != nil {
		t.Fatal(err)
	}
	data[size/2] ^= 1
	if err := os.WriteFile(largest, data, 0o600); err != nil {
		t.Fatal(err)
	}
}
