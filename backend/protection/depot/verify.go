package depot

import (
	"context"
	"encoding/binary"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/model"
)

// verifyOnce is how many packs are read at the same time.
const verifyOnce = 3

// A Finding is a damaged or missing object.
type Finding struct {
	Object  string
	Missing bool
	Backups []Head // backups that cannot be fully restored; in some, only VM, ID and Taken are set
}

// Verify reads all data of all backups and checks its authentication tags. Then it tries to restore the newest backup of each
// machine (trial.go). It marks damaged packs, so that the next backup of each machine sends the data in them again.
//
// Invariant: a pack is damaged only if two reads agree, and if a backup that still exists uses it. A verification may take
// days, in which backups expire and their packs are deleted.
func (d *Depot) Verify(ctx context.Context, progress func(done, total model.Bytes)) (findings []Finding, err error) {
	all, findings, err := d.readable(ctx)
	if err != nil {
		return nil, err
	}
	sizes := packsOfAll(all)
	var done atomic.Int64
	var total int64
	for _, size := range sizes {
		total += size
	}
	for _, b := range newestOfEach(all) {
		total += b.used()
	}
	advance := func(by int64) { progress(model.Bytes(done.Add(by)), model.Bytes(total)) }
	bad, err := d.checkAll(ctx, sizes, advance)
	if err == nil && len(bad) > 0 {
		all, bad, err = d.confirm(ctx, all, bad)
	}
	if err != nil {
		return nil, err
	}
	affected, err := d.affected(ctx, all, bad)
	if err != nil {
		return nil, err
	}
	for pack, found := range bad {
		if err := d.mark(ctx, pack, nil); err != nil {
			return nil, err
		}
		findings = append(findings, Finding{Object: packName(pack), Missing: found.missing, Backups: affected[pack]})
	}
	if findings, err = d.tryRestores(ctx, all, findings, advance); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(findings, func(f Finding) bool { // a user may have deleted a damaged backup meanwhile
		if !strings.HasPrefix(f.Object, backups+"/") {
			return false
		}
		_, err := d.store.Read(ctx, f.Object, 0, 1)
		return model.CodeOf(err) == model.NotFound
	}), nil
}

// packsOfAll returns the packs that some backups need, with their sizes.
func packsOfAll(all []Backup) map[ID]int64 {
	sizes := map[ID]int64{}
	for _, b := range all {
		for pack, size := range b.packs() {
			sizes[pack] = max(sizes[pack], size)
		}
	}
	return sizes
}

// checkAll reads packs, and returns the damaged ones. It calls advance with the size of each pack.
func (d *Depot) checkAll(ctx context.Context, sizes map[ID]int64, advance func(int64)) (map[ID]damage, error) {
	var mu sync.Mutex // guards bad
	bad := map[ID]damage{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(verifyOnce)
	for pack, size := range sizes {
		group.Go(func() error {
			found, err := d.check(ctx, pack, size)
			if err == nil && (found.missing || len(found.pieces) > 0) {
				mu.Lock()
				bad[pack] = found
				mu.Unlock()
			}
			advance(size)
			return err
		})
	}
	return bad, group.Wait()
}

// confirm reads damaged packs again. It returns the backups that still exist, and their packs that are still damaged.
func (d *Depot) confirm(ctx context.Context, all []Backup, suspects map[ID]damage) (left []Backup, bad map[ID]damage, err error) {
	sizes := packsOfAll(all)
	maps.DeleteFunc(sizes, func(pack ID, _ int64) bool { _, is := suspects[pack]; return !is })
	if bad, err = d.checkAll(ctx, sizes, func(int64) {}); err != nil {
		return nil, nil, err
	}
	if left, err = d.remaining(ctx, all); err != nil {
		return nil, nil, err
	}
	sizes = packsOfAll(left)
	maps.DeleteFunc(bad, func(pack ID, _ damage) bool { _, needed := sizes[pack]; return !needed })
	return left, bad, nil
}

// remaining returns the backups that were not deleted meanwhile. It fails if the whole depot is gone, because then the store is
// out of reach, and nothing in it is damaged.
func (d *Depot) remaining(ctx context.Context, all []Backup) ([]Backup, error) {
	objects, err := d.store.List(ctx, backups)
	if err != nil {
		return nil, err
	}
	if _, err := readFormat(ctx, d.store); err != nil {
		return nil, err
	}
	there := map[string]bool{}
	for _, o := range objects {
		there[o.Name] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !there[objectOf(backups, b.VM, b.ID)] }), nil
}

// mark marks a pack as damaged. It returns why, or the error that prevented the mark.
func (d *Depot) mark(ctx context.Context, pack ID, why error) error {
	if err := d.create(ctx, path.Join(marked, pack.String()), nil); err != nil {
		return err
	}
	return why
}

// readable reads all backups. Backups that cannot be read become findings.
func (d *Depot) readable(ctx context.Context) (all []Backup, findings []Finding, err error) {
	list, err := d.List(ctx, 0)
	if err != nil {
		return nil, nil, err
	}
	for _, l := range list {
		b, err := d.Get(ctx, l.VM, l.ID)
		if model.CodeOf(err) == model.Corrupt { // two reads must agree
			b, err = d.Get(ctx, l.VM, l.ID)
		}
		switch model.CodeOf(err) { //nolint:exhaustive // other errors concern the whole store
		case "":
			all = append(all, b)
		case model.NotFound: // the backup was deleted meanwhile
		case model.Corrupt:
			findings = append(findings, Finding{Object: objectOf(backups, l.VM, l.ID), Backups: []Head{l.Head}})
		default:
			return nil, nil, err
		}
	}
	return all, findings, nil
}

// A damage lists the damaged pieces of a pack.
type damage struct {
	missing bool
	pieces  []place // in each place, only the offset and the size are set
}

func (d damage) has(at place) bool {
	return d.missing || slices.ContainsFunc(d.pieces, func(p place) bool { return at.off < p.off+p.size && p.off < at.off+at.size })
}

// check reads a pack and decrypts all its pieces.
func (d *Depot) check(ctx context.Context, pack ID, size int64) (found damage, err error) {
	l, err := d.vault.object(packName(pack))
	if err != nil {
		return found, err
	}
	data, err := d.store.Read(ctx, packName(pack), 0, packMost)
	if model.CodeOf(err) == model.NotFound {
		return damage{missing: true}, nil
	}
	if err != nil {
		return found, err
	}
	rest := func(off int) { // the data after off cannot be checked
		found.pieces = append(found.pieces, place{off: uint32(off), size: packMost})
	}
	if int64(len(data)) < size {
		rest(len(data))
	}
	if len(data) < len(packMagic) || string(data[:len(packMagic)]) != packMagic {
		rest(0)
		return found, nil
	}
	for off := len(packMagic); off < len(data); {
		if len(data) < off+lengthOf {
			rest(off)
			break
		}
		n := int(binary.LittleEndian.Uint32(data[off:]))
		if off += lengthOf; n < overhead || n > pieceMost || off+n > len(data) {
			rest(off)
			break
		}
		if _, err := unpack(l, data[off:off+n], off, pieceMost); err != nil {
			found.pieces = append(found.pieces, place{off: uint32(off), size: uint32(n)})
		}
		off += n
	}
	return found, nil
}

// affected finds the backups that need damaged pieces, by pack.
func (d *Depot) affected(ctx context.Context, all []Backup, bad map[ID]damage) (map[ID][]Head, error) {
	out := map[ID][]Head{}
	for _, b := range all {
		hit := map[ID]bool{}
		for _, v := range b.Volumes {
			if !slices.ContainsFunc(v.Packs, func(u usage) bool { _, is := bad[u.Pack]; return is }) {
				continue
			}
			if err := d.hits(ctx, v, bad, hit); err != nil {
				return nil, err
			}
		}
		for pack := range hit {
			out[pack] = append(out[pack], b.Head)
		}
	}
	return out, nil
}

// hits records the damaged packs that a volume needs. If a table is damaged, its pages are unknown, and only
// the table's own pack counts.
func (d *Depot) hits(ctx context.Context, v Volume, bad map[ID]damage, hit map[ID]bool) error {
	for _, at := range v.Tables {
		if at.size == 0 {
			continue
		}
		if bad[at.pack].has(at) {
			hit[at.pack] = true
			continue
		}
		t, err := d.table(ctx, at)
		if err != nil {
			return err
		}
		for i := range t {
			if t[i].size > 0 && bad[t[i].pack].has(t[i].place) {
				hit[t[i].pack] = true
			}
		}
	}
	return nil
}
