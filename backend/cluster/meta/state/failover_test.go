package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

const (
	southID, northID model.ClusterID = 7, 8

	shop model.GroupID = 40
)

// A site is a cluster with its machines' data. The data of a machine is the number of its last write, which
// stands for all writes before it.
type site struct {
	*record

	id    model.ClusterID
	data  map[model.VMID]int
	then  map[model.SnapshotID]int
	heard *model.Failover // the other half at the last request; nil: there is none
}

// A pair is two clusters. One runs two machines, and the other has their copies.
type pair struct {
	t     *testing.T
	r     *rand.Rand
	sites [2]*site // south and north
	wrote int
	truth map[model.VMID]int // the last write that each machine must have
	ids   uint64
	why   error // why the last turn was refused

	switched int // how often machines were switched to other snapshots
}

func newPair(t *testing.T, seed uint64) *pair {
	t.Helper()
	p := &pair{t: t, r: rand.New(rand.NewPCG(seed, 7)), truth: map[model.VMID]int{}, ids: 1000}
	for i, id := range []model.ClusterID{southID, northID} {
		first := clusterCreate()
		first.ID = id
		if seed%2 == 0 { // the others have nodes of an older release
			first.Node.Level = model.Level
		}
		p.sites[i] = &site{record: smallOf(t, first), id: id, data: map[model.VMID]int{}, then: map[model.SnapshotID]int{}}
		p.sites[i].ok(command.ScheduleSet{Schedules: []model.Schedule{hourly(5, "hourly")}})
	}
	south, north := p.sites[0], p.sites[1]
	south.ok(peer(northID, "north"))
	north.ok(peer(southID, "south"))
	g := command.GroupSet{Group: model.Group{ID: shop, Name: "shop"}}
	for id := model.VMID(1); id <= 2; id++ {
		south.ok(volume(model.VolumeID(id), fmt.Sprint("disk", id)))
		south.ok(machine(id, fmt.Sprint("vm", id), model.VolumeID(id)))
		south.ok(command.ProtectionSet{VM: id, Schedule: 5, Peer: northID})
		g.Group.Machines = append(g.Group.Machines, model.GroupMachine{VM: id, Stage: int(id)})
		p.cut(south, id, fmt.Sprint("first", id))
		p.send(south, north, id)
	}
	south.ok(command.NetworkCreate{Network: model.Network{ID: 60, Name: "lan", Type: model.NetworkUser}})
	g.Group.Networks = []model.NetworkPair{{Owner: "lan", Peer: "office"}}
	south.ok(g)
	p.meet()
	return p
}

func (p *pair) other(s *site) *site {
	if s == p.sites[0] {
		return p.sites[1]
	}
	return p.sites[0]
}

// meet exchanges the groups that each cluster owns.
func (p *pair) meet() {
	for _, s := range p.sites {
		learn := command.GroupLearn{Peer: p.other(s).id, Groups: []model.Group{}}
		for _, g := range p.other(s).store.View().Groups() {
			if g.Owner == learn.Peer {
				learn.Groups = append(learn.Groups, g)
			}
		}
		s.ok(learn)
	}
}

func (p *pair) cut(s *site, id model.VMID, name string) {
	vm, err := s.store.View().VM(id)
	if err != nil {
		return
	}
	v := s.volume(vm.Disks[0].Volume)
	p.ids++
	out := s.do(command.SnapshotCreate{Name: name, Cuts: []command.SnapshotCut{{
		ID: model.SnapshotID(p.ids), Volume: v.ID, Holder: v.Holder, Generation: v.Generation, Revision: v.Revision,
	}}})
	if out.Err == nil {
		s.then[model.SnapshotID(p.ids)] = s.data[id]
	}
}

// send copies the newest snapshot of a machine, or a part of it, to the other cluster.
func (p *pair) send(from, to *site, id model.VMID) {
	view := from.store.View()
	vm, err := view.VM(id)
	protection, unprotected := view.Protection(id)
	if err != nil || unprotected != nil || protection.Peer != to.id {
		return
	}
	m, found := view.NewestMoment(vm)
	if !found {
		return
	}
	if _, err := to.store.View().Snapshot(m.Snapshots[0].ID); err != nil && !p.receive(from, to, vm, m) {
		return
	}
	if p.r.IntN(4) > 0 { // otherwise the answer is lost, and the snapshot is sent again
		from.do(command.ProtectionNote{VM: id, Peer: to.id, Sent: m.Snapshots[0].Moment()})
	}
}

func (p *pair) receive(from, to *site, vm model.VM, m model.Moment) bool {
	of := vm.Disks[0].Volume
	r, err := to.store.View().Replica(vm.ID)
	if err != nil {
		p.ids++
		if to.do(volume(model.VolumeID(p.ids), fmt.Sprint("copy", p.ids))).Err != nil ||
			to.do(command.ReplicaSet{VM: vm.ID, Peer: from.id, Name: vm.Name, Volumes: []model.ReplicaVolume{{Of: of, Volume: model.VolumeID(p.ids)}}}).Err != nil {
			return false
		}
	} else if r.Copy(of) == 0 {
		if to.do(command.ReplicaSet{VM: vm.ID, Peer: from.id, Name: vm.Name, Volumes: []model.ReplicaVolume{{Of: of, Volume: r.Volumes[0].Volume}}}).Err != nil {
			return false
		}
	}
	r, _ = to.store.View().Replica(vm.ID)
	v := to.volume(r.Copy(of))
	if to.do(command.VolumeAcquire{Volume: v.ID, Node: 1, Purpose: model.ForReplica, Generation: v.Generation, Revision: v.Revision}).Err != nil {
		return false
	}
	held := to.volume(v.ID).Generation
	defer func() { to.do(command.VolumeRelease{Volume: v.ID, Node: 1, Generation: held}) }()
	if to.data[vm.ID] = -1; p.r.IntN(4) == 0 {
		return false // the transfer breaks and leaves a mixture of old and new data
	}
	v = to.volume(v.ID)
	out := to.do(command.ReplicaPublish{
		VM: vm.ID, Name: m.Name, Taken: m.Created, Machine: vm, Rules: hourly(5, "hourly").Rules, Cuts: []command.ReplicaCut{{
			Size: v.Size, SnapshotCut: command.SnapshotCut{
				ID: m.Snapshots[0].ID, Volume: v.ID, Holder: 1, Generation: v.Generation, Revision: v.Revision,
			},
		}},
	})
	if out.Err != nil {
		return false
	}
	to.data[vm.ID] = from.then[m.Snapshots[0].ID]
	to.then[m.Snapshots[0].ID] = to.data[vm.ID]
	return true
}

// tend completes the reverts of a cluster.
func (p *pair) tend(s *site) {
	for _, vm := range s.store.View().VMs() {
		if v := s.volume(vm.Disks[0].Volume); v.Revert.Due() {
			s.data[vm.ID] = s.then[v.Revert.Snapshot]
			s.ok(command.VolumeTended{Volume: v.ID, Generation: v.Generation, Tended: model.Tended{Reverted: v.Revert.Began}})
		}
	}
}

func (p *pair) switchOn(s *site, id model.VMID) {
	s.do(command.VMPower{VM: id, Power: model.PowerOn, Node: 1})
}

func (p *pair) switchOff(s *site, id model.VMID) {
	s.do(command.VMPower{VM: id, Power: model.PowerOff})
	if vm, err := s.store.View().VM(id); err == nil && vm.Node != 0 {
		s.ok(command.VMReport{VM: id, Node: vm.Node, State: model.VMStopped})
	}
}

// write makes a running guest write.
func (p *pair) write(s *site, id model.VMID) {
	vm, err := s.store.View().VM(id)
	if err != nil || vm.Power != model.PowerOn {
		return
	}
	if s.data[id] != p.truth[id] {
		p.t.Fatalf("%s: machine %d goes on with write %d, and had %d", nameOf(s), id, s.data[id], p.truth[id])
	}
	p.wrote++
	s.data[id], p.truth[id] = p.wrote, p.wrote
}

func nameOf(s *site) string {
	if s.id == southID {
		return "south"
	}
	return "north"
}

// half returns a cluster's newest failover.
func (s *site) half() *model.Failover {
	all := s.store.View().Failovers()
	if len(all) == 0 {
		return nil
	}
	return &all[len(all)-1]
}

// ask fetches the other half of a cluster's failover.
func (p *pair) ask(s *site) {
	s.heard = nil
	if f := s.half(); f != nil {
		if other, err := p.other(s).store.View().Failover(f.ID); err == nil {
			s.heard = &other
		}
	}
}

// next returns the next state of a half, from its knowledge of the other half, like package failover; empty:
// it has to wait.
func next(f *model.Failover, other *model.Failover) model.FailoverState {
	heard := model.FailoverState("")
	if other != nil {
		heard = other.State
	}
	switch f.State { //nolint:exhaustive // the rest has ended
	case model.FailoverSending:
		return ifWaits(heard, model.FailoverStopping, model.FailoverCalledOff)
	case model.FailoverStopping:
		return ifWaits(heard, model.FailoverFinishing, model.FailoverResuming)
	case model.FailoverFinishing:
		return ifWaits(heard, model.FailoverGiven, model.FailoverResuming)
	case model.FailoverResuming:
		return model.FailoverCalledOff
	case model.FailoverGiven:
		switch heard { //nolint:exhaustive // the others decide nothing
		case model.FailoverProtecting, model.FailoverDone:
			return model.FailoverDone
		case model.FailoverUndone:
			return model.FailoverUndone
		}
	case model.FailoverWaiting:
		switch heard { //nolint:exhaustive // the others decide nothing
		case model.FailoverGiven:
			return model.FailoverTaking
		case model.FailoverResuming, model.FailoverCalledOff:
			return model.FailoverCalledOff
		}
	case model.FailoverTaking:
		return model.FailoverStarting
	case model.FailoverStarting:
		return model.FailoverTrial
	case model.FailoverSwitching:
		return model.FailoverStarting
	case model.FailoverProtecting:
		if heard == model.FailoverDone {
			return model.FailoverDone
		}
	case model.FailoverReturning:
		if heard == model.FailoverGiven {
			return model.FailoverUndone
		}
	}
	return ""
}

func ifWaits(heard, waits, otherwise model.FailoverState) model.FailoverState {
	if heard == model.FailoverWaiting {
		return waits
	}
	return otherwise
}

// act takes the next step of a cluster's half, by its last knowledge of the other half, which may be
// outdated.
func (p *pair) act(s *site) {
	f := s.half()
	if f == nil || f.State.Ended() || s.heard != nil && s.heard.ID != f.ID {
		return
	}
	if f.State == model.FailoverWaiting && s.heard == nil {
		begin := *f
		begin.Key = ""
		p.other(s).do(command.FailoverBegin{Failover: begin})
		return
	}
	if f.State == model.FailoverFinishing {
		for _, m := range f.Machines {
			if vm := s.vm(m.VM); len(s.store.View().SnapshotsOf(vm.Disks[0].Volume)) > 0 {
				p.cut(s, m.VM, f.HandoverName()) // refused if it exists
			}
		}
	}
	if to := next(f, s.heard); to != "" {
		p.turn(s, f, to)
	}
}

func (p *pair) turn(s *site, f *model.Failover, to model.FailoverState) {
	c := command.FailoverTurn{Failover: f.ID, From: f.State, To: to}
	switch {
	case to == model.FailoverSwitching:
		c.Machines = p.others(s, f)
	case f.State == model.FailoverSwitching:
		p.switches(s, f)
		return
	case to == model.FailoverStarting:
		c.Machines = slices.Clone(f.Machines)
		for i := range c.Machines {
			c.Machines[i].Schedule = 5
		}
	case s.heard != nil:
		c.Machines = s.heard.Machines
	}
	out := s.do(c)
	p.why = out.Err
	if out.Err == nil && to == model.FailoverUndone && f.To == s.id {
		for _, m := range f.Machines { // the user wants to keep the source's data
			p.truth[m.VM] = p.other(s).data[m.VM]
			if r, err := s.store.View().Replica(m.VM); !f.Reached(model.FailoverTrial).IsZero() && (err != nil || r.On != m.On) {
				p.t.Errorf("the machine %s was on: %v; its copy says %v, %v", m.Name, m.On, r.On, err)
			}
		}
	}
}

// others chooses other snapshots for some machines.
func (p *pair) others(s *site, f *model.Failover) []model.FailoverMachine {
	list := slices.Clone(f.Machines)
	for i := range list {
		vm, err := s.store.View().VM(list[i].VM)
		if points := s.store.View().Points(vm); err == nil && len(points) > 0 && p.r.IntN(2) == 0 {
			list[i].Next = points[p.r.IntN(len(points))].ID()
		}
	}
	return list
}

// switches switches machines to other snapshots. Their old data is kept. Nothing is written between that and
// the turn.
func (p *pair) switches(s *site, f *model.Failover) {
	c := command.FailoverTurn{Failover: f.ID, From: f.State, To: model.FailoverStarting, Machines: slices.Clone(f.Machines)}
	if bare := s.do(c); bare.Err == nil {
		p.t.Fatalf("%s: machines go on from other snapshots, and nothing is kept", nameOf(s))
	}
	kept := map[model.VMID]int{}
	for i := range c.Machines {
		m := &c.Machines[i]
		if vm, err := s.store.View().VM(m.VM); err != nil || m.Next == 0 || !isOff(vm) {
			continue
		}
		p.ids += 2
		name := fmt.Sprint("aside", p.ids)
		s.ok(volume(model.VolumeID(p.ids), name))
		s.ok(machine(model.VMID(p.ids+1), name, model.VolumeID(p.ids)))
		m.Aside, kept[m.VM] = append(slices.Clone(m.Aside), name), s.data[m.VM]
	}
	for range p.r.IntN(3) {
		p.switchOn(s, f.Machines[0].VM)
		p.write(s, f.Machines[0].VM)
	}
	if p.why = s.do(c).Err; p.why != nil {
		return
	}
	for _, m := range f.Machines {
		if m.Next == 0 {
			continue
		}
		if has, is := kept[m.VM]; !is || has != s.data[m.VM] {
			p.t.Fatalf("%s: machine %d had write %d, and %d is kept", nameOf(s), m.VM, s.data[m.VM], has)
		}
		p.truth[m.VM] = s.then[m.Next]
	}
	p.switched++
}

// operate makes a random request of a user.
func (p *pair) operate(s *site) {
	f := s.half()
	if f == nil || f.State.Ended() {
		p.ids++
		s.do(command.FailoverBegin{Failover: model.Failover{ID: model.FailoverID(p.ids), Kind: model.FailoverPlanned, Group: shop, Name: "shop", From: p.other(s).id, To: s.id}})
		return
	}
	var to model.FailoverState
	switch f.State { //nolint:exhaustive // nothing is decided in the others
	case model.FailoverSending:
		to = model.FailoverCalledOff
	case model.FailoverStopping, model.FailoverFinishing:
		to = model.FailoverResuming
	case model.FailoverStarting, model.FailoverTrial:
		to = []model.FailoverState{model.FailoverProtecting, model.FailoverReturning, model.FailoverSwitching}[p.r.IntN(3)]
	default:
		return
	}
	p.turn(s, f, to)
}

// check checks that no machine is on in both clusters.
func (p *pair) check(last string) {
	for id := model.VMID(1); id <= 2; id++ {
		on := 0
		for _, s := range p.sites {
			if vm, err := s.store.View().VM(id); err == nil && (vm.Power == model.PowerOn || vm.Runs()) {
				on++
			}
		}
		if on == 2 {
			p.t.Fatalf("machine %d is on in both clusters after: %s", id, last)
		}
	}
}

// step does one random thing.
func (p *pair) step() string {
	s, id := p.sites[p.r.IntN(2)], model.VMID(1+p.r.IntN(2))
	for _, one := range p.sites { // time passes, on clocks that differ
		one.at = one.at.Add(time.Duration(p.r.IntN(5)) * time.Second)
	}
	switch n := p.r.IntN(100); {
	case n < 8:
		p.switchOn(s, id)
		return "switch on"
	case n < 18:
		p.switchOff(s, id)
		return "switch off"
	case n < 30:
		p.write(s, id)
		return "write"
	case n < 34:
		p.cut(s, id, fmt.Sprint("s", p.ids))
		return "cut"
	case n < 50:
		p.send(s, p.other(s), id)
		return "send"
	case n < 56:
		p.tend(s)
		return "revert"
	case n < 59:
		p.operate(s)
		return "operate"
	case n < 62:
		p.meet()
		return "meet"
	case n < 80:
		p.ask(s)
		return "ask"
	}
	p.act(s)
	return "act"
}

// settle lets both clusters continue until no failover is under way and the group is protected.
func (p *pair) settle() {
	for range 60 {
		for _, s := range p.sites {
			p.tend(s)
			f := s.half()
			if f == nil || f.State.Ended() {
				continue
			}
			for _, m := range f.Machines {
				if f.State == model.FailoverStopping || f.State == model.FailoverReturning || f.State == model.FailoverSwitching {
					p.switchOff(s, m.VM)
				}
				p.send(s, p.other(s), m.VM)
			}
			if p.ask(s); f.State == model.FailoverTrial {
				p.turn(s, f, model.FailoverProtecting)
			}
			p.act(s)
			p.check("settle")
		}
	}
	for _, s := range p.sites {
		g, err := s.store.View().Group(shop)
		want := model.NetworkPair{Owner: "lan", Peer: "office"}
		if g.Owner != southID {
			want = model.NetworkPair{Owner: "office", Peer: "lan"}
		}
		if err != nil || len(g.Networks) != 1 || g.Networks[0] != want {
			p.t.Fatalf("%s: the group of %s has the networks %v, %v", nameOf(s), g.Owner, g.Networks, err)
		}
	}
	for id := model.VMID(1); id <= 2; id++ {
		owners, copies := 0, 0
		for _, s := range p.sites {
			if vm, err := s.store.View().VM(id); err == nil && vm.TakenBy == 0 {
				owners++
				p.switchOn(s, id)
				p.tend(s)
				p.write(s, id)
			} else if _, err := s.store.View().Replica(id); err == nil {
				copies++
			}
		}
		if owners != 1 || copies != 1 {
			p.t.Fatalf("machine %d runs at %d clusters and has %d copies, and %v; the halves are %+v and %+v", id, owners, copies, p.why, p.sites[0].half(), p.sites[1].half())
		}
	}
}

// Users, guests, transfers and leaders act in any order, also on outdated information. Still, no machine is
// on in both clusters. Each machine keeps all its writes, and has a copy in the end. These are the
// invariants of tests/model/failover, checked on the commands of two real records.
func TestFailoverKeepsItsPromises(t *testing.T) {
	ends, switched := map[model.FailoverState]int{}, 0
	for seed := range uint64(40) {
		p := newPair(t, seed)
		for range 400 {
			p.check(p.step())
		}
		p.settle()
		switched += p.switched
		for _, s := range p.sites {
			for _, f := range s.store.View().Failovers() {
				ends[f.State]++
			}
		}
		if t.Failed() {
			t.Fatalf("with the seed %d", seed)
		}
	}
	for _, end := range []model.FailoverState{model.FailoverDone, model.FailoverUndone, model.FailoverCalledOff} {
		if ends[end] == 0 {
			t.Errorf("no failover came to %s: %v", end, ends)
		}
	}
	if switched == 0 {
		t.Error("no machine went on from another snapshot")
	}
	t.Logf("failovers: %v, and %d times other snapshots", ends, switched)
}

// A group has machines of its own cluster that are copied to the same peer. A machine is in at most one
// group.
func TestGroups(t *testing.T) {
	r := small(t)
	r.ok(peer(60, "north"))
	r.ok(peer(61, "east"))
	r.ok(command.ScheduleSet{Schedules: []model.Schedule{hourly(5, "hourly")}})
	for id := model.VMID(1); id <= 4; id++ {
		r.ok(volume(model.VolumeID(id), fmt.Sprint("disk", id)))
		r.ok(machine(id, fmt.Sprint("vm", id), model.VolumeID(id)))
		if id < 4 {
			r.ok(command.ProtectionSet{VM: id, Schedule: 5, Peer: 60 + model.ClusterID(id/3)})
		}
	}
	set := func(id model.GroupID, name string, machines ...model.GroupMachine) command.GroupSet {
		return command.GroupSet{Group: model.Group{ID: id, Name: name, Machines: machines}}
	}
	g := r.ok(set(1, "shop", model.GroupMachine{VM: 1, Stage: 2}, model.GroupMachine{VM: 2, Stage: 1})).(model.Group) //nolint:errcheck,forcetypeassert // each command has one type of result
	if g.Machines[0].VM != 2 || g.Peer != 60 || g.Owner != 7 {
		t.Errorf("the group is %+v", g)
	}
	refuse(t, r, []refusal{
		{"no machine", set(2, "a"), model.Invalid},
		{"a machine twice", set(2, "a", model.GroupMachine{VM: 3, Stage: 1}, model.GroupMachine{VM: 3, Stage: 1}), model.Invalid},
		{"a machine of another group", set(2, "a", model.GroupMachine{VM: 1, Stage: 1}), model.Conflict},
		{"a machine without a copy", set(2, "a", model.GroupMachine{VM: 4, Stage: 1}), model.Conflict},
		{"copies at two clusters", set(1, "shop", model.GroupMachine{VM: 1, Stage: 1}, model.GroupMachine{VM: 3, Stage: 1}), model.Conflict},
		{"a machine that is not there", set(2, "a", model.GroupMachine{VM: 9, Stage: 1}), model.NotFound},
		{"a name twice", set(2, "Shop", model.GroupMachine{VM: 3, Stage: 1}), model.Conflict},
		{"a stage too high", set(2, "a", model.GroupMachine{VM: 3, Stage: 100}), model.Invalid},
		{"a peer's word on a group of ours", command.GroupLearn{Peer: 61, Groups: []model.Group{
			{ID: 1, Name: "shop", Owner: 61, Peer: 7, Term: 9, Machines: g.Machines},
		}}, model.Denied},
	})
	r.ok(command.VMDelete{VM: 2})
	r.ok(command.VMDelete{VM: 1})
	if left := r.store.View().Groups(); len(left) != 0 {
		t.Errorf("a group without machines is left: %+v", left)
	}
}

// While machines start, operators can hold the next stage, and can let the others start without one machine.
// Updates by the leader at the same time do not undo that.
func TestStartIsSteered(t *testing.T) {
	p := newPair(t, 1)
	north := p.sites[1]
	north.ok(command.FailoverBegin{Failover: model.Failover{
		ID: 900, Kind: model.FailoverUnplanned, Group: shop, Name: "shop", From: southID, To: northID, Accepted: "fire",
	}})
	p.turn(north, north.half(), model.FailoverStarting)
	turn := command.FailoverTurn{Failover: 900, From: model.FailoverStarting, To: model.FailoverStarting}
	hold, skip, wait, note := turn, turn, turn, turn
	hold.Hold, skip.Skip, wait.Wait, note.Machines = new(bool), 2, 2, north.half().Machines
	*hold.Hold = true
	north.ok(hold)
	north.ok(skip)
	north.ok(note)
	if f := north.half(); !f.Held || f.Machines[0].Skipped || !f.Machines[1].Skipped {
		t.Errorf("the failover is %+v", f)
	}
	*hold.Hold = false
	north.ok(hold)
	north.ok(wait)
	if f := north.half(); f.Held || f.Machines[1].Skipped {
		t.Errorf("the failover is %+v", f)
	}
	skip.Skip = 77
	north.refused(model.NotFound, skip)
	north.ok(command.FailoverTurn{Failover: 900, From: model.FailoverStarting, To: model.FailoverTrial})
	hold.From, hold.To = model.FailoverTrial, model.FailoverTrial
	north.refused(model.Conflict, hold)
}

// To start machines from older snapshots, the pool needs room for the newer data. If there is none, an operator can call
// off the switch, or an unplanned failover whose copies are not machines yet.
func TestFailoverWithoutRoomHasAWayBack(t *testing.T) {
	p := newPair(t, 2)
	north := p.sites[1]
	for range 20 { // a transfer may fail
		p.send(p.sites[0], north, 1)
		p.send(p.sites[0], north, 2)
	}
	begin := command.FailoverBegin{Failover: model.Failover{
		ID: 900, Kind: model.FailoverUnplanned, Group: shop, Name: "shop", From: southID, To: northID, Accepted: "fire",
	}}
	north.ok(begin)
	north.ok(command.FailoverTurn{Failover: 900, From: model.FailoverTaking, To: model.FailoverCalledOff})
	begin.Failover.ID = 901
	north.ok(begin)
	p.turn(north, north.half(), model.FailoverStarting)
	p.tend(north)
	other := command.FailoverTurn{Failover: 901, From: model.FailoverStarting, To: model.FailoverSwitching, Machines: slices.Clone(north.half().Machines)}
	other.Machines[0].Next = north.store.View().Points(north.vm(1))[0].ID()
	north.ok(other)
	on := command.VMPower{VM: 1, Power: model.PowerOn, Node: 1}
	north.refused(model.Conflict, on)
	late := command.FailoverTurn{Failover: 901, From: model.FailoverSwitching, To: model.FailoverStarting, Step: len(north.half().Steps)}
	north.ok(command.FailoverTurn{Failover: 901, From: model.FailoverSwitching, To: model.FailoverStarting})
	north.ok(on)
	if f := north.half(); f.Machines[0].Next != 0 || f.Machines[0].Point != 0 {
		t.Errorf("the machine still changes to another snapshot: %+v", f.Machines[0])
	}
	north.ok(other)
	north.refused(model.Conflict, late) // its work was done for the first choice
}
