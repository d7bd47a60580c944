package cluster

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// startWitness runs a witness until the test ends. It returns its address and the token of a pair.
func startWitness(t *testing.T) (address, token string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "witness")
	address = fmt.Sprintf("127.0.%d.254:7422", *firstBase) // no node has it
	run := exec.Command(program("drystone"), "witness", "run", "--dir", dir, "--listen", address)
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := run.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if err := run.Wait(); err != nil {
			t.Errorf("the witness ended with: %v", err)
		}
	})
	eventually(t, patience, "the witness makes a token", func() bool {
		out, err := exec.CommandContext(t.Context(), program("drystone"), "witness", "token", "--dir", dir).Output()
		token = strings.TrimSpace(string(out))
		return err == nil
	})
	return address, token
}

// A lost cluster comes back alone, without a link to its peer, which has taken a machine over. The witness
// answers. So the machine stays off, and an alarm says why. A machine that was not taken over starts. An
// operator can have the other one start too.
func TestWitness(t *testing.T) {
	t.Parallel()
	address, token := startWitness(t)
	south, north := up(t, "--nodes", "1", "--name", "south"), up(t, "--nodes", "1", "--name", "north")
	south.must("peer", "add", north.Nodes[0].Address, strings.TrimSpace(north.must("peer", "token")))
	south.must("peer", "witness", "north", address, token)
	north.must("peer", "witness", "south", address, token)
	for _, c := range []*cluster{south, north} {
		c.must("network", "create", "default", "--user")
	}
	for _, name := range []string{"db", "web"} {
		south.MakeGuestOf(t, filepath.Dir(program("guest/vmlinuz")), name, "--memory", "256M", "--disk", "256M", "--nic", "net=default")
		south.must("vm", "start", name)
		south.awaitVM(name, "running")
		south.must("vm", "protect", name, "--schedule", "hourly", "--to", "north")
		south.must("vm", "snapshot", name, "one")
		north.arrives(name, "one")
	}
	if checks := north.must("dr", "check", "db"); !strings.Contains(checks, "the witness answers") {
		t.Errorf("the checks do not name the witness:\n%s", checks)
	}

	south.burn()
	north.must("dr", "unplanned", "db", "--accept", "db: south burns")
	north.killAll()
	south.start("node1")
	south.awaitVM("web", "running")
	eventually(t, patience, "south hears that north has taken db over", func() bool {
		r := south.run("vm", "show", "db", "--json")
		return r.status == 0 && strings.Contains(r.out, `"taken_by"`)
	})
	south.awaitVM("db", "stopped")
	eventually(t, patience, "the guest of web runs", func() bool { // the first start may have failed
		guests := guestsOf(t, south.node("node1"))
		if len(guests) > 1 {
			t.Errorf("north has taken db over, and south runs the guests %v beside that of web", guests)
		}
		return len(guests) > 0
	})
	eventually(t, patience, "an alarm says why db is off", func() bool {
		return strings.Contains(south.run("status").out, "the cluster north has taken it over")
	})

	south.must("replica", "reclaim", "db", "--force")
	south.must("vm", "start", "db")
	south.awaitVM("db", "running")
}
