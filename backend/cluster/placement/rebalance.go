package placement

import (
	"fmt"
	"slices"
	"time"

	"drystone.example/drystone/backend/model"
)

// The bounds for automatic migrations.
const (
	// GuestsAtOnce is how many machines migrate at the same time. Each one uses spare capacity of the
	// network and of the target's processors.
	GuestsAtOnce = 2
	// BalancePerHour is how many machines are moved for balance in an hour. BalanceRest is how long a moved
	// machine stays on its node.
	BalancePerHour = 4
	BalanceRest    = time.Hour
	// BalanceGap is the smallest difference between two nodes that causes a move for balance. It compares their shares
	// of used memory, or of busy processors.
	BalanceGap = 0.20
	// balanceGain is the minimum by which a move must reduce the sum of the squared shares. It is half of the effect of
	// levelling a difference of BalanceGap.
	balanceGain = 0.01
)

// A RebalanceInput is the input for planning moves of machines.
type RebalanceInput struct {
	Now   time.Time
	VMs   []model.VM
	Hosts []Host
	Load  map[model.VMID]float64 // busy processors of each guest, if known

	// Resting are machines that are not moved now. The text is the reason why their last move failed, if it
	// did.
	Resting map[model.VMID]string
	// Failed has the nodes to which moves of a machine failed. A drain tries other nodes first.
	Failed  map[model.VMID][]model.NodeID
	Balance bool
}

// A GuestMove is the live migration of one machine.
type GuestMove struct {
	VM  model.VMID
	To  model.NodeID
	For model.MoveReason
}

// A GuestPlan has the machines to move.
type GuestPlan struct {
	Begin []GuestMove           // to start now
	Stuck map[model.VMID]string // why a machine cannot leave a node in maintenance or return after it
	// Waiting are the machines of Stuck whose reason will pass.
	Waiting []model.VMID
	// Even is the next move for balance, if any. The caller makes it only after such moves have been
	// possible for a while.
	Even *GuestMove
}

// Guests plans moves of machines in this order: off nodes in maintenance; back to the nodes that drains
// moved them from; and then one move for balance. Balance moves machines away from those to keep apart from,
// to their preferred nodes, and from busier to less busy nodes.
//
// Invariant: each move for balance improves the first of these measures that it changes. The first is the
// number of machines beside one that they are kept apart from. The second is the number of machines on their
// preferred node. The third is the sum of the squared shares, which must fall by balanceGain. So planning
// ends, and no later move reverses an earlier one, unless the machines' load changes.
func Guests(s RebalanceInput) GuestPlan {
	p := &rebalancer{RebalanceInput: s, plan: GuestPlan{Stuck: map[model.VMID]string{}}}
	p.Hosts = slices.Clone(s.Hosts)
	p.VMs = slices.SortedFunc(slices.Values(s.VMs), ByPriority)
	for _, vm := range p.VMs {
		if vm.Migration != nil {
			p.moving++
		}
	}
	p.leave()
	p.comeBack()
	if s.Balance && p.moving == 0 && p.recent() < BalancePerHour {
		p.plan.Even = p.even()
	}
	return p.plan
}

type rebalancer struct {
	RebalanceInput

	plan   GuestPlan
	moving int
}

// settled returns the host of a machine whose guest runs and is not migrating, or nil.
func (p *rebalancer) settled(vm model.VM) *Host {
	if vm.Power != model.PowerOn || vm.Status.State != model.VMRunning || vm.Migration != nil {
		return nil
	}
	h := find(p.Hosts, vm.Node)
	if h == nil || !h.Up {
		return nil
	}
	return h
}

// begin starts a move if the bound allows it, and counts it as done.
func (p *rebalancer) begin(vm model.VM, to model.NodeID, why model.MoveReason) {
	if reason, rests := p.Resting[vm.ID]; rests {
		if reason != "" {
			p.waits(vm, reason)
		}
		return
	}
	if p.moving < GuestsAtOnce {
		p.plan.Begin = append(p.plan.Begin, GuestMove{vm.ID, to, why})
	}
	p.moving++
	Take(p.Hosts, to, vm)
}

// waits records a machine that is stuck for a reason that will pass.
func (p *rebalancer) waits(vm model.VM, why string) {
	p.plan.Stuck[vm.ID] = why
	p.plan.Waiting = append(p.plan.Waiting, vm.ID)
}

// leave moves machines off nodes in maintenance.
func (p *rebalancer) leave() {
	for _, vm := range p.VMs {
		h := p.settled(vm)
		if h == nil {
			p.unsettled(vm)
		}
		if h == nil || !h.Maintenance {
			continue
		}
		to, err := ChooseNode(vm, slices.DeleteFunc(slices.Clone(p.Hosts), func(h Host) bool {
			return slices.Contains(p.Failed[vm.ID], h.Node)
		}))
		if err != nil {
			to, err = ChooseNode(vm, p.Hosts)
		}
		if err != nil {
			p.plan.Stuck[vm.ID] = err.Error()
			continue
		}
		p.begin(vm, to, model.MoveDrain)
	}
}

// unsettled records why a machine on a node in maintenance cannot be moved now. A machine that is migrating
// needs no reason.
func (p *rebalancer) unsettled(vm model.VM) {
	h := find(p.Hosts, vm.Node)
	switch {
	case h == nil || !h.Maintenance || !vm.Runs() || vm.Migration != nil:
	case !h.Up:
		p.waits(vm, h.Name+" does not answer, or its libvirt does not")
	case vm.Split.Rests():
		p.waits(vm, "it ran in two clusters, and is paused until a user chooses which data to keep; to switch it off, use: drystone vm stop")
	case vm.Power == model.PowerOff:
		p.waits(vm, "it is being switched off")
	default:
		p.waits(vm, fmt.Sprintf("it is %s, and is moved when it runs", vm.Status.State))
	}
}

// comeBack moves machines back to the nodes that drains moved them from.
func (p *rebalancer) comeBack() {
	for _, vm := range p.VMs {
		h, home := p.settled(vm), find(p.Hosts, vm.Home)
		if vm.Home == 0 || vm.Home == vm.Node || h == nil || h.Maintenance || home == nil || home.Maintenance {
			continue
		}
		err := MayRun(vm, *home)
		if err == nil && home.countMachinesToAvoid(vm) > h.countMachinesToAvoid(vm) {
			err = model.Errorf(model.Conflict, "%s has a machine from which it should be kept apart", home.Name)
		}
		if err != nil {
			p.plan.Stuck[vm.ID] = err.Error()
			continue
		}
		p.begin(vm, vm.Home, model.MoveReturn)
	}
}

// recent counts the machines moved for balance within the last hour.
func (p *rebalancer) recent() (n int) {
	for _, vm := range p.VMs {
		if vm.Moved.For == model.MoveBalance && p.Now.Sub(vm.Moved.At).Abs() < time.Hour {
			n++
		}
	}
	return n
}

// free returns the machines that may be moved for balance, the last in order of ByPriority first.
func (p *rebalancer) free() (out []model.VM) {
	for _, vm := range slices.Backward(p.VMs) {
		h := p.settled(vm)
		_, rests := p.Resting[vm.ID]
		if h == nil || h.Maintenance || vm.Home != 0 || rests || p.Now.Sub(vm.Moved.At).Abs() < BalanceRest {
			continue
		}
		out = append(out, vm)
	}
	return out
}

// even returns the next move for balance. Machines whose last move has failed come last, because they may never be able
// to move.
func (p *rebalancer) even() *GuestMove {
	all := p.free()
	fresh := slices.DeleteFunc(slices.Clone(all), func(vm model.VM) bool { _, failed := p.Failed[vm.ID]; return failed })
	if m := p.evenWith(fresh); m != nil || len(fresh) == len(all) {
		return m
	}
	return p.evenWith(all)
}

func (p *rebalancer) evenWith(vms []model.VM) *GuestMove {
	for _, vm := range vms {
		if to := p.apart(vm); to != 0 {
			return &GuestMove{vm.ID, to, model.MoveBalance}
		}
	}
	for _, vm := range slices.Backward(vms) {
		if to := p.preferred(vm); to != 0 {
			return &GuestMove{vm.ID, to, model.MoveBalance}
		}
	}
	return p.level(vms)
}

// apart returns a node where a machine is beside fewer machines to keep apart from, or zero.
func (p *rebalancer) apart(vm model.VM) model.NodeID {
	now := find(p.Hosts, vm.Node).countMachinesToAvoid(vm)
	if now == 0 {
		return 0
	}
	to, err := ChooseNode(vm, p.others(vm))
	if err != nil || find(p.Hosts, to).countMachinesToAvoid(vm) >= now {
		return 0
	}
	return to
}

// others returns the hosts that a machine is not on.
func (p *rebalancer) others(vm model.VM) []Host {
	return slices.DeleteFunc(slices.Clone(p.Hosts), func(h Host) bool { return h.Node == vm.Node })
}

// preferred returns a machine's preferred node if the machine can move there, or zero. If the machine may
// not run on its present node, its backup node counts too.
func (p *rebalancer) preferred(vm model.VM) model.NodeID {
	a := vm.Affinity
	now := find(p.Hosts, vm.Node)
	for _, node := range []model.NodeID{a.Prefer, a.Backup} {
		to := find(p.Hosts, node)
		wished := node == a.Prefer || !a.Allows(now.Node)
		if node == 0 || node == now.Node || to == nil || !wished {
			continue
		}
		if MayRun(vm, *to) == nil && to.countMachinesToAvoid(vm) <= now.countMachinesToAvoid(vm) {
			return node
		}
	}
	return 0
}

// A share is the used part of a host's memory and processors.
type share struct{ memory, cpus float64 }

func (p *rebalancer) share(h Host) share {
	s := share{memory: float64(h.Memory-h.Free) / float64(h.Memory)}
	if h.CPUs > 0 {
		s.cpus = h.Busy / float64(h.CPUs)
	}
	return s
}

// level finds the move that makes the nodes' shares most even. The source must be above the target by more
// than BalanceGap, and the move must gain more than balanceGain.
func (p *rebalancer) level(vms []model.VM) *GuestMove {
	var hosts []Host
	known := true
	for _, h := range p.Hosts {
		if h.Up && !h.Maintenance && h.Memory > 0 {
			hosts = append(hosts, h)
			known = known && h.Known
		}
	}
	var best *GuestMove
	gain := balanceGain
	for _, from := range hosts {
		for _, to := range hosts {
			a, b := p.share(from), p.share(to)
			if !known {
				a.cpus, b.cpus = 0, 0
			}
			if max(a.memory-b.memory, a.cpus-b.cpus) <= BalanceGap {
				continue
			}
			for _, vm := range vms {
				if vm.Node != from.Node || !p.fits(vm, from, to) {
					continue
				}
				c, d := a, b
				_, memory := vm.Takes()
				c.memory -= float64(memory) / float64(from.Memory)
				d.memory += float64(memory) / float64(to.Memory)
				if known && from.CPUs > 0 && to.CPUs > 0 {
					c.cpus -= p.Load[vm.ID] / float64(from.CPUs)
					d.cpus += p.Load[vm.ID] / float64(to.CPUs)
				}
				if g := a.cost() + b.cost() - c.cost() - d.cost(); g > gain {
					best, gain = &GuestMove{vm.ID, to.Node, model.MoveBalance}, g
				}
			}
		}
	}
	return best
}

func (s share) cost() float64 { return s.memory*s.memory + s.cpus*s.cpus }

// fits reports whether a machine may move to make the nodes' shares more even. The move must not go against
// the machine's preferences.
func (p *rebalancer) fits(vm model.VM, from, to Host) bool {
	return MayRun(vm, to) == nil && to.countMachinesToAvoid(vm) <= from.countMachinesToAvoid(vm) &&
		vm.Affinity.Rank(to.Node) <= vm.Affinity.Rank(from.Node)
}
