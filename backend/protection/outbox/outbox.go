// Package outbox decides which machines' snapshots a node sends elsewhere, and when: to a paired cluster
// (package replica) or to a backup target (package backup).
package outbox

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

const (
	againFirst = 5 * time.Second
	againMost  = time.Minute // shorter than the shortest interval of a schedule
)

// A Queue has the machines whose snapshots this node is sending. After each failure a machine waits
// longer. A Queue is safe for concurrent use.
type Queue struct {
	most, firsts int

	mu     sync.Mutex // guards the fields below; no code blocks while it holds mu
	busy   map[model.VMID]bool
	begun  int // machines in busy that are sent for the first time
	failed map[model.VMID]failure
}

// A failure has the time of the next attempt for a machine.
type failure struct {
	after time.Time
	pause time.Duration
}

// New makes a Queue for sending the snapshots of up to most machines at the same time. Up to firsts of these machines
// may be sent for the first time, which takes long.
func New(most, firsts int) *Queue {
	return &Queue{most: most, firsts: firsts, busy: map[model.VMID]bool{}, failed: map[model.VMID]failure{}}
}

// Begin reports whether a machine's snapshot may be sent now. If so, the caller must call End after the transfer.
func (q *Queue) Begin(vm model.VMID, first bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.busy[vm] || len(q.busy) >= q.most || first && q.begun >= q.firsts || time.Now().Before(q.failed[vm].after) {
		return false
	}
	q.busy[vm] = true
	if first {
		q.begun++
	}
	return true
}

// Served returns when a machine last had its turn: when its last transfer failed, or else the time of the snapshot that was
// sent last. Machines are sent in this order, so that those which always fail do not take the places of the others.
func (q *Queue) Served(vm model.VMID, sentOf time.Time) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if f, failed := q.failed[vm]; failed {
		return f.after.Add(-f.pause)
	}
	if time.Until(sentOf) >= model.WrongClock {
		return time.Time{}
	}
	return sentOf
}

// End records that the transfer for a machine has ended, and whether it failed.
func (q *Queue) End(vm model.VMID, first, failed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.busy, vm)
	if first {
		q.begun--
	}
	if !failed {
		delete(q.failed, vm)
		return
	}
	now := failure{pause: min(max(2*q.failed[vm].pause, againFirst), againMost)}
	now.after = time.Now().Add(now.pause)
	q.failed[vm] = now
}

// Mine reports whether the node self sends the snapshots of a machine. The node where the machine runs sends them,
// because it holds the volumes. If that node is away, all nodes choose the same other node.
func Mine(view *state.View, vm model.VM, self model.NodeID, up func(model.NodeID) bool) bool {
	if vm.Node != 0 && up(vm.Node) {
		return vm.Node == self
	}
	return Chosen(view, uint64(vm.ID), up) == self
}

// Chosen returns the node that does the work for an object with the number thing, or zero if no node is up. All nodes
// choose the same one.
func Chosen(view *state.View, thing uint64, up func(model.NodeID) bool) model.NodeID {
	var nodes []model.NodeID
	for _, n := range view.Nodes() {
		if up(n.ID) {
			nodes = append(nodes, n.ID)
		}
	}
	chosen := Order(nodes, thing, func(n model.NodeID) model.NodeID { return n })
	if len(chosen) == 0 {
		return 0
	}
	return chosen[0]
}

// Order sorts nodes by their preference for an object with the number thing. Every node gets the same order. Different
// objects have different orders, so that they are spread over all nodes.
func Order[N any](nodes []N, thing uint64, id func(N) model.NodeID) []N {
	weight := func(n N) uint64 { return (uint64(id(n)) ^ thing) * 0x9e3779b97f4a7c15 }
	return slices.SortedFunc(slices.Values(nodes), func(a, b N) int { return cmp.Compare(weight(a), weight(b)) })
}

// Newest returns the newest moment of all volumes of a machine, or false. With scheduled it considers only
// moments made by the schedule.
func Newest(view *state.View, vm model.VM, scheduled bool) (m model.Moment, found bool) {
	if !scheduled {
		return view.NewestMoment(vm)
	}
	for _, one := range slices.Backward(view.Moments(vm)) {
		if len(one.Missing) == 0 && len(one.Snapshots) == len(vm.Volumes()) && !one.Snapshots[0].Due.IsZero() {
			return one, true
		}
	}
	return m, false
}

// Networks lists the names of the networks of a machine's cards. The receiving side finds its networks by
// these names.
func Networks(view *state.View, vm model.VM) (names []string, err error) {
	for _, n := range vm.NICs {
		network, err := view.Network(n.Network)
		if err != nil {
			return nil, err
		}
		names = append(names, network.Name)
	}
	return names, nil
}
