package disks

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drystone.example/drystone/backend/agent/local/localtest"
	"drystone.example/drystone/backend/block/server"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// newAgent returns the agent of a node that is alone in its cluster. Nothing of it runs.
func newAgent(t *testing.T) *Agent {
	t.Helper()
	return New(localtest.Node(t), Config{Server: server.New(server.Config{}), Save: func([]string, []model.DiskID) error { return nil }})
}

// An existing file is never used for a new disk, whatever its content: the name may be mistyped.
func TestFileThatIsThereIsNoDisk(t *testing.T) {
	a := newAgent(t)
	path, text := filepath.Join(t.TempDir(), "other.qcow2"), bytes.Repeat([]byte("data"), 6<<20)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for code, n := range map[model.Code]NewDisk{
		model.Invalid:  {Path: path},
		model.Conflict: {Path: path, Size: 64 << 20, Sparse: true},
		model.NotFound: {Path: filepath.Join(filepath.Dir(path), "none", "disk"), Size: 64 << 20, Sparse: true},
	} {
		if _, err := a.Add(t.Context(), model.System, n); model.CodeOf(err) != code {
			t.Errorf("%+v: %v, want %s", n, err, code)
		}
	}
	if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, text) {
		t.Errorf("the file was changed (%v)", err)
	}
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
		t.Errorf("there is more than the file now: %v, %v", left, err)
	}
}

// An administrator cannot create files in folders where programs of the system read their settings.
func TestDiskFilesStayInTheirFolders(t *testing.T) {
	a, used, other := newAgent(t), t.TempDir(), t.TempDir()
	hash := command.Keep(model.NewSecret("h"))
	localtest.Must(t, a.Node, command.UserCreate{ID: 3, Name: "sam", Role: model.Admin, PasswordHash: hash})
	admin := model.Actor{User: "sam", UserID: 3, Role: model.Admin}
	owner := model.Actor{User: "kim", UserID: 1, Role: model.Owner}
	a.cfg.Paths = []string{filepath.Join(used, "disk1")}
	add := func(by model.Actor, path string) error {
		_, err := a.Add(t.Context(), by, NewDisk{Path: path, Size: 64 << 20, Sparse: true})
		return err
	}
	if err := add(admin, filepath.Join(other, "disk")); model.CodeOf(err) != model.Denied || !strings.Contains(err.Error(), used) {
		t.Errorf("a new folder: %v", err)
	}
	if left, err := os.ReadDir(other); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	for path, by := range map[string]model.Actor{filepath.Join(used, "disk2"): admin, filepath.Join(other, "disk"): owner} {
		if err := add(by, path); err != nil {
			t.Errorf("%s creates %s: %v", by.User, path, err)
		}
	}
}
