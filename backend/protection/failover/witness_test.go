package failover

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
	"drystone.example/drystone/backend/protection/witness"
)

const south, north, web = model.ClusterID(1), model.ClusterID(2), model.VMID(7)

// listen returns a listener on a free port of this machine.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// startWitness runs a witness until the test ends.
func startWitness(t *testing.T) (address string, token model.Secret) {
	t.Helper()
	dir, l := t.TempDir(), listen(t)
	s, err := witness.Open(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, l) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	k, err := witness.NewToken(dir)
	if err != nil {
		t.Fatal(err)
	}
	return l.Addr().String(), model.NewSecret(k.Reveal())
}

// A southern is the record of the cluster south, which has the machine web. North gets copies of it, and
// does not answer.
type southern struct {
	t     *testing.T
	store *state.Store
	index uint64
}

func newSouthern(t *testing.T) *southern {
	t.Helper()
	store, err := state.Open(t.Context(), filepath.Join(t.TempDir(), "record.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	silent := listen(t)
	if err := silent.Close(); err != nil {
		t.Fatal(err)
	}
	secret := command.Keep(model.NewSecret("secret"))
	c := &southern{t: t, store: store}
	c.apply(command.ClusterCreate{
		ID: south, Name: "south", CA: "pem", CAKey: secret, GossipKey: secret, Node: model.Node{ID: 1, Name: "node1", Address: "10.0.0.1", Level: model.Level},
		Owner: command.UserCreate{ID: 1, Name: "kim", Role: model.Owner, PasswordHash: secret},
	})
	c.apply(command.ScheduleSet{Schedules: []model.Schedule{{ID: 3, Name: "often", Zone: "UTC", Rules: []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 2}}}}})
	c.apply(command.PeerSet{Peer: model.Peer{ID: north, Name: "north", Roots: "pem", Nodes: []model.PeerNode{{ID: 1, Address: silent.Addr().String()}}}})
	c.apply(command.VMCreate{ID: web, Name: "web", CPUs: 1, Memory: 256 << 20, Boot: &model.Boot{Kernel: model.FileRef{Name: "k", SHA256: strings.Repeat("ab", 32), Size: 1}}})
	c.apply(command.ProtectionSet{VM: web, Schedule: 3, Peer: north})
	return c
}

func (c *southern) apply(cmd command.Command) {
	c.t.Helper()
	c.index++
	data, err := command.Encode(command.Envelope{Request: strconv.FormatUint(c.index, 10), Actor: model.System, At: time.Unix(1_800_000_000, 0), Command: cmd})
	if err != nil {
		c.t.Fatal(err)
	}
	out, err := c.store.ApplyBatch([]state.Entry{{Index: c.index, Data: data}})
	if err != nil || out[0].Err != nil {
		c.t.Fatal(err, out)
	}
}

// takenOver asks before a start of the machine.
func (c *southern) takenOver() (by model.ClusterID, is bool) {
	c.t.Helper()
	vm, err := c.store.View().VM(web)
	if err != nil {
		c.t.Fatal(err)
	}
	by, _, is = TakenOver(c.t.Context(), replica.NewDialer(func(model.Peer) *tls.Config { return nil }), c.store.View(), vm)
	return by, is
}

// A cluster whose peer does not answer asks the witness before it starts a guest. The same request tells the
// witness of a machine that has changed its owner, before its guest starts. Without an answer the guest
// starts.
func TestWitnessIsAsked(t *testing.T) {
	address, token := startWitness(t)
	there := func(machines ...model.Taken) witness.Answer {
		t.Helper()
		a, err := witness.Ask(t.Context(), model.Witness{Peer: south, Address: address, Token: token}, north, machines)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	c := newSouthern(t)
	if _, is := c.takenOver(); is {
		t.Error("there is no answer, and the guest does not start")
	}
	c.apply(command.WitnessSet{Witness: model.Witness{Peer: north, Address: address}, Token: command.Keep(token)})
	if _, is := c.takenOver(); is {
		t.Error("the witness knows nothing of the machine, and its guest does not start")
	}
	there(model.Taken{VM: web, Term: 1})
	if by, is := c.takenOver(); !is || by != north {
		t.Errorf("north has taken the machine over, and its guest starts here (%v, %v)", by, is)
	}

	c.apply(command.VMTaken{VM: web, By: north, Term: 1})
	c.apply(command.VMReclaim{VM: web, Term: 1})
	if _, is := c.takenOver(); is {
		t.Error("the machine came back by an operator, and its guest does not start")
	}
	if a := there(model.Taken{VM: web, Term: 1}); len(a.Taken) != 1 {
		t.Errorf("the witness was not told that the machine came back: %+v", a)
	}
}

// The check says whether the witness is of use. Without a witness there is none.
func TestWitnessIsChecked(t *testing.T) {
	address, token := startWitness(t)
	c, f := newSouthern(t), model.Failover{From: north}
	check := func(want model.CheckVerdict, text string) {
		t.Helper()
		list := checkWitness(t.Context(), c.store.View(), f)
		if len(list) != 1 || list[0].Verdict != want || !strings.Contains(list[0].Text, text) {
			t.Errorf("got %+v, want %s with %q", list, want, text)
		}
	}
	if list := checkWitness(t.Context(), c.store.View(), f); len(list) != 0 {
		t.Errorf("there is no witness, and the check says %+v", list)
	}
	c.apply(command.WitnessSet{Witness: model.Witness{Peer: north, Address: address}, Token: command.Keep(token)})
	check(model.CheckWarns, "the other cluster does not use the witness yet")
	if _, err := witness.Ask(t.Context(), model.Witness{Peer: south, Address: address, Token: token}, north, nil); err != nil {
		t.Fatal(err)
	}
	check(model.CheckOK, "answers")
	silent := listen(t)
	if err := silent.Close(); err != nil {
		t.Fatal(err)
	}
	c.apply(command.WitnessSet{Witness: model.Witness{Peer: north, Address: silent.Addr().String()}, Token: command.Keep(token)})
	check(model.CheckWarns, "does not answer")
}

// A new witness cannot be on a node of the cluster.
func TestWitnessAddress(t *testing.T) {
	address, token := startWitness(t)
	err := TellWitness(t.Context(), newSouthern(t).store.View(), model.Witness{Peer: north, Address: address, Token: token})
	if err == nil || !strings.Contains(err.Error(), "belongs to a node of this cluster") {
		t.Errorf("a witness on the node itself: %v", err)
	}
}
