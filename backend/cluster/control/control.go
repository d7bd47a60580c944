// Package control has the loops that the cluster's leader runs. They compare the record with the cluster's real state
// and give orders. An order may be given twice, because a new leader starts from the present state. It does not know
// which orders the last leader has given.
package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
)

// The interval of each loop. A change of the record starts a loop earlier.
const (
	membersEvery  = 2 * time.Second
	volumesEvery  = 2 * time.Second
	machinesEvery = time.Second
	trustEvery    = 2 * time.Second
	pruneEvery    = 10 * time.Minute
)

// Config is what Control works with. Every field must be set.
type Config struct {
	Self  model.NodeID
	Meta  *meta.Record
	Up    func(model.NodeID) bool // whether a node seems to be up; only a hint
	Met   func(model.NodeID) bool // whether a node has been up since this daemon started
	Hosts func(context.Context) []placement.Host
	// Situation returns the input for planning moves, from the given view of the record.
	Situation func(ctx context.Context, view *state.View) placement.Situation
	// Ailments returns the disks that may be going bad. It uses the reports that Situation read last.
	Ailments func() map[model.DiskID]model.Ailment
	// Short returns how many bytes each node's file system lacks for the record, from the same reports.
	Short func() map[model.NodeID]model.Bytes
	// Lost returns the data without any good copy, from the same reports.
	Lost     func() map[model.VolumeID][]model.LostRange
	Maintain func(ctx context.Context, node model.NodeID, volume model.VolumeID) error
	// Loads returns the processor time used by the nodes and their guests.
	Loads func(context.Context) map[model.NodeID]Load
	// Migrate starts a migration on the machine's node and returns its task.
	Migrate func(ctx context.Context, vm model.VM, to model.NodeID, why model.MoveReason) (model.TaskID, error)
	// Cut makes a snapshot of a whole machine for a time of its schedule.
	Cut func(ctx context.Context, due command.Due) error
	// Meet exchanges identities with another cluster, and updates the record from the answer.
	Meet func(ctx context.Context, p model.Peer) error
	// Tell tells a witness which machines this cluster has.
	Tell func(ctx context.Context, w model.Witness) error
	// Outcome returns why a task of a node failed, or an empty string.
	Outcome func(ctx context.Context, node model.NodeID, task model.TaskID) string
	Log     *slog.Logger
}

// Control runs the leader's loops while this node leads.
type Control struct {
	cfg   Config
	began time.Time
	plans scheduleCache // used only by the loop that protects machines

	mover    mover
	balancer guestBalancer

	failures failures // used only by the loop for machines
	observer observer

	unverified map[model.BackupTargetID]time.Time // since when a verification was seen to be due; used only by protect

	meetings calls // to peers
	reports  calls // to witnesses

	mu       sync.Mutex // guards the fields below
	away     map[model.NodeID]time.Time
	unplaced []model.Alarm // machines without a node that has room
	stuck    map[model.VMID]string
	waiting  []model.VMID          // of stuck
	full     []model.Alarm         // nodes in maintenance with machines that cannot leave
	late     []model.Alarm         // machines without new snapshots
	uncut    map[model.VMID]string // why the last scheduled snapshot of a machine failed
	contacts map[model.ClusterID]model.Contact
	taken    []model.Alarm // machines that another cluster has taken over

	witnesses map[model.ClusterID]model.Contact // by the peer
	silent    []model.Alarm                     // witnesses that have not answered for long
}

func New(cfg Config) *Control {
	return &Control{cfg: cfg, began: time.Now(), away: map[model.NodeID]time.Time{}, uncut: map[model.VMID]string{}}
}

// Run runs the loops whenever this node leads, until ctx ends.
func (c *Control) Run(ctx context.Context) error {
	for {
		lead, err := c.cfg.Meta.Lead(ctx)
		if err != nil {
			return stopped(ctx, err)
		}
		group, lead := errgroup.WithContext(lead)
		group.Go(func() error { return c.loop(lead, membersEvery, state.Nodes, c.members) })
		group.Go(func() error { return c.loop(lead, volumesEvery, state.Volumes, c.volumes) })
		group.Go(func() error { return c.loop(lead, movesEvery, state.Disks, c.rebalanceDisks) })
		group.Go(func() error { return c.loop(lead, machinesEvery, state.VMs, c.restartLostMachines) })
		group.Go(func() error { return c.loop(lead, trustEvery, state.Nodes, c.trust) })
		group.Go(func() error { return c.loop(lead, guestsEvery, state.Nodes, c.rebalanceMachines) })
		group.Go(func() error { return c.loop(lead, pruneEvery, state.Cluster, c.prune) })
		group.Go(func() error { return c.loop(lead, protectEvery, state.Cluster, c.protect) })
		group.Go(func() error { return c.loop(lead, observeEvery, state.Disks, c.observe) })
		group.Go(func() error { return c.loop(lead, meetEvery, state.Replicas, c.exchangeIdentities) })
		err = group.Wait()
		c.meetings.all.Wait()
		c.reports.all.Wait()
		c.mover.rest()
		c.balancer, c.failures, c.observer.since, c.unverified = guestBalancer{}, nil, nil, nil
		c.setUnplacedAlarms(nil, time.Time{})
		c.setProtectionAlarms(nil)
		c.forgetContacts()
		c.setStuckAlarms(nil, placement.GuestPlan{}, time.Time{})
		if err != nil {
			return stopped(ctx, err)
		}
	}
}

// stopped returns nil if ctx has ended, because the error then has no other cause.
func stopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the caller has ended ctx
	}
	return fmt.Errorf("lead the cluster: %w", err)
}

// loop calls look after each change of a noun in the record, and at an interval. If an order fails because there is no
// leader or no answer, the next call of look gives it again.
func (c *Control) loop(ctx context.Context, every time.Duration, noun state.Noun,
	look func(context.Context, *state.View) error,
) error {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		view := c.cfg.Meta.Local()
		if err := look(ctx, view); err != nil && ctx.Err() == nil {
			switch model.CodeOf(err) { //nolint:exhaustive // the rest is worth a line
			case model.Unavailable, model.Conflict:
			default:
				c.cfg.Log.Warn("command of the leader failed, and is tried again", "err", err)
			}
		}
		if !c.changed(ctx, view, noun, tick.C) {
			return nil
		}
	}
}

// changed waits for a change of a noun or for the tick. It returns false if ctx has ended.
func (c *Control) changed(ctx context.Context, view *state.View, noun state.Noun, tick <-chan time.Time) bool {
	was := view.Changed(noun)
	for {
		select {
		case <-ctx.Done():
			return false
		case <-tick:
			return true
		case <-view.Next():
			view = c.cfg.Meta.Local()
			if view.Changed(noun) != was {
				return true
			}
		}
	}
}

// prune removes expired sessions and join tokens.
func (c *Control) prune(ctx context.Context, view *state.View) error {
	now := time.Now()
	for _, s := range view.Sessions() {
		if s.Expires.Before(now) {
			return c.pruneNow(ctx)
		}
	}
	for _, t := range view.Tokens() {
		if t.Expires.Before(now) {
			return c.pruneNow(ctx)
		}
	}
	return nil
}

func (c *Control) pruneNow(ctx context.Context) error {
	_, err := c.cfg.Meta.Apply(ctx, model.System, command.SessionsPrune{})
	return err
}

// volumes orders maintenance for each volume that needs it and has no holder. The order goes to a node that is up and
// has a disk of the volume. A volume whose holder is lost needs maintenance too. It makes the copies equal after
// interrupted writes, and releases the volume.
func (c *Control) volumes(ctx context.Context, view *state.View) error {
	guests := map[model.VolumeID]bool{} // of machines that are on; their nodes hold these volumes
	for _, vm := range view.VMs() {
		for _, id := range vm.Volumes() {
			guests[id] = vm.Power == model.PowerOn
		}
	}
	var errs []error
	for _, v := range view.Volumes() {
		held := v.Holder != 0 && c.cfg.Up(v.Holder)
		if held || !c.needsMaintenance(view, v) && (guests[v.ID] || !c.abandoned(v)) {
			continue
		}
		node, found := c.maintainerOf(view, v)
		if !found {
			continue
		}
		if err := c.cfg.Maintain(ctx, node, v.ID); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// abandoned reports whether the lease of a volume's holder has expired.
func (c *Control) abandoned(v model.Volume) bool {
	return v.Holder != 0 && c.expired(v.Holder)
}

// expired reports whether a node's lease has expired, by the leader's clock.
func (c *Control) expired(node model.NodeID) bool {
	lease, err := c.cfg.Meta.LeaseState(node)
	return err == nil && lease.Expired
}

// needsMaintenance reports whether maintenance of a volume has something to do now. If a column has an active member in
// reach, maintenance can add missing copies, replace a moving or lost member, and fill a member in reach that is not
// active. If all columns have such a member, maintenance can also free space, revert the volume, or detach a clone from
// its origin.
func (c *Control) needsMaintenance(view *state.View, v model.Volume) bool {
	whole, work := true, false
	for _, col := range v.Columns {
		due := col.Moving() || col.Count(model.Active) < v.Copies && len(col.Members) < v.Copies+1
		served := false
		for _, m := range col.Members {
			up := c.reachable(view, m.Disk)
			served = served || m.State == model.Active && up
			due = due || m.State != model.Active && up || m.State == model.Active && c.lostDisk(view, m.Disk)
		}
		whole, work = whole && served, work || served && due
	}
	return work || whole && (v.Trim.Due() || v.Revert.Due() || v.Origin.Volume != 0)
}

// lostDisk reports whether the data of a disk must be rebuilt elsewhere. This is the case if the disk has failed, if
// its node does not find it, or if the node has been away for longer than the cluster's setting allows.
func (c *Control) lostDisk(view *state.View, id model.DiskID) bool {
	d, err := view.Disk(id)
	if err != nil || d.State != model.DiskOnline {
		return err != nil || d.Lost(time.Now(), patienceFor(view, d.Node))
	}
	return c.givenUp(view, d.Node)
}

// givenUp reports whether a node has been away for so long that its data is copied to other nodes.
func (c *Control) givenUp(view *state.View, id model.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	since, away := c.away[id]
	return away && time.Since(since) >= patienceFor(view, id)
}

func patienceFor(view *state.View, id model.NodeID) time.Duration {
	cluster, _ := view.Cluster()
	node, _ := view.Node(id)
	return cluster.Settings.PatienceFor(node)
}

func (c *Control) reachable(view *state.View, id model.DiskID) bool {
	d, err := view.Disk(id)
	return err == nil && d.State == model.DiskOnline && c.cfg.Up(d.Node)
}

// maintainerOf chooses the node that maintains a volume. It is the node in reach with the most active members; of
// equals, the one with the lowest identifier. It leaves out nodes without a lease: gossip may hear a node that answers
// no call.
func (c *Control) maintainerOf(view *state.View, v model.Volume) (best model.NodeID, found bool) {
	count := map[model.NodeID]int{}
	for _, col := range v.Columns {
		for _, m := range col.Members {
			d, err := view.Disk(m.Disk)
			if err == nil && m.State == model.Active && c.reachable(view, m.Disk) && !c.expired(d.Node) {
				count[d.Node]++
			}
		}
	}
	for node, n := range count {
		if !found || n > count[best] || n == count[best] && node < best {
			best, found = node, true
		}
	}
	return best, found
}
