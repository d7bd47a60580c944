package disk

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"drystone.example/drystone/backend/model"
)

// A tail shows a holder that a disk has lost the end of its journal, for whatever reason
// (Promise.Applied and Settled). A row can only lose its end. So a disk has lost part of a column
// if another disk has a settled stamp there that is above the last message that this one applied.
//
// Invariant: a holder raises applied only after it has accepted that the disk has lost nothing, in none of its columns.
// Such a holder has sent the disk a watermark of its own generation, or a seal. It may send all other messages before it
// knows the disk's losses, or while some columns of the disk are not served yet.
type tail struct {
	applied *model.Stamp           // nil: not known, the disk was used by an older program
	newest  map[uint32]model.Stamp // column -> its newest settled stamp
}

// promise notes the last op of the previous holder's row when another generation is promised.
func (u *uncertain) promise(was, now rowState) {
	if was.generation == now.generation {
		return
	}
	accepted := was.watermark.Generation == was.generation
	for k, op := range u.made {
		accepted = accepted || k.page == SealPage && op.Generation == was.generation
	}
	switch {
	case accepted:
		u.applied = &model.Stamp{Generation: was.generation, Number: was.last}
	case u.applied == nil:
		u.applied = &was.watermark
	}
}

func (t *tail) raise(column uint32, to model.Stamp) {
	if to.Generation == 0 || !to.After(t.newest[column]) {
		return
	}
	if t.newest == nil {
		t.newest = make(map[uint32]model.Stamp)
	}
	t.newest[column] = to
}

// columns returns newest in order.
func (t *tail) columns() []ColumnStamp {
	out := make([]ColumnStamp, 0, len(t.newest))
	for c, s := range t.newest {
		out = append(out, ColumnStamp{c, s})
	}
	slices.SortFunc(out, func(a, b ColumnStamp) int { return cmp.Compare(a.Column, b.Column) })
	return out
}

// SealPage is a page that no volume has. A Copy to it seals a column: the disk raises its newest settled stamp to that of
// the version at once, instead of with a watermark. A holder seals a column after it has sent messages to some members
// alone (volume/seal.go).
const SealPage = math.MaxUint32 - 1

// The map keeps the tail among the uncertain versions of its row, with a page number that no volume has. Programs that
// do not know the tail treat these entries as pages without a version.
const (
	noPage   = math.MaxUint32 // the stamp is the newest settled one of the column
	noColumn = math.MaxUint32 // with noPage: the stamp is that of the last message applied
)

// appendTo appends the tail to the value of its row.
func (t *tail) appendTo(b []byte) []byte {
	put := func(column uint32, s model.Stamp) {
		b = binary.LittleEndian.AppendUint32(b, column)
		b = binary.LittleEndian.AppendUint32(b, noPage)
		b = binary.LittleEndian.AppendUint32(b, 0)
		b = appendPair(b, uint64(s.Generation), s.Number)
	}
	for _, c := range t.columns() {
		put(c.Column, c.Stamp)
	}
	if t.applied != nil {
		put(noColumn, *t.applied)
	}
	return b
}

// load restores an entry that appendTo wrote. It returns false for any other entry.
func (t *tail) load(o uncertainOp) bool {
	switch {
	case o.page != noPage:
		return false
	case o.column == noColumn:
		t.applied = &o.op
	default:
		t.raise(o.column, o.op)
	}
	return true
}
