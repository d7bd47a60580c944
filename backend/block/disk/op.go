package disk

import (
	"math"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

// A Kind is the kind of an Op. Values are on the wire and in the journal.
type Kind uint8

// These are all kinds. New ones are appended, and never renumbered.
const (
	// Write puts Count blocks at Block into the present epoch. Every page it
	// touches gets the stamp (Generation, Number). A page without a version in this
	// epoch begins as a copy of its newest older version.
	Write Kind = 1
	// Discard makes Count blocks at Block absent, so that they read as zeros. It touches only pages
	// that have a version. A page that loses its last block keeps a version without blocks, a
	// tombstone.
	Discard Kind = 2
	// Copy makes or replaces the version of Page in Epoch, from Version and Data, and keeps the
	// stamp of Version. The data never goes to the place of the replaced version, so a Copy also
	// repairs a damaged one. It goes to a fresh place, or to that of a relative's version with the
	// same content (SetFamilies).
	Copy Kind = 3
	// Remove removes the version of Page in Epoch, if there is one.
	Remove Kind = 4
	// Mark only carries a watermark.
	Mark Kind = 5
)

// An Op is one numbered message from the holder of a volume to one disk. All messages of one holder
// to one disk for one volume are one row: numbers rise, and each message names the one before it.
// The disk applies the row in order, each number once:
//
//   - A number at or below the last one applied is acknowledged and not applied again.
//   - A Prev that is not the last number applied is refused with ErrGap.
//   - A Generation that is not the promised one is refused with model.Fenced.
//
// The disk checks all three when the op is applied, not when it is received.
type Op struct {
	Kind       Kind
	Volume     model.VolumeID
	Generation model.Generation
	Number     uint64
	Prev       uint64
	Watermark  model.Stamp // all writes up to here were acknowledged

	Column uint32
	Epoch  model.Epoch
	// Settled says that all messages of this generation for Column up to this number were acknowledged. So the versions
	// that they made are not uncertain any more. It is set only if it is above the watermark's number: another column
	// that waits for its last copy can hold the watermark back.
	Settled uint64

	// Of a Write or Discard: blocks in the column's address space.
	Block layout.Block
	Count uint64

	// Of a Copy or Remove: one page's version. Sums and Data are in the order of
	// the set bits of Version.Mask.
	Page    uint32
	Version Version
	// Lost are blocks of a Copy that no disk has undamaged any more. Their sums are those of the
	// version, their data is arbitrary. The disk records them as damaged, so that reads of them
	// fail here too.
	Lost uint16

	// Sums are the CRC32C of each block of Data. The disk checks them before it journals the op,
	// and refuses a mismatch with model.Corrupt.
	Sums []uint32
	Data *iobuf.Buffer // nil where there is none; Count (or popcount(Mask)) blocks
	// DataOff is the offset in Data.Bytes of this op's blocks, in bytes, a multiple of
	// model.BlockSize. It lets one guest write be cut into ops without copying.
	DataOff int
}

// A Version describes a disk's content of one page in one epoch.
type Version struct {
	Page  uint32
	Epoch model.Epoch
	Stamp model.Stamp
	Mask  uint16                      // blocks that are present; the others read as zeros; 0: a tombstone
	Sums  [model.BlocksPerPage]uint32 // CRC32C of each present block; zero where absent
}

// Equal reports whether two versions have the same stamp, blocks and sums.
func (v Version) Equal(o Version) bool { return v == o }

// A Prepare asks for a promise to refuse every other generation of the volume, and begins a row
// after number Last. Lower generations are refused for ever.
type Prepare struct {
	Volume     model.VolumeID
	Generation model.Generation
	Last       uint64 // the row begins after it; it never lowers the disk's last number in this generation
	// After asks for the next piece of a long answer. It is the last version of the previous piece. Nil: the answer
	// begins with the first version. AfterAll only repeats the promise.
	After *ColumnVersion
	// Origin is the origin of a clone; nil for any other volume. The disk uses it only in its first promise for the
	// volume. If the disk never promised the origin's volume, it refuses with model.Conflict.
	Origin *Origin
}

// AfterAll follows every version.
var AfterAll = &ColumnVersion{Column: math.MaxUint32, Version: Version{Page: math.MaxUint32, Epoch: math.MaxUint32}}

// An Origin names the volume whose content a clone begins with. Each of Columns begins with the versions of the same
// column of Volume that are visible in Epoch, in the same places. After the promise, the clone keeps these versions,
// even if Volume is changed or deleted (origin.go).
type Origin struct {
	Volume  model.VolumeID
	Epoch   model.Epoch
	Columns []uint32
}

// A Promise answers a Prepare. The disk answers only when the promise is durable.
type Promise struct {
	Watermark model.Stamp // the highest that the disk has received for the volume
	// Uncertain lists the versions that ops above the watermark made, of any column and epoch,
	// copies and removals included. A removed version has a zero stamp. Versions known to be
	// settled (Op.Settled) are left out. One discard can make very many, so they come in pieces of
	// at most MaxListing, in order of column, page and epoch.
	Uncertain []ColumnVersion
	More      bool // there are more: ask again with After

	// Applied and Settled show whether the disk has lost the end of its journal. They come with the
	// first piece.
	//
	// Applied is the last message of an earlier holder that shows what the disk has (tail.go). The disk has every
	// message that it was sent up to this one. It may lack all later ones. Nil: the disk's node is too old to report
	// it.
	Applied *model.Stamp
	// Crashed says that the disk was opened after a crash, and that no holder has served the volume with it since. So it
	// may lack data that it had confirmed, although it cannot know.
	Crashed bool
	// Settled has, for each column, the newest stamp that is not uncertain any more. If Applied is
	// below the Settled of another active member, this disk has lost messages that it had
	// acknowledged.
	Settled []ColumnStamp
}

// A ColumnStamp is a stamp of a column.
type ColumnStamp struct {
	Column uint32
	Stamp  model.Stamp
}

// A ColumnVersion is a version of a page of a column.
type ColumnVersion struct {
	Column uint32
	Version
}

// A Read asks for Count blocks of one column as of Epoch: of each page, the newest version at or
// below Epoch. Generation must be the promised one.
type Read struct {
	Volume     model.VolumeID
	Generation model.Generation
	Column     uint32
	Block      layout.Block
	Count      int
	Epoch      model.Epoch
}

// A List asks for a disk's versions of a column, of all epochs, in order of (page, epoch), from
// page From on. The answer has about Max versions, but always whole pages.
type List struct {
	Volume     model.VolumeID
	Generation model.Generation
	Column     uint32
	From       uint32
	To         uint32 // exclusive; 0: to the end
	Max        int

	// If Upto is not zero, the answer has only the pages with a version in an epoch of (Above,
	// Upto], each with all of its versions. The time for that depends on the number of these pages,
	// not on the size of the column (epochs.go).
	Above, Upto model.Epoch
}

// A Listing answers a List. Next is the page to continue from, unless Done is set. A Listing without versions is not
// always the last one.
type Listing struct {
	Versions []Version
	Next     uint32
	Done     bool
}

// A Held names a column that a disk has versions of, and the number of promises for its volume.
// Drop takes that number, so that it cannot remove the data of a later promise.
type Held struct {
	Volume   model.VolumeID
	Column   uint32
	Promises uint64
	Bytes    model.Bytes // in the raw area, of all epochs
}
