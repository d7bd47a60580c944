package volume

import (
	"context"
	"hash/crc32"
	"math/bits"
	"slices"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

const blockSize = int(model.BlockSize)

// shunFor is how long reads prefer another member after a read from one has failed.
const shunFor = time.Second

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func sumOf(block []byte) uint32 { return crc32.Checksum(block, castagnoli) }

func popcount(mask uint16) int { return bits.OnesCount16(mask) }

// copyVersion copies one version of a page to all targets. It returns when each target has the version or is no member
// any more. The page must be locked, unless its column is not served yet.
func (v *Volume) copyVersion(ctx context.Context, c int, want disk.Version, sources, targets []*row) error {
	j := v.newJob()
	if want.Mask != 0 {
		buf := iobuf.Get(int(model.PageSize))
		if err := v.fetch(ctx, c, want, sources, buf.Bytes); err != nil {
			buf.Release()
			j.drop()
			return err
		}
		j.data = buf
		j.sums = compact(buf.Bytes, &want, j.sums)
	}
	for _, r := range targets {
		j.parts = append(j.parts, part{kind: disk.Copy, column: c, page: want.Page, version: want, only: r})
	}
	return v.run(ctx, j)
}

// copyAll is like copyVersion, but also works if every source has damaged blocks. A block that no member has undamaged
// is marked as lost on the targets.
func (v *Volume) copyAll(ctx context.Context, c int, want disk.Version, sources, targets []*row) error {
	err := v.copyVersion(ctx, c, want, sources, targets)
	if model.CodeOf(err) == model.Corrupt {
		_, err = v.copyLost(ctx, c, want, sources, targets)
	}
	return err
}

// copyLost copies a version that no source has undamaged. So a column with lost blocks can have all its copies again,
// and can still be written. If other members have blocks that are damaged on the sources, copyLost repairs the sources
// too. copyLost returns the lost blocks. The page is locked.
func (v *Volume) copyLost(ctx context.Context, c int, want disk.Version, sources, targets []*row) (lost uint16, err error) {
	j := v.newJob()
	j.data = iobuf.Get(int(model.PageSize))
	lost, mended, err := v.assemble(ctx, c, want, sources, targets, j.data.Bytes)
	if err != nil {
		j.drop()
		return 0, err
	}
	targets = slices.Clone(targets)
	for _, r := range mended {
		if !slices.Contains(targets, r) {
			targets = append(targets, r)
		}
	}
	return lost, v.copyPieces(ctx, j, c, want, lost, targets)
}

// copyPieces copies a version from the job's data to the targets. In the data, each block is at its place within the
// page.
func (v *Volume) copyPieces(ctx context.Context, j *job, c int, want disk.Version, lost uint16, targets []*row) error {
	if lost != 0 {
		v.log.Error("page copied without its lost blocks", "volume", v.id, "column", c, "page", want.Page, "blocks", popcount(lost), "disk", targets[0].id)
	}
	j.sums = compact(j.data.Bytes, &want, j.sums)
	for _, r := range targets {
		j.parts = append(j.parts, part{kind: disk.Copy, column: c, page: want.Page, version: want, lost: lost, only: r})
	}
	return v.run(ctx, j)
}

// assemble reads a version that no source has undamaged, block by block, into page. Lost blocks are zeros there. It
// returns the lost blocks, and the members that blocks from elsewhere can repair.
//
// Invariant: a block is lost only if every source has answered that its copy is damaged, and if no version of the page
// on any member in reach has a whole block with the same sum. That includes members that were away during the last
// writes or are left out for being slow, and versions of older epochs. Every target must have answered, because a lost
// block replaces the target's own one.
func (v *Volume) assemble(ctx context.Context, c int, want disk.Version, sources, targets []*row, page []byte) (
	lost uint16, mended []*row, err error,
) {
	var all *holdings
	found := false
	for i := range want.Sums {
		block := page[i*blockSize : (i+1)*blockSize]
		clear(block)
		if want.Mask>>i&1 == 0 {
			continue
		}
		err := v.readBlock(ctx, c, want, i, sources, block)
		if err == nil {
			continue
		}
		if all == nil {
			all = v.holdingsOf(ctx, c, want.Page)
		}
		switch {
		case v.readBySum(ctx, c, want, i, all, block):
			found = true
		case !v.mayGiveUp(c, all, targets):
			return 0, nil, model.Errorf(model.Unavailable, "a disk that does not answer may have the last good copy of page %d of column %d", want.Page, c)
		case model.CodeOf(err) == model.Corrupt:
			clear(block)
			lost |= 1 << i
		default:
			return 0, nil, err
		}
	}
	if lost != 0 {
		v.noteLost(c, want.Page)
	}
	if found {
		for _, h := range all.versions {
			if h.Version == want && v.keepsUp(c, h.row, want.Page) {
				mended = append(mended, h.row)
			}
		}
	}
	return lost, mended, nil
}

// holdings are the versions of a page that the members of its column have.
type holdings struct {
	versions []holding
	silent   []*row // members that have not answered, and may have any version
	missing  bool   // such a member has no row yet
}

func (h *holdings) isSilent(r *row) bool { return slices.Contains(h.silent, r) }

// A holding is a version of a page that a member has.
type holding struct {
	disk.Version

	row *row
}

// holdingsOf lists a page on all members of a column that are in reach, whatever their state.
func (v *Volume) holdingsOf(ctx context.Context, c int, page uint32) *holdings {
	all := &holdings{missing: v.recall(ctx, c)}
	var rows []*row
	v.mu.Lock()
	for _, m := range v.columns[c].members {
		switch {
		case m.row == nil:
		case m.row.state == live && m.row.failure == nil:
			rows = append(rows, m.row)
		default:
			all.silent = append(all.silent, m.row)
		}
	}
	v.mu.Unlock()
	for _, r := range rows {
		versions, err := v.listPage(ctx, r, c, page)
		if err != nil {
			v.suspect(r, err)
			all.silent = append(all.silent, r)
			continue
		}
		for _, e := range epochs(versions, nil) {
			all.versions = append(all.versions, holding{versions[e], r})
		}
	}
	return all
}

// readBySum reads a block of a version from any version of the page that has it whole, and
// reports whether there is one. It asks no member again that has not answered.
//
// Invariant: a block of another version is used only if its sum proves that the block has not changed since (sumsItself).
func (v *Volume) readBySum(ctx context.Context, c int, want disk.Version, i int, all *holdings, block []byte) bool {
	for _, h := range all.versions {
		if h.Mask>>i&1 == 0 || h.Sums[i] != want.Sums[i] || all.isSilent(h.row) {
			continue
		}
		err := v.readOne(ctx, c, h.Version, i, h.row, block)
		if err == nil && (h.Version == want || !sumsItself(block)) {
			return true
		}
		if err == nil {
			continue
		}
		if model.CodeOf(err) != model.Corrupt {
			all.silent = append(all.silent, h.row)
		}
	}
	return false
}

// readBlock reads one block of a version from the first source that has it whole. The error is
// model.Corrupt if all sources have it damaged.
func (v *Volume) readBlock(ctx context.Context, c int, want disk.Version, i int, sources []*row, block []byte) error {
	ctx, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
	defer cancel()
	failed := error(model.Errorf(model.Unavailable, "no member in reach has page %d of column %d", want.Page, c))
	for at, from := range sources {
		err := v.readOne(ctx, c, want, i, from, block)
		if err == nil {
			return nil
		}
		if at == 0 || model.CodeOf(err) != model.Corrupt {
			failed = err
		}
	}
	return failed
}

// readOne reads one block of a version from one disk. The error is model.Corrupt if the disk has it damaged.
func (v *Volume) readOne(ctx context.Context, c int, want disk.Version, i int, from *row, block []byte) error {
	ctx, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
	defer cancel()
	var got [1]uint32
	err := v.stopIfFenced(v.diskOf(from).Read(ctx, disk.Read{
		Volume: v.id, Generation: v.gen, Column: uint32(c),
		Block: layout.FirstBlock(want.Page) + layout.Block(i), Count: 1, Epoch: want.Epoch,
	}, block, got[:]))
	if err == nil && sumOf(block) != want.Sums[i] {
		err = model.Errorf(model.Corrupt, "block %d of page %d on disk %s does not match its checksum", i, want.Page, from.id)
	}
	return err
}

// readElsewhere reads a block that is damaged on the active members from any member that has it whole. It
// reports whether there is one. The block is locked.
func (v *Volume) readElsewhere(ctx context.Context, x layout.Extent, block []byte, sums []uint32, epoch model.Epoch, bad []*row) bool {
	if epoch == 0 {
		v.mu.Lock()
		epoch = v.rec.Epoch
		v.mu.Unlock()
	}
	i := x.Start.InPage()
	all := v.holdingsOf(ctx, x.Column, x.Start.Page())
	var want disk.Version // the version that an active member shows
	for _, h := range all.versions {
		if h.row == bad[0] && h.Epoch <= epoch {
			want = h.Version
		}
	}
	if want.Mask>>i&1 == 0 || !v.readBySum(ctx, x.Column, want, i, all, block) {
		return false
	}
	sums[0] = want.Sums[i]
	return true
}

// removeVersion removes a version of a page from one disk.
func (v *Volume) removeVersion(ctx context.Context, c int, page uint32, e model.Epoch, from *row) error {
	j := v.newJob()
	j.parts = append(j.parts, part{
		kind: disk.Remove, column: c, page: page,
		version: disk.Version{Page: page, Epoch: e}, only: from,
	})
	return v.run(ctx, j)
}

// run starts a job whose parts name their rows, and waits for it.
func (v *Volume) run(ctx context.Context, j *job) error {
	if err := v.start(j); err != nil {
		j.drop()
		return err
	}
	return v.wait(ctx, j)
}

// compact moves the present blocks of a page to its front and returns their sums.
func compact(page []byte, have *disk.Version, sums []uint32) []uint32 {
	n := 0
	for i := range have.Sums {
		if have.Mask>>i&1 == 0 {
			continue
		}
		if n != i {
			copy(page[n*blockSize:(n+1)*blockSize], page[i*blockSize:(i+1)*blockSize])
		}
		sums = append(sums, have.Sums[i])
		n++
	}
	return sums
}

// fetch reads a version from the first source that has exactly that version whole. If several sources are
// damaged in different places, it combines their good blocks.
func (v *Volume) fetch(ctx context.Context, c int, want disk.Version, sources []*row, page []byte) error {
	var failed error
	damaged := 0
	for _, r := range sources {
		err := v.fetchFrom(ctx, r, c, want, page)
		if err == nil {
			return nil
		}
		if model.CodeOf(err) == model.Corrupt {
			damaged++
		}
		if failed == nil || model.CodeOf(err) != model.Corrupt {
			failed = err // prefer the error of a disk that may come back
		}
	}
	if failed == nil {
		failed = model.Errorf(model.Unavailable, "no member in reach has page %d of column %d", want.Page, c)
	}
	if damaged > 1 && v.gather(ctx, c, want, sources, page) {
		return nil
	}
	return failed
}

// gather reads a version block by block, each from the first source where it matches its sum. It reports
// whether it found every block.
func (v *Volume) gather(ctx context.Context, c int, want disk.Version, sources []*row, page []byte) bool {
	for i := range want.Sums {
		block := page[i*blockSize : (i+1)*blockSize]
		if want.Mask>>i&1 == 0 {
			clear(block)
			continue
		}
		if v.readBlock(ctx, c, want, i, sources, block) != nil {
			return false
		}
	}
	return true
}

func (v *Volume) fetchFrom(ctx context.Context, r *row, c int, want disk.Version, page []byte) error {
	ctx, cancel := context.WithTimeout(ctx, v.cfg.Timeout)
	defer cancel()
	got, err := v.diskOf(r).ReadVersion(ctx, v.id, v.gen, uint32(c), want.Page, want.Epoch, page)
	if err = v.stopIfFenced(err); err != nil {
		v.suspect(r, err)
		return err
	}
	if got != want {
		return model.Errorf(model.Conflict, "page %d of column %d changed on disk %s", want.Page, c, r.id)
	}
	for i := range want.Sums {
		if want.Mask>>i&1 != 0 && sumOf(page[i*blockSize:(i+1)*blockSize]) != want.Sums[i] {
			return model.Errorf(model.Corrupt, "page %d of column %d from disk %s does not match its sums", want.Page, c, r.id)
		}
	}
	return nil
}

// suspect notes that a read from a disk failed. If the disk may be gone, suspect sends a probe, which has a
// deadline.
func (v *Volume) suspect(r *row, err error) {
	now := time.Now()
	v.mu.Lock()
	r.shunned = now.Add(shunFor)
	var rows []*row
	if model.CodeOf(err) != model.Corrupt && r.state != dead && r.first == nil && v.err == nil {
		rows = v.probe([]*row{r}, now)
	}
	v.pump(rows)
}
