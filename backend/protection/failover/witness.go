package failover

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
	"drystone.example/drystone/backend/protection/witness"
)

// startTime is how long the start of a guest waits for the peer. If the peer does not answer, the start waits as long
// again for the witnesses.
const startTime = 5 * time.Second

// TakenOver finds out whether another cluster has taken a machine over. It is called before each start of a guest.
// Otherwise a cluster that comes back after a power cut would start guests that already run in the other cluster.
//
// TakenOver asks the peer that has a copy of the machine. If there is none or it does not answer, TakenOver asks the
// witnesses. This request contains the machine's term, so a witness knows of a failover before the first guest starts.
// If none of them answers, the result is false, and the guest starts.
func TakenOver(ctx context.Context, dial replica.Dialer, view *state.View, vm model.VM) (by model.ClusterID, t model.Taken, is bool) {
	p, _ := view.Protection(vm.ID) // empty if it has none
	if peer, err := view.Peer(p.Peer); err == nil {
		ask, cancel := context.WithTimeout(ctx, startTime)
		there, err := replica.Ask(ask, dial, peer, vm.ID)
		cancel()
		if err == nil {
			return peer.ID, model.Taken{VM: vm.ID, Term: there.Term}, there.Here && there.Term > vm.Term
		}
	}
	return askWitnesses(ctx, view, vm)
}

func askWitnesses(ctx context.Context, view *state.View, vm model.VM) (by model.ClusterID, t model.Taken, is bool) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	list := view.Witnesses()
	taken := make([][]model.Taken, len(list))
	var all sync.WaitGroup
	for i, w := range list {
		if concerns(view, w, vm) {
			all.Go(func() { taken[i], _ = askWitness(ctx, view, w, vm) }) // a witness that does not answer does not prevent the start
		}
	}
	all.Wait()
	for i, w := range list {
		if len(taken[i]) > 0 {
			return w.Peer, taken[i][0], true
		}
	}
	return 0, t, false
}

// concerns reports whether a machine may have moved between this cluster and the peer of a witness.
func concerns(view *state.View, w model.Witness, vm model.VM) bool {
	p, _ := view.Protection(vm.ID)
	return vm.TakenBy == 0 && (vm.Term > 0 || p.Peer == w.Peer)
}

func askWitness(ctx context.Context, view *state.View, w model.Witness, machines ...model.VM) ([]model.Taken, error) {
	self, _ := view.Cluster()
	terms := []model.Taken{}
	for _, vm := range machines {
		terms = append(terms, model.Taken{VM: vm.ID, Term: vm.Term})
	}
	a, err := witness.Ask(ctx, w, self.ID, terms, allowed(view, w))
	return a.Taken, err
}

// allowed returns the check for the address of a witness. An IP address in the record passes: it was checked when it was
// set, or an earlier release has set it, for example for a tunnel that begins on each node.
func allowed(view *state.View, w model.Witness) netguard.Check {
	was, _ := view.Witness(w.Peer)
	if _, err := netip.ParseAddrPort(w.Address); err == nil && was.Address == w.Address {
		return func(netip.Addr) error { return nil }
	}
	return netguard.Outside(view.Nodes())
}

// TellWitness reports to a witness which machines this cluster has. It ignores the machines in the answer that another
// cluster has taken over. If their guests still run here, they are paused when the two clusters can reach each other,
// because only the peer knows whether it still has a machine.
func TellWitness(ctx context.Context, view *state.View, w model.Witness) error {
	machines := slices.DeleteFunc(view.VMs(), func(vm model.VM) bool { return !concerns(view, w, vm) })
	_, err := askWitness(ctx, view, w, machines...)
	return err
}

// checkWitness checks that the witness answers, if there is one, and that the other cluster uses it too.
func checkWitness(ctx context.Context, view *state.View, f model.Failover) []model.Check {
	w, err := view.Witness(f.From)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	self, _ := view.Cluster()
	a, err := witness.Ask(ctx, w, self.ID, nil, allowed(view, w))
	switch {
	case err != nil:
		return []model.Check{warns("witness", w.Address, "%s", sentence(err))}
	case a.Other == 0:
		return []model.Check{warns("witness", w.Address, "the other cluster does not use the witness yet: run drystone peer witness there, with the same token")}
	}
	return []model.Check{fine("witness", w.Address, "the witness answers")}
}
