package depot

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"drystone.example/drystone/backend/model"
)

// A memory is a Store in memory that can be made to fail.
type memory struct {
	mu      sync.Mutex
	objects map[string]Object
	data    map[string][]byte
	left    int // requests until it fails for good; negative: it does not fail
}

func newMemory() *memory {
	return &memory{objects: map[string]Object{}, data: map[string][]byte{}, left: -1}
}

var errBroken = model.Errorf(model.Unavailable, "the store is broken")

// request counts a request. The caller holds the lock.
func (m *memory) request() error {
	if m.left == 0 {
		return errBroken
	}
	m.left--
	return nil
}

func (m *memory) Create(_ context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.request(); err != nil {
		return err
	}
	if _, there := m.objects[name]; there {
		return model.Errorf(model.Conflict, "%s is there", name)
	}
	m.objects[name], m.data[name] = Object{Name: name, Size: int64(len(data)), Made: time.Now()}, slices.Clone(data)
	return nil
}

func (m *memory) Read(_ context.Context, name string, off int64, n int) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.request(); err != nil {
		return nil, err
	}
	data, there := m.data[name]
	if !there {
		return nil, model.Errorf(model.NotFound, "%s is not there", name)
	}
	from := min(off, int64(len(data)))
	return slices.Clone(data[from:min(from+int64(n), int64(len(data)))]), nil
}

func (m *memory) List(_ context.Context, folder string) (out []Object, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.request(); err != nil {
		return nil, err
	}
	for name, o := range m.objects {
		if strings.HasPrefix(name, folder+"/") {
			out = append(out, o)
		}
	}
	return out, nil
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.request(); err != nil {
		return err
	}
	delete(m.objects, name)
	delete(m.data, name)
	return nil
}

func (m *memory) Close() error { return nil }

// closes closes something at the end of the test.
func closes(t *testing.T, c io.Closer) {
	t.Helper()
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
}

// testStore checks the contract of a Store.
func testStore(t *testing.T, s Store) {
	t.Helper()
	ctx := t.Context()
	data := bytes.Repeat([]byte("drystone"), 100_000)
	if err := s.Create(ctx, "packs/ab/one", data); err != nil {
		t.Fatal(err)
	}
	if err := s.Create(ctx, "packs/ab/one", []byte("other")); model.CodeOf(err) != model.Conflict {
		t.Errorf("an object is created over another: %v", err)
	}
	if err := s.Create(ctx, "packs/ab/none", nil); err != nil {
		t.Errorf("an empty object: %v", err)
	}
	for _, c := range []struct {
		off  int64
		n    int
		want []byte
	}{{0, len(data), data}, {3, 5, data[3:8]}, {int64(len(data)) - 2, 100, data[len(data)-2:]}, {int64(len(data)), 10, nil}} {
		if got, err := s.Read(ctx, "packs/ab/one", c.off, c.n); err != nil || !bytes.Equal(got, c.want) {
			t.Errorf("%d bytes at %d: %d bytes, %v", c.n, c.off, len(got), err)
		}
	}
	if _, err := s.Read(ctx, "packs/ab/two", 0, 10); model.CodeOf(err) != model.NotFound {
		t.Errorf("a missing object is read: %v", err)
	}
	list, err := s.List(ctx, "packs")
	if err != nil || len(list) != 2 {
		t.Fatalf("listed: %v, %v", list, err)
	}
	for _, o := range list {
		if o.Name == "packs/ab/one" && (o.Size != int64(len(data)) || time.Since(o.Made).Abs() > time.Hour) {
			t.Errorf("listed: %+v", o)
		}
	}
	if list, err := s.List(ctx, "backups"); err != nil || len(list) != 0 {
		t.Errorf("an empty folder has %v, %v", list, err)
	}
	for range 2 {
		if err := s.Delete(ctx, "packs/ab/one"); err != nil {
			t.Errorf("delete: %v", err)
		}
	}
	testRace(t, s)
}

// testRace checks that exactly one caller succeeds if several create the same object at once.
func testRace(t *testing.T, s Store) {
	t.Helper()
	var won atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if err := s.Create(t.Context(), "cleaning/00000001", []byte("mine")); err == nil {
				won.Add(1)
			} else if model.CodeOf(err) != model.Conflict {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := won.Load(); n != 1 {
		t.Errorf("%d have created the same object", n)
	}
}

func TestMemory(t *testing.T) { testStore(t, newMemory()) }

func TestFolder(t *testing.T) {
	dir := t.TempDir()
	if _, err := OpenFolder(t.Context(), dir, "backups", false); model.CodeOf(err) != model.NotFound {
		t.Errorf("a missing folder is opened: %v", err)
	}
	f, err := OpenFolder(t.Context(), dir, "backups", true)
	if err != nil {
		t.Fatal(err)
	}
	closes(t, f)
	testStore(t, f)
	if left, err := os.ReadDir(filepath.Join(dir, "backups", unfinished)); err != nil || len(left) != 0 {
		t.Errorf("unfinished files are left: %v, %v", left, err)
	}
}

// No link leads out of the folder. This holds for a link in the folder and for one that replaces the folder.
func TestFolderIsNotLeft(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	if err := errors.Join(os.Symlink(outside, filepath.Join(dir, "link")), os.Mkdir(filepath.Join(dir, "real"), 0o700),
		os.Symlink(outside, filepath.Join(dir, "real", "packs"))); err != nil {
		t.Fatal(err)
	}
	if f, err := OpenFolder(t.Context(), dir, "link", true); err == nil {
		closes(t, f)
		t.Error("a link was opened as the folder")
	}
	f, err := OpenFolder(t.Context(), dir, "real", true)
	if err != nil {
		t.Fatal(err)
	}
	closes(t, f)
	if err := f.Create(t.Context(), "packs/one", []byte("x")); err == nil {
		t.Error("a file was written through a link")
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) != 0 {
		t.Errorf("something is outside: %v, %v", left, err)
	}
}

// Requests to a file system without an answer end with the caller's context. They do not pile up, also if the folder is
// opened for each.
func TestSilentFolder(t *testing.T) {
	dir := t.TempDir()
	open := func(ctx context.Context) (*Folder, error) { return OpenFolder(ctx, dir, "backups", true) }
	f, err := open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	closes(t, f)
	release := make(chan struct{})
	var ended sync.WaitGroup
	for range folderRequests {
		ctx, cancel := context.WithCancel(t.Context())
		ended.Add(1)
		if err := f.do(ctx, func() error { defer ended.Done(); cancel(); <-release; return nil }); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	}
	late, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	if _, err := open(late); model.CodeOf(err) != model.Unavailable {
		t.Errorf("the folder is opened with another request, while %d have no answer: %v", folderRequests, err)
	}
	if len(f.turns) != folderRequests {
		t.Errorf("%d requests have no answer, want %d", len(f.turns), folderRequests)
	}
	close(release)
	ended.Wait()
	again, err := open(t.Context())
	if err != nil {
		t.Fatalf("the folder answers again: %v", err)
	}
	closes(t, again)
}

const (
	accessKey = "drystone"
	secretKey = "canary-of-the-secret"
)

// gateway starts a real S3 server on this machine, and returns its address. dir gets a folder for the bucket.
func gateway(t *testing.T, dir string) string {
	t.Helper()
	program, err := exec.LookPath("versitygw")
	if err != nil {
		t.Fatalf("the S3 server is not installed; run make deps: %v", err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), program, "--port", address, "posix", dir)
	c.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+accessKey, "ROOT_SECRET_KEY="+secretKey)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	for {
		if conn, err := net.Dial("tcp", address); err == nil {
			conn.Close()
			return "http://" + address
		}
		if t.Context().Err() != nil {
			t.Fatal("the S3 server does not start")
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func anywhere(netip.Addr) error { return nil }

func bucket(url, secret string) model.BackupTarget {
	return model.BackupTarget{Name: "s3", URL: url, AccessKey: accessKey, SecretKey: model.NewSecret(secret)}
}

// A real server meets the contract of a Store. No error contains the secret.
func TestS3(t *testing.T) {
	server := gateway(t, t.TempDir())
	s, err := OpenS3(bucket(server+"/backups/of/drystone", secretKey), anywhere)
	if err != nil {
		t.Fatal(err)
	}
	closes(t, s)
	testStore(t, s)
	for _, c := range []struct {
		name, url, secret string
		want              model.Code
	}{
		{"a wrong secret", server + "/backups", "canary-of-another-secret", model.Denied},
		{"no bucket", server + "/nothing-here", secretKey, model.NotFound},
	} {
		s, err := OpenS3(bucket(c.url, c.secret), anywhere)
		if err != nil {
			t.Fatal(err)
		}
		closes(t, s)
		err = s.Create(t.Context(), "packs/one", []byte("x"))
		if model.CodeOf(err) != c.want || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: got %v, want %s", c.name, err, c.want)
		}
	}
}

// A refused address gets no connection.
func TestS3Address(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closes(t, l)
	var reached atomic.Bool
	go func() {
		if c, err := l.Accept(); err == nil {
			reached.Store(true)
			c.Close()
		}
	}()
	s, err := OpenS3(bucket("http://"+l.Addr().String()+"/backups", secretKey), func(a netip.Addr) error {
		return model.Errorf(model.Denied, "not %s", a)
	})
	if err != nil {
		t.Fatal(err)
	}
	closes(t, s)
	if _, err := s.Read(t.Context(), "one", 0, 1); model.CodeOf(err) != model.Denied || reached.Load() {
		t.Errorf("got %v, want %s", err, model.Denied)
	}
}
