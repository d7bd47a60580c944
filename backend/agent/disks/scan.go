package disks

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

const (
	lookSoon     = 10 * time.Second // between searches for disks while a disk is missing
	lookEvery    = 10 * time.Minute // between searches for disks otherwise
	awaitCluster = 5 * time.Second  // how long a starting node waits until it knows from the cluster which disks it has
)

// levelDamaged is the cluster's level from which the record says which disks are damaged.
const levelDamaged = 2

// scan is the state of the search for disks.
type scan struct {
	done chan struct{} // closed after the first search with a lease

	last time.Time // used only by the goroutine of runScan; zero: look now

	mu    sync.Mutex // guards said and tried
	said  map[string]string
	tried map[model.DiskID]attempt
}

// An attempt is the last failed attempt to open a disk.
type attempt struct {
	found   location
	at      time.Time
	why     string
	damaged bool // another attempt will fail too
	inUse   bool // another program had the disk open
}

func newScan() scan {
	return scan{done: make(chan struct{}), said: map[string]string{}, tried: map[model.DiskID]attempt{}}
}

// isNews reports whether text differs from the last message about a subject.
func (f *scan) isNews(subject, text string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.said[subject] == text {
		return false
	}
	f.said[subject] = text
	return true
}

func (f *scan) noteFailure(id model.DiskID, at location, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tried[id] = attempt{
		found: at, at: time.Now(), why: local.Sentence(err),
		damaged: model.CodeOf(err) == model.Corrupt, inUse: errors.Is(err, disk.ErrInUse),
	}
}

func (f *scan) noteOpened(id model.DiskID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.tried, id)
	delete(f.said, id.String())
}

// failedLately reports whether opening this disk at this place failed a short time ago. Another disk in its place is
// tried at once, and so is a disk that was in use: the kernel may still have it open for a killed daemon.
func (f *scan) failedLately(id model.DiskID, at location) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	t, ok := f.tried[id]
	return ok && !t.inUse && t.found.path == at.path && t.found.Identity == at.Identity && time.Since(t.at) < lookEvery
}

// whyClosed returns the reason why a disk is not open, and whether the disk is damaged.
func (f *scan) whyClosed(id model.DiskID) (reason string, damaged bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t, ok := f.tried[id]; ok {
		return t.why, t.damaged
	}
	return "the disk was not found", false
}

// await waits until the node has searched for its disks and opened them.
func (f *scan) await(ctx context.Context) error {
	select {
	case <-f.done:
		return nil
	case <-ctx.Done():
		return model.Errorf(model.Unavailable, "the disks of this node are not open yet: %w", ctx.Err())
	}
}

// isDone reports whether the node has searched for its disks.
func (f *scan) isDone() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}

// runScan opens the disks of this node, in whatever slot they are. It reports missing disks, and closes disks that no
// longer belong to the node.
//
// Invariant: a disk is open on at most one node, to which the record gives the disk. So a disk is opened only after a
// claim (command.DiskFound), which is refused while another node may have the disk open. Only this loop reports a
// disk as missing, because the same loop would open it. A node without a lease closes its disks before another node
// may claim them.
func (a *Agent) runScan(ctx context.Context) {
	lease := a.Meta.Lease()
	for {
		view, renewed := a.Meta.Local(), lease.Renewed()
		if !lease.Valid() {
			select {
			case <-renewed:
			case <-time.After(lookSoon):
			case <-ctx.Done():
				return
			}
		}
		if err := a.syncDisks(ctx, lease); err != nil && ctx.Err() == nil && model.CodeOf(err) != model.Unavailable {
			a.Log.Warn("disks of this node were not updated", "err", err)
		}
		if !a.AwaitChange(ctx, view, state.Disks, 0, lookSoon) {
			return
		}
	}
}

// A diskLease is the lease of the node; *meta.Lease is one.
type diskLease interface {
	Valid() bool
	Over() time.Duration
}

// syncDisks is one pass of runScan.
func (a *Agent) syncDisks(ctx context.Context, lease diskLease) error {
	if lease.Over() >= meta.LeaseDisks {
		return a.closeWithoutLease()
	}
	if !lease.Valid() {
		return nil
	}
	if err := a.releaseForeign(ctx); err != nil {
		return err
	}
	if err := a.lockPaths(ctx); err != nil {
		return err
	}
	defer func() { <-a.pathsLock }()
	if view := a.Meta.Local(); a.scanDue(view) {
		a.scanAll(ctx, view)
	}
	view := a.Meta.Local()
	return errors.Join(a.reportMissing(ctx, view), a.savePaths(view), a.renewOpenings(ctx, view))
}

// closeWithoutLease closes all disks, because the node has had no lease for so long that other nodes may claim them.
func (a *Agent) closeWithoutLease() error {
	a.scan.last = time.Time{}
	var wait sync.WaitGroup
	var mu sync.Mutex
	var errs []error
	for id, d := range a.open.all() {
		a.open.remove(id)
		a.Log.Warn("disk is closed, because the cluster could not be reached for a long time", "disk", id)
		wait.Go(func() {
			err := a.closeDisk(d)
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
		})
	}
	wait.Wait()
	return errors.Join(errs...)
}

// scanDue reports whether it is time to look for disks.
func (a *Agent) scanDue(view *state.View) bool {
	since := time.Since(a.scan.last)
	if a.scan.last.IsZero() || since >= lookEvery {
		return true
	}
	return since >= lookSoon && slices.ContainsFunc(view.Disks(), func(d model.Disk) bool {
		_, open := a.open.get(d.ID)
		switch {
		case d.Twin.Node == a.Self:
			return true
		case d.Node == a.Self:
			return !open && !a.open.hasFailed(d.ID)
		}
		return d.State == model.DiskOffline || !a.Up(d.Node)
	})
}

// scanAll opens this node's disks, claims disks of other nodes that it may claim, and reports disks that were found
// twice. The caller holds a.pathsLock.
func (a *Agent) scanAll(ctx context.Context, view *state.View) {
	found := a.findDisks(view.Disks())
	a.handleAll(ctx, view, found)
	for _, rec := range view.Disks() {
		if at := rec.Twin; at.Node == a.Self &&
			!slices.ContainsFunc(found[rec.ID], func(p location) bool { return p.path == at.Path }) {
			a.reportFinding(ctx, command.DiskFound{Disk: rec.ID, Node: a.Self, Claims: rec.Claims, Twin: true})
		}
	}
	a.scan.last = time.Now()
	if !a.scan.isDone() && ctx.Err() == nil {
		close(a.scan.done)
	}
}

// handleAll handles all disks that were found.
func (a *Agent) handleAll(ctx context.Context, view *state.View, found map[model.DiskID][]location) {
	paths := map[model.DiskID][]string{}
	for id, places := range found {
		for _, p := range places {
			paths[id] = append(paths[id], p.path)
		}
	}
	a.forAll(handling, paths, func(id model.DiskID) { a.handleFound(ctx, view, id, found[id]) })
}

// handling is the name of the work for a disk that was found.
const handling = "handle"

// reportMissing records which disks of this node are not open. The caller holds a.pathsLock. Failed disks are left
// out, because reportFailed records them. So are disks that are just being opened, because another node may claim a
// missing disk.
func (a *Agent) reportMissing(ctx context.Context, view *state.View) error {
	if !a.scan.isDone() {
		return nil
	}
	var errs []error
	for _, rec := range view.Disks() {
		opening := a.calls.isUnderWay(workOn(handling, rec.ID)) // asked first: it may be open when this has ended
		_, open := a.open.get(rec.ID)
		if rec.Node != a.Self || rec.State == model.DiskFailed || opening || open || a.open.hasFailed(rec.ID) {
			continue
		}
		why, damaged := a.scan.whyClosed(rec.ID)
		damaged = damaged && view.Level() >= levelDamaged
		if rec.State == model.DiskOffline && rec.Damaged == damaged {
			continue
		}
		_, err := a.Meta.Apply(ctx, model.System, command.DiskFound{
			Disk: rec.ID, Node: a.Self, Claims: rec.Claims, Error: why, Damaged: damaged,
		})
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// savePaths saves the locations of this node's disks according to the record. The caller holds a.pathsLock.
func (a *Agent) savePaths(view *state.View) error {
	paths, devices := []string{}, []model.DiskID{}
	for _, rec := range view.Disks() {
		switch {
		case rec.Node != a.Self:
		case onDevice(rec.Path):
			devices = append(devices, rec.ID)
		default:
			paths = append(paths, rec.Path)
		}
	}
	if sameElements(paths, a.cfg.Paths) && sameElements(devices, a.cfg.Devices) {
		return nil
	}
	if err := a.cfg.Save(paths, devices); err != nil {
		return err
	}
	a.cfg.Paths, a.cfg.Devices = paths, devices
	return nil
}

// sameElements reports whether two lists have the same elements, in any order.
func sameElements[T cmp.Ordered](a, b []T) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
