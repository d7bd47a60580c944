package disk

import (
	"math/bits"

	"drystone.example/drystone/backend/model"
)

// This file applies each kind of op to the map. All of it runs under the disk's mutex and does no
// I/O.

func (t *task) key(p *part) pageKey { return pageKey{t.op.Volume, t.op.Column, p.page} }

func (t *task) stamp() model.Stamp {
	return model.Stamp{Generation: t.op.Generation, Number: t.op.Number}
}

// composeWrite puts as many parts of a Write into the batch as it has room for.
func (d *Disk) composeWrite(b *batch, t *task) (outcome, error) {
	if t.next == 0 && (t.lazy || d.space.tight()) {
		if err := d.checkGrowth(b, t); err != nil {
			return applied, err
		}
	}
	for ; t.next < len(t.parts); t.next++ {
		p := &t.parts[t.next]
		journaled := p.n
		if p.n == model.BlocksPerPage && p.place != noPlace {
			journaled = 0 // a partial page may still need the journal, because its filled copy may be outdated
		}
		if !b.fits(maxRecordSize, journaled) {
			return batchFull, nil
		}
		if out := d.writePart(b, t, p); out != applied {
			return out, nil
		}
	}
	return applied, nil
}

// writePart puts the change of one page by a Write into the batch.
func (d *Disk) writePart(b *batch, t *task, p *part) outcome {
	r := record{kind: recVersion, pageKey: t.key(p), op: t.stamp(), fresh: p.mask()}
	vs := d.versions(b, r.pageKey)
	source := visible(vs, t.op.Epoch)
	i, mine := find(vs, t.op.Epoch)

	switch {
	case p.n == model.BlocksPerPage && p.place != noPlace: // the place has the data already
		r.ver.place = p.place
	case p.moved && source != nil && *source == p.from: // the place has the old blocks as well
		r.ver = p.from
		if r.ver.place = p.place; p.carried {
			r.ver.own |= p.mask()
		} else {
			r.ver.join(p.place)
		}
	case mine && vs[i].place != noPlace && d.shareCount(b, vs[i].place) < 2: // written in place later
		r.ver = vs[i]
		if r.data = p.mask(); r.ver.split() {
			r.ver.own |= p.mask()
		}
	case source == nil || source.mask == 0 || p.n == model.BlocksPerPage: // no old blocks to keep
		if r.data = p.mask(); p.place == noPlace {
			p.place = d.takeReserved(t)
		}
		r.ver.place, p.place = p.place, noPlace
	case d.makesSplit(t, p, source): // the other blocks stay in their place
		r.ver = *source
		if r.data = p.mask(); p.place == noPlace {
			p.place = d.takeReserved(t)
		}
		r.ver.build(p.place, p.mask())
		p.place = noPlace
	default:
		return unprepared
	}
	if r.data == 0 {
		p.place = noPlace // the version owns the place now
	} else {
		r.first = len(b.blocks)
		for i := range p.n {
			b.blocks = append(b.blocks, t.op.block(p.off/blockSize+i))
		}
	}
	r.ver.epoch, r.ver.stamp = t.op.Epoch, t.stamp()
	r.ver.mask |= p.mask()
	copy(r.ver.sums[p.first:], t.op.Sums[p.off/blockSize:][:p.n])
	r.ver.settle()
	if r.ver.split() && (!mine || !vs[i].names(r.ver.base)) {
		d.raiseShareCount(b, r.ver.base)
	}
	d.set(b, r)
	return applied
}

// takeReserved takes one of the places reserved for a task.
func (d *Disk) takeReserved(t *task) place {
	t.reserved--
	d.space.reserved--
	return d.space.take()
}

// checkGrowth refuses a Write that would leave too few free places. It is called while few places are free. It compares
// how many places are in use before and after the Write. Places that the Write needs only temporarily do not count.
// checkGrowth also reserves the places that the Write still needs. A page with a place of its own needs none: its
// change goes through the journal. That stays true until the Write is complete: if it takes several batches, each one
// begins with the rest of it (composeBatch), so no other op can share the page's place in between.
func (d *Disk) checkGrowth(b *batch, t *task) error {
	need, has := 0, t.reserved
	for i := range t.parts {
		vs := d.versions(b, t.key(&t.parts[i]))
		at, mine := find(vs, t.op.Epoch)
		if !mine || vs[at].place == noPlace || d.shareCount(b, vs[at].place) > 1 {
			need++
		}
		if t.parts[i].place != noPlace {
			has++
		}
	}
	if need > 0 && d.space.free-d.space.reserved+has-need < d.space.spare {
		return errNoGrowth
	}
	if more := need - has; more > 0 {
		t.reserved += more
		d.space.reserved += more
	}
	return nil
}

// composeCopy puts a Copy into the batch. Its data lies in a fresh place, or in the place of its
// match.
func (d *Disk) composeCopy(b *batch, t *task) outcome {
	p, mask := &t.parts[0], t.op.Version.Mask
	if t.match != nil && !d.isMatch(b, t) {
		d.dropMatch(t)
	}
	if mask != 0 && t.match == nil && (p.place == noPlace || d.seesMatch(b, t)) {
		return unprepared
	}
	if !b.fits(maxRecordSize+refsRecSize, 0) {
		return batchFull
	}
	r := record{kind: recVersion, pageKey: t.key(p), op: t.stamp(), whole: true, lost: t.op.Lost & mask}
	r.ver = t.op.copied()
	if t.match != nil {
		r.ver.place = t.match.ver.place
		d.share(b, r)
		return applied
	}
	r.ver.place, p.place = p.place, noPlace
	d.set(b, r)
	return applied
}

func (d *Disk) composeRemove(b *batch, t *task) outcome {
	if !b.fits(maxRecordSize, 0) {
		return batchFull
	}
	d.removeVersion(b, t.key(&t.parts[0]), t.op.Epoch, t.stamp())
	return applied
}

// composeDiscard puts a Discard, or a chunk of it, into the batch.
func (d *Disk) composeDiscard(b *batch, t *task) outcome {
	if !t.listed {
		return unprepared
	}
	for ; t.next < len(t.parts); t.next++ {
		if !b.fits(maxRecordSize, 0) {
			return batchFull
		}
		if out := d.discardPart(b, t, &t.parts[t.next]); out != applied {
			return out
		}
	}
	if t.more {
		t.listed = false
		return unprepared
	}
	return applied
}

// discardPart makes some blocks of one page absent.
func (d *Disk) discardPart(b *batch, t *task, p *part) outcome {
	r := record{kind: recVersion, pageKey: t.key(p), op: t.stamp()}
	source := visible(d.versions(b, r.pageKey), t.op.Epoch)
	if source == nil || source.mask&p.mask() == 0 {
		return applied // no block to discard
	}
	r.ver = *source
	r.ver.mask &^= p.mask()
	switch {
	case r.ver.mask == 0:
		r.ver.join(noPlace)
	case source.epoch == t.op.Epoch:
		r.ver.settle()
	case p.moved && *source == p.from:
		r.ver.join(p.place)
		p.place = noPlace
	default:
		return unprepared
	}
	for left := p.mask(); left != 0; left &= left - 1 {
		r.ver.sums[bits.TrailingZeros16(left)] = 0
	}
	r.ver.epoch, r.ver.stamp = t.op.Epoch, t.stamp()
	d.set(b, r)
	return applied
}
