package guests

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drystone.example/drystone/backend/agent/volumes"
	"drystone.example/drystone/backend/block/volume"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// One node makes the snapshots of all volumes of a machine: the node that holds the volumes in use. It delays all
// writes to them until the command that cuts the volumes is decided. The volumes without a holder get no writes. If
// one of them has got a holder by then, the command is refused.

const callCutAll = "volume.cutall"

// A cutAllCall asks for a snapshot of each of several volumes at one moment.
type cutAllCall struct {
	Actor   model.Actor        `json:"actor"`
	Name    string             `json:"name"`
	Volumes []model.VolumeID   `json:"volumes"`
	IDs     []model.SnapshotID `json:"ids"`              // one for each volume
	Quiesce model.VMID         `json:"quiesce,omitzero"` // the machine whose guest is frozen meanwhile; zero: none
	Due     *command.Due       `json:"due,omitempty"`
}

// SnapshotVM cuts all volumes of a machine at the same moment, or none of them. With quiesce, the guest's file
// systems are frozen meanwhile. If they cannot be frozen, no volume is cut. After an error with the code
// model.Unavailable, the snapshots may exist nevertheless, or be made a little later.
func (a *Agent) SnapshotVM(ctx context.Context, by model.Actor, id model.VMID, name string, quiesce bool,
) ([]model.Snapshot, error) {
	return a.snapshotVM(ctx, cutAllCall{Actor: by, Name: name}, id, quiesce)
}

// SnapshotDue is like SnapshotVM, for a snapshot that the machine's schedule asks for. The file systems are frozen if
// the guest supports that.
func (a *Agent) SnapshotDue(ctx context.Context, due command.Due) error {
	view := a.Meta.Local()
	vm, err := view.VM(due.VM)
	if err != nil {
		return err
	}
	call := cutAllCall{Actor: model.System, Name: dueName(view.Moments(vm), due.At), Due: &due}
	if vm.Runs() {
		if _, err := a.snapshotVM(ctx, call, due.VM, true); err == nil {
			return nil
		}
	}
	_, err = a.snapshotVM(ctx, call, due.VM, false)
	return err
}

// dueName returns the name of a snapshot that is due at a time. A failover makes several snapshots in a minute, so
// the names of these include the second. If clocks were wrong, several snapshots may be due at the same time. The later
// ones get a number.
func dueName(have []model.Moment, at time.Time) string {
	layout := "2006-01-02-1504"
	if at.Second() != 0 {
		layout += "05"
	}
	first := "auto-" + at.UTC().Format(layout)
	name := first
	for n := 2; slices.ContainsFunc(have, func(m model.Moment) bool { return strings.EqualFold(m.Name, name) }); n++ {
		name = fmt.Sprintf("%s-%d", first, n)
	}
	return name
}

func (a *Agent) snapshotVM(ctx context.Context, call cutAllCall, id model.VMID, quiesce bool) ([]model.Snapshot, error) {
	view, err := a.Meta.View(ctx)
	if err != nil {
		return nil, err
	}
	vm, err := view.VM(id)
	if err != nil {
		return nil, err
	}
	if quiesce {
		call.Quiesce = id
	}
	call.Volumes = vm.Volumes()
	for range call.Volumes {
		call.IDs = append(call.IDs, model.NewID[model.SnapshotID]())
	}
	if n := len(call.Volumes); n == 0 || n > model.MaxCut {
		return nil, model.Errorf(model.Conflict, "the machine %q has %d volumes; a snapshot of a machine needs 1 to %d", vm.Name, n, model.MaxCut)
	}
	for late := time.Now().Add(volumes.CutTime); ; {
		snaps, err := a.cutAll(ctx, view, vm, call)
		if err == nil || time.Now().After(late) || !a.canCutLater(ctx, err, view, call) {
			return snaps, err
		}
		select {
		case <-time.After(volumes.CutAgain):
		case <-ctx.Done():
			return nil, err
		}
		now, viewed := a.Meta.View(ctx)
		if viewed != nil {
			return nil, err
		}
		next, gone := now.VM(id) // the machine may have moved with its volumes
		if gone != nil || !slices.Equal(next.Volumes(), call.Volumes) {
			return nil, err
		}
		view, vm = now, next
	}
}

// canCutLater reports whether a failed snapshot should be tried again, like CanCutLater of package volumes. But a
// guest that did not freeze is asked again only after the records of its volumes have changed, for example because it
// has moved.
func (a *Agent) canCutLater(ctx context.Context, err error, was *state.View, call cutAllCall) bool {
	if call.Quiesce == 0 {
		return a.volumes.CanCutLater(ctx, err, was, call.Volumes...)
	}
	now, err := a.Meta.View(ctx)
	return err == nil && volumes.Changed(was, now, call.Volumes...)
}

// cutAll asks the holder of the volumes in use to cut all volumes.
func (a *Agent) cutAll(ctx context.Context, view *state.View, vm model.VM, call cutAllCall) ([]model.Snapshot, error) {
	var holder model.NodeID
	var away []model.Volume // held for maintenance
	for _, id := range call.Volumes {
		rec, err := view.Volume(id)
		switch {
		case err != nil:
			return nil, err
		case rec.Holder == 0:
		case rec.Purpose == model.ForMaintenance:
			away = append(away, rec)
		case holder != 0 && rec.Holder != holder:
			return nil, model.Errorf(model.Conflict,
				"the disks of the machine %q are in use on different nodes, so a snapshot cannot show all of them at the same moment", vm.Name)
		default:
			holder = rec.Holder
		}
	}
	switch {
	case call.Quiesce != 0 && !vm.Runs():
		return nil, notQuiesced(vm, model.Errorf(model.Conflict, "it is not running"))
	case call.Quiesce != 0 && holder != vm.Node:
		return nil, model.Errorf(model.Unavailable, "the guest of the machine %q is not ready yet; try again", vm.Name)
	case holder == 0 && len(away) > 0:
		holder = away[0].Holder
	case holder == 0:
		holder = a.Self
	}
	for _, rec := range away {
		if rec.Holder != holder {
			a.volumes.AskYield(ctx, rec)
		}
	}
	var snaps []model.Snapshot
	if err := a.Wire.Call(ctx, holder, callCutAll, call, &snaps); err != nil {
		return nil, fmt.Errorf("ask for snapshots of the machine %q: %w", vm.Name, err)
	}
	return snaps, nil
}

func (a *Agent) handleCutAll(ctx context.Context, _ model.NodeID, call cutAllCall) ([]model.Snapshot, error) {
	if len(call.IDs) != len(call.Volumes) {
		return nil, model.Errorf(model.Invalid, "the request has %d identifiers for %d snapshots", len(call.IDs), len(call.Volumes))
	}
	if call.Quiesce == 0 {
		return a.cutHere(ctx, call)
	}
	if a.guests == nil {
		return nil, model.Errorf(model.Unavailable, "this node runs no guests")
	}
	var snaps []model.Snapshot
	err := a.guests.whileQuiesced(ctx, call.Quiesce, func(ctx context.Context) (err error) {
		snaps, err = a.cutHere(ctx, call)
		return err
	})
	return snaps, err
}

// cutHere cuts volumes on the node that holds those in use. If the guest is frozen, ctx ends before the guest is
// thawed.
func (a *Agent) cutHere(ctx context.Context, call cutAllCall) ([]model.Snapshot, error) {
	view, err := a.Meta.View(ctx)
	if err != nil {
		return nil, err
	}
	cmd := command.SnapshotCreate{Name: call.Name, Quiesced: call.Quiesce != 0, Due: call.Due}
	var held []*volume.Volume
	for i, id := range call.Volumes {
		rec, err := view.Volume(id)
		if err != nil {
			return nil, err
		}
		cut := command.SnapshotCut{ID: call.IDs[i], Volume: id, Generation: rec.Generation, Revision: rec.Revision}
		if rec.Holder != 0 {
			h := a.volumes.Serving(id)
			if rec.Holder != a.Self || h == nil {
				return nil, model.Errorf(model.Unavailable, "a node is opening or closing the volume %q; try again", rec.Name)
			}
			cut.Holder = a.Self
			held = append(held, h.Volume())
		}
		cmd.Cuts = append(cmd.Cuts, cut)
	}
	return a.cutHeld(ctx, call.Actor, cmd, held)
}

// cutHeld cuts volumes. This node holds the volumes in held, and no node holds the others.
func (a *Agent) cutHeld(ctx context.Context, by model.Actor, cmd command.SnapshotCreate, held []*volume.Volume,
) ([]model.Snapshot, error) {
	var cut model.Cut
	begun := false
	commit := func(try context.Context, recs []model.Volume) ([]model.Volume, error) {
		// From here on new writes to the volumes wait, so the guest may be thawed.
		if cmd.Quiesced && !begun && ctx.Err() != nil {
			return nil, model.Errorf(model.Conflict, "the guest was thawed before its disks could be cut")
		}
		begun = true
		for _, rec := range recs { // the holder's records are newer than the view
			i := slices.IndexFunc(cmd.Cuts, func(c command.SnapshotCut) bool { return c.Volume == rec.ID })
			cmd.Cuts[i].Generation, cmd.Cuts[i].Revision = rec.Generation, rec.Revision
		}
		var err error
		cut, err = command.Apply(try, a.Meta, by, cmd)
		return cut.Volumes, err
	}
	var err error
	if len(held) == 0 {
		_, err = commit(ctx, nil)
	} else {
		err = volume.Cut(ctx, held, commit)
	}
	if err != nil {
		return nil, err
	}
	return cut.Snapshots, nil
}
