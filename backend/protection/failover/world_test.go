package failover

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// A version is the content of a disk after a write. It has all writes before it.
type version struct{ before *version }

// A site is a cluster of the random test, with the data of its disks.
type site struct {
	*place

	name  string
	disks map[model.VolumeID]*version
	snaps map[model.SnapshotID]*version
	aside map[string]*version      // by the names of machines that keep data
	ends  map[model.VMID]time.Time // when guests will have shut down
	idle  map[model.VMID]bool      // a user has switched them off since the last failover to here
	lost  bool                     // for good
}

// A world is two clusters in virtual time. Their guests write, their links and pools fail, and users enter commands.
type world struct {
	t     *testing.T
	r     *rand.Rand
	sites [2]*site
	data  chan struct{} // guards the content of disks; a mutex would stop the virtual time

	linked bool
	slow   bool // no copies are sent; scheduled ones come late
	all    []*version
	gone   map[*version]bool        // with a lost cluster, or deleted by a user
	erased map[model.VMID]bool      // deleted by a user at its cluster, and not recovered yet
	stuck  map[string]time.Time     // since when a user sees the same problem
	began  time.Time                // of the run
	risked map[model.VMID]bool      // a user has accepted that both clusters may run the machine
	twice  map[model.VMID]time.Time // since when two clusters that meet own a machine
	log    []string                 // of all events; a failed test prints it
	said   map[string]bool
}

var both = []model.VMID{1, 2}

func newWorld(t *testing.T, seed uint64) *world {
	t.Helper()
	w := &world{
		t: t, r: rand.New(rand.NewPCG(seed, 3)), data: make(chan struct{}, 1), linked: true, began: time.Now(),
		gone: map[*version]bool{}, erased: map[model.VMID]bool{}, stuck: map[string]time.Time{}, risked: map[model.VMID]bool{},
		twice: map[model.VMID]time.Time{}, said: map[string]bool{},
	}
	south, north := twoClusters(t)
	for i, p := range []*place{south, north} {
		s := &site{
			place: p, name: []string{"south", "north"}[i],
			disks: map[model.VolumeID]*version{}, snaps: map[model.SnapshotID]*version{}, aside: map[string]*version{}, ends: map[model.VMID]time.Time{}, idle: map[model.VMID]bool{},
		}
		w.sites[i] = s
		p.shut = func(id model.VMID) {
			defer w.lock()()
			if s.ends[id].IsZero() {
				s.ends[id] = time.Now().Add(time.Duration(w.r.IntN(30)) * time.Second)
			}
		}
		p.cut = func(id model.VMID, name string, due *command.Due) error { return w.cut(s, id, name, due) }
		p.kept = func(name string, of model.VolumeID, then model.SnapshotID) {
			defer w.lock()()
			if s.aside[name] = s.disks[of]; then != 0 {
				s.aside[name] = s.snaps[then]
			}
		}
		p.taken = func(vm model.VM) bool {
			by, there, is := TakenOver(t.Context(), p.Dial, p.rec.Local(), vm)
			return is && p.do(command.VMTaken{VM: vm.ID, By: by, Term: there.Term}) == nil
		}
	}
	shop := model.Group{ID: 9, Name: "shop"}
	for _, id := range both {
		name := []string{"", "web", "mail"}[id]
		south.disk(model.VolumeID(id), name)
		south.must(command.VMCreate{ID: id, Name: name, CPUs: 1, Memory: 256 << 20, Disks: []model.VMDisk{{Volume: model.VolumeID(id)}}})
		south.must(command.ProtectionSet{VM: id, Schedule: 3, Peer: north.id})
		south.must(command.VMPower{VM: id, Power: model.PowerOn, Node: 1})
		south.must(command.VMReport{VM: id, Node: 1, State: model.VMRunning})
		shop.Machines = append(shop.Machines, model.GroupMachine{VM: id, Stage: int(id), Delay: int64(w.r.IntN(3) * 15)})
	}
	if w.r.IntN(2) == 0 {
		south.must(command.GroupSet{Group: shop})
	}
	w.run(5 * time.Second)
	for _, id := range both {
		if err := w.cut(w.sites[0], id, "first", nil); err != nil {
			t.Fatal(err)
		}
	}
	w.run(5 * time.Second)
	return w
}

func (w *world) lock() (unlock func()) {
	w.data <- struct{}{}
	return func() { <-w.data }
}

func (w *world) say(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !w.said[text] { // the log has a repeated command once
		w.log = append(w.log, fmt.Sprintf("%7.1fs %s", time.Since(w.began).Seconds(), text))
		w.said[text] = true
	}
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	var text strings.Builder
	for _, l := range w.log {
		fmt.Fprintln(&text, l)
	}
	for _, s := range w.sites {
		for _, vm := range s.rec.Local().VMs() {
			fmt.Fprintf(&text, "%s: %s term %d taken by %s, %s and %s, split %q, ran at %s\n", s.name, vm.Name, vm.Term, w.nameOf(vm.TakenBy), vm.Power, vm.Status.State, vm.Split, w.nameOf(vm.RanAt))
		}
		for _, r := range s.rec.Local().Replicas() {
			fmt.Fprintf(&text, "%s: copy of %s\n", s.name, r.Name)
		}
		for _, f := range s.rec.Local().Failovers() {
			if f.State.Ended() {
				continue
			}
			fmt.Fprintf(&text, "%s: %s failover %s of %s is %s: %s\n", s.name, f.Kind, f.ID, f.Name, f.State, f.Problem)
			for _, m := range f.Machines {
				fmt.Fprintf(&text, "    %s: on %v, %s\n", m.Name, m.On, m.Problem)
			}
		}
	}
	w.t.Fatalf("%s after:\n%s", fmt.Sprintf(format, args...), text.String())
}

func (w *world) nameOf(id model.ClusterID) string {
	for _, s := range w.sites {
		if s.id == id {
			return s.name
		}
	}
	return "nobody"
}

func (w *world) other(s *site) *site {
	if s == w.sites[0] {
		return w.sites[1]
	}
	return w.sites[0]
}

// cut makes a snapshot, which is sent later.
func (w *world) cut(s *site, id model.VMID, name string, due *command.Due) error {
	defer w.lock()()
	vm, err := s.rec.Local().VM(id)
	if err != nil {
		return err
	}
	v, _ := s.rec.Local().Volume(vm.Disks[0].Volume)
	snap := model.NewID[model.SnapshotID]()
	err = s.do(command.SnapshotCreate{Name: name, Due: due, Cuts: []command.SnapshotCut{{ID: snap, Volume: v.ID, Holder: v.Holder, Generation: v.Generation, Revision: v.Revision}}})
	if err == nil {
		s.snaps[snap] = s.disks[v.ID]
	}
	return err
}

// run lets time pass.
func (w *world) run(long time.Duration) {
	for end := time.Now().Add(long); time.Now().Before(end); {
		time.Sleep(250 * time.Millisecond)
		for _, s := range w.sites {
			if !s.lost {
				w.guests(s)
			}
		}
		if w.linked && time.Now().UnixMilli()%3000 < 250 {
			w.meet(w.sites[0])
			w.meet(w.sites[1])
		}
		if w.linked && !w.slow {
			w.send(w.sites[0], w.sites[1])
			w.send(w.sites[1], w.sites[0])
		}
		w.check()
	}
}

// guests does the work of a cluster's nodes.
func (w *world) guests(s *site) {
	for _, vm := range s.rec.Local().VMs() {
		if len(vm.Disks) == 0 {
			continue // it only keeps data
		}
		v, _ := s.rec.Local().Volume(vm.Disks[0].Volume)
		running := vm.Status.State == model.VMRunning
		report := command.VMReport{VM: vm.ID, Node: vm.Node, State: model.VMStopped}
		unlock := w.lock()
		end := s.ends[vm.ID]
		shut := !end.IsZero() && time.Now().After(end)
		if shut {
			delete(s.ends, vm.ID)
		}
		unlock()
		switch {
		case shut:
			s.off(vm.ID)
		case v.Revert.Due():
			unlock := w.lock()
			if s.do(command.VolumeTended{Volume: v.ID, Generation: v.Generation, Tended: model.Tended{Reverted: v.Revert.Began}}) == nil {
				s.disks[v.ID] = s.snaps[v.Revert.Snapshot]
			}
			unlock()
		case vm.Power == model.PowerOff && vm.Split.Rests() && running:
			report.State, report.Reason = model.VMRunning, model.SplitReason
			if vm.Status.Reason != report.Reason || vm.Split == model.SplitHeard {
				_ = s.do(report)
			}
		case vm.Power == model.PowerOff && vm.Node != 0 && vm.Status.State != model.VMStopped, vm.Power == model.PowerOn && vm.Split == model.SplitOver:
			_ = s.do(report)
		case vm.Power == model.PowerOn && !running:
			_ = s.Start(w.t.Context(), vm)
		case running && w.r.IntN(8) == 0:
			unlock := w.lock()
			if now, err := s.rec.Local().VM(vm.ID); err == nil && now.Power == model.PowerOn && now.Status.State == model.VMRunning {
				next := &version{before: s.disks[v.ID]}
				s.disks[v.ID] = next
				w.all = append(w.all, next)
			}
			unlock()
		}
	}
}

// meet is pairing.Met: a cluster hears from the other one.
func (w *world) meet(s *site) {
	p := w.other(s)
	view := s.rec.Local()
	for _, there := range p.rec.Local().VMs() {
		vm, err := view.VM(there.ID)
		if err != nil {
			continue
		}
		if there.TakenBy == 0 && there.Term > 0 && vm.TakenBy == 0 && view.GivesWay(vm, p.id, there.Term) {
			_ = s.do(command.VMTaken{VM: vm.ID, By: p.id, Term: there.Term, Ran: true})
		}
	}
	for _, vm := range view.VMs() {
		there, err := p.rec.Local().VM(vm.ID)
		ran := err == nil && there.TakenBy == s.id && there.Split.Undecided()
		if ran != (vm.RanAt == p.id) && (!ran || vm.TakenBy == 0) {
			_ = s.do(command.VMRanAt{VM: vm.ID, Peer: p.id, Settled: !ran})
		}
	}
	learn := command.GroupLearn{Peer: p.id, Groups: []model.Group{}}
	for _, g := range p.rec.Local().Groups() {
		if g.Owner == p.id && g.Peer == s.id {
			learn.Groups = append(learn.Groups, g)
		}
	}
	_ = s.do(learn)
}

// send copies the newest snapshots to the other cluster, if its pool has room.
func (w *world) send(from, to *site) {
	for _, vm := range from.rec.Local().VMs() {
		p, err := from.rec.Local().Protection(vm.ID)
		newest, found := from.rec.Local().NewestMoment(vm)
		if err != nil || !found || vm.TakenBy != 0 || p.Peer != to.id || p.Sent == newest.Snapshots[0].Moment() {
			continue
		}
		if _, err := to.rec.Local().Snapshot(newest.ID()); err != nil {
			if to.full.Load() || w.receive(from, to, vm, newest) != nil {
				continue
			}
		}
		_ = from.do(command.ProtectionNote{VM: vm.ID, Peer: to.id, Sent: newest.ID()})
	}
}

func (w *world) receive(from, to *site, vm model.VM, m model.Moment) error {
	of := vm.Disks[0].Volume
	r, err := to.rec.Local().Replica(vm.ID)
	if err != nil || r.Copy(of) == 0 {
		here := model.NewID[model.VolumeID]()
		if err == nil && len(r.Volumes) > 0 {
			here = r.Volumes[0].Volume // the machine was at the other cluster before (replica.sharing)
		} else if _, known := to.rec.Local().VM(vm.ID); known != nil {
			to.disk(here, "copy-"+here.String())
		}
		if err := to.do(command.ReplicaSet{VM: vm.ID, Peer: from.id, Name: vm.Name, Volumes: []model.ReplicaVolume{{Of: of, Volume: here}}}); err != nil {
			return err
		}
		r, _ = to.rec.Local().Replica(vm.ID)
	}
	v, _ := to.rec.Local().Volume(r.Copy(of))
	if err := to.do(command.VolumeAcquire{Volume: v.ID, Node: 1, Purpose: model.ForReplica, Generation: v.Generation, Revision: v.Revision}); err != nil {
		return err
	}
	v, _ = to.rec.Local().Volume(v.ID)
	defer func() { _ = to.do(command.VolumeRelease{Volume: v.ID, Node: 1, Generation: v.Generation}) }()
	if from.rec.Local().IsOn(vm) { // replica.helloOf
		vm.Power = model.PowerOn
	}
	defer w.lock()()
	err = to.do(command.ReplicaPublish{
		VM: vm.ID, Name: m.Name, Taken: m.Created, Machine: vm, Rules: []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 2}}, Zone: "UTC",
		Cuts: []command.ReplicaCut{{Size: 1 << 30, SnapshotCut: command.SnapshotCut{ID: m.ID(), Volume: v.ID, Holder: 1, Generation: v.Generation, Revision: v.Revision}}},
	})
	if err == nil {
		to.disks[v.ID], to.snaps[m.ID()] = from.snaps[m.ID()], from.snaps[m.ID()]
	}
	return err
}

// owners returns the clusters that have a machine, and did not lose it to the other one.
func (w *world) owners(id model.VMID) (list []*site) {
	for _, s := range w.sites {
		if vm, err := s.rec.Local().VM(id); err == nil && vm.TakenBy == 0 && !s.lost {
			list = append(list, s)
		}
	}
	return list
}

func (s *site) runsNow(id model.VMID) bool {
	vm, err := s.rec.Local().VM(id)
	return err == nil && runs(vm)
}

// check checks the rules that hold at each moment. Both clusters run a machine only after a user has accepted this risk, and
// only as long as the clusters do not meet. A committed failover has started all machines that were on.
func (w *world) check() {
	for _, s := range w.sites {
		for _, f := range s.under() {
			for _, m := range f.Machines {
				vm, err := s.rec.Local().VM(m.VM)
				if f.State == model.FailoverProtecting && err == nil && vm.TakenBy == 0 && m.On && !m.Off && !s.idle[m.VM] && vm.Power == model.PowerOff {
					w.fail("the machine %s was on, and the failover has left it off,", m.Name)
				}
			}
		}
	}
	for _, id := range both {
		if len(w.owners(id)) < 2 || !w.linked {
			delete(w.twice, id)
		} else if w.twice[id].IsZero() {
			w.twice[id] = time.Now()
		}
		if !w.risked[id] && w.sites[0].runsNow(id) && w.sites[1].runsNow(id) {
			w.fail("both clusters run the machine %d, and nobody accepted that,", id)
		}
		if since := w.twice[id]; !since.IsZero() && time.Since(since) > 15*time.Second {
			w.fail("both clusters own the machine %d for %v, and meet,", id, time.Since(since))
		}
	}
}

// link changes whether the clusters reach each other. If it is mute, requests of south arrive, and their answers are lost.
func (w *world) link(up, mute bool) {
	if w.sites[0].lost || w.sites[1].lost {
		return
	}
	w.linked = up
	w.said = map[string]bool{}
	w.say("the link is up: %v, answers are lost: %v", up, mute)
	w.sites[0].deaf.Store(!up)
	w.sites[1].deaf.Store(!up && !mute)
	w.sites[1].mute.Store(mute)
}

// lose ends a cluster for good.
func (w *world) lose(s *site) {
	w.link(false, false)
	w.say("%s is lost for good", s.name)
	s.lost = true
	for _, v := range s.disks {
		w.forget(v)
	}
	for _, v := range s.aside {
		w.forget(v)
	}
}

// forget notes writes that a user knows to be lost.
func (w *world) forget(v *version) {
	for ; v != nil && !w.gone[v]; v = v.before {
		w.gone[v] = true
	}
}
