package device

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/model"
)

// Free lists the unused devices of the machine that can become disks, ordered by path. Some hold data, and
// have to be wiped. Free changes nothing.
func Free(ctx context.Context) []model.FreeDisk {
	all, _ := filepath.Glob("/sys/class/block/*") // the pattern is well formed
	var wait sync.WaitGroup
	var mu sync.Mutex
	var found []model.FreeDisk
	for _, link := range all {
		sys, err := filepath.EvalSymlinks(link)
		if err != nil || strings.HasPrefix(sys, "/sys/devices/virtual/") || text(sys, "partition") != "" {
			continue
		}
		wait.Go(func() { // in parallel, because a failing device may take half a minute to return an error
			d, free := free(ctx, sys)
			if !free {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			found = append(found, d)
		})
	}
	wait.Wait()
	slices.SortFunc(found, func(a, b model.FreeDisk) int { return cmp.Compare(a.Path, b.Path) })
	return found
}

// free describes a device if it is free.
func free(ctx context.Context, sys string) (out model.FreeDisk, free bool) {
	dev, err := whole(sys)
	if err != nil || text(sys, "ro") != "0" || text(sys, "ext_range") == "1" {
		return out, false
	}
	if _, err := layOut(dev.Size, dev.sector); err != nil {
		return out, false
	}
	// This lock keeps a disk from being made on the device meanwhile (lockDevice), and is refused while one is made.
	lock, err := os.Open(dev.Path)
	if err != nil {
		return out, false
	}
	defer func() { _ = lock.Close() }() // only read
	if unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil {
		return out, false
	}
	// A device can be opened exclusively only if it is not in use, for example by a mount or a RAID. It is opened for
	// reading only: udev examines a device again after it was open for writing.
	f, err := os.OpenFile(dev.Path, os.O_RDONLY|unix.O_EXCL, 0)
	if err != nil {
		return out, false
	}
	defer func() { _ = f.Close() }() // only read
	h := dev.kernelHardware()
	out = model.FreeDisk{Path: dev.Path, Size: dev.Size, Model: h.Model, Serial: h.Serial}
	if err := checkVacant(ctx, dev, f); err != nil {
		out.Holds = contents(ctx, dev)
	}
	return out, true
}

// contents describes the data of a device that is not vacant, in a few words.
func contents(ctx context.Context, dev Device) string {
	if dev.Disk.Disk != 0 {
		return "disk " + dev.Disk.Disk.String() + " of cluster " + dev.Disk.Cluster.String()
	}
	kinds, err := signatures(ctx, dev.Path)
	if err != nil || len(kinds) == 0 {
		return "data"
	}
	return strings.Join(kinds, ", ")
}
