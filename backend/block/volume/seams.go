package volume

import (
	"context"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A Disk is a disk of the pool, in this process (*disk.Disk) or on another node. Its errors carry codes:
//
//   - Fenced: another holder has taken the volume, so this one ends.
//   - Corrupt: stored or sent data did not match its sum.
//   - NoSpace: the disk has no room for the op, and has changed nothing.
//   - Unavailable: the answer was lost or never came. The request may be repeated.
//   - disk.ErrGap: an earlier message of the row is missing.
//   - An error that wraps syscall.ECONNREFUSED: there is no process behind the address.
//   - Anything else: the disk has failed.
type Disk interface {
	// Prepare returns when the promise is durable.
	Prepare(ctx context.Context, p disk.Prepare) (disk.Promise, error)

	// Apply hands op to the disk, which calls done exactly once, from any goroutine, perhaps before Apply returns.
	// Apply returns at once, whatever the disk does: the holder calls it for one member after the other, and a member
	// that hangs must not hold up the others. The holder limits how many ops are under way (row.take). It never makes
	// two calls for one volume at the same time, and the disk applies ops in the order of the calls. After done the
	// disk touches neither op nor its Sums, and it retains Data if it needs it longer. After an error the holder may
	// hand over the same op again.
	Apply(op *disk.Op, done func(error))

	// Read fills dst with r.Count blocks, and sums with their CRC32C. Where no block is stored, the sum is that of a
	// block of zeros, or 0.
	Read(ctx context.Context, r disk.Read, dst []byte, sums []uint32) error

	// List returns versions of a column in order of (page, epoch).
	List(ctx context.Context, l disk.List) (disk.Listing, error)

	// Digest returns a digest of the versions of the pages [l.From, l.To) of a column.
	Digest(ctx context.Context, l disk.List) (disk.Digest, error)

	// ReadVersion reads one version into dst, which is model.PageSize long. Each present block is put at its place in
	// the page. Without such a version it fails with model.NotFound.
	ReadVersion(ctx context.Context, vol model.VolumeID, gen model.Generation, column, page uint32,
		epoch model.Epoch, dst []byte) (disk.Version, error)
}

// A Reach says whether a disk can be reached, without asking it.
type Reach uint8

// All values of Reach.
const (
	Up     Reach = iota // it is expected to answer
	Away                // its node does not answer; the disk may come back as it was
	Failed              // its node reports it failed or gone; it will not come back by itself
	Rests               // like Away, but its node is in maintenance, so it is expected back
)

// Disks gives access to the disks of the pool. None of its methods blocks.
type Disks interface {
	// Disk returns the connection to a disk, and whether the disk is in this process. The holder asks again after an
	// error, so the result may be a new Disk with a new connection. model.Unavailable means that the disk is not
	// available at present, and model.NotFound that there is no such disk.
	Disk(id model.DiskID) (d Disk, local bool, err error)

	// Reach returns what is known of a disk, without asking it. A wrong answer costs only time.
	Reach(id model.DiskID) Reach

	// Node returns the node that has a disk, or zero if that is not known.
	Node(id model.DiskID) model.NodeID

	// Name describes a disk and its location to people.
	Name(id model.DiskID) string

	// Substitutes returns a disk for a new joining member of each given column of rec, or zero if there is
	// none. The disk has room, is in reach, is not in avoid and is no member. Its node has no active or
	// joining member of the column. rec is the record as it will be, so its stale members do not count.
	Substitutes(rec model.Volume, columns []int, avoid []model.DiskID) []model.DiskID
}

// Record is the volume's record in raft as the holder sees it.
type Record interface {
	// ChangeMembers applies changes if the record still has that generation and revision, and returns the new record.
	// model.Conflict comes with the record as it is. After any other error the change may still be applied later. Without
	// changes, only the revision rises, so that earlier proposals for it are void.
	ChangeMembers(ctx context.Context, id model.VolumeID, gen model.Generation, rev model.Revision,
		changes []model.MemberChange) (model.Volume, error)

	// Volume is a linearizable read of the record.
	Volume(ctx context.Context, id model.VolumeID) (model.Volume, error)

	// Kept returns the record, and the epochs that are kept as of that record (model.Volume.KeptEpochs).
	Kept(ctx context.Context, id model.VolumeID) (model.Volume, []model.Epoch, error)

	// Tended records the progress of a trim or revert, and returns the new record. model.Conflict comes
	// with the record as it is. It is safe to repeat.
	Tended(ctx context.Context, id model.VolumeID, gen model.Generation, done model.Tended) (model.Volume, error)
}

// Lease is the right to serve the volume. While it is not valid, no request begins
// and none is answered.
type Lease interface {
	Valid() bool // must be fast, because it is called at least twice for each request
	// Wait returns nil once the lease is valid. It returns model.Fenced when the record names another
	// holder: the lease will never be valid again, and the volume ends.
	Wait(ctx context.Context) error
}
