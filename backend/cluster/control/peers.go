package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

const (
	// meetEvery bounds how long both clusters may run the same machine after they can reach each other
	// again.
	meetEvery = 3 * time.Second
	meetTime  = 20 * time.Second
	// firstCopy is how long the first copy of a machine may take before an alarm is raised.
	firstCopy = 24 * time.Hour
	// behindMost is how many intervals the copy of a machine may be behind.
	behindMost = 2
	// failingMost is how long transfers may fail before an alarm is raised, for example because the other
	// cluster is full. The restart of a node takes less.
	failingMost = 10 * time.Minute
)

// exchangeIdentities begins to exchange identities with all peers, except those that have not answered the last time yet. So
// a peer or a witness without an answer delays no other.
func (c *Control) exchangeIdentities(ctx context.Context, view *state.View) error {
	c.takenOver(view)
	for _, p := range view.Peers() {
		c.meetings.begin(p.ID, func() {
			ctx, cancel := context.WithTimeout(ctx, meetTime)
			defer cancel()
			c.noteContact(p.ID, c.cfg.Meet(ctx, p))
			c.takenOver(c.cfg.Meta.Local())
		})
	}
	for _, w := range view.Witnesses() {
		c.reports.begin(w.Peer, func() { c.tellWitness(ctx, w) })
	}
	c.silentWitnesses(view, time.Now())
	return nil
}

// A calls has at most one call to each cluster under way.
type calls struct {
	all  sync.WaitGroup
	mu   sync.Mutex // guards busy
	busy map[model.ClusterID]bool
}

// begin starts a call, unless the last one to the same cluster is still under way.
func (c *calls) begin(to model.ClusterID, call func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[to] {
		return
	}
	if c.busy == nil {
		c.busy = map[model.ClusterID]bool{}
	}
	c.busy[to] = true
	c.all.Go(func() {
		call()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.busy, to)
	})
}

// noteContact notes whether a peer has answered.
func (c *Control) noteContact(id model.ClusterID, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.contacts == nil {
		c.contacts = map[model.ClusterID]model.Contact{}
	}
	c.contacts[id] = contactAfter(c.contacts[id], err, time.Now())
}

// contactAfter returns a contact after an attempt to reach the other side.
func contactAfter(was model.Contact, err error, now time.Time) model.Contact {
	now = now.UTC().Truncate(time.Second)
	if err == nil {
		return model.Contact{Seen: now}
	}
	was.Problem = "it does not answer"
	if known, ok := errors.AsType[*model.Error](err); ok {
		was.Problem = known.Text
	}
	if was.Failing.IsZero() {
		was.Failing = now
	}
	return was
}

func (c *Control) forgetContacts() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.contacts, c.taken, c.witnesses, c.silent = nil, nil, nil, nil
}

// takenOver raises an alarm for each machine that another cluster has taken over, until a user has decided
// which of the two machines is kept.
func (c *Control) takenOver(view *state.View) {
	var alarms []model.Alarm
	for _, vm := range view.VMs() {
		if a, is := ranTwice(view, vm); is {
			alarms = append(alarms, a)
			continue
		}
		if f, moving := view.FailoverOf(vm.ID); vm.TakenBy == 0 || moving && f.Involves(vm.TakenBy) {
			continue
		}
		peer, _ := view.Peer(vm.TakenBy)
		alarms = append(alarms, model.Alarm{
			Code: "vm_taken_over", Severity: model.Critical, Object: "vm " + vm.ID.String(),
			Text: fmt.Sprintf("machine %s was switched off, because the cluster %s has taken it over; to make it a copy of the machine there, use: drystone replica follow %s; if %s is lost, start it here again with: drystone replica reclaim %s --force", vm.Name, peer.Name, vm.Name, peer.Name, vm.Name),
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.taken = since(alarms, c.taken, time.Now())
}

// ranTwice returns the alarm for a machine that ran in two clusters, until a user has decided which data is
// kept. Both clusters raise it.
func ranTwice(view *state.View, vm model.VM) (a model.Alarm, is bool) {
	if !vm.RanTwice() {
		return a, false
	}
	here := vm.RanAt == 0
	peer, _ := view.Peer(cmp.Or(vm.RanAt, vm.TakenBy))
	a = model.Alarm{Code: "vm_ran_twice", Severity: model.Critical, Object: "vm " + vm.ID.String()}
	state := "it continues here, and is paused at " + peer.Name
	if here {
		state = fmt.Sprintf("it continues at %s, and is paused here, without its networks", peer.Name)
	}
	f, moving := view.FailoverOf(vm.ID)
	decide := "choose which data to keep with: drystone dr resolve " + f.Name
	switch {
	case moving && f.Involves(cmp.Or(vm.RanAt, vm.TakenBy)):
	case here:
		decide = fmt.Sprintf("to continue with the machine here, use: drystone replica reclaim %s; to make it a copy of the other one, use: drystone vm stop %s, and then: drystone replica follow %s", vm.Name, vm.Name, vm.Name)
	default:
		decide = "choose there which data to keep"
	}
	a.Text = fmt.Sprintf("machine %s ran in both clusters: %s; %s", vm.Name, state, decide)
	return a, true
}

// lateCopyAlarm returns the alarm for a machine whose copy at a peer is too old.
func (c *Control) lateCopyAlarm(view *state.View, p model.Protection, interval time.Duration, now time.Time) (a model.Alarm, is bool) {
	if p.Peer == 0 {
		return a, false
	}
	vm, err := view.VM(p.VM)
	peer, gone := view.Peer(p.Peer)
	if err != nil || gone != nil {
		return a, false
	}
	if p.Differs {
		return model.Alarm{
			Code: "copy_differs", Severity: model.Serious, Object: "vm " + p.VM.String(),
			Text: fmt.Sprintf("the copy of machine %s at %s differs from the machine's snapshot of %s: the transfer of the next snapshot compares all data and repairs the copy",
				vm.Name, peer.Name, p.SentOf.UTC().Format("2006-01-02 15:04 MST")),
		}, true
	}
	c.mu.Lock()
	why := cmp.Or(p.Problem, c.contacts[p.Peer].Problem, "a snapshot is being sent")
	c.mu.Unlock()
	a = model.Alarm{Code: "copy_late", Severity: model.Warning, Object: "vm " + p.VM.String()}
	failing := !p.Failing.IsZero() && isOld(p.Failing, now, failingMost)
	if p.SentOf.IsZero() {
		a.Text = fmt.Sprintf("machine %s has no complete copy at %s yet: %s", vm.Name, peer.Name, why)
		return a, failing || isOld(p.Since, now, firstCopy)
	}
	a.Text = fmt.Sprintf("the copy of machine %s at %s is out of date, from %s: %s", vm.Name, peer.Name, dated(p.SentOf, now), why)
	return a, failing || isOld(p.SentOf, now, behindMost*interval+spread+interval)
}
