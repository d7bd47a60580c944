package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

const (
	sweepEvery = time.Hour
	// unneededFor is how long a boot file stays that no machine and no copy names. A file arrives before its machine.
	// The time of a file's last change says when it was last needed.
	unneededFor = 24 * time.Hour
)

// runSweeps keeps this node's boot files equal to those that the record names, until the node stops.
func (a *Agent) runSweeps() {
	local.Every(a.Ctx, sweepEvery, func(now time.Time) {
		if err := a.sweepFiles(a.Ctx, now); err != nil && a.Ctx.Err() == nil {
			a.Log.Debug("boot files were not swept", "err", err)
		}
	})
}

// sweepFiles fetches the boot files that this node lacks, and deletes those that have not been needed for long.
func (a *Agent) sweepFiles(ctx context.Context, now time.Time) error {
	view, err := a.Meta.View(ctx) // an old record would lack new machines
	if err != nil {
		return err
	}
	needed := NeededFiles(view)
	errs := []error{a.files.sweep(needed, now)}
	for _, ref := range needed {
		_, err := a.Fetch(ctx, ref)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// NeededFiles returns the boot files of all machines and copies, by their digests.
func NeededFiles(view *state.View) map[string]model.FileRef {
	machines := view.VMs()
	for _, r := range view.Replicas() {
		machines = append(machines, r.Machine)
	}
	needed := map[string]model.FileRef{}
	for _, vm := range machines {
		for _, ref := range vm.BootFiles() {
			needed[ref.SHA256] = ref
		}
	}
	return needed
}

// sweep deletes the files that have not been needed for long, and the parts of files that never arrived.
func (f Files) sweep(needed map[string]model.FileRef, now time.Time) error {
	all, err := os.ReadDir(f.dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, one := range all {
		path := filepath.Join(f.dir, one.Name())
		info, err := one.Info()
		if err != nil {
			continue // it was renamed meanwhile
		}
		if _, is := needed[one.Name()]; is || info.ModTime().After(now) { // the latter if the clock was wrong
			errs = append(errs, os.Chtimes(path, now, now))
		} else if now.Sub(info.ModTime()) > unneededFor {
			errs = append(errs, os.Remove(path))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("delete boot files that are not needed: %w", err)
	}
	return nil
}
