package operations

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"drystone.example/drystone/backend/agent/guests"
	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/failover"
	"drystone.example/drystone/backend/protection/replica"
)

// RestoreReplica makes a machine from a replica. Its volumes are clones of the replica's snapshots.
func (s *Service) RestoreReplica(ctx context.Context, by model.Actor, id model.VMID, spec schema.ReplicaRestore) (vm model.VM, err error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return vm, err
	}
	r, err := view.Replica(id)
	if err != nil {
		return vm, err
	}
	all := view.Moments(r.Machine)
	if len(all) == 0 {
		return vm, model.Errorf(model.Conflict, "no snapshot of the machine %s has arrived yet", r.Name)
	}
	then, err := view.WholeMoment(r.Machine, cmp.Or(spec.Snapshot, all[len(all)-1].Name))
	if err != nil {
		return vm, err
	}
	c := guests.VMClone{ID: id, Name: r.Name, VM: id, Disconnected: spec.Disconnected}
	if spec.Takeover {
		if err := s.mayTakeOver(ctx, view, r, spec.Force); err != nil {
			return vm, err
		}
		if _, err := view.Peer(r.Peer); err == nil && view.Level() >= command.Since["failover.begin.failover.machines.off"].Level {
			take := failover.Request{Ref: id.String(), Disconnected: spec.Disconnected}
			if spec.Snapshot != "" {
				take.Points.Of = map[string]string{id.String(): spec.Snapshot}
			}
			return s.failover.TakeOver(ctx, by, take)
		}
	} else {
		c.ID, c.Name = model.NewID[model.VMID](), spec.Name
		if err := s.RoomForNew(ctx); err != nil {
			return vm, err
		}
	}
	if _, err := view.FindVM(c.Name); err == nil && spec.Takeover {
		return vm, model.Errorf(model.Conflict, "this cluster already has a machine named %q; rename that machine first", c.Name)
	} else if err == nil {
		return vm, model.Errorf(model.Conflict, "there is already a machine named %q; choose another name", c.Name)
	}
	return s.cloneReplica(ctx, by, view, r, then, c)
}

// cloneReplica makes a machine from a replica's snapshots of one moment, on networks of this cluster. Unless the new
// machine replaces the one at the peer, it gets new MAC addresses.
func (s *Service) cloneReplica(ctx context.Context, by model.Actor, view *state.View, r model.Replica, then model.Moment, c guests.VMClone,
) (vm model.VM, err error) {
	given := len(c.Networks) > 0
	for i, nic := range r.Machine.NICs {
		if !given {
			network, err := networkFor(view, r.Name, r.Networks[i])
			if err != nil {
				return vm, err
			}
			c.Networks = append(c.Networks, network)
		}
		if c.ID != r.VM {
			nic.MAC = model.NewMAC()
		}
		c.MACs = append(c.MACs, nic.MAC)
	}
	c.Volumes = volumesToClone(view, r.Machine, model.VM{ID: c.ID, Name: c.Name}, then)
	made, err := s.Agent.Guests.CloneVM(ctx, by, c)
	return made.VM, err
}

// mayTakeOver returns an error if a machine must not be taken over, for example because it is on at its peer. If the
// peer does not answer, there is no error: the user must know that the machine is off there.
func (s *Service) mayTakeOver(ctx context.Context, view *state.View, r model.Replica, force bool) error {
	if vm, err := view.VM(r.VM); err == nil {
		return model.Errorf(model.Conflict, "the machine %q was taken over already", vm.Name)
	}
	for _, g := range view.Groups() {
		if g.Approval && g.Has(r.VM) {
			return model.Errorf(model.Denied, "a second person has to approve the takeover of the machine %s; request it with: drystone dr unplanned %s", r.Name, g.Name)
		}
	}
	peer, err := view.Peer(r.Peer)
	switch {
	case force:
		return nil
	case err != nil:
		return model.Errorf(model.Conflict, "the cluster that runs the machine %s is not paired with this one any more, so it cannot be asked whether the machine is off there; if you know that it is, use force: drystone replica takeover %s --force", r.Name, r.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	there, err := replica.Ask(ctx, s.Dial, peer, r.VM)
	if err == nil && there.On {
		return model.Errorf(model.Conflict, "the machine %s is on at %s; stop it there first, or force the takeover", r.Name, peer.Name)
	}
	return nil
}

// FollowVM makes a machine that another cluster has taken over a copy of the machine there. The data that only this
// cluster has is kept in a new machine, which is off.
func (s *Service) FollowVM(ctx context.Context, by model.Actor, id model.VMID) error {
	view, vm, err := s.findVM(ctx, id)
	if err != nil {
		return err
	}
	if f, moving := view.FailoverOf(id); moving && f.State == model.FailoverGiven {
		return s.failover.Follow(ctx, f)
	}
	if vm.TakenBy != 0 && vm.Power == model.PowerOff && !vm.Runs() { // otherwise the command is refused
		end := fmt.Sprintf("-lost-%d", vm.Term)
		name := vm.Name[:min(len(vm.Name), model.MaxName-len(end))] + end
		if _, err := view.FindVM(name); err != nil {
			if err := s.cloneAside(ctx, vm, name); err != nil {
				return err
			}
		}
	}
	_, err = s.Record.Apply(ctx, by, command.ReplicaFollow{VM: id})
	return err
}

// ReclaimVM lets a machine start here again after another cluster has taken it over.
func (s *Service) ReclaimVM(ctx context.Context, by model.Actor, id model.VMID, force bool) (model.VM, error) {
	view, vm, err := s.findVM(ctx, id)
	if err != nil {
		return model.VM{}, err
	}
	if f, moving := view.FailoverOf(id); moving {
		returned, err := s.failover.Reclaim(ctx, f)
		if err != nil {
			return vm, err
		}
		if returned {
			return s.Record.Local().VM(id)
		}
	}
	there := replica.Presence{Term: vm.Term + 1}
	if peer, err := view.Peer(vm.TakenBy); err == nil && vm.TakenBy != 0 {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		asked, err := replica.Ask(ctx, s.Dial, peer, id)
		switch {
		case err == nil && asked.Failover != "" && !force: // which has not told this cluster yet
			return vm, model.Errorf(model.Conflict, "a failover has moved the machine %q to %s; to get it back, run there: drystone dr undo %s", vm.Name, peer.Name, asked.Failover)
		case err == nil && asked.On && !force:
			return vm, model.Errorf(model.Conflict, "the machine %q is on at %s; stop it there first", vm.Name, peer.Name)
		case err != nil && !force:
			return vm, model.Errorf(model.Unavailable, "the cluster %s does not report whether the machine is off there; if you know that it is off, use force: %w", peer.Name, err)
		case err == nil:
			there = asked
		}
	}
	return command.Apply(ctx, s.Record, by, command.VMReclaim{VM: id, Term: there.Term})
}

// ListCopies lists the snapshots of a machine at the peer that receives them. If the peer does not answer, the list
// has only the newest snapshot that was sent.
func (s *Service) ListCopies(ctx context.Context, id model.VMID) (schema.Copies, error) {
	out := schema.Copies{Items: []schema.Copy{}}
	view, err := s.Record.View(ctx)
	if err != nil {
		return out, err
	}
	p, err := view.Protection(id)
	if err != nil || p.Peer == 0 {
		return out, nil // a machine without a schedule has no copies
	}
	peer, err := view.Peer(p.Peer)
	if err != nil {
		return out, err
	}
	out.Peer = peer.Name
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	there, err := replica.Ask(ctx, s.Dial, peer, id)
	if err != nil {
		out.Problem = local.Sentence(err)
	}
	for _, c := range there.Copies {
		out.Items = append(out.Items, schema.Copy{Name: c.Name, Created: c.Taken})
	}
	if len(out.Items) == 0 && !p.SentOf.IsZero() {
		out.Items = append(out.Items, schema.Copy{Created: p.SentOf})
	}
	return out, nil
}
