package server_test

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/block/server"
	"drystone.example/drystone/backend/cluster/wire/wiretest"
	"drystone.example/drystone/backend/model"
)

var _ server.Disk = (*disk.Disk)(nil)

func openDisk(t *testing.T, path string, cluster model.ClusterID) *disk.Disk {
	t.Helper()
	d, err := disk.Open(t.Context(), path, disk.Options{Cluster: cluster})
	if err != nil {
		t.Fatalf("disk.Open: %v", err)
	}
	return d
}

// again repeats do until it is answered. In real time a healthy connection may fail: it is given up after
// two silent seconds, and a machine can stand still for longer.
func again(do func() error) error {
	for {
		if err := do(); model.CodeOf(err) != model.Unavailable {
			return err
		}
	}
}

// checkPage reads page 2 of volume 42 in all three ways.
func checkPage(t *testing.T, remote *server.Remote, want []byte, sums ...uint32) {
	t.Helper()
	ctx := t.Context()
	got, gotSums := make([]byte, len(want)), make([]uint32, 16)
	q := disk.Read{Volume: 42, Generation: 1, Block: 32, Count: 16}
	if err := again(func() error { return remote.Read(ctx, q, got, gotSums) }); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("Read: %v, or other data", err)
	}
	for i, sum := range sums {
		if gotSums[i] != sum {
			t.Errorf("the sum of block %d is %x, want %x", i, gotSums[i], sum)
		}
	}
	var list disk.Listing
	err := again(func() (err error) {
		list, err = remote.List(ctx, disk.List{Volume: 42, Generation: 1, Max: 10})
		return err
	})
	if err != nil || len(list.Versions) != 1 || list.Versions[0].Page != 2 || list.Versions[0].Mask != 0xffff || !list.Done {
		t.Fatalf("List = %+v, %v", list, err)
	}
	page := make([]byte, model.PageSize)
	var v disk.Version
	err = again(func() (err error) {
		v, err = remote.ReadVersion(ctx, 42, 1, 0, 2, 0, page)
		return err
	})
	if err != nil || !v.Equal(list.Versions[0]) || !bytes.Equal(page, want) {
		t.Errorf("ReadVersion = %+v, %v", v, err)
	}
}

// The device of a disk does not answer any more, while a client writes and reads. The client's reads end when their
// contexts do, and the node can end its connections at once.
func TestConnectionsEndBesideAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, wiretest.NewNet(), server.Config{})
		drive := disktest.New(1, 64<<20)
		id, err := drive.Format(t.Context(), r.cluster.ID)
		if err != nil {
			t.Fatal(err)
		}
		d, err := drive.Open(t.Context(), disk.Options{Cluster: r.cluster.ID})
		if err != nil {
			t.Fatal(err)
		}
		r.server.Add(id, d)
		remote := r.client.Disk(store, id)
		if _, err := remote.Prepare(t.Context(), disk.Prepare{Volume: 1, Generation: 1}); err != nil {
			t.Fatal(err)
		}
		w := &writes{volume: 1}
		data, sums := payload(16, 1)
		if err := apply(remote, w.next(0, data, sums)); err != nil {
			t.Fatal(err)
		}
		drive.SetDelay(time.Hour)
		answers := make(chan error, 100)
		for range cap(answers) {
			remote.Apply(w.next(0, data, sums), func(err error) { answers <- err })
		}
		for range 50 {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			err := remote.Read(ctx, disk.Read{Volume: 1, Generation: 1, Count: 16}, make([]byte, 65536), make([]uint32, 16))
			cancel()
			if model.CodeOf(err) != model.Unavailable {
				t.Fatalf("Read: %v, want unavailable", err)
			}
		}
		begun := time.Now()
		r.halt()
		if took := time.Since(begun); took > time.Second {
			t.Errorf("the node has waited %v for its connections to end", took)
		}
		for range cap(answers) {
			if err := <-answers; model.CodeOf(err) != model.Unavailable {
				t.Fatalf("Apply: %v, want unavailable", err)
			}
		}
		if err := d.Close(); err != nil { // waits for the device
			t.Error(err)
		}
	})
}

// A row of a real disk behind the wire. The disk promises, applies writes in order, checks the generation,
// and applies a repeated op once. All data is there after the node has come back.
func TestRealDisk(t *testing.T) {
	r := newRig(t, nil, server.Config{})
	path := filepath.Join(t.TempDir(), "disk")
	id, err := disk.Format(t.Context(), path, disk.FormatOptions{Cluster: r.cluster.ID, Size: 512 << 20, Journal: 64 << 20})
	if err != nil {
		t.Fatalf("disk.Format: %v", err)
	}
	d := openDisk(t, path, r.cluster.ID)
	r.server.Add(id, d)
	remote := r.client.Disk(store, id)
	apply := func(op *disk.Op) error { return again(func() error { return apply(remote, op) }) }
	prepare := func(g model.Generation) (promise disk.Promise, err error) {
		err = again(func() (err error) {
			promise, err = remote.Prepare(t.Context(), disk.Prepare{Volume: 42, Generation: g})
			return err
		})
		return promise, err
	}

	w := &writes{volume: 42}
	data, sums := payload(16, 5)
	first := w.next(32, data, sums)
	if err := apply(first); err == nil {
		t.Error("a write without a promise was applied")
	}
	if _, err := prepare(1); err != nil {
		t.Fatalf("Prepare: %v", err)
	}
	small, smallSums := payload(1, 9)
	second := w.next(33, small, smallSums)
	if err := apply(second); !errors.Is(err, disk.ErrGap) {
		t.Errorf("the second before the first: %v; want disk.ErrGap", err)
	}
	for _, op := range []*disk.Op{first, second, first, second} {
		if err := apply(op); err != nil {
			t.Fatalf("Apply %d: %v", op.Number, err)
		}
	}
	want := append([]byte(nil), data.Bytes...)
	copy(want[4096:], small.Bytes)
	checkPage(t, remote, want, sums[0], smallSums[0])

	// The node goes away and comes back.
	r.server.Remove(id)
	r.halt()
	if err := d.Close(); err != nil {
		t.Fatalf("disk.Close: %v", err)
	}
	d = openDisk(t, path, r.cluster.ID)
	t.Cleanup(func() { _ = d.Close() })
	r.server.Add(id, d)
	r.start()
	if err := apply(second); err != nil { // apply repeats the op until the node is back
		t.Fatalf("Apply after the restart: %v", err)
	}
	checkPage(t, remote, want, sums[0], smallSums[0])

	promise, err := prepare(2)
	if err != nil || len(promise.Uncertain) == 0 {
		t.Errorf("Prepare of the next generation = %+v, %v; want what is above the watermark", promise, err)
	}
	if err := apply(w.next(34, small, smallSums)); model.CodeOf(err) != model.Fenced {
		t.Errorf("a write of the old generation: %v; want fenced", err)
	}
}
