package powerfs_test

import (
	"path/filepath"
	"testing"
	"time"

	"drystone.example/drystone/backend/agent/disks"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/tests/internal/powerfs"
)

// A node that starts finds its other disks although one does not answer.
func TestIdentifyBesideDiskThatHangs(t *testing.T) {
	r := newRig(t, 1)
	var paths []string
	var ids []model.DiskID
	for _, path := range []string{r.path("bad"), filepath.Join(t.TempDir(), "good")} {
		id, err := disk.Format(t.Context(), path, disk.FormatOptions{Cluster: 1, Size: 128 << 20, Sparse: true})
		if err != nil {
			t.Fatal(err)
		}
		paths, ids = append(paths, path), append(ids, id)
	}
	r.rack.Break(r.at, powerfs.Fault{Of: powerfs.All, Delay: powerfs.Never})
	found := make(chan []disk.Identity, 1)
	go func() {
		all, err := disks.Identify(paths, false)
		r.ok(err)
		found <- all
	}()
	select {
	case all := <-found:
		if len(all) != 1 || all[0].Disk != ids[1] {
			t.Errorf("found %+v, want only disk %s", all, ids[1])
		}
	case <-time.After(time.Minute):
		t.Error("the search waits for the disk that does not answer")
		r.rack.Break(r.at)
		<-found
	}
	r.rack.Break(r.at)
}
