package operations

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"drystone.example/drystone/backend/base/atomicfile"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// unfinishedEnd is the suffix of the files that name unfinished volumes.
const unfinishedEnd = ".unfinished"

// unfinished are the volumes of a machine that is being restored. A file in the node's folder names them, so that the next
// daemon deletes them if this one dies.
//
// Invariant: the file is gone before the machine is recorded. So no volume is deleted that a machine has ever had.
type unfinished struct {
	s    *Service
	name string // of the file
	all  []model.VolumeID
}

func (s *Service) beginVolumes() *unfinished {
	u := &unfinished{s: s, name: "restore-" + model.NewID[model.TaskID]().String() + unfinishedEnd}
	s.cuts.begin(u.name)
	return u
}

// add notes a new volume.
func (u *unfinished) add(id model.VolumeID) error {
	u.all = append(u.all, id)
	return atomicfile.WriteJSON(u.s.Dir.Path(u.name), u.all)
}

// keep ends the note about the volumes, because their machine is about to be recorded.
func (u *unfinished) keep() error {
	return atomicfile.WriteJSON(u.s.Dir.Path(u.name), []model.VolumeID{}) // unlike a removal, this is durable
}

// end deletes the volumes if the restore has failed with err. sweepVolumes deletes those that cannot be deleted now, and the
// file.
func (u *unfinished) end(ctx context.Context, by model.Actor, err error) {
	u.s.deleteVolumes(ctx, by, u.all, err)
	u.s.cuts.end(u.name)
}

// sweepVolumes deletes the volumes of restores that no task of this daemon carries out.
func (s *Service) sweepVolumes(ctx context.Context) {
	files, _ := filepath.Glob(s.Dir.Path("*" + unfinishedEnd)) // the pattern is valid, so there is no error
	for _, file := range files {
		if s.cuts.has(filepath.Base(file)) {
			continue
		}
		if err := s.deleteUnfinished(ctx, file); err != nil {
			s.Log.Debug("volumes of an interrupted restore were not deleted yet", "err", err)
		}
	}
}

// deleteUnfinished deletes the volumes that a file names, and then the file. It leaves volumes that a user has given to a
// machine meanwhile.
func (s *Service) deleteUnfinished(ctx context.Context, file string) error {
	ctx, cancel := context.WithTimeout(ctx, cutPatience)
	defer cancel()
	var all []model.VolumeID
	text, err := os.ReadFile(file) //nolint:gosec // a file of the node's own folder
	if err = errors.Join(err, json.Unmarshal(text, &all)); err != nil {
		return fmt.Errorf("read the list of unfinished volumes: %w", err)
	}
	view, err := s.Record.View(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, id := range all {
		if slices.ContainsFunc(view.VMs(), func(vm model.VM) bool { return slices.Contains(vm.Volumes(), id) }) {
			continue
		}
		if _, err := s.Record.Apply(ctx, model.System, command.VolumeDelete{Volume: id}); model.CodeOf(err) != model.NotFound {
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return os.Remove(file) //nolint:wrapcheck // its error names the file
}
