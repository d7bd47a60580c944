package disk

import (
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
)

// A disk that was not closed in an orderly way may have lost the last data that it had confirmed, and cannot know it
// (Promise.Crashed). So the end of the journal is noted when the disk is closed, and the note is removed when the disk
// is opened.

// noteClosed notes that nothing is missing at the end of the journal. After a crash, it notes nothing
// until all volumes on the disk have been served with it. By then, their holders have dealt with its losses.
func (d *Disk) noteClosed() {
	d.mu.Lock()
	whole := d.err == nil
	for _, r := range d.rows {
		whole = whole && (!d.crashed || r.served || len(r.columns) == 0)
	}
	head := d.journal.head
	d.mu.Unlock()
	if !whole {
		return
	}
	err := d.store.db.Set(metaClosed, appendPair([]byte{valueVersion}, head.lsn, uint64(head.offset)), pebble.NoSync)
	if err == nil {
		err = d.store.flush(d.failed)
	}
	if err != nil { // the disk counts as crashed, which only costs time
		d.log.Warn("disk closed without a note", slog.String("disk", d.super.disk.String()), slog.Any("err", err))
	}
}

// takeClosed removes the note, and reports whether it was there and the journal still ends at that position.
func (d *Disk) takeClosed() (bool, error) {
	v, err := d.store.get(metaClosed)
	if v == nil || err != nil {
		return false, err
	}
	lsn, offset, ok := parsePair(v)
	if err := d.store.db.Delete(metaClosed, pebble.NoSync); err != nil {
		return false, err
	}
	return ok && lsn == d.journal.head.lsn && int64(offset) == d.journal.head.offset, d.store.flush(d.failed)
}
