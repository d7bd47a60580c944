package devcluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The commits of the releases that nodes may still run.
const (
	FirstRelease = "cd14e82"
	LastRelease  = "a2f9903"
)

// BuildReleased builds the daemon and the CLI of a release, with a placeholder for the web page. It
// returns the CLI; the daemon is beside it. Both are deleted when the test ends.
func BuildReleased(t *testing.T, release string) (cli string) {
	t.Helper()
	source, out := t.TempDir(), t.TempDir()
	const script = `
		git -C ../.. archive "$1" -- go.mod go.sum backend 'frontend/*.go' frontend/dist | tar -x -C "$2"
		cd "$2" && go build -trimpath -ldflags "-s -w -X drystone.example/drystone/backend/model.Version=$1" \
			-o "$3/" ./backend/cmd/drystoned ./backend/cmd/drystone`
	build := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script, "build", release, source, out) //nolint:gosec // ours
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the released programs of %s, which needs the repository's history: %v\n%s", release, err, text)
	}
	return filepath.Join(out, "drystone")
}
