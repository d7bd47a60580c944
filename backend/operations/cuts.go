package operations

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"drystone.example/drystone/backend/base/atomicfile"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// Some exports and backups read temporary snapshots: exports of a machine that is off, and backups that a user
// starts. A file in the node's folder names such snapshots from before they exist until they are deleted. So this
// daemon or the next one can delete leftovers.

// The times of such a cut. A volume that is being released cannot be cut, so the cut is tried again for a while.
// After a failed cut, the snapshots may still appear a little later.
const (
	cutPatience = 15 * time.Second
	cutAgain    = 200 * time.Millisecond
	cutLate     = 2 * time.Minute
	sweepAgain  = 10 * time.Second
)

// cutEnd is the suffix of the files that name temporary snapshots.
const cutEnd = ".cut"

// cutPrefixes are the prefixes of the names of snapshots that are cut for exports and backups.
var cutPrefixes = []string{"export-", "backup-"}

// cutFile returns the path of the file that names temporary snapshots.
func (s *Service) cutFile(name string) string { return s.Dir.Path(name + cutEnd) }

// snapshotsOf finds the snapshots of a machine's disks by their name. If the name is empty and the machine is off, it
// makes temporary snapshots, which drop deletes.
func (s *Service) snapshotsOf(ctx context.Context, by model.Actor, view *state.View, vm model.VM, name string,
) (snaps []model.Snapshot, drop func(), err error) {
	drop = func() {}
	if name == "" {
		return s.cutForExport(ctx, by, vm)
	}
	for _, d := range vm.Disks {
		of := view.SnapshotsOf(d.Volume)
		i := slices.IndexFunc(of, func(s model.Snapshot) bool { return strings.EqualFold(s.Name, name) })
		if i < 0 {
			return nil, nil, model.Errorf(model.NotFound, "a disk of the machine %q has no snapshot %q", vm.Name, name)
		}
		snaps = append(snaps, of[i])
	}
	for _, one := range snaps {
		if len(snaps) > 1 && (one.Group == 0 || one.Group != snaps[0].Group) {
			return nil, nil, model.Errorf(model.Conflict, "the snapshots %q of the disks of %q were not made at the same moment", name, vm.Name)
		}
	}
	return snaps, drop, nil
}

func (s *Service) cutForExport(ctx context.Context, by model.Actor, vm model.VM) (snaps []model.Snapshot, drop func(), err error) {
	off := func(vm model.VM) error {
		if vm.Power == model.PowerOn || vm.Runs() {
			return model.Errorf(model.Conflict, "the machine %q is on; shut it down, or export a snapshot of it", vm.Name)
		}
		return nil
	}
	if err := off(vm); err != nil {
		return nil, nil, err
	}
	if len(vm.Disks) == 0 {
		return nil, func() {}, nil
	}
	if err := s.RoomForNew(ctx); err != nil {
		return nil, nil, err
	}
	snaps, done, err := s.cutFor(ctx, by, vm, "export-", false)
	if err != nil {
		return nil, nil, err
	}
	view, err := s.Record.View(ctx)
	if err == nil {
		var now model.VM
		if now, err = view.VM(vm.ID); err == nil {
			err = off(now) // it was off when the snapshots were made
		}
	}
	if err == nil {
		snaps, err = ofDisks(vm, snaps)
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	return snaps, done, nil
}

// cutFor makes temporary snapshots of all volumes of a machine for a task of this node. Their name begins with
// prefix, which is one of cutPrefixes. drop deletes them. With quiesce, the guest's file systems are frozen if the
// guest supports that.
func (s *Service) cutFor(ctx context.Context, by model.Actor, vm model.VM, prefix string, quiesce bool,
) (snaps []model.Snapshot, drop func(), err error) {
	name := prefix + model.NewID[model.TaskID]().String()
	s.cuts.begin(name)
	drop = func() {
		_ = s.deleteSnapshots(context.WithoutCancel(ctx), name) // after an error, sweepCuts deletes them
		s.cuts.end(name)
	}
	defer func() {
		if err != nil {
			drop()
		}
	}()
	if err := atomicfile.WriteJSON(s.cutFile(name), vm.ID); err != nil {
		return nil, nil, err
	}
	for began := time.Now(); ; {
		if snaps, err = s.Agent.Guests.SnapshotVM(ctx, by, vm.ID, name, quiesce); err == nil {
			return snaps, drop, nil
		}
		_ = s.deleteSnapshots(context.WithoutCancel(ctx), name) // some may exist despite the error
		if quiesce {                                            // the guest does not freeze
			quiesce = false
			continue
		}
		if model.CodeOf(err) != model.Unavailable || time.Since(began) > cutPatience {
			return nil, nil, err
		}
		select {
		case <-time.After(cutAgain):
		case <-ctx.Done():
			return nil, nil, err
		}
	}
}

// ofDisks returns the snapshots of a machine's disks, in the order of the disks. It leaves out those of the NVRAM and
// the TPM, which were made together with them.
func ofDisks(vm model.VM, snaps []model.Snapshot) (list []model.Snapshot, err error) {
	for _, d := range vm.Disks {
		i := slices.IndexFunc(snaps, func(s model.Snapshot) bool { return s.Volume == d.Volume })
		if i < 0 {
			return nil, model.Errorf(model.Conflict, "the disks of the machine %q were changed meanwhile", vm.Name)
		}
		list = append(list, snaps[i])
	}
	return list, nil
}

// deleteSnapshots deletes all temporary snapshots with a name. The name is unique to one cut.
func (s *Service) deleteSnapshots(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, cutPatience)
	defer cancel()
	view, err := s.Record.View(ctx)
	if err != nil {
		return err
	}
	for _, one := range view.Snapshots() {
		if one.Name != name {
			continue
		}
		if _, err := s.Record.Apply(ctx, model.System, command.SnapshotDelete{Snapshot: one.ID}); err != nil && model.CodeOf(err) != model.NotFound {
			return err
		}
	}
	return nil
}

// cuts has the names of the temporary snapshots and of the unfinished volumes that tasks of this daemon use now.
type cuts struct {
	mu  sync.Mutex // nothing blocks under it
	all map[string]bool
}

func (c *cuts) begin(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = map[string]bool{}
	}
	c.all[name] = true
}

func (c *cuts) end(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.all, name)
}

func (c *cuts) has(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all[name]
}

// sweepCuts deletes leftover snapshots of exports and backups, and leftover volumes of restores, until ctx ends.
func (s *Service) sweepCuts(ctx context.Context) {
	for {
		for _, prefix := range cutPrefixes {
			files, _ := filepath.Glob(s.cutFile(prefix + "*")) // the pattern is valid, so there is no error
			for _, f := range files {
				if name := strings.TrimSuffix(filepath.Base(f), cutEnd); !s.cuts.has(name) {
					s.sweepCut(ctx, name)
				}
			}
		}
		s.sweepVolumes(ctx)
		select {
		case <-time.After(sweepAgain):
		case <-ctx.Done():
			return
		}
	}
}

// sweepCut deletes the leftover snapshots with a name. It removes the file with the name when no more such snapshots
// can appear.
func (s *Service) sweepCut(ctx context.Context, name string) {
	noted, err := os.Stat(s.cutFile(name))
	if err != nil || s.deleteSnapshots(ctx, name) != nil {
		return // tried again
	}
	if time.Since(noted.ModTime()) > cutLate {
		_ = os.Remove(s.cutFile(name))
	}
}
