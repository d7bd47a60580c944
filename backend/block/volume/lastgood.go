package volume

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"drystone.example/drystone/backend/model"
)

// The last good copy of a block.
//
// Invariant: a block is given up only if every member whose disk is in reach has answered that it has no good copy. A
// disk that is in reach but does not answer is waited for as long as an absent one (Config.Grace).
//
// The good copy may be on a stale member, because a disk that was slow or has failed is left out for a while (patience)
// although it is in reach. If a block is damaged on the active members, the column's stale members join again at once
// (recall). Until its pause is over, such a member is only read from: it is not filled, so it gets no writes, and it
// does not count as a copy to come. That way a slow disk gives its data without slowing the guest down.

// earlyEvery is the shortest time between two such returns of a disk, so that a disk that hangs does not come and go all
// the time.
const earlyEvery = 30 * time.Second

// mostLost is how many pages with lost blocks are remembered for a column.
const mostLost = 512

// paused reports whether a disk is left out for a while; v.mu is held.
func (v *Volume) paused(id model.DiskID) bool {
	p := v.patience[id]
	return p != nil && time.Now().Before(p.until)
}

// recall lets the stale members of a column join again whose disks are in reach, and waits until they can be read. It
// waits for Timeout at most, and not at all if they have not been readable for longer than that. It reports whether
// there is a member that still cannot be read.
func (v *Volume) recall(ctx context.Context, c int) (missing bool) {
	for {
		v.mu.Lock()
		col, now := &v.columns[c], time.Now()
		missing = v.callBack(col, now)
		switch {
		case !missing:
			col.recalled = time.Time{}
		case col.recalled.IsZero():
			col.recalled = now
		}
		wait := missing && now.Sub(col.recalled) < v.cfg.Timeout
		v.unlock()
		if !wait {
			return missing
		}
		select {
		case <-time.After(barrierPoll):
		case <-ctx.Done():
			return true
		}
	}
}

// callBack lets the stale members of a column join again whose disks are in reach. It reports whether there are such
// members, or some that have joined and have not promised yet. A takeover asks the active members alone. v.mu is held.
func (v *Volume) callBack(col *column, now time.Time) (missing bool) {
	for _, m := range col.members {
		former := m.state == model.Stale || m.state == model.Joining && !m.cutoff.IsZero()
		if !col.served || !former || m.row != nil || v.cfg.Disks.Reach(m.disk) != Up {
			continue
		}
		missing = true
		if p := v.patience[m.disk]; p != nil && m.state == model.Stale && now.Sub(p.early) >= earlyEvery {
			p.early = now
			m.returns, v.change = true, true
		}
	}
	return missing
}

// mayGiveUp reports whether a block may be given up that none of the holdings has whole. The targets would lose
// their versions.
func (v *Volume) mayGiveUp(c int, all *holdings, targets []*row) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	col := &v.columns[c]
	switch {
	case slices.ContainsFunc(targets, all.isSilent):
		return false
	case !col.served || !all.missing && len(all.silent) == 0:
		col.silent = time.Time{}
		return true
	case col.silent.IsZero():
		col.silent = time.Now()
	}
	return time.Since(col.silent) >= v.cfg.Grace
}

// noteLost notes that blocks of a page were given up.
func (v *Volume) noteLost(c int, page uint32) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if col := &v.columns[c]; len(col.lost) < mostLost && !slices.Contains(col.lost, page) {
		col.lost = append(col.lost, page)
	}
}

// askForLost repairs pages with blocks that were given up, if a member has returned that has them. It is called when a
// new member is filled, because the returned one will be removed then.
func (v *Volume) askForLost(ctx context.Context, c int) {
	v.mu.Lock()
	pages := v.columns[c].lost
	v.columns[c].lost = nil
	v.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	for _, page := range pages {
		for _, r := range v.activeRows(c) {
			if _, err := v.repairPage(ctx, pageKey{c, page}, r); err != nil {
				v.noteLost(c, page)
			}
		}
	}
}

// keepsUp reports whether a member gets all writes to a page.
func (v *Volume) keepsUp(c int, r *row, page uint32) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	m := v.columns[c].member(r.id)
	return m != nil && m.row == r && (m.fill == nil || m.fill.has(page))
}

// sumsItself reports whether a block may contain its own CRC32C. Then an old block and a
// new one have the same sum.
//
// ext4 ends each block of a file's extents with a CRC32C that begins with a number of the file's own. sumsItself cannot
// compute that one, and knows these blocks by their magic number. The blocks of ext4 have 1 KiB or more.
func sumsItself(block []byte) bool {
	const extents, least = 0xf30a, 1024
	for at := 0; at < len(block); at += least {
		if binary.LittleEndian.Uint16(block[at:]) == extents {
			return true
		}
	}
	sum := uint32(0)
	for at := 0; at+8 <= len(block); at += 4 {
		sum = crc32.Update(sum, castagnoli, block[at:at+4])
		if next := binary.LittleEndian.Uint32(block[at+4:]); next == sum || next == ^sum {
			return true
		}
	}
	return false
}
