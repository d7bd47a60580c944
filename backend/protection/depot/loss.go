package depot

import (
	"cmp"
	"context"
	"maps"
	"sync"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/model"
)

// looksMost is how many packs of the last backup a new one looks for. If one of them is gone, it looks for all. This finds
// the work of a rule that deletes old objects. Clean looks for the packs of all backups.
const looksMost = 256

// Lost returns how many packs of finished backups Write has found missing or cut short.
func (d *Depot) Lost() int { return int(d.lost.Load()) }

// packs returns the packs that a backup needs, with their sizes. If a size is unknown, it is the needed part of the pack.
func (b Backup) packs() map[ID]int64 {
	out := map[ID]int64{}
	for _, v := range b.Volumes {
		for _, u := range v.Packs {
			out[u.Pack] = max(out[u.Pack], u.Size, u.Used)
		}
	}
	return out
}

// findLost finds packs of the earlier backups that the target has lost. This backup does not use them, and sends their data
// again.
func (w *writer) findLost(ctx context.Context) error {
	finished := w.base.packs()
	packs := w.left.packs()
	maps.Copy(packs, finished)
	maps.DeleteFunc(packs, func(pack ID, _ int64) bool { return !w.usable(pack) })
	some := map[ID]int64{}
	for pack, size := range packs { // in random order
		if some[pack] = size; len(some) == looksMost {
			break
		}
	}
	lost, err := w.depot.gone(ctx, some)
	if err == nil && len(lost) > 0 && len(some) < len(packs) {
		lost, err = w.depot.goneOfMany(ctx, packs)
	}
	for _, pack := range lost {
		w.broken[pack] = Object{}
		if _, needed := finished[pack]; needed {
			w.depot.lost.Add(1)
		}
	}
	return err
}

// arrived checks that the target has kept the packs that this backup has sent.
func (w *writer) arrived(ctx context.Context) error {
	for _, p := range []*packer{&w.pages, &w.tables} {
		if lost, err := w.depot.gone(ctx, p.sizes); err != nil || len(lost) > 0 {
			return cmp.Or(err, forgotten())
		}
	}
	return nil
}

// gone returns the packs that the store lacks or has cut short. It looks for each one.
func (d *Depot) gone(ctx context.Context, packs map[ID]int64) (out []ID, err error) {
	var mu sync.Mutex // guards out
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(headsOnce)
	for pack, size := range packs {
		group.Go(func() error {
			has, err := d.has(ctx, packName(pack), size)
			if err == nil && !has {
				mu.Lock()
				out = append(out, pack)
				mu.Unlock()
			}
			return err
		})
	}
	return out, group.Wait()
}

// goneOfMany does the same with fewer requests. A list may be a minute old, so it looks for the packs that are not listed.
func (d *Depot) goneOfMany(ctx context.Context, packs map[ID]int64) ([]ID, error) {
	there, err := d.packs(ctx)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(packs, func(pack ID, size int64) bool { return there[pack].Size >= size })
	return d.gone(ctx, packs)
}

// has reports whether the store has an object with at least size bytes.
func (d *Depot) has(ctx context.Context, name string, size int64) (bool, error) {
	last, err := d.store.Read(ctx, name, size-1, 1)
	if model.CodeOf(err) == model.NotFound {
		return false, nil
	}
	return len(last) > 0, err
}

// forgotten returns the error for data that a server has lost although it reported success.
func forgotten() error {
	return model.Errorf(model.Unavailable, "the backup target reported success, but has lost data that was just written to it")
}
