package api

import (
	"context"
	"strings"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

func (s *Server) peerOf(ctx context.Context, view *state.View, p model.Peer) schema.Peer {
	o := schema.Peer{
		ID: p.ID, Name: p.Name, Paired: p.Paired, Nodes: make([]schema.PeerNode, len(p.Nodes)),
		Limits: make([]schema.Limit, len(p.Limits)), Sends: []string{}, Keeps: []string{},
	}
	for i, n := range p.Nodes {
		o.Nodes[i] = schema.PeerNode(n)
	}
	for i, l := range p.Limits {
		o.Limits[i] = schema.Limit(l)
	}
	for _, q := range view.Protections() {
		if vm, err := view.VM(q.VM); err == nil && q.Peer == p.ID {
			o.Sends = append(o.Sends, vm.Name)
		}
	}
	for _, r := range view.Replicas() {
		if r.Peer == p.ID {
			o.Keeps = append(o.Keeps, r.Name)
		}
	}
	leading := s.Service.Leading(ctx)
	contact := leading.Peers[p.ID]
	o.Problem, o.Seen = contact.Problem, timeOf(contact.Seen)
	if w, err := view.Witness(p.ID); err == nil {
		contact := leading.Witnesses[p.ID]
		o.Witness = &schema.Witness{Address: w.Address, Seen: timeOf(contact.Seen), Problem: contact.Problem}
	}
	return o
}

func (s *Server) listPeers(ctx context.Context, _ *none) (*out[schema.List[schema.Peer]], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	list := []schema.Peer{}
	for _, p := range view.Peers() {
		list = append(list, s.peerOf(ctx, view, p))
	}
	return answer(schema.ListOf(list), nil)
}

func (s *Server) findPeer(ctx context.Context, ref string) (*state.View, model.Peer, error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, model.Peer{}, err
	}
	p, err := view.FindPeer(ref)
	return view, p, err
}

func (s *Server) getPeer(ctx context.Context, in *byRef) (*out[schema.Peer], error) {
	view, p, err := s.findPeer(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(s.peerOf(ctx, view, p), nil)
}

type peerInput struct {
	Body schema.PeerSpec
}

func (s *Server) addPeer(ctx context.Context, in *peerInput) (*out[schema.Peer], error) {
	p, silent, err := s.Service.AddPeer(ctx, actorOf(ctx), in.Body)
	if err != nil {
		return nil, err
	}
	o := s.peerOf(ctx, s.Record.Local(), p)
	if len(silent) > 0 {
		o.Problem = "these nodes of " + p.Name + " do not answer this node: " + strings.Join(silent, ", ") +
			"; all nodes of both clusters must reach each other at port 8443 without address translation, for example by a VPN"
	}
	return answer(o, nil)
}

func (s *Server) createPeerToken(ctx context.Context, in *tokenInput) (*out[schema.NewToken], error) {
	return answer(s.Service.CreatePeerToken(ctx, actorOf(ctx), in.Body))
}

type pairInput struct {
	Body schema.PairRequest
}

func (s *Server) pair(ctx context.Context, in *pairInput) (*out[schema.Identity], error) {
	self, err := s.Service.Pair(ctx, callOf(ctx).address, in.Body)
	return answer(schema.IdentityOf(self), err)
}

type peerChangeInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Body schema.PeerChange
}

func (s *Server) changePeer(ctx context.Context, in *peerChangeInput) (*out[schema.Peer], error) {
	_, p, err := s.findPeer(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	cmd := command.PeerLimit{Peer: p.ID, Limits: []model.Limit{}}
	for _, l := range in.Body.Limits {
		cmd.Limits = append(cmd.Limits, model.Limit(l))
	}
	if _, err := s.Record.Apply(ctx, actorOf(ctx), cmd); err != nil {
		return nil, err
	}
	return s.getPeer(ctx, &byRef{Ref: p.ID.String()})
}

type witnessInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Body schema.WitnessSpec
}

func (s *Server) setWitness(ctx context.Context, in *witnessInput) (*out[schema.Peer], error) {
	_, p, err := s.findPeer(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	if err := s.Service.SetWitness(ctx, actorOf(ctx), p.ID, in.Body); err != nil {
		return nil, err
	}
	return s.getPeer(ctx, &byRef{Ref: p.ID.String()})
}

func (s *Server) deleteWitness(ctx context.Context, in *byRef) (*done, error) {
	_, p, err := s.findPeer(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	_, err = s.Record.Apply(ctx, actorOf(ctx), command.WitnessSet{Witness: model.Witness{Peer: p.ID}})
	return finished(err)
}

func (s *Server) deletePeer(ctx context.Context, in *byRef) (*done, error) {
	_, p, err := s.findPeer(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	_, err = s.Record.Apply(ctx, actorOf(ctx), command.PeerDelete{Peer: p.ID})
	return finished(err)
}

func (p *presenter) replica(r model.Replica) schema.Replica {
	o := schema.Replica{
		ID: r.VM, Name: r.Name, Peer: r.Peer, CPUs: r.Machine.CPUs, Memory: r.Machine.Memory, Snapshots: []schema.VMSnapshot{},
	}
	if peer, err := p.Peer(r.Peer); err == nil {
		o.PeerName = peer.Name
	}
	if _, err := p.VM(r.VM); err == nil {
		o.Running = true
	}
	for _, d := range r.Machine.Disks {
		if v, err := p.Volume(d.Volume); err == nil {
			o.Size += v.Size
		}
	}
	for _, m := range p.Moments(r.Machine) {
		o.Snapshots = append(o.Snapshots, p.moment(m))
		o.Newest = &m.Created
	}
	if o.Newest != nil {
		o.Arrived = &r.Updated
	}
	return o
}

func (s *Server) listReplicas(ctx context.Context, _ *none) (*out[schema.List[schema.Replica]], error) {
	p, err := s.presenter(ctx)
	if err != nil {
		return nil, err
	}
	list := []schema.Replica{}
	for _, r := range p.Replicas() {
		list = append(list, p.replica(r))
	}
	return answer(schema.ListOf(list), nil)
}

type byReplica struct {
	Ref string `path:"ref" minLength:"1" maxLength:"127" doc:"identifier or name of the machine, or PEER/NAME"`
}

func (s *Server) getReplica(ctx context.Context, in *byReplica) (*out[schema.Replica], error) {
	p, err := s.presenter(ctx)
	if err != nil {
		return nil, err
	}
	r, err := p.FindReplica(in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(p.replica(r), nil)
}

func (s *Server) deleteReplica(ctx context.Context, in *byReplica) (*done, error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	r, err := view.FindReplica(in.Ref)
	if err != nil {
		return nil, err
	}
	_, err = s.Record.Apply(ctx, actorOf(ctx), command.ReplicaDelete{VM: r.VM})
	return finished(err)
}

type restoreInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"127"`
	Body schema.ReplicaRestore
}

func (s *Server) restoreReplica(ctx context.Context, in *restoreInput) (*out[schema.VM], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	r, err := view.FindReplica(in.Ref)
	if err != nil {
		return nil, err
	}
	if !in.Body.Takeover {
		if err := model.ValidateName("machine", in.Body.Name); err != nil {
			return nil, err
		}
	}
	vm, err := s.Service.RestoreReplica(ctx, actorOf(ctx), r.VM, in.Body)
	if err != nil {
		return nil, err
	}
	p, err := s.presenter(ctx)
	if err != nil {
		return nil, err
	}
	return answer(p.vm(vm), nil)
}

func (s *Server) followVM(ctx context.Context, in *byRef) (*out[schema.Replica], error) {
	id, err := s.vmID(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	if err := s.Service.FollowVM(ctx, actorOf(ctx), id); err != nil {
		return nil, err
	}
	return s.getReplica(ctx, &byReplica{Ref: id.String()})
}

type reclaimInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Body schema.Reclaim
}

func (s *Server) reclaimVM(ctx context.Context, in *reclaimInput) (*out[schema.VM], error) {
	id, err := s.vmID(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	vm, err := s.Service.ReclaimVM(ctx, actorOf(ctx), id, in.Body.Force)
	if err != nil {
		return nil, err
	}
	p, err := s.presenter(ctx)
	if err != nil {
		return nil, err
	}
	return answer(p.vm(vm), nil)
}
