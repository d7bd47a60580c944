package disks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/agent/local/localtest"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/server"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// over is a lease that expired some time ago.
type over time.Duration

func (o over) Valid() bool         { return o <= 0 }
func (o over) Over() time.Duration { return time.Duration(o) }

// A node without a lease keeps its disks open for a while, and closes them before another node may claim
// them.
func TestDisksAreClosedWithoutALease(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	if _, err := disk.Format(t.Context(), path, disk.FormatOptions{Cluster: 1, Size: 128 << 20, Sparse: true}); err != nil {
		t.Fatal(err)
	}
	d, err := disk.Open(t.Context(), path, disk.Options{Cluster: 1})
	if err != nil {
		t.Fatal(err)
	}
	a := &Agent{
		Node: &local.Node{Config: local.Config{Cluster: 1, Log: slog.New(slog.DiscardHandler)}, Ctx: t.Context()},
		cfg:  Config{Server: server.New(server.Config{})}, open: newOpenDisks(), scan: newScan(), pathsLock: make(chan struct{}, 1),
	}
	a.serveDisk(d, path)
	if err := a.syncDisks(t.Context(), over(meta.LeaseDisks-1)); err != nil {
		t.Fatal(err)
	}
	soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = disk.Open(soon, path, disk.Options{Cluster: 1})
	if !errors.Is(err, disk.ErrInUse) {
		t.Fatalf("the disk was closed too early: another opened it with %v", err)
	}
	// The next search tries a disk in use again. It leaves out a disk that failed for another reason.
	at := location{path: path}
	if a.scan.noteFailure(d.ID(), at, fmt.Errorf("open: %w", err)); a.scan.failedLately(d.ID(), at) {
		t.Error("a disk that was in use has to wait")
	}
	if a.scan.noteFailure(d.ID(), at, fs.ErrPermission); !a.scan.failedLately(d.ID(), at) {
		t.Error("a disk that cannot be opened is tried at every search")
	}
	if err := a.syncDisks(t.Context(), over(meta.LeaseDisks)); err != nil {
		t.Fatal(err)
	}
	if _, open := a.open.get(d.ID()); open {
		t.Error("a disk is in service without a lease")
	}
	again, err := disk.Open(t.Context(), path, disk.Options{Cluster: 1})
	if err != nil {
		t.Fatalf("the disk was not closed: %v", err)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

// search finds each disk once, in a configured file or beside one. It leaves out disks of other clusters.
func TestSearch(t *testing.T) {
	dir := t.TempDir()
	format := func(name string, cluster model.ClusterID) (model.DiskID, string) {
		path := filepath.Join(dir, name)
		id, err := disk.Format(t.Context(), path, disk.FormatOptions{Cluster: cluster, Size: 128 << 20, Sparse: true})
		if err != nil {
			t.Fatal(err)
		}
		return id, path
	}
	given, path := format("given", 1)
	beside, _ := format("beside", 1)
	foreign, _ := format("foreign", 2)
	a := &Agent{
		Node: &local.Node{Config: local.Config{Cluster: 1, Log: slog.New(slog.DiscardHandler)}},
		cfg:  Config{Paths: []string{path, filepath.Join(dir, "nothing")}}, scan: newScan(),
	}
	found := a.findDisks(nil)
	if len(found) != 2 || len(found[given]) != 1 || len(found[beside]) != 1 || found[foreign] != nil {
		t.Errorf("found %+v, want %s and %s once each", found, given, beside)
	}
}

// While the file of a disk does not answer, an image beside it is not taken for the disk.
func TestImageOfASilentDiskIsNotOpened(t *testing.T) {
	a, dir := newAgent(t), t.TempDir()
	image, path := filepath.Join(dir, "image"), filepath.Join(dir, "disk")
	id, err := disk.Format(t.Context(), image, disk.FormatOptions{Cluster: a.Cluster, Size: 128 << 20, Sparse: true})
	if err != nil {
		t.Fatal(err)
	}
	localtest.Must(t, a.Node, command.DiskAdd{Disk: model.Disk{ID: id, Node: a.Self, Path: path, State: model.DiskOnline, Size: 128 << 20}})
	a.calls.begin("read " + path) // an earlier read has not ended
	a.scanAll(t.Context(), a.Meta.Local())
	rec, err := a.Meta.Local().Disk(id)
	if why, _ := a.scan.whyClosed(id); err != nil || rec.Path != path || !strings.Contains(why, "may be an image") {
		t.Errorf("the disk is at %s, %v, and is closed because: %s", rec.Path, err, why)
	}
}
