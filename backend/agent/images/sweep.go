package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// Boot files that a peer has sent are deleted when its copies no longer need them. An empty file marks each of them. The time
// of its last change says when the boot file was last needed.
//
// Invariant: a boot file of this cluster's own machines is never deleted. An exported machine names its boot files without
// containing them, so they may be needed years after the machine was deleted.

const (
	sweepEvery  = time.Hour
	unneededFor = 24 * time.Hour // a file arrives before its copy

	// The prefixes of the names of marks, and of files that are being received.
	ofPeer = ".peer-"
	partly = ".new-"
)

// runSweeps sweeps the boot files until the node stops.
func (a *Agent) runSweeps() {
	local.Every(a.Ctx, sweepEvery, func(now time.Time) {
		if err := a.sweepFiles(a.Ctx, now); err != nil && a.Ctx.Err() == nil {
			a.Log.Debug("boot files were not swept", "err", err)
		}
	})
}

// sweepFiles deletes the boot files of peers that have not been needed for long.
func (a *Agent) sweepFiles(ctx context.Context, now time.Time) error {
	view, err := a.Meta.View(ctx) // an old record would lack new machines
	if err != nil {
		return err
	}
	needed := NeededFiles(view)
	errs := []error{a.files.sweep(needed, now)}
	for digest, own := range needed { // this node may have deleted a file during a long first copy
		if !a.HasFile(digest) {
			errs = append(errs, a.files.mark(digest, !own))
			_, err := a.Fetch(ctx, model.FileRef{SHA256: digest})
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// NeededFiles returns the digests of the boot files of all machines and copies. The value is true for those of machines.
func NeededFiles(view *state.View) map[string]bool {
	needed := map[string]bool{}
	for _, r := range view.Replicas() {
		for _, ref := range r.Machine.BootFiles() {
			needed[ref.SHA256] = false
		}
	}
	for _, vm := range view.VMs() {
		for _, ref := range vm.BootFiles() {
			needed[ref.SHA256] = true
		}
	}
	return needed
}

// mark notes whether a file that is about to be stored comes from a peer. A peer cannot mark a file that is there already.
func (f Files) mark(digest string, peers bool) error {
	_, err := f.Path(digest)
	mark := filepath.Join(f.dir, ofPeer+digest)
	switch {
	case err != nil && model.CodeOf(err) != model.NotFound:
		return err
	case !peers:
		err = ignoreMissing(os.Remove(mark))
	case err == nil:
		f.touch(digest, time.Now())
	default:
		err = errors.Join(os.MkdirAll(f.dir, 0o755), os.WriteFile(mark, nil, 0o600)) //nolint:gosec // QEMU's user reads here
	}
	if err != nil {
		return fmt.Errorf("note where a boot file comes from: %w", err)
	}
	return nil
}

// touch notes that a file is needed. Files without a mark stay anyway.
func (f Files) touch(digest string, now time.Time) {
	_ = os.Chtimes(filepath.Join(f.dir, ofPeer+digest), now, now)
}

// sweep deletes the files of peers that have not been needed for long, and the parts of files that never arrived.
func (f Files) sweep(needed map[string]bool, now time.Time) error {
	all, err := os.ReadDir(f.dir)
	errs := []error{ignoreMissing(err)}
	remove := func(name string) { errs = append(errs, ignoreMissing(os.Remove(filepath.Join(f.dir, name)))) }
	for _, one := range all {
		info, err := one.Info()
		if err != nil {
			continue // it was renamed meanwhile
		}
		old := now.Sub(info.ModTime()).Abs() > unneededFor // if a clock was ahead, the difference counts
		digest, marks := strings.CutPrefix(one.Name(), ofPeer)
		switch own, is := needed[digest]; {
		case !marks && old && strings.HasPrefix(one.Name(), partly), marks && own:
			remove(one.Name())
		case marks && is:
			f.touch(digest, now)
		case marks && old:
			remove(digest)
			remove(one.Name())
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("delete boot files that are not needed: %w", err)
	}
	return nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
