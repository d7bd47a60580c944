package unixsock

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/model"
)

func TestListenReplacesAndRemoves(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.sock")
	owner := Owner{UID: os.Getuid(), GID: os.Getgid(), Mode: 0o660}
	old, err := Listen(t.Context(), path, owner)
	if err != nil {
		t.Fatal(err)
	}
	if now, err := os.Lstat(path); err != nil || now.Mode() != fs.ModeSocket|0o660 {
		t.Errorf("mode %v, %v; want a socket with 0660", now.Mode(), err)
	}
	young, err := Listen(t.Context(), path, Owner{})
	if err != nil {
		t.Fatal(err)
	}
	if err := old.Close(); err != nil {
		t.Errorf("Close = %v", err)
	}
	c, err := net.Dial("unix", path)
	if err != nil {
		t.Fatalf("the old listener's Close took the new one's path away: %v", err)
	}
	defer func() { _ = c.Close() }()
	for range 2 {
		if err := young.Close(); err != nil {
			t.Errorf("Close = %v", err)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// A listener that ends does not remove the path of another one that replaces it at the same moment, in the same process
// or in a new one.
func TestCloseWhileAnotherListens(t *testing.T) {
	const rounds = 1000
	for name, start := range map[string]func(*testing.T) (io.Writer, io.Reader){
		"same process": startSuccessor, "new process": startSuccessorProcess,
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			orders, answers := start(t)
			lost := 0
			for range rounds {
				old, err := Listen(t.Context(), successorPath, Owner{})
				if err != nil {
					t.Fatal(err)
				}
				if _, err := orders.Write([]byte{0}); err != nil {
					t.Fatal(err)
				}
				if err := old.Close(); err != nil {
					t.Fatal(err)
				}
				if _, err := io.ReadFull(answers, make([]byte, 1)); err != nil {
					t.Fatal(err)
				}
				if _, err := os.Lstat(successorPath); err != nil {
					lost++
				}
			}
			if lost > 0 {
				t.Errorf("a listener removed the path of its successor in %d of %d rounds", lost, rounds)
			}
		})
	}
}

const (
	successorPath = "s"                       // in the present folder
	envSuccessor  = "DRYSTONE_TEST_SUCCESSOR" // makes this program a successor
)

func TestMain(m *testing.M) {
	if os.Getenv(envSuccessor) == "" {
		os.Exit(m.Run()) //nolint:forbidigo // the main of the tests
	}
	if err := succeed(context.Background(), os.Stdin, os.Stdout); err != nil {
		_, _ = io.WriteString(os.Stderr, err.Error())
		os.Exit(1) //nolint:forbidigo // the main of the process
	}
}

// succeed opens a listener for each byte that it reads, and then answers with the byte.
func succeed(ctx context.Context, in io.Reader, out io.Writer) error {
	for b := make([]byte, 1); ; {
		if _, err := io.ReadFull(in, b); err != nil {
			return nil //nolint:nilerr // the test has ended
		}
		l, err := Listen(ctx, successorPath, Owner{})
		if err != nil {
			return err
		}
		if _, err := out.Write(b); err != nil {
			return errors.Join(err, l.Close())
		}
		if err := l.UnixListener.Close(); err != nil { // the path stays, for the test to see
			return err
		}
	}
}

func startSuccessor(t *testing.T) (io.Writer, io.Reader) {
	t.Helper()
	in, orders := io.Pipe()
	answers, out := io.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- succeed(t.Context(), in, out) }()
	t.Cleanup(func() {
		_ = orders.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return orders, answers
}

func startSuccessorProcess(t *testing.T) (io.Writer, io.Reader) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), envSuccessor+"=1")
	cmd.Stderr = os.Stderr
	orders, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	answers, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = orders.Close()
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	return orders, answers
}

// Listen and Close do not wait forever for a folder that another program has locked.
func TestFolderIsLocked(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, err := Listen(t.Context(), filepath.Join(dir, "a"), Owner{})
		if err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = f.Close() }()
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
			t.Fatal(err)
		}
		if _, err := Listen(t.Context(), filepath.Join(dir, "b"), Owner{}); model.CodeOf(err) != model.Unavailable {
			t.Errorf("Listen = %v", err)
		}
		if err := l.Close(); model.CodeOf(err) != model.Unavailable {
			t.Errorf("Close = %v", err)
		}
	})
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 || left[0].Name() != "a" {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestListenRefusals(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name, path string
		want       model.Code
	}{
		{"a file in the way", file, model.Conflict},
		{"too long", filepath.Join(dir, strings.Repeat("x", PathMax)), model.Invalid},
		{"no directory", filepath.Join(dir, "none", "a"), model.Internal},
	} {
		l, err := Listen(t.Context(), tc.path, Owner{})
		if err == nil {
			_ = l.Close()
		}
		if got := model.CodeOf(err); got != tc.want {
			t.Errorf("%s: %v has code %q, want %q", tc.name, err, got, tc.want)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != "x" {
		t.Errorf("the file in the way is now %q, %v", got, err)
	}
}
