package failover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
)

// find returns a new failover to this cluster. ref names a group, or the copy of a peer's machine.
func (e *Executor) find(view *state.View, ref string, alone bool) (f model.Failover, err error) {
	self, _ := view.Cluster()
	f = model.Failover{Kind: model.FailoverPlanned, To: self.ID}
	if was, err := view.FindFailover(ref); err == nil && was.State == model.FailoverGiven {
		return f, givenAway(was)
	}
	if g, err := view.FindGroup(ref); err == nil {
		f.Group, f.Name, f.From = g.ID, g.Name, g.Owner
		for _, m := range g.Machines {
			f.Machines = append(f.Machines, model.FailoverMachine{GroupMachine: m})
		}
		if g.Owner == self.ID {
			return f, runsHere(view, g.Name, g.Peer)
		}
		return f, nil
	}
	r, err := view.FindReplica(ref)
	if vm, none := view.FindVM(ref); none == nil && vm.TakenBy == 0 && (err != nil || r.VM == vm.ID) { // not another one of the same name
		p, _ := view.Protection(vm.ID)
		return f, runsHere(view, vm.Name, p.Peer)
	}
	if err != nil {
		return f, model.Errorf(model.NotFound, "there is no group and no copy of a machine with the name %q", ref)
	}
	uncopied := func(m model.GroupMachine) bool { _, err := view.Replica(m.VM); return err != nil }
	for _, g := range view.Groups() {
		whole := !slices.ContainsFunc(g.Machines, uncopied) // otherwise the group cannot move, and its machines do alone
		if g.Has(r.VM) && g.Owner == r.Peer && whole && !alone {
			return f, model.Errorf(model.Conflict, "the machine %s can only move with its group; run: drystone dr planned %s", r.Name, g.Name)
		}
	}
	f.Name, f.From = r.Name, r.Peer
	f.Machines = []model.FailoverMachine{{GroupMachine: model.GroupMachine{VM: r.VM, Name: r.Name, Stage: 1}}}
	return f, nil
}

func runsHere(view *state.View, name string, peer model.ClusterID) error {
	p, err := view.Peer(peer)
	if err != nil {
		return model.Errorf(model.Conflict, "%s runs at this cluster, and is not copied to another one", name)
	}
	return model.Errorf(model.Conflict, "%s runs at this cluster already; to move it to the cluster %s, run the command there", name, p.Name)
}

const (
	checkSource = "source" // the source's part in the failover
	checkLoss   = "loss"   // how much data of a machine an unplanned failover loses
)

// Checks makes all checks for a failover of a group or a machine to this cluster.
func (e *Executor) Checks(ctx context.Context, ref string, kind model.FailoverKind) ([]model.Check, error) {
	view, err := e.Meta.View(ctx)
	if err != nil {
		return nil, err
	}
	f, err := e.find(view, ref, false)
	if err != nil {
		return nil, err
	}
	f.Kind = kind
	return e.checks(ctx, view, f), nil
}

func (e *Executor) checks(ctx context.Context, view *state.View, f model.Failover) (list []model.Check) {
	if !f.Testing() {
		list = append(e.checkOther(ctx, view, f), checkRehearsal(view, f, time.Now()))
		list = append(list, checkWitness(ctx, view, f)...)
	}
	var machines []model.VM
	for _, m := range f.Machines {
		r, err := view.Replica(m.VM)
		if err != nil {
			text := fmt.Sprintf("there is no copy of the machine %s here", m.Name)
			if f.Group != 0 {
				text += fmt.Sprintf("; for each other machine of the group, run: drystone dr %s MACHINE", f.Kind)
			}
			list = append(list, blocks("copy", m.Name, "%s", text))
			continue
		}
		list = append(list, checkCopy(view, r, m, f.Kind))
		names := checkNames(view, r)
		if f.Testing() && names.Verdict == model.CheckBlocks {
			names.Verdict = model.CheckWarns // a rehearsal uses other names, but a failover would be refused
		}
		list = append(list, names)
		vm, check := e.checkNetworks(view, f, r)
		list = append(list, check)
		if vm.Power = model.PowerOn; m.On || f.Testing() || f.Kind == model.FailoverUnplanned && r.On {
			machines = append(machines, vm)
		}
	}
	hosts := e.Hosts(ctx)
	room := []model.Check{checkMemory(machines, hosts), e.checkPool(ctx)}
	if c, known := checkCPU(view, f); known {
		room = append(room, c)
	}
	for _, vm := range machines {
		if lacks, is := checkHardware(vm, hosts); is {
			room = append(room, lacks)
		}
	}
	for i := range room {
		if f.Kind == model.FailoverUnplanned && room[i].Verdict == model.CheckBlocks {
			room[i].Verdict = model.CheckWarns // starting some of the machines is better than starting none
		}
	}
	return append(append(list, room...), checkOthers(view, f))
}

func blocks(code, value, format string, args ...any) model.Check {
	return model.Check{Code: code, Verdict: model.CheckBlocks, Value: value, Text: fmt.Sprintf(format, args...)}
}

func fine(code, value, format string, args ...any) model.Check {
	return model.Check{Code: code, Verdict: model.CheckOK, Value: value, Text: fmt.Sprintf(format, args...)}
}

func checkCopy(view *state.View, r model.Replica, m model.FailoverMachine, kind model.FailoverKind) model.Check {
	from, err := pointOf(view, r, m.Point)
	if err != nil {
		return blocks("copy", r.Name, "%s", sentence(err))
	}
	age := time.Since(from.Created).Round(time.Second)
	if kind == model.FailoverUnplanned {
		return model.Check{Code: checkLoss, Verdict: model.CheckWarns, Value: age.String(), Text: fmt.Sprintf(
			"the machine %s starts with its data from %s, %v ago: everything that it wrote later is missing", r.Name, from.Created.UTC().Format(moment), age)}
	}
	if kind == model.FailoverTest {
		return fine("copy", age.String(), "the clone of the machine %s starts with the machine's data from %s", r.Name, from.Created.UTC().Format(moment))
	}
	return fine("copy", age.String(), "the copy of the machine %s is complete; later changes are sent before the machine moves", r.Name)
}

// checkNames checks that no machine of this cluster has the name or an address of a machine that will
// arrive.
func checkNames(view *state.View, r model.Replica) model.Check {
	if vm, err := view.FindVM(r.Name); err == nil {
		return blocks("name", vm.Name, "this cluster has another machine named %s; rename that machine first", vm.Name)
	}
	for _, n := range r.Machine.NICs {
		if view.HasMAC(n.MAC) {
			return blocks("name", string(n.MAC), "a machine of this cluster has the same MAC address, %s, as a network card of %s", n.MAC, r.Name)
		}
	}
	return fine("name", r.Name, "no machine of this cluster has the name or a MAC address of the machine %s", r.Name)
}

// checkMemory checks that all guests can run here at the same time.
func checkMemory(machines []model.VM, hosts []placement.Host) model.Check {
	var total model.Bytes
	for _, vm := range machines {
		total += vm.Memory
	}
	need := fmt.Sprintf("%d MiB", total>>20)
	for _, r := range placement.Rescues(machines, hosts) {
		if r.Why != nil {
			return blocks("memory", need, "the machine %s would not start here: %s", r.VM.Name, sentence(r.Why))
		}
	}
	return fine("memory", need, "the nodes have room for all guests")
}

// checkHardware checks that at least one node has the hardware for a machine. It ignores memory and maintenance.
func checkHardware(vm model.VM, hosts []placement.Host) (c model.Check, lacks bool) {
	var why error
	for _, h := range hosts {
		if h.Maintenance, h.Free = false, model.MaxMemory; !h.Up {
			continue
		}
		if why = placement.MayRun(vm, h); why == nil {
			return c, false
		}
	}
	if why == nil {
		return c, false // no node answers; checkMemory reports this
	}
	return blocks("hardware", vm.Name, "no node can run the machine %s: %s", vm.Name, sentence(why)), true
}

// checkCPU compares the processors of guests in both clusters. A guest gets the processor model of the cluster
// where it starts.
func checkCPU(view *state.View, f model.Failover) (c model.Check, known bool) {
	nodes := view.Nodes()
	if !slices.ContainsFunc(nodes, func(n model.Node) bool { return len(n.CPUs) > 0 }) {
		return c, false
	}
	here, err := model.CommonCPU(nodes)
	if err != nil {
		return blocks("cpu", "", "%s", sentence(err)), true
	}
	from, _ := view.Peer(f.From)
	has, had := model.CPUVersion(here), model.CPUVersion(from.CPU)
	if has < had {
		return warns("cpu", here, "guests get the older processor %s here (x86-64-v%d), and have %s at %s (x86-64-v%d): systems and programs that need the newer one do not start",
			here, has, from.CPU, from.Name, had), true
	}
	if from.CPU != "" {
		return fine("cpu", here, "guests get the processor %s here, and have %s at %s", here, from.CPU, from.Name), true
	}
	return fine("cpu", here, "guests get the processor %s here", here), true
}

func (e *Executor) checkPool(ctx context.Context) model.Check {
	if err := e.Room(ctx); err != nil {
		return blocks("pool", "", "%s", sentence(err))
	}
	return fine("pool", "", "the pool has room for the data that will be sent")
}

func checkOthers(view *state.View, f model.Failover) model.Check {
	for _, m := range f.Machines {
		if other, is := view.FailoverOf(m.VM); is {
			return blocks("operation", other.ID.String(), "the machine %s is part of another failover; to see it, run: drystone dr show %s", m.Name, other.ID)
		}
	}
	for _, other := range view.Failovers() { // the other cluster may count a machine to it that was deleted here
		g, err := view.FindGroup(other.Group.String())
		inIt := func(m model.FailoverMachine) bool { return g.Has(m.VM) }
		if err == nil && !other.Testing() && !other.State.Ended() && slices.ContainsFunc(f.Machines, inIt) {
			return blocks("operation", other.ID.String(), "the group %s is in another failover; to see it, run: drystone dr show %s", g.Name, other.ID)
		}
	}
	return fine("operation", "", "no other failover of these machines is under way")
}
