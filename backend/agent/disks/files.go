package disks

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/model"
)

// watchEvery is how often a node checks the files of its open disks.
const watchEvery = 3 * time.Second

// watchDiskFiles looks for open disks whose file was removed, and makes them fail. Such a disk would work until the
// daemon ends, and be lost then. No other check finds it.
func (a *Agent) watchDiskFiles(ctx context.Context) {
	local.Every(ctx, watchEvery, func(time.Time) {
		for id, d := range a.open.all() {
			f := a.open.fileOf(id)
			err := a.calls.do("examine "+f.path, answerMost, func() error { return checkFile(f) })
			if err != nil && !errors.Is(err, errSilent) {
				d.Fail(err)
			}
		}
	})
}

// A diskFile is the location of an open disk, and the file's identity when the disk was opened.
type diskFile struct {
	path string
	info os.FileInfo // nil: it is not a regular file, or could not be examined
}

func diskFileAt(path string) diskFile {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return diskFile{path: path}
	}
	return diskFile{path, info}
}

// checkFile returns an error if the file of a disk was removed or replaced by another file. A file that cannot be
// examined counts as present.
func checkFile(f diskFile) error {
	if f.info == nil {
		return nil
	}
	switch now, err := os.Stat(f.path); {
	case errors.Is(err, fs.ErrNotExist):
		return model.Errorf(model.NotFound, "the file of the disk was removed")
	case err == nil && !os.SameFile(f.info, now):
		return model.Errorf(model.NotFound, "the file of the disk was replaced by another file")
	}
	return nil
}
