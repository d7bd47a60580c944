package operations

import (
	"context"
	"net"
	"net/netip"
	"time"

	"drystone.example/drystone/backend/agent/guests"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/guest/console"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/failover"
)

// buildFailover makes the part that moves machines to and from other clusters.
func (s *Service) buildFailover() {
	s.failover = failover.New(failover.Config{
		Meta: s.Record, Dial: s.Dial, Log: s.Log, Hosts: s.Hosts, Room: s.RoomForNew, RoomToKeep: s.roomToKeep, CutDue: s.Agent.Guests.SnapshotDue,
		Start: func(ctx context.Context, vm model.VM) error {
			_, err := s.start(ctx, model.System, vm, 0)
			return err
		},
		Shutdown: func(ctx context.Context, vm model.VM) error {
			if vm.Asked.Ask != model.AskShutdown {
				if err := s.recordRequester(ctx, model.System, vm.ID, model.AskShutdown); err != nil {
					return err
				}
			}
			return s.Agent.Guests.Ask(ctx, vm, guests.GuestShutdown)
		},
		Cut: func(ctx context.Context, vm model.VMID, name string) error {
			_, err := s.Agent.Guests.SnapshotVM(ctx, model.System, vm, name, false)
			return err
		},
		Agents: func(ctx context.Context) map[model.VMID]bool {
			out := map[model.VMID]bool{}
			for _, u := range s.Agent.Reports(ctx) {
				for id, f := range u.Facts {
					out[id] = out[id] || f.Answers
				}
			}
			return out
		},
		Screen: func(ctx context.Context, vm model.VM) ([]byte, error) {
			png, err := s.Agent.Guests.Picture(ctx, vm)
			if err != nil {
				return nil, err
			}
			return console.Reduce(png, model.MaxScreen)
		},
		Probe: s.probe,
		Keep:  s.cloneAside,
		Clone: s.cloneCopy,
		Network: func(view *state.View, r model.Replica, card int) (model.NetworkID, error) {
			return networkFor(view, r.Name, r.Networks[card])
		},
	})
}

// roomToKeep returns an error if no machine may be made that keeps present data.
func (s *Service) roomToKeep(ctx context.Context) error {
	return placement.RoomToKeep(s.Agent.PlacementDisks(ctx))
}

// cloneAside clones the present state of a machine. The clone is disconnected from all networks.
func (s *Service) cloneAside(ctx context.Context, vm model.VM, name string) error {
	view, err := s.Record.View(ctx)
	if err != nil {
		return err
	}
	if err := s.roomToKeep(ctx); err != nil {
		return err
	}
	c := guests.VMClone{ID: model.NewID[model.VMID](), Name: name, VM: vm.ID, Disconnected: true}
	for range vm.NICs {
		c.MACs = append(c.MACs, model.NewMAC())
	}
	c.Volumes = volumesToClone(view, vm, model.VM{ID: c.ID, Name: name}, model.Moment{})
	_, err = s.Agent.Guests.CloneVM(ctx, model.System, c)
	return err
}

// cloneCopy makes a machine from a replica's snapshots of one moment. The machine is disconnected from all networks.
func (s *Service) cloneCopy(ctx context.Context, r model.Replica, then model.Moment, id model.VMID, name string, on []model.NetworkID) error {
	view, err := s.Record.View(ctx)
	if err != nil {
		return err
	}
	if err := s.roomToKeep(ctx); err != nil {
		return err
	}
	_, err = s.cloneReplica(ctx, model.System, view, r, then, guests.VMClone{ID: id, Name: name, VM: r.VM, Networks: on, Disconnected: true})
	return err
}

// FailoverChecks runs the checks for a failover to this cluster.
func (s *Service) FailoverChecks(ctx context.Context, ref string, kind model.FailoverKind) ([]model.Check, error) {
	return s.failover.Checks(ctx, ref, kind)
}

// BeginFailover begins to move machines to this cluster.
func (s *Service) BeginFailover(ctx context.Context, by model.Actor, spec schema.FailoverSpec) (model.Failover, error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return model.Failover{}, err
	}
	if err := command.Supported(command.KindFailoverBegin, view.Level()); err != nil {
		return model.Failover{}, err
	}
	points, err := pointsOf(spec.PointSpec)
	if err != nil {
		return model.Failover{}, err
	}
	return s.failover.Begin(ctx, by, failover.Request{
		Ref: spec.Ref, Kind: spec.Kind, Key: spec.Key, Commit: spec.Commit, Points: points, Accept: spec.Accept,
		Off: spec.Off, Disconnected: spec.Disconnected,
	})
}

func pointsOf(spec schema.PointSpec) (failover.Points, error) {
	p := failover.Points{Before: spec.Before, Of: map[string]string{}}
	for _, one := range spec.Points {
		if _, twice := p.Of[one.VM]; twice {
			return p, model.Errorf(model.Invalid, "two snapshots are given for the machine %s", one.VM)
		}
		p.Of[one.VM] = one.Snapshot
	}
	return p, nil
}

// SwitchFailover restarts machines of a failover from other snapshots.
func (s *Service) SwitchFailover(ctx context.Context, by model.Actor, f model.Failover, to schema.PointSpec) (model.Failover, error) {
	points, err := pointsOf(to)
	if err != nil {
		return f, err
	}
	return s.failover.SwitchTo(ctx, by, f, points)
}

// ApplyFailoverAction carries out a decision about a failover.
func (s *Service) ApplyFailoverAction(ctx context.Context, by model.Actor, f model.Failover, do schema.FailoverAction) (model.Failover, error) {
	switch do {
	case schema.FailoverCommit:
		return s.failover.Commit(ctx, by, f)
	case schema.FailoverApprove:
		return s.failover.Approve(ctx, by, f)
	case schema.FailoverUndo:
		return s.failover.Undo(ctx, by, f)
	case schema.FailoverCancel:
		return s.failover.Cancel(ctx, by, f)
	case schema.FailoverEnd:
		return s.failover.EndTest(ctx, by, f)
	case schema.FailoverPause, schema.FailoverResume:
		return s.failover.Hold(ctx, by, f, do == schema.FailoverPause)
	case schema.FailoverPoint, schema.FailoverResolve, schema.FailoverSkip, schema.FailoverRetry: // these need arguments
	}
	return f, model.Errorf(model.Invalid, "a failover cannot be asked to %q", do)
}

// ResolveFailover decides which cluster's data is kept, after both clusters ran the same machines.
func (s *Service) ResolveFailover(ctx context.Context, by model.Actor, f model.Failover, keep schema.Side) (model.Failover, error) {
	return s.failover.Resolve(ctx, by, f, keep == schema.SideHere)
}

// probeTime is how long a port of a guest may take to answer.
const probeTime = 2 * time.Second

// probe returns why a machine is not ready yet, or nil. It connects only to an address that was learnt from packets
// on the machine's bridge, never to one that the guest's agent reports. A guest can forge these packets too, so the
// addresses of the nodes are refused.
func (s *Service) probe(ctx context.Context, vm model.VM, p model.Probe) error {
	usage := s.Agent.Reports(ctx)[vm.Node]
	if p == model.ProbeAgent {
		if !usage.Facts[vm.ID].Answers {
			return model.Errorf(model.Unavailable, "its guest agent does not answer")
		}
		return nil
	}
	return probePort(ctx, vm, p, usage.Heard, netguard.Outside(s.Record.Local().Nodes(), s.Agent.Addresses()...))
}

// probePort connects to the port of a probe, at the addresses that were heard from a machine's network cards.
func probePort(ctx context.Context, vm model.VM, p model.Probe, heard map[model.MAC]netip.Addr, allowed netguard.Check) error {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	err := model.Errorf(model.Unavailable, "no address of the machine was seen on a bridge")
	for _, nic := range vm.NICs {
		ip := heard[nic.MAC]
		if !ip.IsValid() {
			continue
		}
		to := netip.AddrPortFrom(ip, uint16(p.Port()))
		conn, e := (&net.Dialer{Control: netguard.Control(allowed)}).DialContext(ctx, "tcp", to.String())
		if e == nil {
			return conn.Close()
		}
		err = model.Errorf(model.Unavailable, "%s does not answer", to)
	}
	return err
}

// SteerFailover skips one machine of a failover, or tries it again.
func (s *Service) SteerFailover(ctx context.Context, by model.Actor, f model.Failover, vm model.VMID, do schema.FailoverAction) (model.Failover, error) {
	if do == schema.FailoverSkip {
		return s.failover.Skip(ctx, by, f, vm)
	}
	return s.failover.Retry(ctx, by, f, vm)
}
