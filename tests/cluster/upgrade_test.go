package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"drystone.example/drystone/tests/internal/devcluster"
)

// An upgrade is a cluster whose nodes run the released build or today's. A guest verifies its disk all the
// time, and a volume is written whenever a node is replaced.
type upgrade struct {
	*cluster
	released string // the released CLI, with its daemon beside it
	written  *ledger
	seen     devcluster.Seen
}

// more waits until much more was written, and acknowledged.
func (u *upgrade) more() {
	u.t.Helper()
	before := u.written.writes()
	eventually(u.t, patience, "enough is written", func() bool { return u.written.writes() >= before+2*enough })
}

// replace restarts a node with another build. The daemon is terminated as by the service manager. Another
// node writes meanwhile.
func (u *upgrade) replace(name, cli string) {
	u.t.Helper()
	other := map[string]string{"node1": "node2", "node2": "node3", "node3": "node1"}[name]
	e := u.export("data", other)
	conn, stop, ended := dialed(u.t, e), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		u.written.load(conn, 4, stop)
	}()
	u.more()
	pid := u.node(name).PID
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		u.t.Fatal(err)
	}
	eventually(u.t, patience, name+" has ended", func() bool { return !alive(pid) })
	u.run("dev", "kill", name, "--dir", u.dir) // removes the process from the cluster's file
	u.CLI = cli
	u.start(name)
	u.CLI = ""
	u.awaitWhole("data")
	u.awaitWhole("g-disk1")
	u.more()
	close(stop)
	<-ended
	if _, err := u.written.verify(conn); err != nil {
		u.t.Errorf("with %s replaced, at %s: %v", name, other, err)
	}
	conn.close()
	e.stop()
	verifyFrom(u.t, u.cluster, "data", name, u.written)
	u.seen = u.goesOn("g", u.seen)
}

// diskVersions returns the format versions of the cluster's disks.
func (c *cluster) diskVersions() (out []uint32) {
	c.t.Helper()
	files, err := filepath.Glob(filepath.Join(c.dir, "node*", "disks", "disk?"))
	if err != nil || len(files) == 0 {
		c.t.Fatalf("the cluster has no disks: %v", err)
	}
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			c.t.Fatal(err)
		}
		b := make([]byte, 12)
		_, err = f.ReadAt(b, 0)
		if err := errors.Join(err, f.Close()); err != nil {
			c.t.Fatal(err)
		}
		out = append(out, binary.LittleEndian.Uint32(b[8:])) // docs/FORMATS.md, Superblock
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// uses performs an operator's usual tasks between old and new nodes.
func (u *upgrade) uses(round string, to ...string) {
	u.t.Helper()
	for _, node := range to {
		u.must("vm", "migrate", "g", node)
		u.seen = u.goesOn("g", u.seen)
	}
	u.must("snapshot", "create", "data", round)
	u.must("volume", "clone", "data@"+round, "clone-"+round)
}

// Nodes are upgraded one by one from the last release, and one is downgraded in between. Meanwhile a
// guest runs and a volume is written. Both keep all acknowledged data, at old and new nodes.
func TestUpgrade(t *testing.T) { upgradeFrom(t, devcluster.LastRelease, 2) }

// The same from the first release, whose disks get a new version when the last node is upgraded.
func TestUpgradeFromTheFirstRelease(t *testing.T) { upgradeFrom(t, devcluster.FirstRelease, 1) }

// upgradeFrom is TestUpgrade for a release whose disks have a version.
func upgradeFrom(t *testing.T, release string, diskVersion uint32) { //nolint:thelper // it is the test
	t.Parallel()
	released := devcluster.BuildReleased(t, release)
	base := fmt.Sprintf("127.0.%d", 10+bases.Add(1))
	c := devcluster.UpBy(t, released, nil, base, "--disks", "2", "--disk-size", "2G", "--accel", "tcg")
	u := &upgrade{cluster: &cluster{Cluster: c, t: t, dir: c.Dir}, released: released, written: newLedger(4096)}
	u.must("volume", "create", "data", "64M")
	u.makeGuest("g", "node1")
	u.seen = u.progresses("g", 100)
	u.CLI = ""

	u.replace("node3", "")
	u.uses("one", "node3", "node1")
	u.replace("node2", "")
	u.uses("two", "node2")
	u.replace("node2", released) // permitted, because the cluster's level is the lowest of its nodes' levels
	u.uses("back", "node3")
	u.replace("node2", "")
	if got := u.diskVersions(); !slices.Equal(got, []uint32{diskVersion}) {
		t.Errorf("disks are of versions %d while a node could not read all of them", got)
	}
	u.replace("node1", "")
	eventually(t, patience, "disks are of version 2", func() bool { return slices.Equal(u.diskVersions(), []uint32{2}) })
	u.uses("all", "node1")
	for _, name := range []string{"one", "two", "back", "all"} {
		u.must("snapshot", "delete", "data@"+name, "--yes")
	}
	for _, node := range []string{"node1", "node2", "node3"} {
		verifyFrom(t, u.cluster, "data", node, u.written)
	}
	for _, name := range []string{"data", "g-disk1", "clone-one", "clone-back"} {
		u.must("volume", "scrub", name) // fails if copies differ
	}
}
