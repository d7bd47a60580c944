package disk

import (
	"encoding/binary"
	"hash/crc32"

	"drystone.example/drystone/backend/model"
)

// Formats of the disk, as docs/FORMATS.md has them. Numbers are little endian in
// the area and big endian in the keys of the map.
const (
	superMagic   = 0x314b53494454_5344 // "DSTDISK1"
	superVersion = 1
	superSplit   = 2 // versions may lie in two places
	superSize    = int(model.BlockSize)

	journalStart = model.Bytes(1 << 20)
	minJournal   = model.Bytes(8 << 20)
	minPages     = 64
)

// MaxSize is the size of the largest disk. Its places have numbers below noPlace.
const MaxSize = model.Bytes(256 << 40)

// The two copies of the superblock.
var superOffsets = [2]int64{0, 64 << 10}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumOf returns the CRC32C of b, the checksum of blocks and of all formats.
func sumOf(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// zeroSum is the sum of an absent block, which reads as zeros.
var zeroSum = sumOf(make([]byte, model.BlockSize))

// A superblock identifies a disk and says where its journal begins.
type superblock struct {
	version uint32
	cluster model.ClusterID
	disk    model.DiskID
	salt    uint64 // in the header of each batch, so that no guest can forge a batch
	size    model.Bytes
	journal model.Bytes // size of the ring
	pages   uint32

	sequence uint64 // of two valid copies, the one with the higher number is current
	tail     position
	opening  Opening
}

// A position is an offset in the journal's ring and the number of the batch there.
type position struct {
	lsn    uint64
	offset int64 // in the ring
}

// pagesStart returns the offset of the raw area.
func (s *superblock) pagesStart() int64 { return int64(journalStart + s.journal) }

// geometry returns the layout of a disk of the given size.
func geometry(size, journal model.Bytes) (superblock, error) {
	if journal == 0 {
		journal = min(max(size/64, 64<<20), 1<<30)
		journal = min(journal, max(size/8, minJournal))
	}
	journal = journal / (1 << 20) * (1 << 20)
	pages := (size - journalStart - journal) / model.PageSize
	switch {
	case journal < minJournal:
		return superblock{}, model.Errorf(model.Invalid,
			"a journal of %d bytes is too small; it needs at least %d", journal, minJournal)
	case pages < minPages:
		return superblock{}, model.Errorf(model.Invalid, "a disk of %d bytes is too small", size)
	case size > MaxSize:
		return superblock{}, model.Errorf(model.Invalid, "a disk of %d bytes is too large; the maximum is %d", size, MaxSize)
	}
	return superblock{version: superVersion, size: size, journal: journal, pages: uint32(pages)}, nil
}

func (s *superblock) encode(b []byte) {
	clear(b[:superSize])
	le := binary.LittleEndian
	le.PutUint64(b[0:], superMagic)
	le.PutUint32(b[8:], s.version)
	le.PutUint64(b[16:], uint64(s.cluster))
	le.PutUint64(b[24:], uint64(s.disk))
	le.PutUint64(b[32:], s.salt)
	le.PutUint64(b[40:], uint64(s.size))
	le.PutUint64(b[48:], uint64(s.journal))
	le.PutUint32(b[56:], s.pages)
	le.PutUint64(b[64:], s.sequence)
	le.PutUint64(b[72:], s.tail.lsn)
	le.PutUint64(b[80:], uint64(s.tail.offset))
	le.PutUint64(b[88:], uint64(s.opening.Node))
	le.PutUint64(b[96:], s.opening.Claimed)
	le.PutUint64(b[104:], s.opening.Known)
	le.PutUint32(b[superSize-4:], sumOf(b[:superSize-4]))
}

// decodeSuperblock reads a superblock. It returns model.NotFound if b does not begin like a superblock, and
// model.Corrupt if the superblock is damaged.
func decodeSuperblock(b []byte) (superblock, error) {
	le := binary.LittleEndian
	if len(b) != superSize || le.Uint64(b) != superMagic {
		return superblock{}, model.Errorf(model.NotFound, "there is no Drystone disk here")
	}
	if le.Uint32(b[superSize-4:]) != sumOf(b[:superSize-4]) {
		return superblock{}, model.Errorf(model.Corrupt, "the superblock does not match its checksum")
	}
	v := le.Uint32(b[8:])
	if v < superVersion || v > superSplit {
		return superblock{}, model.Errorf(model.Invalid,
			"the disk has format version %d; this program knows versions up to %d", v, superSplit)
	}
	s, err := geometry(model.Bytes(le.Uint64(b[40:])), model.Bytes(le.Uint64(b[48:])))
	if err != nil {
		return superblock{}, err
	}
	if s.pages != le.Uint32(b[56:]) {
		return superblock{}, model.Errorf(model.Corrupt,
			"the superblock is invalid: its number of pages does not fit the size of the disk")
	}
	s.version = v
	s.cluster = model.ClusterID(le.Uint64(b[16:]))
	s.disk = model.DiskID(le.Uint64(b[24:]))
	s.salt = le.Uint64(b[32:])
	s.sequence = le.Uint64(b[64:])
	s.tail = position{lsn: le.Uint64(b[72:]), offset: int64(le.Uint64(b[80:]))}
	s.opening = Opening{
		Node: model.NodeID(le.Uint64(b[88:])), Claimed: le.Uint64(b[96:]), Known: le.Uint64(b[104:]),
	}
	if s.tail.offset < 0 || s.tail.offset >= int64(s.journal) ||
		s.tail.offset%int64(model.BlockSize) != 0 {
		return superblock{}, model.Errorf(model.Corrupt,
			"the superblock is invalid: the journal cannot continue at offset %d", s.tail.offset)
	}
	return s, nil
}
