package volume

import (
	"errors"
	"slices"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// Members whose disks have lost the end of their journal, because it was damaged or never written.
//
// Invariant: an active member has everything that is settled in its column, and applies its messages in order. So it
// has lost something only if another member has settled a message beyond the last one that it has. A power loss alone
// never looks like that, because settled writes were durable on both.
//
// Such a member is dropped before its column is served, and is filled again when it returns. Nothing is lost by that:
// the member that knows the newest settled message has all earlier ones.
//
// A disk cannot know that it has lost something. If it was opened after a crash, it is in doubt until all other active
// members of the column have promised, or a while has passed. Until then, none of them is dropped for its sake.

// doubtFor is a number of timeouts: how long a takeover waits for the other active members of a column if all that have
// promised are in doubt. After a power failure, nodes start at different times.
const doubtFor = 10

var errLostEnd = model.Errorf(model.Corrupt, "the disk has lost writes that it had confirmed")

// dropLostEnds asks for the members to be dropped that have lost the end of their journal. It reports whether there are
// any. All active members of the columns have promised.
func (t *takeover) dropLostEnds(among []int) (found bool) {
	v := t.v
	t.mu.Lock()
	defer t.mu.Unlock()
	v.mu.Lock()
	defer v.unlock()
	newest := make([]model.Stamp, len(v.columns))
	for id, p := range t.promises {
		for _, s := range p.Settled {
			if int(s.Column) < len(newest) && v.columns[s.Column].promised(id) && s.Stamp.After(newest[s.Column]) {
				newest[s.Column] = s.Stamp
			}
		}
	}
	for _, c := range among {
		col := &v.columns[c]
		var lost []*member
		whole := false
		for _, m := range col.members {
			if !col.promised(m.disk) {
				continue
			}
			has := t.promises[m.disk].Applied
			if has != nil && newest[c].After(*has) {
				lost = append(lost, m)
				m.has = has
				continue
			}
			m.doubt, whole = time.Time{}, true
			if has != nil && has.After(col.had) {
				col.had = *has
			}
			if errors.Is(m.refused, errLostEnd) {
				m.refused = nil
			}
		}
		for _, m := range lost {
			if !whole {
				m.doubt = time.Time{} // no other member has more
				continue
			}
			if !errors.Is(m.refused, errLostEnd) {
				v.log.Error("a disk has lost writes that it had confirmed, and is filled again",
					"volume", v.id, "disk", m.disk, "column", c, "has", *m.has, "settled", newest[c])
			}
			if m.doubt.IsZero() { // so no other member is dropped for its sake
				m.doubt = time.Now()
			}
			m.refused, v.change, found = errLostEnd, true, true
		}
	}
	return found
}

// promised reports whether a disk is an active member that has promised.
func (c *column) promised(id model.DiskID) bool {
	m := c.member(id)
	return m != nil && m.state == model.Active && m.row != nil
}

// endDoubts stops waiting for the other members of columns where all that have promised have been in doubt for long;
// v.mu is held.
func (v *Volume) endDoubts(now time.Time) {
	for c := range v.columns {
		for _, m := range v.columns[c].members {
			if !m.doubt.IsZero() && now.Sub(m.doubt) >= doubtFor*v.cfg.Timeout {
				v.log.Warn("a column is served without a member that may have newer data",
					"volume", v.id, "column", c, "disk", m.disk)
				m.doubt, v.change = time.Time{}, true
			}
		}
	}
}

// warnOfNewer logs an error if a returning disk has settled writes that no active member had when the column was taken
// over. The returning member gets the older data, so these writes are lost.
func (v *Volume) warnOfNewer(id model.DiskID, p disk.Promise, columns []int) {
	for _, s := range p.Settled {
		c := int(s.Column)
		if !slices.Contains(columns, c) || s.Stamp.Generation >= v.gen || v.columns[c].had.IsZero() || !s.Stamp.After(v.columns[c].had) {
			continue
		}
		v.log.Error("acknowledged writes are lost: a disk that returns has newer data than the disks that were there",
			"volume", v.id, "column", c, "disk", id, "settled", s.Stamp, "used", v.columns[c].had)
	}
}
