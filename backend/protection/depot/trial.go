package depot

import (
	"context"
	"slices"

	"drystone.example/drystone/backend/model"
)

// A trial restore reads a backup as a restore does, and writes nothing. Authentication tags show only that each piece is as it
// was written. A trial also shows that the tables lead to the right pieces, and that each page has its checksum.

// newestOfEach returns the newest backup of each machine, from a list that has the oldest first.
func newestOfEach(all []Backup) (newest []Backup) {
	seen := map[model.VMID]bool{}
	for _, b := range slices.Backward(all) {
		if !seen[b.VM] {
			seen[b.VM], newest = true, append(newest, b)
		}
	}
	return newest
}

// used returns how many bytes of packs a backup needs.
func (b Backup) used() (n int64) {
	for _, v := range b.Volumes {
		for _, u := range v.Packs {
			n += u.Used
		}
	}
	return n
}

// tryRestores restores the newest backup of each machine on trial, unless it is known to be damaged. It adds a finding for each
// that fails, and marks its packs.
func (d *Depot) tryRestores(ctx context.Context, all []Backup, findings []Finding, advance func(int64)) ([]Finding, error) {
	known := map[ID]bool{}
	for _, f := range findings {
		for _, h := range f.Backups {
			known[h.ID] = true
		}
	}
	for _, b := range newestOfEach(all) {
		if !known[b.ID] {
			failed, err := d.tryRestore(ctx, b)
			if err != nil {
				return nil, err
			}
			if failed {
				findings = append(findings, Finding{Object: objectOf(backups, b.VM, b.ID), Backups: []Head{b.Head}})
			}
		}
		advance(b.used())
	}
	return findings, nil
}

// tryRestore reports whether a backup that still exists cannot be restored.
func (d *Depot) tryRestore(ctx context.Context, b Backup) (failed bool, err error) {
	discard := func(context.Context, int64, []byte) error { return nil }
	for _, v := range b.Volumes {
		err := d.Read(ctx, v, discard)
		if model.CodeOf(err) == model.Corrupt {
			err = d.Read(ctx, v, discard) // two reads must agree
		}
		if model.CodeOf(err) != model.Corrupt {
			if err != nil {
				return false, err
			}
			continue
		}
		if left, err := d.remaining(ctx, []Backup{b}); err != nil || len(left) == 0 {
			return false, err
		}
		for _, u := range v.Packs {
			if err := d.mark(ctx, u.Pack, nil); err != nil {
				return false, err
			}
		}
		failed = true
	}
	return failed, nil
}
