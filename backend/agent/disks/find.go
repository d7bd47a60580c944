package disks

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"drystone.example/drystone/backend/block/device"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A location is where a disk was found by its superblock.
type location struct {
	disk.Identity

	path string
	info fs.FileInfo    // of a file
	dev  *device.Device // nil: it is a file

	silent bool // the record names this path, which does not answer; the identity is not known
}

// isAt reports whether this is the file or device that a disk was opened on.
func (p location) isAt(path string, f diskFile) bool {
	if p.dev == nil && f.info != nil {
		return os.SameFile(p.info, f.info)
	}
	return p.path == path
}

// findDisks finds the disks of this cluster that this node could open: in the configured files, in other files of the
// same folders, and on all block devices of this server. It reads superblocks and changes nothing. The result does
// not include disks of other clusters. findDisks reports disks of this node that are missing, and disks of other
// clusters at their paths.
func (a *Agent) findDisks(pool []model.Disk) map[model.DiskID][]location {
	given := slices.Clone(a.cfg.Paths)
	for _, rec := range pool {
		if rec.Node == a.Self && !onDevice(rec.Path) && !slices.Contains(given, rec.Path) {
			given = append(given, rec.Path)
		}
	}
	all := map[model.DiskID][]location{}
	add := func(p location) {
		if p.Cluster != a.Cluster {
			a.reportForeign(pool, p)
			return
		}
		same := func(o location) bool { return o.dev == nil && p.dev == nil && os.SameFile(o.info, p.info) }
		if !slices.ContainsFunc(all[p.Disk], same) {
			all[p.Disk] = append(all[p.Disk], p)
		}
	}
	var silent []string
	for _, f := range a.calls.identifyFiles(given, a.cfg.Mounts) {
		if errors.Is(f.err, errSilent) {
			silent = append(silent, f.path)
		}
		switch {
		case f.err == nil:
			add(f.location)
		case f.given:
			a.reportUnreadable(pool, f.path, f.err)
		}
	}
	silent = append(silent, a.searchDevices(add)...)
	// A silent file may be the disk, and the one that was found an image of it. The names of devices change, so the same is
	// assumed of a silent device only if the disk is known to have an image.
	for _, rec := range pool {
		if rec.Node == a.Self && len(all[rec.ID]) > 0 && slices.Contains(silent, rec.Path) && (!onDevice(rec.Path) || rec.Twin.Node != 0) {
			all[rec.ID] = append(all[rec.ID], location{path: rec.Path, silent: true})
		}
	}
	for _, id := range a.cfg.Devices {
		if len(all[id]) == 0 && a.scan.isNews(id.String(), "nowhere") {
			a.Log.Error("disk was not found on any device", "disk", id)
		}
	}
	return all
}

// reportUnreadable reports that no disk can be read at the path of one of this node's disks.
func (a *Agent) reportUnreadable(pool []model.Disk, path string, err error) {
	if a.scan.isNews(path, err.Error()) {
		a.Log.Error("disk was not found", "path", path, "err", err)
	}
	for _, rec := range pool {
		if rec.Node == a.Self && rec.Path == path && (model.CodeOf(err) == model.Corrupt || errors.Is(err, errSilent)) {
			a.scan.noteFailure(rec.ID, location{path: path}, err)
		}
	}
}

// reportForeign reports that another cluster's disk is at the path of one of this node's disks.
func (a *Agent) reportForeign(pool []model.Disk, p location) {
	for _, rec := range pool {
		if rec.Node != a.Self || rec.Path != p.path {
			continue
		}
		if a.scan.isNews(p.path, p.Cluster.String()) {
			a.Log.Error("disk belongs to another cluster and is not used", "path", p.path, "cluster", p.Cluster)
		}
		a.scan.noteFailure(rec.ID, p, model.Errorf(model.Conflict,
			"the disk at its path belongs to cluster %s", p.Cluster))
	}
}

// onDevice reports whether the path of a disk in the record is a device. Only devices have such paths
// (AddDisk).
func onDevice(path string) bool { return strings.HasPrefix(path, "/dev/") }

// A finding is the disk in a file, or the reason why there is none.
type finding struct {
	location

	given bool // the file was named, and not only found beside one that was
	err   error
}

// identifyFiles reads the identities of the disks in files: in the given ones, then in the others of the same folders
// and of one more folder, unless its name is empty.
func (c *deviceCalls) identifyFiles(given []string, more string) []finding {
	var folders []string
	if more != "" {
		folders = append(folders, more)
	}
	for _, path := range given {
		folders = append(folders, filepath.Dir(path))
	}
	slices.Sort(folders)
	folders = slices.Compact(folders)
	beside := make([][]finding, len(folders))
	var wait sync.WaitGroup
	for i, dir := range folders {
		wait.Go(func() { beside[i] = c.identifyOthers(dir, given) })
	}
	named := c.identifyGiven(given)
	wait.Wait()
	return slices.Concat(named, slices.Concat(beside...))
}

// identifyGiven reads the identities of the disks in the given files, at the same time.
func (c *deviceCalls) identifyGiven(files []string) []finding {
	out := make([]finding, len(files))
	var wait sync.WaitGroup
	for i, path := range files {
		wait.Go(func() {
			out[i] = c.identifyFile(path, path)
			out[i].given = true
		})
	}
	wait.Wait()
	return out
}

// identifyOthers reads the identities of the disks in the files of a folder, except for the given files. It ends at the
// first file that cannot be read in time.
func (c *deviceCalls) identifyOthers(dir string, given []string) (out []finding) {
	// An unreadable folder has no candidates.
	entries, _ := ask(c, "list "+dir, answerMost, func() ([]fs.DirEntry, error) { return os.ReadDir(dir) })
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if !e.Type().IsRegular() || slices.Contains(given, path) {
			continue
		}
		f := c.identifyFile("file in "+dir, path)
		if errors.Is(f.err, errSilent) {
			break
		}
		out = append(out, f)
	}
	return out
}

// identifyFile reads the identity of the disk in a file, by a call with this name.
func (c *deviceCalls) identifyFile(name, path string) finding {
	at, err := ask(c, "read "+name, cmp.Or(c.patience, answerMost), func() (location, error) { return identifyFile(path) })
	at.path = path
	return finding{location: at, err: err}
}

// identifyFile reads the identity of the disk in a file.
func identifyFile(path string) (location, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return location{}, model.Errorf(model.NotFound, "there is no disk at this path: %w", err)
	case err != nil:
		return location{}, err
	case !info.Mode().IsRegular():
		return location{}, model.Errorf(model.NotFound, "%s is not a regular file", path)
	}
	id, err := disk.Identify(path)
	return location{Identity: id, path: path, info: info}, err
}

// searchDevices calls add for each disk on a block device of this server. It returns the devices that do not answer.
func (a *Agent) searchDevices(add func(location)) (silent []string) {
	if a.cfg.Mounts == "" {
		return nil // this node has no disks on devices
	}
	found, silent, err := a.calls.identifyDevices()
	if err != nil && a.scan.isNews("devices", err.Error()) {
		a.Log.Error("devices were not searched for disks", "err", err)
	}
	for _, path := range silent {
		if a.scan.isNews("device "+path, "silent") {
			a.Log.Error("a device does not answer, and was not searched for a disk", "path", path)
		}
	}
	for _, d := range found {
		add(location{Identity: d.Disk, path: d.Path, dev: &d})
	}
	return silent
}

// identifyDevices returns the block devices of this server that hold a disk of any cluster, and the paths of the devices
// that do not answer. It leaves out devices that cannot be read.
func (c *deviceCalls) identifyDevices() (found []device.Device, silent []string, err error) {
	all, err := os.ReadDir("/sys/class/block")
	if err != nil {
		return nil, nil, fmt.Errorf("list devices: %w", err)
	}
	var wait sync.WaitGroup
	var mu sync.Mutex // guards the results
	for _, e := range all {
		path := filepath.Join("/dev", strings.ReplaceAll(e.Name(), "!", "/")) // sysfs has "!" for a slash
		wait.Go(func() {
			d, err := ask(c, "read "+path, cmp.Or(c.patience, answerMost), func() (device.Device, error) { return device.Look(path) })
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.Is(err, errSilent):
				silent = append(silent, path)
			case err == nil && d.Disk.Disk != 0: // the error of a partition is that it is no whole device
				found = append(found, d)
			}
		})
	}
	wait.Wait()
	slices.SortFunc(found, func(a, b device.Device) int { return cmp.Compare(a.Path, b.Path) })
	return found, silent, nil
}

// firstAnswerMost is how long a starting node waits for the first of its disks, if none answers within answerMost.
const firstAnswerMost = time.Minute

// Identify returns the identities of the disks in files, and of those on block devices if they are wanted. It leaves out
// everything that cannot be read or does not answer.
func Identify(files []string, devices bool) ([]disk.Identity, error) {
	found, silent, err := new(deviceCalls).identifyAll(files, devices)
	if len(found) == 0 && silent {
		found, _, err = (&deviceCalls{patience: firstAnswerMost}).identifyAll(files, devices)
	}
	return found, err
}

func (c *deviceCalls) identifyAll(files []string, devices bool) (out []disk.Identity, silent bool, err error) {
	for _, f := range c.identifyGiven(files) {
		if silent = silent || errors.Is(f.err, errSilent); f.err == nil {
			out = append(out, f.Identity)
		}
	}
	if !devices {
		return out, silent, nil
	}
	found, left, err := c.identifyDevices()
	for _, d := range found {
		out = append(out, d.Disk)
	}
	return out, silent || len(left) > 0, err
}
