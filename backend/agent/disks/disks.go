package disks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/device"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// openDisks are the disks of this node that are open.
type openDisks struct {
	mu     sync.Mutex // guards all; nothing blocks under it
	open   map[model.DiskID]*disk.Disk
	path   map[model.DiskID]string
	file   map[model.DiskID]diskFile
	failed map[model.DiskID]bool // disks that have failed since this daemon began
	opened map[model.DiskID]time.Time

	families map[model.VolumeID]model.VolumeID // as last passed to each disk
}

func newOpenDisks() openDisks {
	return openDisks{
		open: map[model.DiskID]*disk.Disk{}, path: map[model.DiskID]string{}, file: map[model.DiskID]diskFile{},
		failed: map[model.DiskID]bool{}, opened: map[model.DiskID]time.Time{},
	}
}

func (s *openDisks) get(id model.DiskID) (*disk.Disk, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, ok := s.open[id]
	return d, ok
}

func (s *openDisks) all() map[model.DiskID]*disk.Disk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.open)
}

func (s *openDisks) put(d *disk.Disk, path string) {
	f := diskFileAt(path)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[d.ID()], s.path[d.ID()], s.file[d.ID()] = d, path, f
	s.opened[d.ID()] = time.Now()
	d.SetFamilies(s.families)
}

// setFamilies informs all disks, also those that are opened later, which volumes are relatives.
func (s *openDisks) setFamilies(of map[model.VolumeID]model.VolumeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.families = of
	for _, d := range s.open {
		d.SetFamilies(of)
	}
}

func (s *openDisks) fileOf(id model.DiskID) diskFile {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file[id]
}

// known lists the disks this node had open since it was started, failed ones too.
func (s *openDisks) known() []model.DiskID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.path))
}

func (s *openDisks) pathOf(id model.DiskID) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.path[id]
}

// remove takes a disk out of service. Its location stays known.
func (s *openDisks) remove(id model.DiskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, id)
}

// fail removes a failed disk from service until the daemon starts again.
func (s *openDisks) fail(id model.DiskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, id)
	s.failed[id] = true
}

// hasFailed reports whether a disk has failed since this daemon began.
func (s *openDisks) hasFailed(id model.DiskID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed[id]
}

// forget takes a disk out of service and forgets its location, because it no longer belongs to the pool.
func (s *openDisks) forget(id model.DiskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, id)
	delete(s.path, id)
	delete(s.file, id)
	delete(s.failed, id)
	delete(s.opened, id)
}

// noteClaim notes that an open disk was claimed again.
func (s *openDisks) noteClaim(id model.DiskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened[id] = time.Now()
}

// claimDue reports whether an open disk should be claimed again.
func (s *openDisks) claimDue(id model.DiskID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.opened[id]) >= openingEvery
}

// diskOptions returns the options that every disk of this node is opened with.
func (a *Agent) diskOptions() disk.Options {
	return disk.Options{Cluster: a.Cluster, MapMemory: a.cfg.MapMemory, Logger: a.Log}
}

// serveDisk lets holders reach a disk, and watches it for failure.
func (a *Agent) serveDisk(d *disk.Disk, path string) {
	a.open.put(d, path)
	a.cfg.Server.Add(d.ID(), d)
	a.Work.Go(func() {
		select {
		case <-d.Failed():
			a.diskFailed(d)
		case <-a.Ctx.Done():
		}
	})
}

// syncCloneFamilies informs this node's disks which volumes are relatives, until ctx ends. When data that relatives
// share is moved to a disk or rebuilt there, the disk then stores it only once.
func (a *Agent) syncCloneFamilies(ctx context.Context) {
	for {
		view := a.Meta.Local()
		a.open.setFamilies(model.Families(view.Volumes()))
		if !a.AwaitChange(ctx, view, state.Volumes, familiesSoon, time.Hour) {
			return
		}
	}
}

// familiesSoon is how long it may take until the disks know a new clone. No data of the clone is moved earlier.
const familiesSoon = time.Second

// diskFailed takes a disk out of service. The holders of its volumes mark its members as stale.
func (a *Agent) diskFailed(d *disk.Disk) {
	a.Log.Error("disk failed and is out of service", "disk", d.ID(), "err", d.Err())
	a.cfg.Server.Remove(d.ID())
	a.open.fail(d.ID())
	a.reportFailed(d.ID(), local.Sentence(d.Err())) // first, because the device may not answer the requests under way
	if err := a.close(d); err != nil {
		a.Log.Debug("failed disk closed", "disk", d.ID(), "err", err)
	}
}

// reportFailed records that a disk has failed. It tries again until that succeeds.
func (a *Agent) reportFailed(id model.DiskID, why string) {
	a.Retry("failure of a disk was not recorded", func(ctx context.Context) error {
		rec, err := a.Meta.Local().Disk(id)
		if err == nil && (rec.State == model.DiskFailed || rec.Node != a.Self) {
			return nil
		}
		_, err = a.Meta.Apply(ctx, model.System, command.DiskUpdate{Disk: id, State: model.DiskFailed, Error: why})
		return err
	})
}

// A NewDisk asks a node to add a new file or a block device to the pool. A file is created with the given Size.
// Unless it is Sparse, its space is allocated at once, and enough must remain for the disk's map and for other files
// of the file system. An existing file is never used. A device that has any data is used only if Wipe is set.
type NewDisk struct {
	Path   string      `json:"path"`
	Size   model.Bytes `json:"size"`
	Sparse bool        `json:"sparse,omitempty"`
	Wipe   bool        `json:"wipe,omitempty"`
}

// Add formats a disk of this node and adds it to the pool. If Add fails, it removes the disk again, with one
// exception: if the record may name the disk, the error has the code model.Unavailable, and the disk stays until it
// is certain that the record does not name it.
func (a *Agent) Add(ctx context.Context, by model.Actor, n NewDisk) (model.Disk, error) {
	path := n.Path
	if !filepath.IsAbs(path) || filepath.Clean(path) != path {
		return model.Disk{}, model.Errorf(model.Invalid,
			"the path of a disk must be absolute, without . and ..; %q is not", path)
	}
	if device.Is(path) {
		return a.addDevice(ctx, by, n)
	}
	if strings.HasPrefix(path, "/dev/") {
		return model.Disk{}, model.Errorf(model.Invalid, "%s is not a block device", path)
	}
	if n.Wipe {
		return model.Disk{}, model.Errorf(model.Invalid, "only a block device can be wiped")
	}
	if err := a.mayCreate(ctx, by, path); err != nil {
		return model.Disk{}, err
	}
	if n.Size <= 0 {
		return model.Disk{}, model.Errorf(model.Invalid, "a disk in a file needs a size")
	}
	if _, err := os.Stat(filepath.Dir(path)); errors.Is(err, fs.ErrNotExist) {
		return model.Disk{}, model.Errorf(model.NotFound, "the node has no folder %s", filepath.Dir(path))
	}
	if !n.Sparse {
		if err := a.roomForDisk(filepath.Dir(path), n.Size); err != nil {
			return model.Disk{}, err
		}
	}
	_, err := disk.Format(ctx, path, disk.FormatOptions{
		Cluster: a.Cluster, Size: n.Size, Sparse: n.Sparse,
	})
	if err != nil {
		return model.Disk{}, fmt.Errorf("format disk: %w", err)
	}
	rec, kept, err := a.addFile(ctx, by, path)
	if !kept {
		err = errors.Join(err, os.Remove(path), os.RemoveAll(path+".map"))
	}
	return rec, err
}

// addFile opens a disk that was just made in a file and puts it into the record.
func (a *Agent) addFile(ctx context.Context, by model.Actor, path string) (rec model.Disk, kept bool, err error) {
	d, err := disk.Open(ctx, path, a.diskOptions())
	if err != nil {
		return model.Disk{}, false, fmt.Errorf("open disk: %w", err)
	}
	return a.adopt(ctx, by, d, path, false)
}

// adopt adds a new disk to the record and to the saved disks of this node. If that fails, the disk is
// closed and forgotten, and kept is false.
//
// Invariant: a disk that the record may name is kept. After a lost answer the record may name it, now or
// a little later, and others may have written to it by then. If the record does not name it, releaseForeign
// removes it.
func (a *Agent) adopt(ctx context.Context, by model.Actor, d *disk.Disk, path string, onDevice bool,
) (rec model.Disk, kept bool, err error) {
	// A disk of a node without a lease would be closed again (closeWithoutLease).
	if err := a.Meta.Lease().Wait(ctx); err != nil {
		return model.Disk{}, false, errors.Join(err, d.Close())
	}
	if err := a.lockPaths(ctx); err != nil {
		return model.Disk{}, false, errors.Join(err, d.Close())
	}
	defer func() { <-a.pathsLock }()
	paths, devices := a.cfg.Paths, a.cfg.Devices
	if onDevice {
		devices = append(slices.Clone(devices), d.ID())
	} else {
		paths = append(slices.Clone(paths), path)
	}
	if err := a.cfg.Save(paths, devices); err != nil {
		return model.Disk{}, false, errors.Join(fmt.Errorf("save the list of disks: %w", err), d.Close())
	}
	// The disk is served first, so that every disk in the record can be reached.
	a.serveDisk(d, path)
	rec, err = command.Apply(ctx, a.Meta, by, command.DiskAdd{Disk: model.Disk{
		ID: d.ID(), Node: a.Self, Path: path, Size: d.Usage().Size,
	}})
	switch code := model.CodeOf(err); {
	case err == nil:
	case code == model.Unavailable || code == model.Internal:
		a.cfg.Paths, a.cfg.Devices = paths, devices
		return model.Disk{}, true, model.Errorf(model.Unavailable,
			"it is not known whether disk %s was added; it may appear in the pool soon: %w", d.ID(), err)
	default:
		a.cfg.Server.Remove(d.ID())
		a.open.forget(d.ID())
		return model.Disk{}, false, errors.Join(fmt.Errorf("add disk: %w", err), d.Close(),
			a.cfg.Save(a.cfg.Paths, a.cfg.Devices))
	}
	a.cfg.Paths, a.cfg.Devices = paths, devices
	return rec, true, nil
}

// mayCreate checks whether a user may create a disk in a new file. Programs of the system read their settings in some
// folders, and a guest determines the file's content. So only owners choose a folder in which the node has no disks.
func (a *Agent) mayCreate(ctx context.Context, by model.Actor, path string) error {
	if err := a.lockPaths(ctx); err != nil {
		return err
	}
	defer func() { <-a.pathsLock }()
	if slices.Contains(a.cfg.Paths, path) {
		return model.Errorf(model.Conflict, "%s is a disk of the pool already", path)
	}
	folders := []string{filepath.Clean(a.cfg.Mounts)}
	for _, p := range a.cfg.Paths {
		folders = append(folders, filepath.Dir(p))
	}
	if by.UserID == 0 || by.Role == model.Owner || slices.Contains(folders, filepath.Dir(path)) {
		return nil
	}
	return model.Errorf(model.Denied, "only an owner can create a disk in %s, because this node has no disks there; create it in %s",
		filepath.Dir(path), folders[len(folders)-1])
}

// lockPaths locks the list of this node's disks for a change. A receive from a.pathsLock unlocks it.
func (a *Agent) lockPaths(ctx context.Context) error {
	select {
	case a.pathsLock <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("save the list of disks: %w", ctx.Err())
	}
}
