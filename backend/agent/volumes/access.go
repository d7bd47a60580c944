package volumes

import (
	"context"
	"time"

	"drystone.example/drystone/backend/block/volume"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
)

// poolAccess gives a volume's holder access to the disks of the cluster. It uses what this node last knew of the
// record and of the other nodes, and never blocks.
type poolAccess struct{ a *Agent }

var _ volume.Disks = poolAccess{}

// Disk returns a disk. A disk of this node is used directly, and a disk of another node through the wire.
func (p poolAccess) Disk(id model.DiskID) (volume.Disk, bool, error) {
	if d, ok := p.a.disks.Get(id); ok {
		return d, true, nil
	}
	rec, err := p.a.Meta.Local().Disk(id)
	if err != nil {
		return nil, false, err
	}
	if rec.Node == p.a.Self {
		return nil, false, model.Errorf(model.Unavailable, "disk %s is not open on this node", id)
	}
	return p.a.cfg.Remote(rec.Node, id), false, nil
}

// Reach combines gossip and the record. A failed disk is lost at once. A disk that its node does not find, or whose
// node is away, is lost when that has lasted longer than the cluster's settings allow.
func (p poolAccess) Reach(id model.DiskID) volume.Reach {
	view := p.a.Meta.Local()
	rec, err := view.Disk(id)
	switch {
	case err != nil || rec.Lost(time.Now(), p.a.rebuildDelay(view, rec.Node)):
		return volume.Failed
	case rec.State != model.DiskOnline:
		return volume.Away
	case rec.Node == p.a.Self:
		if _, open := p.a.disks.Get(id); !open {
			return volume.Away // if the disk has failed, the record will soon show that
		}
		return volume.Up
	case p.a.Up(rec.Node):
		return volume.Up
	case p.a.Away(rec.Node) >= p.a.rebuildDelay(view, rec.Node):
		return volume.Failed
	case p.a.inMaintenance(view, rec.Node):
		return volume.Rests
	}
	return volume.Away
}

// inMaintenance reports whether a node is in maintenance.
func (a *Agent) inMaintenance(view *state.View, node model.NodeID) bool {
	n, err := view.Node(node)
	return err == nil && n.InMaintenance()
}

// rebuildDelay returns how long a node may be away before its data is rebuilt. Node zero stands for any node that is
// not in maintenance.
func (a *Agent) rebuildDelay(view *state.View, node model.NodeID) time.Duration {
	cluster, _ := view.Cluster()
	n, _ := view.Node(node)
	return cluster.Settings.PatienceFor(n)
}

// Node returns the node that has a disk according to the record.
func (p poolAccess) Node(id model.DiskID) model.NodeID {
	rec, err := p.a.Meta.Local().Disk(id)
	if err != nil {
		return 0
	}
	return rec.Node
}

// Name returns a disk's identifier with the name of its node.
func (p poolAccess) Name(id model.DiskID) string {
	view := p.a.Meta.Local()
	rec, _ := view.Disk(id)
	if node, err := view.Node(rec.Node); err == nil {
		return "disk " + id.String() + " of " + node.Name
	}
	return "disk " + id.String()
}

// Substitutes returns disks for new members of columns.
func (p poolAccess) Substitutes(rec model.Volume, columns []int, avoid []model.DiskID) []model.DiskID {
	return placement.Substitutes(p.a.LastSituation(p.a.Meta.Local()), rec, columns, avoid)
}

// recordAccess lets a volume's holder read and change the volume's record.
type recordAccess struct{ a *Agent }

var _ volume.Record = recordAccess{}

// ChangeMembers changes members by a compare-and-swap through raft.
func (r recordAccess) ChangeMembers(ctx context.Context, id model.VolumeID, gen model.Generation,
	rev model.Revision, changes []model.MemberChange,
) (model.Volume, error) {
	if len(changes) == 0 {
		return r.touch(ctx, id, gen, rev)
	}
	return command.Apply(ctx, r.a.Meta, model.System, command.VolumeMembers{
		Volume: id, Generation: gen, Revision: rev, Changes: changes,
	})
}

// touch raises the revision of a volume's record.
func (r recordAccess) touch(ctx context.Context, id model.VolumeID, gen model.Generation, rev model.Revision,
) (model.Volume, error) {
	rec, err := r.Volume(ctx, id)
	switch {
	case err != nil:
		return rec, err
	case rec.Generation != gen:
		return rec, model.Errorf(model.Fenced, "generation %d of the volume %q has ended", gen, rec.Name)
	case rec.Revision != rev:
		return rec, model.Errorf(model.Conflict, "the volume %q has changed meanwhile", rec.Name)
	}
	return command.Apply(ctx, r.a.Meta, model.System, command.TouchVolume(rec))
}

// Kept reads a volume's record, and the epochs whose data must be kept. The read is linearizable.
func (r recordAccess) Kept(ctx context.Context, id model.VolumeID) (model.Volume, []model.Epoch, error) {
	view, err := r.a.Meta.View(ctx)
	if err != nil {
		return model.Volume{}, nil, err
	}
	rec, err := view.Volume(id)
	return rec, rec.KeptEpochs(view.SnapshotsOf(id), view.Volumes()), err
}

// Tended records finished maintenance through raft.
func (r recordAccess) Tended(ctx context.Context, id model.VolumeID, gen model.Generation, done model.Tended,
) (model.Volume, error) {
	return command.Apply(ctx, r.a.Meta, model.System, command.VolumeTended{
		Volume: id, Generation: gen, Tended: done,
	})
}

// Volume reads a volume's record. The read is linearizable.
func (r recordAccess) Volume(ctx context.Context, id model.VolumeID) (model.Volume, error) {
	view, err := r.a.Meta.View(ctx)
	if err != nil {
		return model.Volume{}, err
	}
	return view.Volume(id)
}
