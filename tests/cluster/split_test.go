package cluster

import (
	"bytes"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/tests/internal/devcluster"
)

// virsh asks the libvirt of a cluster's first node.
func (c *cluster) virsh(args ...string) string {
	c.t.Helper()
	out, err := exec.CommandContext(c.t.Context(), "virsh", append([]string{"-c", c.Nodes[0].LibvirtURI}, args...)...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("virsh %v: %v: %s", args, err, out)
	}
	return string(out)
}

// domain returns the name that libvirt has for a machine.
func (c *cluster) domain(name string) string {
	c.t.Helper()
	return "drystone-" + get[struct{ ID string }](c, "vm", "show", name).ID
}

// burn kills the daemons of a cluster of one node, and waits until its guests have ended. They outlive the daemon
// for some seconds, and a daemon that is back before that keeps them.
func (c *cluster) burn() {
	c.t.Helper()
	c.killAll()
	eventually(c.t, patience, "the guests have ended", func() bool { return strings.TrimSpace(c.virsh("list", "--name")) == "" })
}

// endsTwins checks that a cluster pauses its guests of machines that another cluster has taken over, and that
// both clusters raise an alarm for each, at most ten seconds after they could reach each other.
func (c *cluster) endsTwins(other *cluster, names []string, linked time.Time) {
	c.t.Helper()
	soon := func(what string, yes func() bool) {
		c.t.Helper()
		took := lastWithout(c.t, what, yes).Sub(linked)
		c.t.Logf("%s: not yet %v after the clusters could reach each other", what, max(0, took))
		if took > 10*time.Second {
			c.t.Error("that is more than ten seconds")
		}
	}
	for _, at := range []*cluster{c, other} {
		soon("an alarm names each machine", func() bool {
			text := at.run("status").out
			return !slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(text, "machine "+name+" ran in both") })
		})
	}
	for _, name := range names {
		soon(name+" is paused", func() bool { return strings.Contains(c.virsh("domstate", c.domain(name)), "paused") })
	}
}

// lastWithout waits until the answer is yes. It returns the time of the last question with another answer, or
// the zero time. So the duration of a command on a busy machine does not count.
func lastWithout(t *testing.T, what string, yes func() bool) (last time.Time) {
	t.Helper()
	eventually(t, patience, what, func() bool {
		asked := time.Now()
		if yes() {
			return true
		}
		last = asked
		return false
	})
	return last
}

// A lost cluster returns alone, and starts its machines, although the other cluster has taken them over.
// When the clusters reconnect, these guests lose their networks and are paused, and both clusters raise an
// alarm within ten seconds. Then an operator chooses the data of either side. This also works after a
// commit before the reconnection. The other side's data is kept.
func TestBothSidesRun(t *testing.T) {
	t.Parallel()
	south, north := up(t, "--nodes", "1", "--name", "south"), up(t, "--nodes", "1", "--name", "north")
	south.must("peer", "add", north.Nodes[0].Address, strings.TrimSpace(north.must("peer", "token")))
	for _, c := range []*cluster{south, north} {
		c.must("network", "create", "default", "--user")
	}
	names, first := []string{"db", "web"}, map[string]devcluster.Seen{}
	for _, name := range names {
		south.MakeGuestOf(t, filepath.Dir(program("guest/vmlinuz")), name, "--memory", "256M", "--disk", "256M", "--nic", "net=default")
		south.must("vm", "start", name)
		first[name] = south.progresses(name, 200)
		south.must("vm", "protect", name, "--schedule", "hourly", "--to", "north")
		south.must("vm", "snapshot", name, "one")
		north.arrives(name, "one")
	}
	eventually(t, patience, "north knows the processor of guests at south", func() bool {
		return regexp.MustCompile(`guests get the processor \S+ here, and have \S+ at south`).MatchString(north.run("dr", "check", "web").out)
	})
	south.killAll()
	for _, name := range names {
		north.must("dr", "unplanned", name, "--accept", name+": south burns")
	}
	north.must("dr", "commit", "web")
	north.hasScreens("db", "db")

	north.killAll() // south is alone and gets no answer
	south.start("node1")
	db, web := south.BeginsAgain(t, "db", first["db"]), south.BeginsAgain(t, "web", first["web"])
	north.start("node1")
	linked := time.Now()
	south.endsTwins(north, names, linked)
	for _, name := range names {
		if doc := south.virsh("dumpxml", south.domain(name)); strings.Contains(doc, "<link state='up'/>") || !strings.Contains(doc, "<link state='down'/>") {
			t.Errorf("%s is paused, and has its networks: %s", name, doc)
		}
		if r := south.run("vm", "start", name); r.status == 0 {
			t.Errorf("%s starts again, though north has taken it over", name)
		}
	}

	south.must("dr", "resolve", "db", "--keep", "here", "--yes")
	south.comes("db", "undone")
	south.GoesOn(t, "db", db)
	kept := get[half](north, "dr", "show", "db").Machines[0].Kept
	if r := north.run("vm", "show", kept); r.status != 0 {
		t.Errorf("what db wrote at north is not kept as %q: %v", kept, r)
	}
	report := get[struct {
		Machines []struct {
			Lost float64 `json:"lost_seconds"`
		}
	}](north, "dr", "report", "db")
	if report.Machines[0].Lost != 0 {
		t.Errorf("db has its own data at south again, and the report misses %v s of it", report.Machines[0].Lost)
	}

	south.must("dr", "resolve", "web", "--keep", "there", "--yes")
	north.comes("web", "done")
	if now := north.progresses("web", 200); now.Run == web.Run {
		t.Error("web goes on at north as the guest of south")
	}
	kept = get[half](south, "dr", "show", "web").Machines[0].Kept
	if r := south.run("vm", "show", kept); r.status != 0 {
		t.Errorf("what web wrote at south is not kept as %q: %v", kept, r)
	}
	for _, c := range []*cluster{south, north} {
		eventually(t, patience, "the alarms end", func() bool { return !strings.Contains(c.run("status").out, "ran in both") })
	}

	south.must("vm", "snapshot", "db", "two")
	north.arrives("db", "two")
	south.burn()
	north.must("dr", "unplanned", "db", "--accept", "db: south burns again")
	south.start("node1")
	eventually(t, patience, "south hears that north has the machine", func() bool {
		r := south.run("vm", "show", "db", "--json")
		return r.status == 0 && strings.Contains(r.out, `"taken_by"`)
	})
	south.awaitVM("db", "stopped")
	// A guest that was started would be paused, and the alarm would stay until somebody decides. There may be an
	// alarm until the node has reported that the guest died with it.
	eventually(t, patience, "no machine is said to have run in both clusters", func() bool { return !strings.Contains(south.run("status").out, "ran in both") })
}

// hasScreens waits until the report of a failover has a screenshot of each of its machines.
func (c *cluster) hasScreens(failover string, machines ...string) {
	c.t.Helper()
	eventually(c.t, patience, "the report has screenshots", func() bool {
		report := get[struct {
			Machines []struct{ Screen *time.Time }
		}](c, "dr", "report", failover)
		taken := 0
		for _, m := range report.Machines {
			if m.Screen != nil {
				taken++
			}
		}
		return taken == len(machines)
	})
	dir := c.t.TempDir()
	c.must("dr", "report", failover, "--screens", dir)
	for _, name := range machines {
		data, err := os.ReadFile(filepath.Join(dir, name+".png"))
		if err != nil {
			c.t.Fatal(err)
		}
		if size, err := png.DecodeConfig(bytes.NewReader(data)); err != nil || size.Width < 320 {
			c.t.Errorf("the screenshot of %s has the size %v: %v", name, size, err)
		}
	}
}
