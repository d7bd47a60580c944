package disks

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/block/device"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// handleFound opens or claims a disk that was found, or reports a second copy of it.
func (a *Agent) handleFound(ctx context.Context, view *state.View, id model.DiskID, places []location) {
	rec, err := view.Disk(id)
	if err != nil {
		// When a disk is found for the first time, it may be about to be added to the pool.
		if !a.scan.isNews(id.String(), "found") && a.scan.isNews(id.String()+" again", "found") {
			a.Log.Warn("a disk of this cluster is not in the pool and is not used", "disk", id, "path", places[0].path)
		}
		return
	}
	if _, open := a.open.get(id); open {
		path, f := a.open.pathOf(id), a.open.fileOf(id)
		others := slices.DeleteFunc(slices.Clone(places), func(p location) bool { return p.silent || p.isAt(path, f) })
		if len(others) > 0 {
			a.reportCopy(ctx, rec, others[0])
		}
		return
	}
	switch {
	case a.open.hasFailed(id): // the disk stays out until the daemon starts again
	case slices.ContainsFunc(places, func(p location) bool { return p.silent }):
		a.scan.noteFailure(rec.ID, location{}, model.Errorf(model.Unavailable,
			"%s does not answer, and %s may be an image of it; remove the one that is not the disk, and restart drystoned", rec.Path, places[0].path))
	case rec.Node == a.Self:
		a.openOwn(ctx, rec, places)
	default:
		a.claimForeign(ctx, rec, places)
	}
}

// openOwn opens a disk that the record gives to this node. If the disk is found twice, the copy that was opened last
// is the disk. If both copies name the same opening, the disk is the file at the path in the record. Without such a
// file neither copy is opened.
func (a *Agent) openOwn(ctx context.Context, rec model.Disk, places []location) {
	i := 0
	if len(places) > 1 {
		if i = findOriginal(places, rec.Path); i < 0 {
			a.scan.noteFailure(rec.ID, location{}, model.Errorf(model.Conflict, "the disk was found twice: one is an image of the other"))
			a.reportCopy(ctx, rec, places[1])
			return
		}
		a.reportCopy(ctx, rec, places[(i+1)%len(places)])
	}
	a.claimDisk(ctx, rec, places[i], false)
}

// findOriginal returns the index of the place that has the disk and not a copy of it; -1: unknown.
func findOriginal(places []location, path string) int {
	last := slices.MaxFunc(places, func(p, q location) int { return cmp.Compare(p.Opening.Claimed, q.Opening.Claimed) })
	is := func(p location) bool { return p.Opening.Claimed == last.Opening.Claimed }
	i := slices.IndexFunc(places, is)
	if !slices.ContainsFunc(places[i+1:], is) {
		return i
	}
	return slices.IndexFunc(places, func(p location) bool { return is(p) && p.dev == nil && p.path == path })
}

// claimForeign claims a disk of another node if that node no longer has it.
func (a *Agent) claimForeign(ctx context.Context, rec model.Disk, places []location) {
	at := places[0]
	has, answered := a.isOpenOn(ctx, rec.Node, rec.ID)
	switch {
	case rec.Twin.Node != 0: // there is an alarm already
	case has, len(places) > 1:
		a.reportCopy(ctx, rec, at)
	case answered && rec.State != model.DiskOffline:
		// That node will report the disk as missing or open another copy, unless the disk failed there.
	default:
		a.claimDisk(ctx, rec, at, rec.State != model.DiskOffline)
	}
}

// isOpenOn asks a node whether it has a disk open.
func (a *Agent) isOpenOn(ctx context.Context, node model.NodeID, id model.DiskID) (open, answered bool) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	got, err := a.ReportOf(ctx, node)
	if err != nil {
		return false, false
	}
	return slices.ContainsFunc(got.Disks, func(d model.DiskUsage) bool { return d.Disk == id }), true
}

// reportCopy records that a disk was found in a second place.
func (a *Agent) reportCopy(ctx context.Context, rec model.Disk, at location) {
	if a.scan.isNews(rec.ID.String(), at.path) {
		a.Log.Error("disk was found twice, one is an image of the other and is not used",
			"disk", rec.ID, "node", rec.Node, "path", rec.Path, "other_path", at.path)
	}
	a.reportFinding(ctx, command.DiskFound{Disk: rec.ID, Node: a.Self, Claims: rec.Claims, Path: at.path, Twin: true})
}

// reportFinding records a finding. If that fails, the next scan tries again.
func (a *Agent) reportFinding(ctx context.Context, cmd command.DiskFound) {
	_, err := a.Meta.Apply(ctx, model.System, cmd)
	if err != nil && model.CodeOf(err) != model.Unavailable && a.scan.isNews(cmd.Disk.String(), err.Error()) {
		a.Log.Warn("finding about a disk was not recorded", "disk", cmd.Disk, "err", err)
	}
}

// claimDisk claims a disk for this node, and opens it.
func (a *Agent) claimDisk(ctx context.Context, rec model.Disk, at location, gone bool) {
	if a.scan.failedLately(rec.ID, at) {
		return
	}
	mine, err := command.Apply(ctx, a.Meta, model.System, command.DiskFound{
		Disk: rec.ID, Node: a.Self, Claims: rec.Claims, Path: at.path, Gone: gone,
		Journal: at.Journal, Opened: at.Opening.Claimed,
	})
	switch code := model.CodeOf(err); {
	case code == model.Unavailable && gone:
		if a.scan.isNews(rec.ID.String(), "waits") {
			a.Log.Info("a disk of another node was found here; it is claimed when that node has been away for long enough",
				"disk", rec.ID, "node", rec.Node, "path", at.path, "away", meta.LeaseDisks)
		}
		return
	case err != nil:
		a.noteRefusal(rec, at, err)
		return
	}
	d, err := a.openClaimed(ctx, mine, at)
	if err != nil {
		a.noteRefusal(rec, at, err)
		return
	}
	if rec.Node != a.Self {
		a.Log.Info("disk of another node belongs to this node now", "disk", rec.ID, "from", rec.Node, "path", at.path)
	}
	a.scan.noteOpened(rec.ID)
	a.serveDisk(d, at.path)
}

// noteRefusal notes why a disk is not open, and delays the next attempt.
func (a *Agent) noteRefusal(rec model.Disk, at location, err error) {
	if a.scan.isNews(rec.ID.String(), err.Error()) {
		a.Log.Error("disk was not opened", "disk", rec.ID, "path", at.path, "err", err)
	}
	if model.CodeOf(err) != model.Unavailable {
		a.scan.noteFailure(rec.ID, at, err)
	}
}

func (a *Agent) openAt(ctx context.Context, at location) (*disk.Disk, error) {
	if at.dev != nil {
		return device.Open(ctx, *at.dev, a.cfg.Mounts, a.diskOptions())
	}
	return disk.Open(ctx, at.path, a.diskOptions())
}
