package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/outbox"
)

const (
	machinesOnce = 4 // machines that a node sends at the same time
	firstsOnce   = 1 // at most this many of them have no copy yet
	lookEvery    = 5 * time.Second
	lookSoon     = 300 * time.Millisecond // while a failover waits for snapshots before or after it shuts guests down
	// burst is how many bytes may be sent at once under a limit.
	burst = 256 << 10
)

// Kind is the kind of the task that sends the first copy of a machine.
const Kind = "vm.copy"

// A Sender sends the snapshots of this node's machines to their peers.
type Sender struct {
	Config

	queue *outbox.Queue
	freed chan struct{} // holds one value after a transfer has ended, so that another one can start

	mu    sync.Mutex // guards the fields below; no code blocks while it holds mu
	rates map[model.ClusterID]*rate.Limiter
}

// NewSender makes a Sender. It sends nothing before Run.
func NewSender(c Config) *Sender {
	return &Sender{
		Config: c, queue: outbox.New(machinesOnce, firstsOnce), freed: make(chan struct{}, 1), rates: map[model.ClusterID]*rate.Limiter{},
	}
}

// Run sends snapshots until ctx ends.
func (s *Sender) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	for {
		view := s.Meta.Local()
		s.limit(view)
		for _, p := range s.due(view) {
			work.Go(func() {
				err := s.transfer(ctx, p)
				s.ended(ctx, p, err)
			})
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.freed:
		case <-time.After(pause(view)):
		}
	}
}

// pause returns how long the Sender waits before it looks for new snapshots again.
func pause(view *state.View) time.Duration {
	for _, f := range view.Failovers() {
		if f.State == model.FailoverSending || f.State == model.FailoverFinishing {
			return lookSoon
		}
	}
	return lookEvery
}

// due returns the machines of this node to send now, those that have waited longest first. It enters them in the queue,
// and the caller must call ended for each.
func (s *Sender) due(view *state.View) (list []model.Protection) {
	first := sync.OnceValue(func() func(model.Protection, model.VM) bool { return firstOfFamily(view) })
	for _, p := range view.Protections() {
		vm, err := view.VM(p.VM)
		if err != nil || p.Peer == 0 || !outbox.Mine(view, vm, s.Self, s.Up) || p.Sent == 0 && !first()(p, vm) {
			continue
		}
		if m, found := outbox.Newest(view, vm, false); found && m.ID() != p.Sent {
			list = append(list, p)
		}
	}
	slices.SortStableFunc(list, func(a, b model.Protection) int {
		return s.queue.Served(a.VM, a.SentOf).Compare(s.queue.Served(b.VM, b.SentOf))
	})
	return slices.DeleteFunc(list, func(p model.Protection) bool { return !s.queue.Begin(p.VM, p.Sent == 0) })
}

func (s *Sender) ended(ctx context.Context, p model.Protection, err error) {
	if err != nil && ctx.Err() == nil {
		s.explain(ctx, p, err)
	}
	s.queue.End(p.VM, p.Sent == 0, err != nil && ctx.Err() == nil)
	select {
	case s.freed <- struct{}{}:
	default:
	}
}

// explain records why a snapshot was not copied, if the reason is new.
func (s *Sender) explain(ctx context.Context, p model.Protection, err error) {
	why := local.Sentence(err)
	if now, gone := s.Meta.Local().Protection(p.VM); gone != nil || now.Problem == why {
		return
	}
	s.Log.Warn("snapshot was not copied to the peer and will be sent again", "vm", p.VM, "peer", p.Peer, "err", err)
	if _, err := s.Meta.Apply(ctx, model.System, command.ProtectionNote{VM: p.VM, Peer: p.Peer, Problem: why}); err != nil {
		s.Log.Debug("reason for a failed copy was not recorded", "vm", p.VM, "err", err)
	}
}

// limit divides the rate limit of each peer among the nodes that send to it.
func (s *Sender) limit(view *state.View) {
	nodes := map[model.ClusterID]map[model.NodeID]bool{}
	for _, p := range view.Protections() {
		if vm, err := view.VM(p.VM); err == nil && p.Peer != 0 {
			if nodes[p.Peer] == nil {
				nodes[p.Peer] = map[model.NodeID]bool{}
			}
			nodes[p.Peer][vm.Node] = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range view.Peers() {
		l := s.rates[p.ID]
		if l == nil {
			l = rate.NewLimiter(rate.Inf, burst)
			s.rates[p.ID] = l
		}
		now := rate.Inf
		if most := p.RateAt(time.Now()); most > 0 {
			now = rate.Limit(int64(most) / int64(max(1, len(nodes[p.ID]))))
		}
		if l.Limit() != now {
			l.SetLimit(now)
		}
	}
}

func (s *Sender) rateOf(id model.ClusterID) *rate.Limiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.rates[id]; l != nil {
		return l
	}
	return rate.NewLimiter(rate.Inf, burst)
}

// transfer sends the newest snapshot of a machine.
func (s *Sender) transfer(ctx context.Context, p model.Protection) (err error) {
	view, err := s.Meta.View(ctx)
	if err != nil {
		return err
	}
	peer, err := view.Peer(p.Peer)
	if err != nil {
		return err
	}
	vm, err := view.VM(p.VM)
	if err != nil {
		return err
	}
	if p, err = view.Protection(vm.ID); err != nil || p.Peer != peer.ID {
		return err
	}
	m, found := outbox.Newest(view, vm, false)
	if !found {
		return nil
	}
	h, err := helloOf(view, vm, m, p)
	if err != nil {
		return err
	}
	if h.Rules, h.Zone, err = rulesOf(view, p); err != nil {
		return err
	}
	done := func(int64) {}
	if p.Sent == 0 { // copying all data takes long, so users can watch a task
		var total int64
		for _, v := range h.Volumes {
			total += int64(v.Size)
		}
		under, work := s.Agent.Tasks.Begin(ctx, "", Kind, vm.Name)
		ctx = under
		done = func(at int64) { work.Progress(model.Bytes(at), model.Bytes(total)) }
		defer func() { work.End(err) }()
	}
	begun := func(out plan) error { return s.keep(ctx, view, p, m.ID(), out) }
	if err := s.send(ctx, peer, view, h, begun, done); err != nil {
		return err
	}
	now, err := command.Apply(ctx, s.Meta, model.System, command.ProtectionNote{VM: vm.ID, Peer: peer.ID, Sent: m.ID()})
	if err != nil {
		return err
	}
	if err := s.compare(ctx, peer, now, h); err != nil {
		s.Log.Warn("copy at the peer was not compared; the next transfer tries it again", "vm", vm.ID, "peer", peer.ID, "err", err)
	}
	return nil
}

// keep records the snapshot that a transfer is about to send, so that it is not deleted.
//
// Invariant: the newest snapshot that the peer has is one of the two that the record keeps. An earlier
// transfer's snapshot may have arrived although its answer was lost. So it is released only now, when the
// peer's plan shows the newest snapshot that both clusters have.
func (s *Sender) keep(ctx context.Context, view *state.View, p model.Protection, next model.SnapshotID, out plan) error {
	if note, news := kept(view, p, next, out); news {
		_, err := s.Meta.Apply(ctx, model.System, note)
		return err
	}
	return nil
}

func kept(view *state.View, p model.Protection, next model.SnapshotID, out plan) (note command.ProtectionNote, news bool) {
	note = command.ProtectionNote{VM: p.VM, Peer: p.Peer, Sending: next}
	for _, v := range out.Volumes {
		if base, err := view.Snapshot(v.Base); err == nil && base.Moment() == p.Sending {
			note.Sent = p.Sending
		}
	}
	return note, !out.Done && p.Sending != next
}

// helloOf describes a snapshot of a machine. It also names older snapshots that the peer may have. If the
// machine has a copy, these are the two that the record keeps.
func helloOf(view *state.View, vm model.VM, m model.Moment, p model.Protection) (hello, error) {
	before, _ := view.Replica(vm.ID) // empty if the machine was not taken over
	h := hello{
		Machine: vm, Name: m.Name, Taken: m.Created, Quiesced: m.Quiesced,
		Due: m.Snapshots[0].Due, Group: m.Snapshots[0].Group,
	}
	if view.IsOn(vm) {
		h.Machine.Power = model.PowerOn
	}
	var err error
	if h.Networks, err = outbox.Networks(view, vm); err != nil {
		return h, err
	}
	if seed, err := view.Seed(vm.ID); err == nil {
		h.Seed = command.KeepSeed(seed)
	}
	for _, id := range vm.Volumes() {
		rec, err := view.Volume(id)
		if err != nil {
			return h, err
		}
		snap, err := view.Snapshot(m.Of(id))
		if err != nil {
			return h, err
		}
		v := helloVolume{ID: id, Kind: rec.Kind, Copies: rec.Copies, Size: snap.Size, Snapshot: snap.ID, Root: rec.Root()}
		for _, one := range before.Volumes {
			if copied, err := view.Volume(one.Volume); err == nil && before.Peer == p.Peer && copied.Root() == rec.Root() {
				v.Was = one.Of
			}
		}
		for _, older := range slices.Backward(view.SnapshotsOf(id)) {
			if older.Epoch < snap.Epoch && len(v.Older) < known && !p.Differs && (p.Sent == 0 || p.Pins(older)) {
				v.Older = append(v.Older, older.ID)
			}
		}
		h.Volumes = append(h.Volumes, v)
	}
	return h, nil
}

// rulesOf returns the rules by which the peer keeps snapshots, which are those of the machine's schedule.
func rulesOf(view *state.View, p model.Protection) ([]model.ScheduleRule, string, error) {
	schedule, err := view.Schedule(p.Schedule)
	return schedule.Rules, schedule.Zone, err
}

// send finds a node of the peer that accepts the transfer, and sends it the changes. Before that it calls
// begun with the peer's plan.
func (s *Sender) send(ctx context.Context, peer model.Peer, view *state.View, h hello, begun func(plan) error, done func(int64)) error {
	text, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("encode the announcement: %w", err)
	}
	client := s.Dial.client(peer)
	var errs []error
	for _, n := range order(peer, uint64(h.Machine.ID)) {
		l := &link{http: client, address: n.Address, rate: s.rateOf(peer.ID)}
		var p plan
		if err := l.once(ctx, "POST", "begin", text, &p); err != nil {
			errs = append(errs, err)
			if model.CodeOf(err) == model.Unavailable {
				continue // another node may answer
			}
			return err
		}
		if err := begun(p); err != nil {
			return err
		}
		return s.sendTo(ctx, l, view, h, p, done)
	}
	return errors.Join(errs...)
}

func (s *Sender) sendTo(ctx context.Context, l *link, view *state.View, h hello, p plan, done func(int64)) error {
	if err := s.sendFiles(ctx, l, h.Machine, p.Files); err != nil || p.Done {
		return err
	}
	if len(p.Volumes) != len(h.Volumes) {
		return model.Errorf(model.Internal, "the other cluster has prepared %d volumes, but the machine has %d", len(p.Volumes), len(h.Volumes))
	}
	id := h.Machine.ID.String()
	before := int64(0) // bytes of the completed volumes
	for i, v := range h.Volumes {
		from := s.Agent.Volumes.OpenSource(v.ID) //nolint:contextcheck // it is closed below
		one := &sending{
			from: from, volume: i, snap: v.Snapshot, size: int64(v.Size), base: p.Volumes[i].Base, clean: p.Volumes[i].Clean,
			done: func(at int64) { done(before + at) },
			offer: func(ctx context.Context, volume int, numbers []uint32, sums [][]byte) ([]uint32, error) {
				var want wanted
				err := l.ask(ctx, id+"/offer", offer{Transfer: p.Transfer, Volume: volume, Pages: numbers, Sums: sums}, &want)
				return want.Pages, err
			},
			send: func(ctx context.Context, volume int, list []page) error {
				var body []byte
				for _, one := range list {
					body = appendPage(body, one)
				}
				return l.send(ctx, "POST", fmt.Sprintf("%s/pages/%d/%d", id, p.Transfer, volume), compressor.EncodeAll(body, nil), nil)
			},
		}
		if one.base != 0 {
			base, err := view.Snapshot(one.base)
			if err != nil {
				from.Close()
				return fmt.Errorf("find the snapshot that both clusters have: %w", err)
			}
			one.baseSize = int64(base.Size)
		}
		err := one.run(ctx)
		from.Close()
		if err != nil {
			return fmt.Errorf("send volume %s: %w", v.ID, err)
		}
		before += int64(v.Size)
		done(before)
	}
	return l.ask(ctx, id+"/publish", ending{Transfer: p.Transfer}, nil)
}

// sendFiles sends the boot files that the other cluster lacks.
func (s *Sender) sendFiles(ctx context.Context, l *link, vm model.VM, digests []string) error {
	for _, ref := range vm.BootFiles() {
		if !slices.Contains(digests, ref.SHA256) {
			continue
		}
		path, err := s.Agent.Images.BootFile(ctx, ref)
		if err != nil {
			return err
		}
		text, err := os.ReadFile(path) //nolint:gosec // a file of the node's own folder
		if err != nil {
			return fmt.Errorf("read boot file: %w", err)
		}
		if err := l.send(ctx, "PUT", vm.ID.String()+"/files/"+ref.SHA256, text, nil); err != nil {
			return err
		}
	}
	return nil
}
