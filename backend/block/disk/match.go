package disk

import (
	"bytes"
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/model"
)

// Clones share places from the beginning (origin.go). A member that is moved or rebuilt is copied to its new disk page
// by page, with ops of kind Copy. The disk may already have the same content in a relative, a volume of the same
// family, at the same page of the same column. So before a Copy gets a place, the disk looks for a version of a
// relative with the same blocks and sums. The disk reads and verifies that version and compares it with the Copy byte
// by byte. If they are equal, the new version shares the place, as an inherited one does.
//
// Invariants:
//
//   - M1. A version made by a Copy has the stamp, blocks and sums of that Copy, wherever it lies.
//   - M2. A place is counted with exactly as many versions as name it, at every power cut, and
//     never written to while the count is above one. The count is raised before the version is set,
//     in the same batch (share). The place is pinned from the comparison until the batch is
//     durable, so it is not reused. In the batch, the relative must still have the version that was
//     compared.
//   - M3. A Copy shares a place only if all of its bytes were compared. Equal sums only select
//     candidates.
//   - M4. The version that was compared matched its sums, and has no known damage.
//   - M5. Nothing depends on the relative afterwards: it may be written, removed or dropped.
//
// All of this only saves space. If any condition fails, the Copy gets a place of its own, reserved
// beforehand.

const (
	// matchTries is how many relatives a Copy examines. matchScan is how many volumes it considers
	// to find them: most of a large family may be on other disks.
	matchTries = 4
	matchScan  = 64
	// matchLooks is how often a Copy looks for a match: on arrival, and once more when it is to be
	// applied.
	matchLooks = 2
)

// A match is a version of a relative with the content of a Copy. Its place and its leaf are pinned
// until the task ends.
type match struct {
	key pageKey
	ver version
}

// families groups volumes by their first ancestor. The disk's mutex guards it.
type families struct {
	of      map[model.VolumeID]model.VolumeID   // volume -> its first ancestor
	members map[model.VolumeID][]model.VolumeID // first ancestor -> its family, in order
	next    int                                 // index at which the search for relatives continues
}

// SetFamilies sets the families of volumes. The map names the first ancestor of each volume by cloning. An ancestor
// that still exists is its own first ancestor. The map replaces the previous one, and the caller must not change it
// afterwards. The disk uses it only to save space, and forgets it at a restart.
func (d *Disk) SetFamilies(of map[model.VolumeID]model.VolumeID) {
	members := make(map[model.VolumeID][]model.VolumeID)
	for _, vol := range slices.Sorted(maps.Keys(of)) {
		members[of[vol]] = append(members[of[vol]], vol)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.families = families{of: of, members: members}
}

// relatives returns a few relatives that have data in the column of a Copy: first the volume that
// matched last, then others in turn. The mutex is held.
func (d *Disk) relatives(t *task) (out []model.VolumeID) {
	f := &d.families
	members := f.members[f.of[t.op.Volume]]
	if len(members) < 2 {
		return nil
	}
	consider := func(vol model.VolumeID) {
		r := d.rows[vol]
		if vol == t.op.Volume || r == nil || slices.Contains(out, vol) {
			return
		}
		if _, has := r.columns[t.op.Column]; has {
			out = append(out, vol)
		}
	}
	consider(t.row.match)
	for range min(matchScan, len(members)) {
		if len(out) == matchTries {
			break
		}
		f.next++
		consider(members[f.next%len(members)])
	}
	return out
}

// mayShare reports whether a Copy should still look for a match.
func (t *task) mayShare() bool {
	return t.op.Version.Mask != 0 && t.op.Lost&t.op.Version.Mask == 0 && t.looks < matchLooks
}

// seekMatch looks for a match in the background. If there is none, the Copy gets one of its
// reserved places. The task waits for the result. The mutex is held.
func (d *Disk) seekMatch(t *task) {
	t.wait++
	d.tasks.Go(func() {
		err := d.placeCopy(t)
		d.mu.Lock()
		defer d.mu.Unlock()
		t.err = cmp.Or(t.err, err)
		d.goOn(t, nil)
	})
}

// findMatch looks for a version with the content of a Copy, and reports whether it found one.
func (d *Disk) findMatch(t *task) bool {
	if !t.mayShare() {
		return false
	}
	d.mu.Lock()
	t.looks++
	relatives := d.relatives(t)
	d.mu.Unlock()
	want := t.op.copied()
	for _, vol := range relatives {
		k := pageKey{vol, t.op.Column, t.op.Page}
		lk, _ := leafOf(k)
		l, err := d.pinLeaf(lk)
		if err != nil {
			return false // the disk has failed
		}
		d.mu.Lock()
		v, found := d.findResembling(k, d.leafPage(k), &want)
		if found {
			d.space.pin(v.place)
		}
		d.mu.Unlock()
		same := found && d.sameBytes(t.op, k, v)
		d.mu.Lock()
		if same {
			t.match = &match{key: k, ver: v}
			t.leaves = append(t.leaves, l)
			t.row.match = vol
		} else {
			l.pins--
			if found {
				d.space.unpin(v.place)
			}
		}
		d.mu.Unlock()
		if same {
			return true
		}
	}
	return false
}

// findResembling returns a version of a page with the blocks and sums of want and without known damage.
// The mutex is held.
func (d *Disk) findResembling(k pageKey, vs []version, want *version) (version, bool) {
	for _, v := range slices.Backward(vs) {
		if !v.split() && v.mask == want.mask && v.sums == want.sums && !d.isDamaged(k, &v) {
			return v, true
		}
	}
	return version{}, false
}

func (d *Disk) isDamaged(k pageKey, v *version) bool {
	return len(d.damaged) > 0 && d.damaged[damageKey{k.vol, madeKey{k.column, k.page, v.epoch}}].bad != 0
}

// sameBytes reads a version and reports whether it is undamaged and equals a Copy in every byte.
func (d *Disk) sameBytes(op *Op, k pageKey, v version) bool {
	buf := iobuf.Get(pageSize)
	defer buf.Release()
	one := []pageRead{{key: k, epoch: v.epoch, exact: true, n: model.BlocksPerPage, dst: buf.Bytes}}
	if err := d.readOwn(one); err != nil {
		return false
	}
	return one[0].found && one[0].ver == v && one[0].bad == 0 && bytes.Equal(buf.Bytes, op.wholeVersion())
}

// isMatch reports whether a Copy may still share the place of its match, with the changes of this
// batch. The match must be unchanged since it was compared. Its place must not be the one that the
// Copy is to replace: the data there may be damaged.
func (d *Disk) isMatch(b *batch, t *task) bool {
	w := t.match
	vs := d.versions(b, w.key)
	at, there := find(vs, w.ver.epoch)
	if !there || vs[at] != w.ver || d.isDamaged(w.key, &w.ver) {
		return false
	}
	own := d.versions(b, t.key(&t.parts[0]))
	at, there = find(own, t.op.Epoch)
	return !there || !own[at].names(w.ver.place)
}

// dropMatch unpins the place of a match. The mutex is held.
func (d *Disk) dropMatch(t *task) {
	if t.match != nil {
		d.space.unpin(t.match.ver.place)
		t.match = nil
	}
}

// seesMatch reports whether a Copy without a match may have one by now. Relatives that are moved together are copied at
// the same time, perhaps in the same batch. Only leaves in memory are examined. The mutex is held.
func (d *Disk) seesMatch(b *batch, t *task) bool {
	if !t.mayShare() {
		return false
	}
	want := t.op.copied()
	for _, vol := range d.relatives(t) {
		k := pageKey{vol, t.op.Column, t.op.Page}
		lk, _ := leafOf(k)
		if d.leaf(lk) == nil {
			continue
		}
		if _, found := d.findResembling(k, d.versions(b, k), &want); found {
			return true
		}
	}
	return false
}

// copied returns the version that a Copy makes, without its place.
func (op *Op) copied() version {
	v := version{epoch: op.Epoch, place: noPlace, mask: op.Version.Mask, stamp: op.Version.Stamp}
	i := 0
	for left := v.mask; left != 0; left &= left - 1 {
		v.sums[bits.TrailingZeros16(left)] = op.Sums[i]
		i++
	}
	return v
}
