package disk_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// The device does not answer any more. Each call returns when its context ends, and the memory of reads is the caller's
// again. The disk goes on when the device answers.
func TestCallersGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 32<<20)
		b := &bench{newWorld(), openDrive(t, v)}
		must(t, b.promise(1, 0, 0), b.send(1, writeOp(0, 0, 0, 0, 16, 7)))
		v.SetDelay(time.Minute)
		must(t, b.promise(2, 1, 0))
		v.SetDelay(time.Hour)
		page, sums := make([]byte, model.PageSize), make([]uint32, 16)
		read := disk.Read{Volume: 1, Generation: 1, Count: 16}
		calls := map[string]func(context.Context) error{
			"Read": func(ctx context.Context) error { return b.d.Read(ctx, read, page, sums) },
			"ReadVersion": func(ctx context.Context) error {
				_, err := b.d.ReadVersion(ctx, 1, 1, 0, 0, 0, page)
				return err
			},
			"Prepare": func(ctx context.Context) error {
				_, err := b.d.Prepare(ctx, disk.Prepare{Volume: 3, Generation: 1})
				return err
			},
			// The clone has to inherit its pages before they can be listed.
			"List": func(ctx context.Context) error {
				_, err := b.d.List(ctx, disk.List{Volume: 2, Generation: 1})
				return err
			},
			"Digest": func(ctx context.Context) error {
				_, err := b.d.Digest(ctx, disk.List{Volume: 2, Generation: 1})
				return err
			},
			"SetOpening": func(ctx context.Context) error { return b.d.SetOpening(ctx, disk.Opening{Node: 1, Claimed: 1}) },
		}
		for name, call := range calls {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			begun := time.Now()
			err := call(ctx)
			if took := time.Since(begun); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
				t.Errorf("%s returned after %v: %v", name, took, err)
			}
			cancel()
		}
		clear(page) // the race detector would see a late writer
		kept := [][]byte{page}
		for range 8 { // the buffers of the disk are not used again either, while the device may write to them
			b := iobuf.Get(len(page))
			clear(b.Bytes)
			kept = append(kept, b.Bytes)
		}
		time.Sleep(3 * time.Hour)
		for i, p := range kept {
			if !bytes.Equal(p, make([]byte, len(page))) {
				t.Errorf("memory %d was written to after the call had returned", i)
			}
		}
		v.SetDelay(0)
		must(t, b.d.Read(t.Context(), read, page, sums))
		want, _ := data(16, 7)
		if !bytes.Equal(page, want.Bytes) {
			t.Error("the disk returns other data than was written")
		}
		closed(t, b.d)
	})
}

// A disk that does not answer keeps a limited amount of memory for reads whose callers have given up.
func TestGivenUpReadsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 32<<20)
		b := &bench{newWorld(), openDrive(t, v)}
		must(t, b.promise(1, 0, 0), b.send(1, writeOp(0, 0, 0, 0, 256, 7)))
		v.SetDelay(time.Hour)
		page, sums := make([]byte, 1<<20), make([]uint32, 256)
		read := func(within time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), within)
			defer cancel()
			return b.d.Read(ctx, disk.Read{Volume: 1, Generation: 1, Count: 256}, page, sums)
		}
		waited := 0
		for range 100 {
			begun := time.Now()
			if err := read(time.Second); model.CodeOf(err) != model.Unavailable {
				t.Fatalf("Read: %v, want unavailable", err)
			}
			if time.Since(begun) > 0 {
				waited++
			}
		}
		if waited != 64 {
			t.Errorf("%d MiB are kept for reads that were given up, want 64", waited)
		}
		time.Sleep(2 * time.Hour)
		v.SetDelay(0)
		must(t, read(time.Second))
		closed(t, b.d)
	})
}

// A read of a clone is given up while its leaf is loaded. The disk can still be closed.
func TestCloseAfterGivenUpLeaf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newDrive(t, 32<<20)
		b := &bench{newWorld(), openDrive(t, v)}
		must(t, b.promise(1, 0, 0), b.send(1, writeOp(0, 0, 0, 0, 16, 7)))
		v.SetDelay(10 * time.Millisecond)
		must(t, b.promise(2, 1, 0), b.promise(3, 1, 0))
		synctest.Wait() // inheritAll is busy with the first clone
		goOn := b.d.StallMap()
		time.AfterFunc(time.Second, goOn)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		err := b.d.Read(ctx, disk.Read{Volume: 3, Generation: 1, Block: 1 << 16, Count: 1}, make([]byte, 4096), make([]uint32, 1))
		if err == nil {
			t.Error("the read was not given up")
		}
		done := make(chan error, 1)
		go func() { done <- b.d.Close() }()
		select {
		case err := <-done:
			must(t, err)
		case <-time.After(time.Hour):
			t.Fatal("Close hangs")
		}
	})
}
