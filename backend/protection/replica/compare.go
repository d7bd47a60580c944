package replica

import (
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// compareEvery is how often all data of the newest common snapshot is compared. This finds pages that the
// transfers have missed, and pages that have changed since.
const compareEvery = 7 * 24 * time.Hour

// A sumRequest asks for the checksum of a snapshot that the asking cluster has sent.
type sumRequest struct {
	Snapshot model.SnapshotID `json:"snapshot"`
}

type sumAnswer struct {
	Sum []byte `json:"sum"` // volume.Sum
}

// compare compares the snapshot that was just sent, if a comparison is due. It needs only checksums, so no
// data is read or sent. A difference is recorded. It raises an alarm, and the next transfer compares all
// data.
func (s *Sender) compare(ctx context.Context, peer model.Peer, p model.Protection, h hello) error {
	if time.Since(p.Compared).Abs() < compareEvery {
		return nil
	}
	note := command.ProtectionNote{VM: p.VM, Peer: p.Peer, Compared: true}
	for _, v := range h.Volumes {
		from := s.Agent.Volumes.OpenSource(v.ID) //nolint:contextcheck // it is closed below
		here, err := from.Sum(ctx, v.Snapshot, int64(v.Size))
		from.Close()
		if err != nil {
			return err
		}
		var there sumAnswer
		if err := CallPeer(ctx, s.Dial, peer, p.VM.String()+"/sum", sumRequest{v.Snapshot}, &there); err != nil {
			return err
		}
		if !slices.Equal(there.Sum, here[:]) {
			s.Log.Error("copy at the peer differs from the snapshot that was sent", "vm", p.VM, "peer", p.Peer, "volume", v.ID, "snapshot", v.Snapshot)
			note.Differs = true
		}
	}
	_, err := s.Meta.Apply(ctx, model.System, note)
	return err
}

// sum answers a sumRequest. It refuses snapshots that the peer has not sent.
func (r *Receiver) sum(ctx context.Context, peer model.Peer, vm string, req sumRequest) (out sumAnswer, err error) {
	id, err := model.ParseID[model.VMID](vm)
	if err != nil {
		return out, err
	}
	view, err := r.Meta.View(ctx)
	if err != nil {
		return out, err
	}
	rep, err := view.Replica(id)
	if err != nil {
		return out, err
	}
	snap, err := view.Snapshot(req.Snapshot)
	if err != nil {
		return out, err
	}
	if rep.Peer != peer.ID || !rep.Has(snap.Volume) {
		return out, model.Errorf(model.Denied, "the snapshot %s does not belong to the machine %s", snap.ID, rep.Name)
	}
	from := r.Agent.Volumes.OpenSource(snap.Volume) //nolint:contextcheck // it is closed below
	defer from.Close()
	sum, err := from.Sum(ctx, snap.ID, int64(snap.Size))
	return sumAnswer{sum[:]}, err
}
