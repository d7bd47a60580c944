package disk

import (
	"math/bits"

	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/model"
)

// A space tracks which places of the raw area are in use. The disk's mutex guards it.
//
// A place is freed in two steps. The last version that names it is removed. When that change is durable, no new reader
// can find the place. When the last present reader or writer is done, the place can be reused.
//
// A place in use is in one of three states. It is named by a version, fresh (taken, but not named yet), or leaving
// (given back, but still pinned). A checkpoint stores only the named places, because the others are free after a
// restart. A place that a version names is never free.
//
// Invariant: a Write that makes the disk fuller leaves spare places free: the part of a disk above model.FullCritical
// percent. That room is for repair and fill (Copy), for removal (Discard, Remove), and for the second place that an
// overwrite of a whole page needs until it is durable. A Write that changes only pages with a place of their own needs
// no room. So a disk that takes no more data from guests can still be read, overwritten, repaired, filled and emptied.
// checkGrowth checks this exactly, page by page, when the Write is applied, and refuses the Write before it changes
// anything.
type space struct {
	used  []uint64 // one bit a place
	room  []uint16 // free places of each chunk
	pages uint32
	free  int // places not in use
	next  uint32

	reserved int // free places that are promised to ops not yet applied
	keep     int // free places kept for removal and repair
	spare    int // free places that growth has to leave; at least keep

	pins    map[place]int      // number of present users
	leaving map[place]struct{} // given back while pinned
	fresh   map[place]struct{} // taken, and named by no version yet

	// dirty are the chunks with other named places than when the last checkpoint began. frozen are
	// the chunks that this checkpoint has yet to take: their value as of its beginning, or nil if
	// they have not changed since.
	dirty  map[uint32]struct{}
	frozen map[uint32][]byte
}

// A chunk is the part of a space that one entry in the map covers: 4 KiB of bits, 2 GiB of pages.
const (
	chunkWords  = 512
	chunkPlaces = 64 * chunkWords
)

func newSpace(pages uint32) *space {
	words := (uint64(pages) + 63) / 64 // the largest disks have nearly 2^32 pages
	chunks := (words + chunkWords - 1) / chunkWords
	s := &space{
		used: make([]uint64, words), room: make([]uint16, chunks), pages: pages, free: int(pages),
		keep: int(min(pages/16, 64)),
		pins: make(map[place]int), leaving: make(map[place]struct{}), fresh: make(map[place]struct{}),
		dirty: make(map[uint32]struct{}),
	}
	for c := range s.room {
		s.room[c] = uint16(min(chunkPlaces, pages-uint32(c)*chunkPlaces))
	}
	s.spare = max(s.keep, int(pages)-int(uint64(pages)*model.FullCritical/100))
	for p := pages; p%64 != 0; p++ { // the last word's bits beyond the end
		s.used[p/64] |= 1 << (p % 64)
	}
	return s
}

// available returns how many free places are neither reserved nor kept for removal and repair.
func (s *space) available() int { return s.free - s.reserved - s.keep }

// has reports whether a place is in use.
func (s *space) has(p place) bool {
	return uint32(p) < s.pages && s.used[p/64]&(1<<(p%64)) != 0
}

// tight reports whether fewer places are free than Writes have to leave.
func (s *space) tight() bool { return s.free-s.reserved < s.spare }

// set marks a place as used while the disk is opened. It returns false if the place is used already
// or not on this disk.
func (s *space) set(p place) bool {
	if uint32(p) >= s.pages || s.has(p) {
		return false
	}
	s.use(p)
	return true
}

func (s *space) use(p place) {
	s.used[p/64] |= 1 << (p % 64)
	s.room[p/chunkPlaces]--
	s.free--
}

// take takes one free place; there must be one.
func (s *space) take() place {
	p, n := s.takeRun(1)
	must.That(n == 1, "%d places are counted as free, but none is left", s.free)
	return p
}

// takeRun takes up to n adjacent free places, and at least one if any is free.
func (s *space) takeRun(n int) (first place, got int) {
	if s.free == 0 || n <= 0 {
		return noPlace, 0
	}
	p := s.find(s.next)
	if p == s.pages {
		p = s.find(0)
	}
	must.That(p < s.pages, "%d places are counted as free, but none is found", s.free)
	first = place(p)
	for got < n && p < s.pages && !s.has(place(p)) {
		s.use(place(p))
		s.fresh[place(p)] = struct{}{}
		p++
		got++
	}
	s.next = p % s.pages
	return first, got
}

// find returns the first free place at or after p, or pages.
func (s *space) find(p uint32) uint32 {
	for w := p / 64; int(w) < len(s.used); w++ {
		if c := w / chunkWords; s.room[c] == 0 {
			w = (c+1)*chunkWords - 1
			continue
		}
		free := ^s.used[w]
		if w == p/64 {
			free &= ^uint64(0) << (p % 64)
		}
		if free != 0 {
			return w*64 + uint32(bits.TrailingZeros64(free))
		}
	}
	return s.pages
}

// name notes that a version names a place from now on: a fresh one, a shared one or, during replay,
// any place.
func (s *space) name(p place) {
	if _, fresh := s.fresh[p]; !fresh && s.has(p) {
		return
	}
	s.change(p)
	if !s.has(p) {
		s.use(p)
	}
	delete(s.fresh, p)
}

// pin keeps a place from being reused until unpin.
func (s *space) pin(p place) { s.pins[p]++ }

// unpin ends the use of a place. The last unpin frees a place that was given back.
func (s *space) unpin(p place) {
	if s.pins[p]--; s.pins[p] > 0 {
		return
	}
	delete(s.pins, p)
	if _, ok := s.leaving[p]; ok {
		delete(s.leaving, p)
		s.clear(p)
	}
}

// giveBack frees a place that no version names. If the place is pinned, the last unpin frees it.
func (s *space) giveBack(p place) {
	if _, fresh := s.fresh[p]; fresh {
		delete(s.fresh, p)
	} else {
		s.change(p)
	}
	if s.pins[p] > 0 {
		s.leaving[p] = struct{}{}
		return
	}
	s.clear(p)
}

func (s *space) clear(p place) {
	must.That(s.has(p), "place %d is freed twice", p)
	s.used[p/64] &^= 1 << (p % 64)
	s.room[p/chunkPlaces]++
	s.free++
}
