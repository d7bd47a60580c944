package control

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/cluster/wire/wiretest"
	"drystone.example/drystone/backend/model"
)

// A reign is a leader in a bubble, node 1, with the real record. The other members exist only in the record
// and have no lease.
type testLeader struct {
	*Control

	t   *testing.T
	rec *meta.Record
}

const digest = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

// leading runs a test as the leader of a number of nodes. Each node has memory for machines.
func leading(t *testing.T, nodes int, memory model.Bytes, test func(*testLeader)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ca, ctx, began := wiretest.NewCluster(t), t.Context(), time.Now()
		ctx, cancel := context.WithCancel(ctx)
		tr := ca.Alone(t)
		rec, err := meta.Open(ctx, meta.Config{
			Dir: filepath.Join(t.TempDir(), "raft"), Self: 1, Wire: tr, LogFS: vfs.NewMem(),
			Clock: func() time.Duration { return time.Since(began) },
		})
		if err != nil {
			t.Fatal(err)
		}
		ran := make(chan error, 1)
		go func() { ran <- tr.Run(ctx) }()
		defer func() {
			cancel()
			if err := errors.Join(rec.Close(), <-ran); !errors.Is(err, context.Canceled) && !errors.Is(err, net.ErrClosed) {
				t.Error(err)
			}
		}()
		r := &testLeader{t: t, rec: rec}
		r.Control = New(Config{
			Self: 1, Meta: rec, Log: slog.New(slog.DiscardHandler), Met: func(model.NodeID) bool { return true },
			Hosts: func(context.Context) (out []placement.Host) {
				for _, n := range rec.Local().Nodes() {
					h := placement.Host{Node: n.ID, Name: n.Name, Memory: memory, Free: memory, Up: true}
					for _, vm := range rec.Local().VMs() {
						if vm.Counts(n.ID) {
							h.Take(vm)
						}
					}
					out = append(out, h)
				}
				return out
			},
		})
		r.members(ca.ID, nodes)
		test(r)
	})
}

func (r *testLeader) members(cluster model.ClusterID, nodes int) {
	r.t.Helper()
	keep := func(s string) command.Secret { return command.Keep(model.NewSecret(s)) }
	_, err := r.rec.Bootstrap(r.t.Context(), model.System, command.ClusterCreate{
		ID: cluster, Name: "wall", CA: "pem", CAKey: keep("k"), GossipKey: keep("g"), Node: model.Node{ID: 1, Name: "n1", Address: "n1"},
		Owner: command.UserCreate{ID: 1, Name: "kim", Role: model.Owner, PasswordHash: keep("h")},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	for i := range nodes - 1 {
		name := string(rune('b' + i))
		r.must(command.TokenCreate{Token: model.JoinToken{ID: name, SecretHash: digest, Uses: 1, Expires: time.Now().Add(time.Hour)}})
		r.must(command.TokenRedeem{
			Token: name, SecretHash: digest, KeyHash: name + digest[1:], Node: model.Node{ID: model.NodeID(i + 2), Name: name, Address: name},
		})
	}
}

func (r *testLeader) must(cmd command.Command) {
	r.t.Helper()
	if _, err := r.rec.Apply(r.t.Context(), model.System, cmd); err != nil {
		r.t.Fatalf("%s: %v", cmd.Kind(), err)
	}
}

// machine makes a machine that its node reports as running.
func (r *testLeader) machine(id model.VMID, name string, memory model.Bytes, priority model.Priority, node model.NodeID) {
	r.t.Helper()
	kernel := model.FileRef{Name: "vmlinuz", SHA256: digest, Size: 1}
	r.must(command.VMCreate{ID: id, Name: name, CPUs: 1, Memory: memory, Priority: priority, Boot: &model.Boot{Kernel: kernel}})
	r.must(command.VMPower{VM: id, Power: model.PowerOn, Node: node})
	r.must(command.VMReport{VM: id, Node: node, State: model.VMRunning})
}

func (r *testLeader) on(id model.VMID) model.NodeID {
	r.t.Helper()
	vm, err := r.rec.Local().VM(id)
	if err != nil {
		r.t.Fatal(err)
	}
	return vm.Node
}
