package powerfs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/tests/internal/powerfs"
)

// ring opens a file or device as a disk does.
func ring(t *testing.T, path string) *uring.Ring {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		t.Fatal(err)
	}
	r, err := uring.Open(f, uring.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// sized makes a sparse file of 64 MiB.
func sized(t *testing.T, path string) string {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 64<<20); err != nil {
		t.Fatal(err)
	}
	return path
}

// A device that hangs holds up no requests to other disks, even if they are all submitted by one thread.
func TestRingBesideDeviceThatHangs(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r := newRig(t, 1)
	out, err := exec.Command("losetup", "--find", "--show", "--direct-io=on", sized(t, r.path("device"))).CombinedOutput()
	device := strings.TrimSpace(string(out))
	if err != nil {
		t.Fatalf("losetup: %v: %s", err, device)
	}
	defer func() {
		if out, err := exec.Command("losetup", "--detach", device).CombinedOutput(); err != nil {
			t.Errorf("losetup: %v: %s", err, out)
		}
	}()
	bad, good := ring(t, device), ring(t, sized(t, filepath.Join(t.TempDir(), "good")))
	r.rack.Break(r.at, powerfs.Fault{Of: powerfs.All, Delay: powerfs.Never})
	const many = 600 // more than the device takes at one time
	ended := make(chan error, many)
	page := aligned(1, 4096)
	for i := range many {
		q := &uring.Request{Kind: uring.Write, Durable: true, Off: int64(i) * 4096, Bufs: [][]byte{page}}
		if i%10 == 0 {
			q = &uring.Request{Kind: uring.Sync}
		}
		q.Done = func(err error) { ended <- err }
		bad.Start(q)
	}
	worked := make(chan error, 1)
	go func() {
		for i := range 20 {
			q := &uring.Request{Kind: uring.Write, Durable: true, Off: int64(i) << 20, Bufs: [][]byte{page}}
			if err := good.Do(q); err != nil {
				worked <- err
				return
			}
		}
		worked <- good.Do(&uring.Request{Kind: uring.Sync})
	}()
	select {
	case err := <-worked:
		r.ok(err)
	case <-time.After(time.Minute):
		t.Error("a disk waits for another one, which hangs")
	}
	if n := len(ended); n > 0 {
		t.Errorf("%d requests to the device that hangs have ended", n)
	}
	r.rack.Break(r.at)
	for range many {
		r.ok(<-ended)
	}
	r.ok(bad.Close())
	r.ok(good.Close())
}
