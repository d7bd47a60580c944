package powerfs_test

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/tests/internal/powerfs"
)

// direct opens a file that bypasses the kernel's cache.
func (r *rig) direct(name string) *os.File {
	r.t.Helper()
	f, err := os.OpenFile(r.path(name), os.O_CREATE|os.O_RDWR|unix.O_DIRECT, 0o600)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { r.ok(f.Close()) })
	return f
}

// A fault affects only its kinds of requests, and only while it lasts. A request that waits for a device that hangs
// is carried out when the device works again, or fails if the device then reports errors.
func TestFault(t *testing.T) {
	r := newRig(t, 1)
	f := r.direct("a")
	page := aligned(1, 4096)
	write := func() error { _, err := f.WriteAt(page, 0); return err }
	read := func() error { _, err := f.ReadAt(page, 0); return err }
	r.ok(errors.Join(write(), f.Sync()))
	for _, c := range []struct {
		name string
		of   powerfs.Requests
		do   func() error
	}{{"read", powerfs.Reads, read}, {"write", powerfs.Writes, write}, {"sync", powerfs.Syncs, f.Sync}} {
		t.Run(c.name, func(t *testing.T) {
			r.rack.Break(r.at, powerfs.Fault{Of: c.of, Fails: true})
			if err := c.do(); !errors.Is(err, unix.EIO) {
				t.Errorf("from a device with errors: %v", err)
			}
			r.rack.Break(r.at, powerfs.Fault{Of: powerfs.All &^ c.of, Fails: true})
			if err := c.do(); err != nil {
				t.Errorf("from a device with errors for other requests: %v", err)
			}
			const late = 50 * time.Millisecond
			r.rack.Break(r.at, powerfs.Fault{Of: c.of, Delay: late})
			if began := time.Now(); c.do() != nil || time.Since(began) < late {
				t.Errorf("a slow device answered after %v", time.Since(began))
			}
			for _, next := range []powerfs.Fault{{Of: c.of}, {Of: c.of, Fails: true}} {
				r.rack.Break(r.at, powerfs.Fault{Of: c.of, Delay: powerfs.Never})
				done := make(chan error, 1)
				go func() { done <- c.do() }()
				select {
				case err := <-done:
					t.Errorf("a device that hangs answered: %v", err)
				case <-time.After(late):
				}
				r.rack.Break(r.at, next)
				if err := <-done; errors.Is(err, unix.EIO) != next.Fails {
					t.Errorf("after the device hung, it has the fault %+v, and the answer was %v", next, err)
				}
			}
			r.rack.Break(r.at)
		})
	}
}

// A process can be killed while it waits for a device that hangs, and the drive can then be unmounted.
func TestKilledWhileDeviceHangs(t *testing.T) {
	r := newRig(t, 1)
	r.rack.Break(r.at, powerfs.Fault{Of: powerfs.All, Delay: powerfs.Never})
	cmd := exec.Command("dd", "if=/dev/zero", "of="+r.path("a"), "bs=4096", "count=1", "oflag=direct", "status=none")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for { // until it waits
		if info, err := os.Stat(r.path("a")); err == nil && info.Mode().IsRegular() {
			break
		}
		time.Sleep(time.Millisecond)
	}
	time.Sleep(50 * time.Millisecond) // a write that does not wait would end now
	r.ok(cmd.Process.Kill())
	if err := cmd.Wait(); err == nil {
		t.Error("the process ended by itself")
	}
}
