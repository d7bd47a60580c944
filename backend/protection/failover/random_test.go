package failover

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

var (
	firstSeed = flag.Uint64("failover.first", 1, "the first seed of the random test")
	seedCount = flag.Uint64("failover.seeds", 12, "how many seeds the random test tries")
)

// under returns the failovers under way at a cluster.
func (s *site) under() []model.Failover {
	return slices.DeleteFunc(s.rec.Local().Failovers(), func(f model.Failover) bool { return f.State.Ended() || f.Testing() })
}

// groupOf returns the name with which a copy moves: that of its group, or its own.
func (s *site) groupOf(r model.Replica) string {
	for _, g := range s.rec.Local().Groups() {
		if g.Has(r.VM) && g.Owner == r.Peer {
			return g.Name
		}
	}
	return r.Name
}

// step does one random thing.
func (w *world) step() {
	s := w.sites[w.r.IntN(2)]
	if s.lost {
		s = w.other(s)
	}
	id := both[w.r.IntN(2)]
	switch n := w.r.IntN(36); {
	case n < 5:
		w.link(!w.linked, w.linked && w.r.IntN(3) == 0)
	case n < 7:
		w.fill(s, !s.full.Load(), w.r.IntN(2) == 0)
	case n < 9:
		w.slow = !w.slow
		w.say("copies come late: %v", w.slow)
	case n < 12:
		_ = w.cut(s, id, "s"+model.NewID[model.SnapshotID]().String(), nil)
	case n < 13:
		w.delete(s, id)
	case n < 14:
		s.off(id)
		s.idle[id] = true
		w.say("%s: the machine %d is switched off", s.name, id)
	case n < 15 && time.Since(w.began) > 3*time.Minute && !w.other(s).lost:
		w.lose(s)
	case n < 17:
		w.byHand(s, id)
	default:
		w.operate(s)
	}
}

// fill changes how full a pool is. If it is full, it takes no snapshots. Full to the brim, it does not take clones either.
func (w *world) fill(s *site, full, brim bool) {
	s.full.Store(full)
	s.brim.Store(full && brim)
	w.say("the pool of %s is full: %v, to the brim: %v", s.name, full, full && brim)
}

// delete deletes a machine by mistake. Its copy at the other cluster stays.
func (w *world) delete(s *site, id model.VMID) {
	vm, err := s.rec.Local().VM(id)
	if err != nil || vm.TakenBy != 0 || len(s.under()) > 0 || len(w.erased) > 0 {
		return
	}
	if _, err := w.other(s).rec.Local().Replica(id); err != nil {
		return
	}
	s.off(id)
	err = s.do(command.VMDelete{VM: id})
	w.say("%s: the machine %d is deleted: %v", s.name, id, err)
	if err == nil {
		w.erased[id] = true
		w.forget(s.disks[vm.Disks[0].Volume])
	}
}

// operate enters a random command about a failover.
func (w *world) operate(s *site) {
	ctx := w.t.Context()
	all := s.under()
	if len(all) == 0 {
		if copies := s.rec.Local().Replicas(); len(copies) > 0 {
			w.begin(s, s.groupOf(copies[w.r.IntN(len(copies))]), w.r.IntN(2) == 0)
		}
		return
	}
	f := all[w.r.IntN(len(all))]
	var err error
	var what string
	switch w.r.IntN(6) {
	case 0:
		what = "cancel"
		_, err = s.Cancel(ctx, kim, f)
	case 1:
		what = "undo"
		_, err = s.Undo(ctx, kim, f)
	case 2:
		what = "resolve"
		_, err = s.Resolve(ctx, kim, f, w.r.IntN(2) == 0)
	case 3:
		what = "point"
		_, err = s.SwitchTo(ctx, kim, f, Points{Before: w.moment()})
	default:
		what = "commit"
		_, err = s.Commit(ctx, kim, f)
	}
	w.say("%s: dr %s of %s in %s: %v", s.name, what, f.Name, f.State, err)
	if err == nil && w.r.IntN(4) == 0 {
		w.fill(s, true, true)
	}
}

// moment returns a time in the past.
func (w *world) moment() time.Time {
	return time.Now().Add(-time.Duration(w.r.Int64N(int64(time.Since(w.began)))))
}

func (w *world) begin(s *site, name string, older bool) bool {
	r := Request{Ref: name, Kind: model.FailoverPlanned, Commit: w.r.IntN(4) == 0}
	if !w.linked {
		r.Kind, r.Accept = model.FailoverUnplanned, name+": it was lost"
		if older {
			r.Points.Before = w.moment()
		}
	}
	f, err := s.Begin(w.t.Context(), kim, r)
	if model.CodeOf(err) == model.Conflict && r.Kind == model.FailoverPlanned && strings.Contains(err.Error(), "does not have") { // it was deleted there
		r.Kind, r.Accept = model.FailoverUnplanned, name+": it was deleted"
		f, err = s.Begin(w.t.Context(), kim, r)
	}
	w.say("%s: dr %s %s, from an older snapshot %v: %v", s.name, r.Kind, name, !r.Points.none(), err)
	if err == nil && older && w.r.IntN(3) == 0 {
		w.fill(s, true, true)
	}
	if err != nil {
		return false
	}
	for _, m := range f.Machines {
		delete(w.erased, m.VM)
		delete(s.idle, m.VM)
		w.risked[m.VM] = w.risked[m.VM] || r.Kind == model.FailoverUnplanned
	}
	return true
}

// byHand moves a single machine.
func (w *world) byHand(s *site, id model.VMID) {
	vm, err := s.rec.Local().VM(id)
	switch {
	case err != nil:
		w.takeOver(s, id)
	case vm.TakenBy != 0 && w.r.IntN(2) == 0:
		w.say("%s: replica follow %s: %v", s.name, vm.Name, w.follow(s, vm))
	case vm.TakenBy != 0:
		w.say("%s: replica reclaim %s: %v", s.name, vm.Name, w.reclaim(s, vm, false))
	}
}

// during lets time pass until a command has ended.
func (w *world) during(do func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		do()
	}()
	for {
		select {
		case <-ended:
			return
		default:
			w.run(250 * time.Millisecond)
		}
	}
}

// takeOver is operations.RestoreReplica with a takeover.
func (w *world) takeOver(s *site, id model.VMID) {
	r, err := s.rec.Local().Replica(id)
	if err != nil {
		return
	}
	p, err := s.rec.Local().Peer(r.Peer)
	if err != nil {
		return
	}
	if there, err := replica.Ask(w.t.Context(), s.Dial, p, id); err == nil && there.On {
		return // refused
	}
	w.risked[id] = true
	w.during(func() { _, err = s.TakeOver(w.t.Context(), kim, Request{Ref: id.String()}) })
	w.say("%s: replica takeover %s: %v", s.name, r.Name, err)
	if err == nil {
		delete(w.erased, id)
	}
}

// follow is operations.FollowVM.
func (w *world) follow(s *site, vm model.VM) (err error) {
	ctx := w.t.Context()
	if f, moving := s.rec.Local().FailoverOf(vm.ID); moving && f.State == model.FailoverGiven {
		w.during(func() { err = s.Follow(ctx, f) })
		return err
	}
	if vm.TakenBy != 0 && vm.Power == model.PowerOff && !vm.Runs() {
		name := fmt.Sprintf("%s-lost-%d", vm.Name, vm.Term)
		if _, err := s.rec.Local().FindVM(name); err != nil {
			if err := errors.Join(s.RoomToKeep(ctx), s.Keep(ctx, vm, name)); err != nil {
				return err
			}
		}
	}
	return s.do(command.ReplicaFollow{VM: vm.ID})
}

// reclaim is operations.ReclaimVM.
func (w *world) reclaim(s *site, vm model.VM, force bool) error {
	ctx := w.t.Context()
	if f, moving := s.rec.Local().FailoverOf(vm.ID); moving {
		var returned bool
		var err error
		if w.during(func() { returned, err = s.Reclaim(ctx, f) }); err != nil || returned {
			return err
		}
	}
	there := replica.Presence{Term: vm.Term + 1}
	if p, err := s.rec.Local().Peer(vm.TakenBy); err == nil {
		asked, err := replica.Ask(ctx, s.Dial, p, vm.ID)
		if !force && (err != nil || asked.On || asked.Failover != "") {
			return errors.Join(err, errors.New("the other cluster does not report that it is off, and free"))
		}
		if err == nil {
			there = asked
		}
	}
	err := s.do(command.VMReclaim{VM: vm.ID, Term: there.Term})
	if err == nil { // it has no schedule any more, which the user sees
		w.risked[vm.ID] = true
		_ = s.do(command.ProtectionSet{VM: vm.ID, Schedule: 3, Peer: w.other(s).id})
	}
	return err
}

// rescue enters the commands with which a user makes all machines run. Nothing is repaired meanwhile, so each state must
// have a way out that is possible now.
func (w *world) rescue() {
	w.say("a user wants all machines to run now")
	was := map[string]model.FailoverState{}
	for began := time.Now(); ; w.run(10 * time.Second) {
		missing := w.missing()
		if len(missing) == 0 {
			return
		}
		if time.Since(began) > 40*time.Minute {
			w.fail("the machines %v cannot be made to run", missing)
		}
		for _, s := range w.sites {
			if s.lost {
				continue
			}
			for _, f := range s.under() {
				key := s.name + f.ID.String()
				if was[key] != f.State {
					was[key], w.stuck[key] = f.State, time.Now()
				}
				if time.Since(w.stuck[key]) > time.Minute {
					w.unstick(s, f)
					w.stuck[key] = time.Now()
				}
			}
		}
		for _, id := range missing {
			w.wake(id)
		}
	}
}

// missing returns the machines that run nowhere, although a cluster that works has their data.
func (w *world) missing() (list []model.VMID) {
	for _, id := range both {
		has := func(s *site) bool {
			_, noVM := s.rec.Local().VM(id)
			r, noCopy := s.rec.Local().Replica(id)
			return !s.lost && (noVM == nil || noCopy == nil && len(r.Machine.Volumes()) > 0)
		}
		if slices.ContainsFunc(w.sites[:], has) && !slices.ContainsFunc(w.sites[:], func(s *site) bool { return !s.lost && s.runsNow(id) }) {
			list = append(list, id)
		}
	}
	return list
}

// unstick enters the command that leads on from a state that has lasted for a minute.
func (w *world) unstick(s *site, f model.Failover) {
	ctx := w.t.Context()
	var err error
	what := "nothing"
	switch f.State { //nolint:exhaustive // the others lead on by themselves
	case model.FailoverWaiting, model.FailoverSending, model.FailoverStopping, model.FailoverFinishing, model.FailoverReturning, model.FailoverSwitching:
		what = "dr cancel"
		_, err = s.Cancel(ctx, kim, f)
	case model.FailoverTaking:
		what = "dr cancel"
		if _, err = s.Cancel(ctx, kim, f); err != nil {
			what = "dr undo"
			_, err = s.Undo(ctx, kim, f)
		}
	case model.FailoverGiven:
		if w.linked {
			return // the target decides
		}
		for _, m := range f.Machines {
			vm, _ := s.rec.Local().VM(m.VM)
			what, err = "replica reclaim --force", errors.Join(err, w.reclaim(s, vm, true))
		}
	}
	w.say("%s: %s while %s is %s: %v: %s %s", s.name, what, f.Name, f.State, err, f.Problem, f.Machines[0].Problem)
}

// wake starts a machine that runs nowhere, and that no failover will start.
func (w *world) wake(id model.VMID) {
	for _, s := range w.sites {
		_, moving := s.rec.Local().FailoverOf(id)
		vm, err := s.rec.Local().VM(id)
		if moving && !s.lost && (err != nil || vm.TakenBy == 0 || !w.other(s).lost) {
			for _, s := range w.owners(id) {
				vm, _ := s.rec.Local().VM(id)
				_ = s.Start(w.t.Context(), vm)
			}
			return
		}
	}
	for _, s := range w.owners(id) {
		vm, _ := s.rec.Local().VM(id)
		err := s.Start(w.t.Context(), vm)
		w.say("%s: vm start %s: %v", s.name, vm.Name, err)
		return
	}
	for _, s := range w.sites {
		if s.lost {
			continue
		}
		if vm, err := s.rec.Local().VM(id); err == nil {
			w.say("%s: replica reclaim %s --force: %v", s.name, vm.Name, w.reclaim(s, vm, !w.linked))
			return
		}
	}
	for _, s := range w.sites {
		if r, err := s.rec.Local().Replica(id); err == nil && !s.lost {
			if !w.begin(s, s.groupOf(r), false) {
				w.takeOver(s, id) // the rest of a group cannot move as a group
			}
		}
	}
}

// settle repairs everything that can be repaired. Then a user ends all failovers, and all machines must run once, with
// all their data, and with copies at the other cluster if there is one.
func (w *world) settle() {
	w.link(true, false)
	w.slow = false
	for _, s := range w.sites {
		s.full.Store(false)
		s.brim.Store(false)
	}
	w.say("everything is repaired")
	w.rescue()
	began := time.Now()
	for why := w.unsettled(); why != ""; why = w.unsettled() {
		if time.Since(began) > 40*time.Minute {
			w.fail("%s", why)
		}
		w.run(10 * time.Second)
		for _, s := range w.sites {
			if !s.lost {
				w.decide(s)
			}
		}
		for _, id := range w.missing() {
			w.wake(id)
		}
	}
	w.check()
	kept := map[*version]bool{}
	for _, s := range w.sites {
		for _, vm := range s.rec.Local().VMs() {
			at := s.aside[vm.Name]
			if len(vm.Disks) > 0 {
				at = s.disks[vm.Disks[0].Volume]
			}
			for ; at != nil && !kept[at] && !s.lost; at = at.before {
				kept[at] = true
			}
		}
	}
	for i, v := range w.all {
		if !kept[v] && !w.gone[v] {
			w.fail("write %d of %d is in no machine, and was not reported as lost,", i+1, len(w.all))
		}
	}
}

// decide answers the questions that failovers ask a user at a cluster.
func (w *world) decide(s *site) {
	ctx := w.t.Context()
	lost := w.other(s).lost
	for _, f := range s.under() {
		var err error
		what := ""
		switch {
		case f.State == model.FailoverGiven && ranTwice(s.rec.Local(), f) && !lost, f.To == s.id && ranTwice(s.rec.Local(), f) && !f.Decided && f.State != model.FailoverReturning:
			what = "resolve"
			_, err = s.Resolve(ctx, kim, f, w.r.IntN(2) == 0)
		case f.State == model.FailoverTrial && w.r.IntN(3) == 0 && !lost:
			what = "undo"
			_, err = s.Undo(ctx, kim, f)
		case f.State == model.FailoverTrial:
			what = "commit"
			_, err = s.Commit(ctx, kim, f)
		}
		if what != "" {
			w.say("%s: dr %s of %s in %s: %v", s.name, what, f.Name, f.State, err)
		}
	}
	for _, vm := range s.rec.Local().VMs() {
		if _, moving := s.rec.Local().FailoverOf(vm.ID); vm.TakenBy != 0 && !moving && !lost {
			w.say("%s: replica follow %s: %v", s.name, vm.Name, w.follow(s, vm))
		}
		if p, err := s.rec.Local().Protection(vm.ID); lost && err == nil && p.Peer != 0 {
			err = s.do(command.ProtectionSet{VM: vm.ID, Schedule: 3})
			w.say("%s: vm protect %s --no-peer: %v", s.name, vm.Name, err)
		}
	}
}

// unsettled returns why the run has not ended yet, or an empty string. In the end, no failover is under way, and each machine
// runs at one cluster and has a copy at the other.
func (w *world) unsettled() string {
	for _, s := range w.sites {
		p := w.other(s)
		if s.lost {
			continue
		}
		if all := s.under(); len(all) > 0 {
			return fmt.Sprintf("the failover of %s does not end", all[0].Name)
		}
		if p.lost {
			if err := s.do(command.PeerDelete{Peer: p.id}); err != nil && model.CodeOf(err) != model.NotFound {
				return "the lost cluster cannot be removed: " + err.Error()
			}
		}
	}
	for _, id := range both {
		all := w.owners(id)
		if len(all) == 0 && len(w.missing()) == 0 {
			continue // it was lost with its cluster
		}
		if len(all) != 1 || !all[0].runsNow(id) {
			return fmt.Sprintf("the machine %d does not run at one cluster", id)
		}
		s := all[0]
		if w.other(s).lost {
			continue
		}
		vm, _ := s.rec.Local().VM(id)
		newest, found := s.rec.Local().NewestMoment(vm)
		if p, err := s.rec.Local().Protection(id); err != nil || p.Peer != w.other(s).id || !found || p.Sent != newest.ID() {
			return fmt.Sprintf("the machine %d has no copy at the other cluster: %v", id, err)
		}
	}
	return ""
}

// Users enter commands for failovers in any order, while links break, pools fill, machines are deleted and a cluster is
// lost for good. The commands, records and Executors are real. At any moment, a user can make all machines run again,
// although nothing is repaired. In the end, each machine runs once, and all its data is in use or kept. These are the promises of
// tests/model/failover.
func TestRandomFailovers(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				defer func() { t.Logf("%d steps in %v", len(w.log), time.Since(w.began)) }()
				for range 50 {
					w.run(time.Duration(w.r.IntN(15)) * time.Second)
					if w.step(); w.r.IntN(15) == 0 {
						w.rescue()
					}
				}
				w.rescue()
				w.settle()
			})
		})
	}
}
