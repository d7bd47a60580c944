package apitest

import (
	"context"
	"time"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// CreatePeerToken makes a token that does not work.
func (s *Service) CreatePeerToken(context.Context, model.Actor, schema.TokenSpec) (schema.NewToken, error) {
	const id = "bcdefghj"
	return schema.NewToken{ID: id, Token: "dry1-x-" + id + "-x-x", Expires: time.Now().Add(time.Hour), Uses: 1}, nil
}

// AddPeer pairs with a cluster named after its address. That cluster at once sends a replica of its
// machine db. Its node does not answer.
func (s *Service) AddPeer(ctx context.Context, by model.Actor, spec schema.PeerSpec) (p model.Peer, silent []string, err error) {
	const db, disk = model.VMID(901), model.VolumeID(902)
	peer, err := command.Apply(ctx, s.record, by, command.PeerSet{Peer: model.Peer{
		ID: 900, Name: spec.Address, Roots: "pem", Nodes: []model.PeerNode{{ID: 1, Address: spec.Address + ":8443"}},
	}})
	if err != nil {
		return p, nil, err
	}
	v, err := s.CreateVolume(ctx, by, schema.VolumeSpec{Name: "replica-db", Size: 1 << 30, Copies: 2})
	if err != nil {
		return p, nil, err
	}
	node := s.record.Local().Nodes()[0].ID
	for _, cmd := range []command.Command{
		command.ReplicaSet{VM: db, Peer: 900, Name: "db", Volumes: []model.ReplicaVolume{{Of: disk, Volume: v.ID}}},
		command.VolumeAcquire{Volume: v.ID, Node: node, Purpose: model.ForReplica, Generation: v.Generation, Revision: v.Revision},
		command.ReplicaPublish{
			VM: db, Name: "monday", Taken: time.Now().Add(-time.Minute),
			Machine: model.VM{ID: db, Name: "db", CPUs: 1, Memory: 1 << 30, Disks: []model.VMDisk{{Volume: disk}}},
			Cuts: []command.ReplicaCut{{Size: v.Size, SnapshotCut: command.SnapshotCut{
				ID: 903, Volume: v.ID, Holder: node, Generation: v.Generation + 1, Revision: v.Revision + 1,
			}}},
		},
	} {
		if _, err := s.record.Apply(ctx, model.System, cmd); err != nil {
			return p, nil, err
		}
	}
	return peer, []string{spec.Address + ":8443"}, nil
}

// SetWitness records a witness without asking it.
func (s *Service) SetWitness(ctx context.Context, by model.Actor, peer model.ClusterID, spec schema.WitnessSpec) error {
	_, err := s.record.Apply(ctx, by, command.WitnessSet{
		Witness: model.Witness{Peer: peer, Address: spec.Address + ":7422"}, Token: command.Keep(model.NewSecret(spec.Token)),
	})
	return err
}

// Pair refuses every token.
func (s *Service) Pair(context.Context, string, schema.PairRequest) (model.Peer, error) {
	return model.Peer{}, model.Errorf(model.Denied, "the token is not good")
}

// FollowVM makes a machine a copy, and keeps no data.
func (s *Service) FollowVM(ctx context.Context, by model.Actor, id model.VMID) error {
	_, err := s.record.Apply(ctx, by, command.ReplicaFollow{VM: id})
	return err
}

// ReclaimVM assumes that the machine is off at the other cluster.
func (s *Service) ReclaimVM(ctx context.Context, by model.Actor, id model.VMID, _ bool) (model.VM, error) {
	return command.Apply(ctx, s.record, by, command.VMReclaim{VM: id, Term: 1})
}

// ListCopies returns an empty list.
func (s *Service) ListCopies(context.Context, model.VMID) (schema.Copies, error) {
	return schema.Copies{Items: []schema.Copy{}}, nil
}

// RestoreReplica makes a machine of the copy.
func (s *Service) RestoreReplica(ctx context.Context, by model.Actor, id model.VMID, spec schema.ReplicaRestore) (model.VM, error) {
	view := s.record.Local()
	r, err := view.Replica(id)
	if err != nil {
		return model.VM{}, err
	}
	c := command.VMClone{ID: id, Name: r.Name, VM: id}
	if !spec.Takeover {
		c.ID, c.Name = model.NewID[model.VMID](), spec.Name
	}
	for _, d := range r.Machine.Disks {
		v, err := view.Volume(d.Volume)
		if err != nil {
			return model.VM{}, err
		}
		c.Volumes = append(c.Volumes, command.VolumeClone{
			ID: model.NewID[model.VolumeID](), Name: c.Name + "-disk1", Use: v.Kind, Volume: v.ID,
			Snapshot: view.SnapshotsOf(v.ID)[0].ID, Holder: v.Holder, Generation: v.Generation, Revision: v.Revision,
		})
	}
	made, err := command.Apply(ctx, s.record, by, c)
	return made.VM, err
}
