package images

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/agent/local/localtest"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

func digestOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func TestFilesKeep(t *testing.T) {
	f := NewFiles(t.TempDir(), local.RoomIn)
	body := []byte("a kernel")
	if _, err := f.Path(digestOf(body)); model.CodeOf(err) != model.NotFound {
		t.Fatalf("Path before Put: %v", err)
	}
	size, err := f.Put(digestOf(body), bytes.NewReader(body))
	if err != nil || size != model.Bytes(len(body)) {
		t.Fatalf("Put = %d, %v", size, err)
	}
	path, err := f.Path(digestOf(body))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, body) {
		t.Errorf("kept %q, %v", got, err)
	}
}

// Put refuses data that does not match its digest, and invalid digests. Nothing of it stays.
func TestFilesRefuse(t *testing.T) {
	dir := t.TempDir()
	f := NewFiles(dir, local.RoomIn)
	body := []byte("an initrd")
	for name, digest := range map[string]string{
		"another":   digestOf([]byte("something else")),
		"upper":     strings.ToUpper(digestOf(body)),
		"traversal": "../../../../etc/passwd",
		"empty":     "",
	} {
		if _, err := f.Put(digest, bytes.NewReader(body)); model.CodeOf(err) != model.Invalid {
			t.Errorf("%s: Put = %v, want %s", name, err, model.Invalid)
		}
		if _, err := f.Path(digest); err == nil {
			t.Errorf("%s: it is there", name)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// Boot files leave room for the node's record, which may be on the same file system. Nothing is left of a refused one.
func TestFilesLeaveRoom(t *testing.T) {
	dir := t.TempDir()
	f := NewFiles(dir, func(string) (model.Bytes, error) { return 1 << 20, nil })
	body := []byte("a kernel")
	if _, err := f.Put(digestOf(body), bytes.NewReader(body)); model.CodeOf(err) != model.NoSpace {
		t.Errorf("a file is stored on a full disk: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("there is left: %v, %v", left, err)
	}
}

// A boot file of a peer is deleted when it has not been needed for a day. One that a machine of this cluster has had stays,
// because an export may name it.
func TestBootFilesAreSwept(t *testing.T) {
	n := localtest.Node(t)
	a := &Agent{Node: n, files: NewFiles(t.TempDir(), local.RoomIn)}
	uploaded, taken, sent := digestOf([]byte("uploaded")), digestOf([]byte("taken")), digestOf([]byte("sent"))
	if _, err := a.PutFile(t.Context(), uploaded, strings.NewReader("uploaded")); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"uploaded", "taken", "sent"} {
		if _, err := a.PutPeersFile(t.Context(), digestOf([]byte(text)), strings.NewReader(text)); err != nil {
			t.Fatal(err)
		}
	}
	left := func(after time.Duration, want [3]bool) {
		t.Helper()
		err := a.sweepFiles(t.Context(), time.Now().Add(after))
		if got := [3]bool{a.HasFile(uploaded), a.HasFile(taken), a.HasFile(sent)}; err != nil || got != want {
			t.Errorf("after %s, the uploaded file, that of a machine and that of a peer are there: %v, %v", after, got, err)
		}
	}
	localtest.Must(t, n, command.VMCreate{ID: 1, Name: "web", CPUs: 1, Memory: 1 << 30, Boot: &model.Boot{Kernel: model.FileRef{Name: "k", SHA256: taken, Size: 5}}})
	left(time.Hour, [3]bool{true, true, true})
	localtest.Must(t, n, command.VMDelete{VM: 1})
	left(2*unneededFor, [3]bool{true, true, false})
}
