package disk

import "iter"

// setShareCount changes the number of versions that share a place. The mutex is held.
func (d *Disk) setShareCount(p place, n uint32) {
	d.refs.set(p, n)
	d.dirtyRefs[p] = struct{}{}
	if n < 2 {
		d.scrub.forget(p)
	}
}

// A placeCounts has the number of versions that name each shared place. One and zero both mean that a place is not
// shared, and are not kept.
//
// All counts are in memory, and after a snapshot or a clone a large part of the disk may be shared. So a group of
// neighbouring places takes four bits for each of them. Only counts above fewMost take more.
type placeCounts struct {
	few  map[uint32]*placeGroup // by number of the group
	many map[place]uint32       // counts above fewMost; few has fewMost+1 for them
}

const (
	groupPlaces = 512
	fewMost     = 14
)

// A placeGroup has two places in each byte.
type placeGroup [groupPlaces / 2]uint8

func newPlaceCounts() placeCounts {
	return placeCounts{few: make(map[uint32]*placeGroup), many: make(map[place]uint32)}
}

// of returns the count of a place: at least 2 if it is shared, and otherwise 0.
func (c *placeCounts) of(p place) uint32 {
	g := c.few[uint32(p)/groupPlaces]
	if g == nil {
		return 0
	}
	if n := uint32(g[p%groupPlaces/2] >> (p % 2 * 4) & 15); n <= fewMost {
		return n
	}
	return c.many[p]
}

// set changes the count of a place.
func (c *placeCounts) set(p place, n uint32) {
	at := uint32(p) / groupPlaces
	g := c.few[at]
	if n < 2 {
		n = 0
	}
	if g == nil {
		if n == 0 {
			return
		}
		g = new(placeGroup)
		c.few[at] = g
	}
	if n > fewMost {
		c.many[p] = n
	} else {
		delete(c.many, p)
	}
	b := &g[p%groupPlaces/2]
	*b = *b&^(15<<(p%2*4)) | uint8(min(n, fewMost+1))<<(p%2*4)
	if *b == 0 && *g == (placeGroup{}) {
		delete(c.few, at)
	}
}

// all yields the shared places with their counts, in no order.
func (c *placeCounts) all() iter.Seq2[place, uint32] {
	return func(yield func(place, uint32) bool) {
		for at := range c.few {
			for i := range uint32(groupPlaces) {
				p := place(at*groupPlaces + i)
				if n := c.of(p); n > 0 && !yield(p, n) {
					return
				}
			}
		}
	}
}
