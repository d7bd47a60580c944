package replica

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"drystone.example/drystone/backend/agent"
	"drystone.example/drystone/backend/agent/volumes"
	"drystone.example/drystone/backend/block/volume"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

const (
	// holdIdle is how long this node holds the volumes of a copy after its last transfer. The next transfer
	// then needs no takeover.
	holdIdle   = 15 * time.Minute
	sweepEvery = 500 * time.Millisecond
	// roomAge is how long a check of the pool's free space counts. Each check looks at all volumes of this node.
	roomAge = 2 * time.Second
	// publishTime bounds the publication at the end of a transfer.
	publishTime = 2 * time.Minute
)

// Config is the configuration of senders and receivers.
type Config struct {
	Self   model.NodeID
	Meta   *meta.Record
	Agent  *agent.Agent
	Create func(context.Context, command.VolumeCreate) (model.Volume, error) // creates a volume, and chooses its disks
	Room   func(context.Context) error                                       // returns why no new data may be written, or nil
	Up     func(model.NodeID) bool                                           // reports whether a node seems to be up; it may be wrong
	Dial   Dialer
	Log    *slog.Logger
}

// A Receiver writes the copies of other clusters' machines on this node.
type Receiver struct {
	Config

	mu  sync.Mutex // guards all; no code blocks while it holds mu
	all map[model.VMID]*session

	hadRoom atomic.Int64 // when Room last found space, in Unix milliseconds
	waiting waitingFiles
}

// NewReceiver makes a Receiver. It releases volumes only while Run runs.
func NewReceiver(c Config) *Receiver { return &Receiver{Config: c, all: map[model.VMID]*session{}} }

// A session is one machine whose copy this node writes.
type session struct {
	// turn is locked for reading by each request of a transfer, and for writing when a transfer begins or
	// ends. So no page of an earlier transfer arrives in a later one.
	turn sync.RWMutex

	// Guarded by turn.
	ended     bool
	transfer  uint64
	published bool
	hello     hello
	peer      model.ClusterID
	volumes   []*received // in the order of the hello

	used atomic.Int64 // time of the last use, in Unix seconds
}

// A received is a volume that this node holds to write a peer's data.
type received struct {
	id   model.VolumeID
	of   model.VolumeID   // the peer's volume
	base model.SnapshotID // zero: there is none
	hold *volumes.Hold
	volumeReceiver
}

// unknown means that the base of a volume has to be found.
const unknown = ^model.SnapshotID(0)

// errEnded is the answer to a request of a transfer that another one has replaced or that this node does not
// know.
var errEnded = model.Errorf(model.Fenced, "the transfer has ended; begin a new one")

// session returns the session of a machine. If there is none, it returns an ended one.
func (r *Receiver) session(id model.VMID) *session {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.all[id]
	if s == nil {
		return &session{ended: true}
	}
	s.used.Store(time.Now().Unix())
	return s
}

// begun returns the session of a machine, and makes one if necessary.
func (r *Receiver) begun(id model.VMID) *session {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.all[id]
	if s == nil {
		s = &session{}
		r.all[id] = s
	}
	s.used.Store(time.Now().Unix())
	return s
}

// enter joins a transfer until leave is called.
func (r *Receiver) enter(peer model.ClusterID, id model.VMID, transfer uint64) (s *session, leave func(), err error) {
	s = r.session(id)
	s.turn.RLock()
	if s.ended || s.transfer != transfer || s.peer != peer || transfer == 0 {
		s.turn.RUnlock()
		return nil, nil, errEnded
	}
	return s, s.turn.RUnlock, nil
}

// begin prepares the transfer that a hello announces. It ends the previous transfer.
func (r *Receiver) begin(ctx context.Context, peer model.Peer, h hello) (plan, error) {
	if err := errors.Join(r.room(ctx), r.admit(peer, h)); err != nil {
		return plan{}, err
	}
	s := r.begun(h.Machine.ID)
	s.turn.Lock()
	defer s.turn.Unlock()
	if s.ended {
		return plan{}, model.Errorf(model.Unavailable, "this node is just releasing the volumes of the copy; try again")
	}
	s.transfer, s.peer, s.published, s.hello = 0, peer.ID, false, h
	out := plan{Files: r.missingFiles(h.Machine)}
	if r.has(h) {
		out.Done = true
		return out, nil
	}
	rep, err := r.prepare(ctx, peer, h)
	if err != nil {
		return plan{}, err
	}
	if err := s.take(ctx, r, rep, h); err != nil {
		s.letGo(r) //nolint:contextcheck // the volume outlives the request
		return plan{}, err
	}
	for _, v := range s.volumes {
		out.Volumes = append(out.Volumes, planVolume{Base: v.base, Clean: len(v.strayed.chunks) == 0})
	}
	s.transfer = uint64(model.NewID[model.TaskID]())
	out.Transfer = s.transfer
	return out, nil
}

// admit refuses transfers that can never be accepted.
func (r *Receiver) admit(peer model.Peer, h hello) error {
	if n := len(h.Volumes); n == 0 || n > volumesMost || n != len(h.Machine.Volumes()) {
		return model.Errorf(model.Invalid, "the machine has %d volumes, but the transfer announces %d", len(h.Machine.Volumes()), n)
	}
	for i, v := range h.Volumes {
		if v.ID != h.Machine.Volumes()[i] || v.Snapshot == 0 || len(v.Older) > known {
			return model.Errorf(model.Invalid, "the announced volumes do not match the machine %s", h.Machine.Name)
		}
	}
	view := r.Meta.Local()
	if vm, err := view.VM(h.Machine.ID); err == nil {
		return model.Errorf(model.Conflict, "this cluster has the machine %s itself, so it accepts no copy of it", vm.Name)
	}
	if rep, err := view.Replica(h.Machine.ID); err == nil && rep.Peer != peer.ID {
		return model.Errorf(model.Conflict, "the copy of the machine %s comes from another cluster", rep.Name)
	}
	return nil
}

// room refuses data of another cluster while this one may not make new volumes or snapshots. So copies never
// fill a pool so far that guests have to wait.
func (r *Receiver) room(ctx context.Context) error {
	now := time.Now()
	if since := now.Sub(time.UnixMilli(r.hadRoom.Load())); since >= 0 && since < roomAge {
		return nil
	}
	if err := r.Room(ctx); err != nil {
		return model.Errorf(model.CodeOf(err), "the other cluster accepts no data now: %w", err)
	}
	r.hadRoom.Store(now.UnixMilli())
	return nil
}

// has reports whether the snapshot has already arrived.
func (r *Receiver) has(h hello) bool {
	view := r.Meta.Local()
	return !slices.ContainsFunc(h.Volumes, func(v helloVolume) bool {
		_, err := view.Snapshot(v.Snapshot)
		return err != nil
	})
}

// prepare records the copy, and makes sure that it has a large enough volume for each volume of the machine.
func (r *Receiver) prepare(ctx context.Context, peer model.Peer, h hello) (model.Replica, error) {
	view, err := r.Meta.View(ctx)
	if err != nil {
		return model.Replica{}, err
	}
	rep, _ := view.Replica(h.Machine.ID) // empty at the first transfer
	set := command.ReplicaSet{VM: h.Machine.ID, Peer: peer.ID, Name: h.Machine.Name}
	for _, v := range h.Volumes {
		id := rep.Copy(v.ID)
		if id == 0 && v.Was != 0 && rep.Has(v.Was) {
			id = v.Was
			set.Volumes = append(set.Volumes, model.ReplicaVolume{Of: v.ID, Volume: id, Root: v.Root})
		}
		if known := sharing(view, rep, v); id == 0 && known != 0 {
			id = known // the machine was here before
			set.Volumes = append(set.Volumes, model.ReplicaVolume{Of: v.ID, Volume: id, Root: v.Root})
		}
		if id == 0 {
			made, err := r.volumeFor(ctx, view, peer.ID, h.Machine.Name, v)
			if err != nil {
				return rep, err
			}
			id = made.ID
			set.Volumes = append(set.Volumes, model.ReplicaVolume{Of: v.ID, Volume: id, Root: v.Root})
		}
		if rec, err := r.Meta.Local().Volume(id); err == nil && rec.Size < v.Size {
			set.Grow = append(set.Grow, command.ReplicaGrow{Volume: id, Size: v.Size})
		}
	}
	if rep.VM != 0 && len(set.Volumes)+len(set.Grow) == 0 {
		return rep, nil
	}
	return command.Apply(ctx, r.Meta, model.System, set)
}

// sharing finds the volume of a copy that has a snapshot of the peer's volume.
func sharing(view *state.View, rep model.Replica, v helloVolume) model.VolumeID {
	for _, id := range append([]model.SnapshotID{v.Snapshot}, v.Older...) {
		if s, err := view.Snapshot(id); err == nil && rep.Has(s.Volume) {
			return s.Volume
		}
	}
	return 0
}

// volumeFor makes a volume for the copy of another one. If the cluster has a copy of a relative, the new
// volume starts as its clone. Then only the differences are sent and take space.
func (r *Receiver) volumeFor(ctx context.Context, view *state.View, peer model.ClusterID, machine string, v helloVolume) (model.Volume, error) {
	name := machine[:min(len(machine), nameMost)] + "-copy-" + v.ID.String()
	if left, err := view.FindVolume(name); err == nil {
		return left, nil // made by a transfer that ended early
	}
	use := model.VolumeDisk
	if v.Kind.Memory() {
		use = v.Kind
	}
	for _, rep := range view.Replicas() {
		for _, relative := range rep.Volumes {
			snaps := view.SnapshotsOf(relative.Volume)
			if rep.Peer == peer && relative.Root == v.Root && len(snaps) > 0 && !use.Memory() {
				newest := snaps[len(snaps)-1]
				return r.Agent.Volumes.Clone(ctx, model.System, newest.Volume, newest.ID, name, use)
			}
		}
	}
	return r.Create(ctx, command.VolumeCreate{Name: name, Use: use, Size: v.Size, Copies: min(max(v.Copies, 2), 3)})
}

// take holds the volumes of a copy, and finds the base of each.
func (s *session) take(ctx context.Context, r *Receiver, rep model.Replica, h hello) error {
	var had []*received
	for _, v := range s.volumes {
		if v.hold.Volume().Err() == nil {
			had = append(had, v)
		} else {
			r.Agent.Volumes.Release(v.hold) //nolint:contextcheck // the volume outlives the request
		}
	}
	s.volumes = nil
	for _, v := range h.Volumes {
		i := slices.IndexFunc(had, func(o *received) bool { return o.of == v.ID })
		var now *received
		if i >= 0 {
			now = had[i]
			had = slices.Delete(had, i, i+1)
		} else {
			hold, err := r.Agent.Volumes.Acquire(ctx, rep.Copy(v.ID), model.ForReplica)
			if err != nil {
				s.volumes = append(s.volumes, had...) // the caller releases them with the others
				return err
			}
			now = &received{id: rep.Copy(v.ID), of: v.ID, base: unknown, hold: hold, volumeReceiver: volumeReceiver{to: hold.Volume()}}
		}
		s.volumes = append(s.volumes, now)
		if err := now.findBase(ctx, r.Meta.Local(), v); err != nil {
			s.volumes = append(s.volumes, had...)
			return err
		}
	}
	for _, gone := range had {
		r.Agent.Volumes.Release(gone.hold) //nolint:contextcheck // the volume outlives the request
	}
	return nil
}

// letGo releases the volumes. The caller holds turn for writing.
func (s *session) letGo(r *Receiver) {
	for _, v := range s.volumes {
		r.Agent.Volumes.Release(v.hold)
	}
	s.volumes, s.transfer = nil, 0
}

// publish ends a transfer: the present content of the volumes becomes a snapshot.
func (r *Receiver) publish(ctx context.Context, peer model.Peer, id model.VMID, transfer uint64) error {
	s := r.session(id)
	s.turn.Lock()
	defer s.turn.Unlock()
	switch {
	case s.ended || s.transfer != transfer || s.peer != peer.ID || transfer == 0:
		return errEnded
	case s.published:
		return nil // the request was repeated, because the answer was lost
	case len(r.missingFiles(s.hello.Machine)) > 0:
		return errEnded // they were deleted during a long transfer; the next one sends them again
	}
	ctx, cancel := context.WithTimeout(ctx, publishTime)
	defer cancel()
	h := s.hello
	cmd := command.ReplicaPublish{
		VM: id, Name: h.Name, Taken: h.Taken, Due: h.Due, Quiesced: h.Quiesced, Group: h.Group,
		Machine: h.Machine, Networks: h.Networks, Seed: h.Seed, Rules: h.Rules, Zone: h.Zone,
	}
	var held []*volume.Volume
	for i, v := range s.volumes {
		if err := v.finish(ctx, int64(h.Volumes[i].Size)); err != nil {
			return err
		}
		held = append(held, v.hold.Volume())
		cmd.Cuts = append(cmd.Cuts, command.ReplicaCut{Size: h.Volumes[i].Size, SnapshotCut: command.SnapshotCut{
			ID: h.Volumes[i].Snapshot, Volume: v.id, Holder: r.Self,
		}})
	}
	if err := volume.Cut(ctx, held, r.committing(cmd)); err != nil {
		return err
	}
	s.published = true
	for i, v := range s.volumes {
		made, err := r.Meta.Local().Snapshot(h.Volumes[i].Snapshot)
		if err == nil {
			var at *volume.Snapshot
			if at, err = held[i].At(made); err == nil {
				v.base = made.ID
				v.rebase(at)
			}
		}
		if err != nil { // the next transfer has to find its base
			v.base = unknown
		}
	}
	return nil
}

// committing returns the commit function for volume.Cut: a compare-and-swap that publishes a snapshot in the record.
func (r *Receiver) committing(cmd command.ReplicaPublish) func(context.Context, []model.Volume) ([]model.Volume, error) {
	return func(ctx context.Context, recs []model.Volume) (now []model.Volume, err error) {
		for _, rec := range recs {
			i := slices.IndexFunc(cmd.Cuts, func(c command.ReplicaCut) bool { return c.Volume == rec.ID })
			cmd.Cuts[i].Generation, cmd.Cuts[i].Revision = rec.Generation, rec.Revision
		}
		_, err = r.Meta.Apply(ctx, model.System, cmd)
		view := r.Meta.Local()
		if err != nil {
			newer, viewed := r.Meta.View(ctx)
			if viewed != nil {
				return nil, err
			}
			view = newer
		}
		for _, rec := range recs {
			if v, gone := view.Volume(rec.ID); gone == nil {
				now = append(now, v)
			}
		}
		return now, err
	}
}

// Run releases the volumes of a copy if another node wants to hold them, or if there was no transfer for holdIdle. When
// ctx ends, it releases all volumes.
func (r *Receiver) Run(ctx context.Context) error {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
		r.mu.Lock()
		sessions := make(map[model.VMID]*session, len(r.all))
		for id, s := range r.all {
			sessions[id] = s
		}
		r.mu.Unlock()
		for id, s := range sessions {
			f, is := r.Meta.Local().FailoverOf(id)
			if ctx.Err() != nil || s.over() || is && f.State == model.FailoverTaking {
				r.end(id, s) //nolint:contextcheck // the volume outlives the request
			}
		}
	}
	return nil
}

// over reports whether a session must end.
func (s *session) over() bool {
	if !s.turn.TryRLock() {
		return false // a transfer is beginning or ending
	}
	defer s.turn.RUnlock()
	for _, v := range s.volumes {
		select {
		case <-v.hold.Wanted():
			return true
		case <-v.hold.Volume().Done():
			return true
		default:
		}
	}
	return time.Since(time.Unix(s.used.Load(), 0)) > holdIdle
}

func (r *Receiver) end(id model.VMID, s *session) {
	s.turn.Lock()
	defer s.turn.Unlock()
	s.letGo(r)
	s.ended = true
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all[id] == s {
		delete(r.all, id)
	}
}
