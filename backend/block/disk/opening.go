package disk

import (
	"context"

	"drystone.example/drystone/backend/model"
)

// An Opening notes how much of the cluster's record was known to the node that opened the disk last. The numbers of the
// record's entries only grow. So lower numbers expose an older copy of the disk, and a record that is older than one
// that the disk has seen. The Opening is zero if only older programs have opened the disk.
type Opening struct {
	Node    model.NodeID
	Claimed uint64 // entry by which the node claimed the disk
	Known   uint64 // newest entry that the node had at the disk's last checkpoint
}

// SetOpening replaces the disk's opening. The new one is durable when SetOpening returns.
func (d *Disk) SetOpening(ctx context.Context, o Opening) error {
	if err := d.enter(ctx); err != nil {
		return err
	}
	defer d.exit()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.opening, d.wanted = o, true
	d.chores.Signal()
	for d.err == nil && (d.opened.Node != o.Node || d.opened.Claimed != o.Claimed) {
		if err := d.awaitCheckpoint(ctx); err != nil {
			return err
		}
	}
	return d.refusal()
}

// Know notes that the node has the cluster's record up to an entry. The next checkpoint makes that durable.
func (d *Disk) Know(entry uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.opening.Node != 0 {
		d.opening.Known = max(d.opening.Known, entry)
	}
}
