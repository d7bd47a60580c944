package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"drystone.example/drystone/tests/internal/powerfs"
)

const (
	// promisedWait is how long a guest waits at most when a disk ceases to answer.
	promisedWait = 5 * time.Second
	// settleTime is how long after the beginning of a fault the guests do not notice it any more.
	settleTime = 15 * time.Second
	// hangTime is how long a disk hangs in the shortest case. A guest that waits for the disk fails the test.
	hangTime = 30 * time.Second
	// restartMost is how long the guests of a node may wait for its restart while one of its disks hangs.
	restartMost = time.Minute
)

// hangs is the fault of a device that does not answer any more.
var hangs = powerfs.Fault{Of: powerfs.All, Delay: powerfs.Never}

// A badDisk is a cluster in use, with a disk whose device can be given faults. The disk is the second one of node2. A
// user on each node has a volume that is partly on it. Another user of node2 has a volume that is not.
type badDisk struct {
	*cluster
	rack  *powerfs.Rack
	drive string
	id    string
	users []*user
	usual time.Duration // the longest wait without a fault
}

func newBadDisk(t *testing.T) *badDisk {
	t.Helper()
	b := &badDisk{rack: powerfs.New(t.TempDir(), 1), drive: t.TempDir()}
	if err := b.rack.Mount(b.drive); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.rack.Close(); err != nil {
			t.Error(err)
		}
	})
	b.cluster = up(t, "--disks", "1")
	b.must("cluster", "set", "balance", "off")
	b.must("volume", "create", "apart", "256M")
	b.users = []*user{newUser(t, "apart", "node2")}
	path := filepath.Join(b.drive, "disk")
	b.must("disk", "add", path, "--node", "node2", "--size", "2G", "--sparse")
	for _, n := range b.Nodes {
		b.must("volume", "create", "of-"+n.Name, "256M")
		b.users = append(b.users, newUser(t, "of-"+n.Name, n.Name))
	}
	i := slices.IndexFunc(b.disks(), func(d poolDisk) bool { return d.Path == path })
	b.id = b.disks()[i].ID
	return b
}

func (b *badDisk) give(f ...powerfs.Fault) { b.rack.Break(b.drive, f...) }

// begin lets all users work, and measures their usual wait.
func (b *badDisk) begin() {
	b.t.Helper()
	for _, u := range b.users {
		u.t = b.t
		u.start(b.cluster)
	}
	b.t.Cleanup(func() { b.give() }) // otherwise daemons and users could not end after a failure
	began := time.Now()
	b.flush()
	eventually(b.t, patience, "much is written", func() bool {
		return time.Since(began) >= 3*time.Second && !slices.ContainsFunc(b.users, (*user).isFlushing)
	})
	b.usual = 0
	for _, u := range b.users {
		b.usual = max(b.usual, u.longest(began).took())
	}
}

// flush lets all users write much at once.
func (b *badDisk) flush() {
	for _, u := range b.users {
		u.flush()
	}
}

// fault gives the disk a fault for a time, and checks that each user waits once and not for long.
func (b *badDisk) fault(lasts time.Duration, f ...powerfs.Fault) {
	b.t.Helper()
	began := time.Now()
	b.give(f...)
	b.flush()
	settled := began.Add(settleTime)
	named, flushed := false, false
	for time.Since(began) < lasts {
		asked := time.Now()
		if r := b.from("node2").run("status"); r.status != 0 || time.Since(asked) > promisedWait {
			b.t.Errorf("%v after the fault began, the disk's node answered after %v: %v", asked.Sub(began), time.Since(asked), r)
		} else if !named && strings.Contains(r.out, b.id) {
			named = true
			b.t.Logf("the status names the disk %v after the fault began", time.Since(began).Round(time.Second))
		}
		if !flushed && time.Now().After(settled) {
			b.flush()
			flushed = true
		}
		time.Sleep(time.Second)
	}
	later := time.Duration(0)
	switch {
	case named:
	case f[0].Delay > time.Second || f[0].Fails:
		b.t.Errorf("the status does not name the disk")
	default: // on a busy machine, the others can be nearly as slow, and then the disk stays in use
		later = promisedWait
	}
	b.waited("after the fault began", began, promisedWait)
	b.waited(fmt.Sprintf("%v later", settleTime), settled, later)
}

// waited checks how long the users have waited since a time. The limit includes the usual waits on this computer, but never
// the time for which the disk hangs.
func (b *badDisk) waited(what string, since time.Time, most time.Duration) {
	b.t.Helper()
	most = min(most+2*b.usual+time.Second, hangTime/2)
	for _, u := range b.users {
		w := u.longest(since)
		said := fmt.Sprintf("%s: %s waited %.1f s, from %.1f s on", what, u, w.took().Seconds(), w.from.Sub(since).Seconds())
		if w.took() > most {
			b.t.Errorf("%s; want at most %.1f s", said, most.Seconds())
		} else {
			b.t.Log(said)
		}
	}
}

// repair ends the fault, and waits until the disk's copies are complete again.
func (b *badDisk) repair() {
	b.t.Helper()
	began := time.Now()
	b.give()
	b.awaitAllWhole()
	b.t.Logf("all copies are complete %v after the fault ended", time.Since(began).Round(time.Second))
	b.waited("after the disk returned", began.Add(time.Second), promisedWait)
}

func (b *badDisk) awaitAllWhole() {
	b.t.Helper()
	for _, u := range b.users {
		b.awaitWhole(u.volume)
	}
}

// end lets all users end, and reads their volumes from a node. It prefers the copies on its own disks.
func (b *badDisk) end(readFrom string) {
	b.t.Helper()
	for _, u := range b.users {
		u.end()
	}
	for _, u := range b.users {
		verifyFrom(b.t, b.cluster, u.volume, readFrom, u.ledger)
	}
	if out := b.must("status"); strings.Contains(out, "lost data") {
		b.t.Error(out)
	}
}

// from returns the cluster as seen from one node: all commands go to that node.
func (c *cluster) from(name string) *cluster {
	c.t.Helper()
	dir := filepath.Join(c.dir, "from-"+name)
	i := slices.IndexFunc(c.Nodes, func(n node) bool { return n.Name == name })
	text, err := json.Marshal(map[string]any{"version": 1, "nodes": c.Nodes[i : i+1]})
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "cluster.json"), text, 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	at := *c.Cluster
	at.Dir = dir
	return &cluster{Cluster: &at, t: c.t, dir: dir}
}

// A disk ceases to answer, and works again after half a minute. Each guest waits once and for a few seconds, if at all.
// The disk's copies are then brought up to date.
//
// The test measures time, so it does not run beside others.
func TestDiskHangs(t *testing.T) {
	b := newBadDisk(t)
	b.begin()
	b.fault(hangTime, hangs)
	b.repair()
	b.end("node2")
}

// A disk answers late, with errors or never, under load. Each guest notices one short wait at most. No
// data is lost, and all copies are complete in the end.
func TestBadDevice(t *testing.T) {
	b := newBadDisk(t)
	for _, c := range []struct {
		name  string
		fault powerfs.Fault
		lasts time.Duration
	}{
		{"late-1s", powerfs.Fault{Of: powerfs.All, Delay: time.Second}, hangTime},
		{"late-10s", powerfs.Fault{Of: powerfs.All, Delay: 10 * time.Second}, hangTime},
		{"late-60s", powerfs.Fault{Of: powerfs.All, Delay: time.Minute}, 75 * time.Second},
	} {
		b.part(c.name, func(*testing.T) {
			b.begin()
			b.fault(c.lasts, c.fault)
			b.repair()
			b.end("node2")
		})
	}
	b.part("hangs-for-ever", func(*testing.T) { b.hangsForEver() })
	b.part("node-restarts", func(*testing.T) { b.nodeRestarts() })
	b.part("write-errors", func(*testing.T) { b.writeErrors() })
}

// hangsForEver lets the disk hang until its data is rebuilt elsewhere.
func (b *badDisk) hangsForEver() {
	b.must("cluster", "set", "rebuild-after", "20s")
	b.begin()
	b.fault(hangTime, hangs)
	b.awaitAllWhole()
	b.end("node1")
	b.must("cluster", "set", "rebuild-after", "10m")
}

// nodeRestarts restarts the node of a disk that hangs. The node stops soon, and then serves its other disk. When the disk
// works again, the node opens it.
func (b *badDisk) nodeRestarts() {
	b.give(hangs)
	b.t.Cleanup(func() { b.give() })
	n, began := b.Nodes[1], time.Now()
	if err := syscall.Kill(n.PID, syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	eventually(b.t, patience, "the disk's node has stopped", func() bool { return !alive(n.PID) })
	stopped := time.Now()
	b.start("node2")
	apart := b.users[0]
	apart.t = b.t
	apart.start(b.cluster)
	b.t.Logf("the disk's node has stopped after %.0f s, and served another disk %.0f s later",
		stopped.Sub(began).Seconds(), time.Since(stopped).Seconds())
	if took := time.Since(began); took > restartMost {
		b.t.Errorf("the restart took %v, want at most %v", took, restartMost)
	}
	b.awaitDisk(b.id, "node2", filepath.Join(b.drive, "disk"), "offline")
	apart.flush()
	apart.end()
	b.awaitWhole(apart.volume)
	b.give()
	b.awaitDisk(b.id, "node2", filepath.Join(b.drive, "disk"), "online")
	verifyFrom(b.t, b.cluster, apart.volume, "node2", apart.ledger)
}

// writeErrors lets the disk fail. Its data is rebuilt at once, although the disk does not answer reads.
func (b *badDisk) writeErrors() {
	b.must("cluster", "set", "rebuild-after", "10m")
	b.must("volume", "create", "new", "256M") // the others have left the disk
	b.users = append(b.users, newUser(b.t, "new", "node1"))
	b.begin()
	b.fault(hangTime, powerfs.Fault{Of: powerfs.Writes | powerfs.Syncs, Fails: true},
		powerfs.Fault{Of: powerfs.Reads, Delay: powerfs.Never})
	b.awaitAllWhole()
	b.end("node3")
}
