package api

import (
	"cmp"
	"context"
	"time"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/schedule"
	"drystone.example/drystone/backend/model"
)

// nextShown is the number of next times of a schedule in an answer.
const nextShown = 5

func scheduleOf(view *state.View, s model.Schedule) schema.Schedule {
	o := schema.Schedule{
		ID: s.ID, Name: s.Name, Zone: s.Zone, Rules: make([]schema.ScheduleRule, len(s.Rules)),
		Machines: []string{}, Next: []time.Time{}, Created: s.Created,
	}
	for i, r := range s.Rules {
		o.Rules[i] = schema.ScheduleRule{When: r.When, Keep: r.Keep}
	}
	for _, p := range view.Protections() {
		if vm, err := view.VM(p.VM); err == nil && p.Schedule == s.ID {
			o.Machines = append(o.Machines, vm.Name)
		}
	}
	if parsed, err := schedule.Parse(s); err == nil {
		o.Next = append(o.Next, parsed.Next(time.Now(), nextShown)...)
	}
	return o
}

func (s *Server) listSchedules(ctx context.Context, _ *none) (*out[schema.List[schema.Schedule]], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	list := []schema.Schedule{}
	for _, rec := range view.Schedules() {
		list = append(list, scheduleOf(view, rec))
	}
	return answer(schema.ListOf(list), nil)
}

func (s *Server) getSchedule(ctx context.Context, in *byRef) (*out[schema.Schedule], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	rec, err := view.FindSchedule(in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(scheduleOf(view, rec), nil)
}

type scheduleInput struct {
	Body schema.ScheduleSpec
}

func (s *Server) createSchedule(ctx context.Context, in *scheduleInput) (*out[schema.Schedule], error) {
	return s.setSchedule(ctx, model.NewID[model.ScheduleID](), in.Body)
}

type scheduleChangeInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Body schema.ScheduleSpec
}

func (s *Server) changeSchedule(ctx context.Context, in *scheduleChangeInput) (*out[schema.Schedule], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	rec, err := view.FindSchedule(in.Ref)
	if err != nil {
		return nil, err
	}
	return s.setSchedule(ctx, rec.ID, in.Body)
}

func (s *Server) setSchedule(ctx context.Context, id model.ScheduleID, spec schema.ScheduleSpec) (*out[schema.Schedule], error) {
	rec := model.Schedule{ID: id, Name: spec.Name, Zone: cmp.Or(spec.Zone, schedule.LocalZone()), Rules: rulesOf(spec.Rules)}
	if _, err := schedule.Parse(rec); err != nil {
		return nil, err
	}
	rec, err := command.Apply(ctx, s.Record, actorOf(ctx), command.ScheduleSet{Schedules: []model.Schedule{rec}})
	if err != nil {
		return nil, err
	}
	return answer(scheduleOf(s.Record.Local(), rec), nil)
}

func rulesOf(spec []schema.ScheduleRule) (rules []model.ScheduleRule) {
	for _, r := range spec {
		rules = append(rules, model.ScheduleRule{When: r.When, Keep: r.Keep})
	}
	return rules
}

type schedulePreviewInput struct {
	Body schema.SchedulePreviewSpec
}

func (s *Server) previewSchedule(_ context.Context, in *schedulePreviewInput) (*out[schema.SchedulePreview], error) {
	parsed, err := schedule.Parse(model.Schedule{Name: "preview", Zone: in.Body.Zone, Rules: rulesOf(in.Body.Rules)})
	if err != nil {
		return nil, err
	}
	return answer(schema.SchedulePreview{Next: append([]time.Time{}, parsed.Next(time.Now(), nextShown)...)}, nil)
}

func (s *Server) deleteSchedule(ctx context.Context, in *byRef) (*done, error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	rec, err := view.FindSchedule(in.Ref)
	if err != nil {
		return nil, err
	}
	_, err = s.Record.Apply(ctx, actorOf(ctx), command.ScheduleDelete{Schedule: rec.ID})
	return finished(err)
}

func protectionOf(view *state.View, vm model.VM) (o schema.Protection) {
	p, err := view.Protection(vm.ID)
	if err != nil {
		return o
	}
	rec, err := view.Schedule(p.Schedule)
	if err != nil {
		return o
	}
	o = schema.Protection{Schedule: rec.ID, ScheduleName: rec.Name, Last: &p.Last}
	if newest := view.LastScheduled(vm); !newest.IsZero() {
		o.Newest = &newest
	}
	if peer, err := view.Peer(p.Peer); err == nil {
		o.Peer, o.PeerName, o.Problem = peer.ID, peer.Name, p.Problem
		if !p.SentOf.IsZero() {
			o.Copied = &p.SentOf
		}
	}
	if t, err := view.BackupTarget(p.Backups.Target); err == nil {
		o.BackupTarget, o.BackupProblem = t.Name, p.Backups.Problem
		if !p.Backups.SentOf.IsZero() {
			o.BackedUp = &p.Backups.SentOf
		}
	}
	return o
}

// protectionWithNext returns protectionOf with the time of the next snapshot, which takes longer to compute.
func protectionWithNext(view *state.View, vm model.VM) schema.Protection {
	o := protectionOf(view, vm)
	if rec, err := view.Schedule(o.Schedule); err == nil {
		if parsed, err := schedule.Parse(rec); err == nil {
			if next := parsed.Next(time.Now(), 1); len(next) > 0 {
				o.Next = &next[0]
			}
		}
	}
	return o
}

func (s *Server) getProtection(ctx context.Context, in *byRef) (*out[schema.Protection], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	vm, err := view.FindVM(in.Ref)
	if err != nil {
		return nil, err
	}
	return answer(protectionWithNext(view, vm), nil)
}

type protectionInput struct {
	Ref  string `path:"ref" minLength:"1" maxLength:"63"`
	Body schema.ProtectionSpec
}

func (s *Server) setProtection(ctx context.Context, in *protectionInput) (*out[schema.Protection], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	vm, err := view.FindVM(in.Ref)
	if err != nil {
		return nil, err
	}
	cmd := command.ProtectionSet{VM: vm.ID}
	if in.Body.Schedule != "" {
		rec, err := view.FindSchedule(in.Body.Schedule)
		if err != nil {
			return nil, err
		}
		cmd.Schedule = rec.ID
	}
	was, _ := view.Protection(vm.ID) // empty for a machine without a schedule
	if cmd.Peer = was.Peer; in.Body.Peer != nil {
		cmd.Peer = 0
		if *in.Body.Peer != "" {
			peer, err := view.FindPeer(*in.Body.Peer)
			if err != nil {
				return nil, err
			}
			cmd.Peer = peer.ID
		}
	}
	if cmd.Backup = was.Backups.Target; in.Body.Backup != nil {
		cmd.Backup = 0
		if *in.Body.Backup != "" {
			t, err := view.FindBackupTarget(*in.Body.Backup)
			if err != nil {
				return nil, err
			}
			cmd.Backup = t.ID
		}
	}
	if cmd.Schedule == 0 && (cmd.Peer != 0 && in.Body.Peer != nil || cmd.Backup != 0 && in.Body.Backup != nil) {
		return nil, model.Errorf(model.Invalid,
			"copies and backups need the snapshots of a schedule; choose a schedule as well")
	}
	if _, err := s.Record.Apply(ctx, actorOf(ctx), cmd); err != nil {
		return nil, err
	}
	return answer(protectionWithNext(s.Record.Local(), vm), nil)
}
