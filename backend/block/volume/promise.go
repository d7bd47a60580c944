package volume

import (
	"context"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// obtainPromise gives a joining member a row, and a promise that its disk made after it joined. Nothing may be listed
// on the member or sent to it before. The disk's node may be about to free data from before the disk was a member. The
// promise prevents that, because Drop refuses once the volume was promised again (disk.Held). A disk without a row gets
// a new one, so that the disk refuses old messages that are still on their way. A disk with a working row keeps it,
// because its earlier messages arrive first in any case. v.mu is held.
func (v *Volume) obtainPromise(m *member) {
	r := v.rows[m.disk]
	if v.promising[m.disk] || r != nil && (r.state != live || r.failure != nil) {
		return
	}
	v.promising[m.disk] = true
	id, last := m.disk, v.number
	if r != nil {
		last = 0 // the row keeps its last number
	}
	// The promise is valid only for members that have joined by now. A member that joins later needs another one.
	var columns []int
	for c := range v.columns {
		if o := v.columns[c].member(id); o != nil && o.state == model.Joining && o.row == nil {
			columns = append(columns, c)
		}
	}
	v.work.Go(func() { v.promise(id, r, last, columns) })
}

// promise asks a disk to promise for the columns it joined, and begins a row unless the disk has one.
func (v *Volume) promise(id model.DiskID, r *row, last uint64, columns []int) {
	var p disk.Promise
	d, local, err := v.cfg.Disks.Disk(id)
	if err == nil {
		ctx, cancel := context.WithTimeout(v.ctx, v.cfg.Timeout)
		ask := disk.Prepare{Volume: v.id, Generation: v.gen, Last: last}
		if r != nil {
			ask.After = disk.AfterAll // a disk that has lost its promise must not begin again in its other columns
		}
		p, err = d.Prepare(ctx, ask)
		cancel()
	}
	v.mu.Lock()
	defer v.unlock()
	delete(v.promising, id)
	if v.err != nil {
		return
	}
	if model.CodeOf(err) == model.Fenced {
		v.end(err)
		return
	}
	if v.rows[id] != r || r != nil && (r.state != live || r.failure != nil) {
		return // the row ended meanwhile, and the member with it
	}
	v.warnOfNewer(id, p, columns)
	for _, c := range columns {
		m := v.columns[c].member(id)
		if m == nil || m.state != model.Joining || m.row != nil {
			continue
		}
		if err != nil {
			m.refused, v.change = err, true
			continue
		}
		if r == nil {
			r = v.newRow(id, d, local, last)
		}
		v.startFill(c, m, r)
	}
}

// newRow begins a row after number last; v.mu is held.
func (v *Volume) newRow(id model.DiskID, d Disk, local bool, last uint64) *row {
	r := &row{v: v, id: id, disk: d, local: local, last: last}
	v.rows[id] = r
	return r
}
