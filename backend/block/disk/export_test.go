package disk

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"drystone.example/drystone/backend/model"
)

// Checkpoint makes a checkpoint now, in addition to those of keep.
func (d *Disk) Checkpoint() error {
	d.mu.Lock()
	defer d.exit() // as a call does: Close waits
	defer d.mu.Unlock()
	d.users++
	d.dirty = true
	before := d.counters.checkpoints.Load()
	d.wantCheckpoint()
	for d.counters.checkpoints.Load() == before && d.err == nil {
		d.mu.Unlock()
		time.Sleep(100 * time.Microsecond)
		d.mu.Lock()
	}
	return d.err
}

// fixSum gives a header its correct checksum.
func fixSum(b []byte, h header) { binary.LittleEndian.PutUint32(b[8:], sumOf(b[12:h.used])) }

// Share makes a page of volume to the same version as one of volume from, in the same place, as a
// clone does.
func (d *Disk) Share(ctx context.Context, from, to model.VolumeID, column, page uint32, e model.Epoch) error {
	for _, vol := range []model.VolumeID{from, to} {
		k, _ := leafOf(pageKey{vol, column, page})
		l, err := d.pinLeaf(k)
		if err != nil {
			return err
		}
		defer d.unpinLeaves([]*leaf{l})
	}
	return d.do(ctx, maxRecordSize+2*refsRecSize, func(b *batch) error {
		vs := d.versions(b, pageKey{from, column, page})
		i, _ := find(vs, e)
		d.share(b, record{pageKey: pageKey{to, column, page}, ver: vs[i]})
		return nil
	})
}

// Split is AllowSplit without a context.
func (d *Disk) Split() error { return d.AllowSplit(context.Background()) }

// Splits returns the number of versions in memory that lie in two places, and the number of those
// that share neither place. The latter are about to be merged.
func (d *Disk) Splits() (all, lone int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.pages.leaves {
		for i := range l.pages {
			for _, v := range l.pages[i] {
				if !v.split() {
					continue
				}
				all++
				if d.isLone(v) {
					lone++
				}
			}
		}
	}
	return all, lone
}

// QueueMerges limits how many pages are queued to be merged.
func (d *Disk) QueueMerges(most int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mergesMost = most
}

// Format returns the version of the disk's superblock.
func (d *Disk) Format() uint32 {
	s, err := openSuper(d.area)
	if err != nil {
		return 0
	}
	return s.version
}

// QueuedBytes returns the bytes of data in the queue.
func (d *Disk) QueuedBytes() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.queuedBytes
}

// Inherits returns the number of columns that have not inherited everything.
func (d *Disk) Inherits() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.origins.columns)
}

// CheckSpace counts the places that the map names, and compares them with the space and with the
// counts of the columns. They are equal at every moment.
func (d *Disk) CheckSpace() error {
	if err := d.enter(context.Background()); err != nil {
		return err
	}
	defer d.exit()
	d.mu.Lock()
	defer d.mu.Unlock()
	was, held := d.space, map[columnKey]holding{}
	for vol, r := range d.rows {
		for c, h := range r.columns {
			held[columnKey{vol, c}] = h
		}
	}
	if err := d.rebuildSpace(); err != nil {
		return err
	}
	now := d.space
	d.space = was
	for vol, r := range d.rows {
		for c, h := range r.columns {
			if k := (columnKey{vol, c}); held[k] != h {
				return fmt.Errorf("column %d of %s is counted with %+v, but has %+v", c, vol, held[k], h)
			}
			delete(held, columnKey{vol, c})
		}
	}
	if len(held) > 0 {
		return fmt.Errorf("columns without a version are counted with %+v", held)
	}
	for c := range was.room {
		a, b := was.named([]uint32{uint32(c)})[0], now.named([]uint32{uint32(c)})[0]
		if !bytes.Equal(a, b) {
			return fmt.Errorf("chunk %d of the space is %x, and should be %x", c, a[5:], b[5:])
		}
	}
	if was.count() != now.count() {
		return fmt.Errorf("%d places are counted as named, but %d are", was.count(), now.count())
	}
	return nil
}

// SpaceCounted reports whether the disk had to read its whole map when it was opened.
func (d *Disk) SpaceCounted() bool { return d.counted }

// SetMap changes an entry of the map without the disk's knowledge; nil removes the entry.
func (d *Disk) SetMap(key string, value []byte) error {
	if value == nil {
		return d.store.db.Delete([]byte(key), pebble.NoSync)
	}
	return d.store.db.Set([]byte(key), value, pebble.NoSync)
}

// GetMap returns an entry of the map.
func (d *Disk) GetMap(key string) ([]byte, error) { return d.store.get([]byte(key)) }

// FlushMap makes the changes of SetMap durable.
func (d *Disk) FlushMap() error { return d.store.flush(d.failed) }

// FreeBehindItsBack marks a place as free, even if versions name it.
func (d *Disk) FreeBehindItsBack(p uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.space.clear(place(p))
}

// TakeFrom makes the disk take its next free place at or after p.
func (d *Disk) TakeFrom(p uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.space.next = p
}

// Heard makes the disk treat every volume as if its holder had continued since the disk was opened,
// so that its content can be read as it is.
func (d *Disk) Heard() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.rows {
		r.heard = true
	}
}

// StallMap keeps leaves from being loaded, as a slow device does, until the result is called.
func (d *Disk) StallMap() (goOn func()) {
	for range loadersMax {
		d.loaders <- struct{}{}
	}
	return func() {
		for range loadersMax {
			<-d.loaders
		}
	}
}
