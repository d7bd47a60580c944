package depot

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/model"
)

// The object of a backup has a magic, the length of the head, the head and the body. Head and body are JSON,
// compressed and encrypted. Lists read only the beginning of the object.
const (
	backupMagic = "DRYBACK\x01"
	headMost    = 16 << 10
	bodyMost    = 256 << 20 // uncompressed; enough for volumes of about 100 TiB
	headsOnce   = 32        // heads that are read at the same time
)

// The folders of finished and unfinished backups.
const (
	backups = "backups"
	begun   = "begun"
)

// A Head is the part of a backup that lists show.
type Head struct {
	ID       ID               `json:"-"`
	VM       model.VMID       `json:"vm"`
	Name     string           `json:"name"`     // name of the machine
	Cluster  string           `json:"cluster"`  // name of the cluster that made it
	Snapshot string           `json:"snapshot"` // name of the snapshot in that cluster
	Moment   model.SnapshotID `json:"moment"`   // model.Snapshot.Moment
	Taken    time.Time        `json:"taken"`
	Due      time.Time        `json:"due,omitzero"` // the scheduled time of the snapshot
	Quiesced bool             `json:"quiesced,omitempty"`
	Size     model.Bytes      `json:"size_bytes"` // size of the machine's disks
	Sent     model.Bytes      `json:"sent_bytes"` // data that was written to the target for this backup
}

// A Backup is a machine at one moment.
type Backup struct {
	Head `json:"-"`

	Machine  model.VM `json:"machine"`  // the machine as its own cluster describes it
	Networks []string `json:"networks"` // networks of its network cards, by name
	Seed     *Seed    `json:"seed,omitempty"`
	Volumes  []Volume `json:"volumes"` // volumes of the machine, then its boot files

	// Compared is when a backup of the machine last read all data, and not only the changes.
	Compared time.Time `json:"compared"`
}

// A Seed is the data for cloud-init in the machine.
type Seed struct {
	User    []byte `json:"user,omitempty"`
	Meta    []byte `json:"meta,omitempty"`
	Network []byte `json:"network,omitempty"`
}

// A Volume is a disk, the NVRAM or the TPM of a machine, or one of its boot files.
type Volume struct {
	Of       model.VolumeID   `json:"of,omitzero"`
	File     string           `json:"file,omitempty"` // SHA-256 of a boot file, instead of Of
	Kind     model.VolumeKind `json:"kind,omitempty"`
	Copies   int              `json:"copies,omitempty"`
	Size     model.Bytes      `json:"size_bytes"`
	Snapshot model.SnapshotID `json:"snapshot,omitzero"`

	Tables []place `json:"tables"`
	Packs  []usage `json:"packs"` // packs with its tables and pages
}

// A usage is how much of a pack a volume needs, in bytes.
type usage struct {
	Pack ID    `json:"pack"`
	Size int64 `json:"size"`
	Used int64 `json:"used"`
}

// same reports whether v and o are backups of the same volume or boot file.
func (v Volume) same(o Volume) bool { return v.Of == o.Of && v.File == o.File }

func objectOf(folder string, vm model.VMID, id ID) string {
	return path.Join(folder, vm.String(), id.String())
}

// write creates the object of a backup.
func (d *Depot) write(ctx context.Context, folder string, b Backup) error {
	name := objectOf(folder, b.VM, b.ID)
	l, err := d.vault.object(name)
	if err != nil {
		return err
	}
	head, err1 := json.Marshal(b.Head)
	body, err2 := json.Marshal(b)
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("encode a backup: %w", err)
	}
	head = compressor.EncodeAll(head, nil)
	if len(head)+overhead > headMost || len(body) > bodyMost {
		return model.Errorf(model.Invalid, "the machine %s is too large for a backup", b.Name)
	}
	data := binary.LittleEndian.AppendUint32([]byte(backupMagic), uint32(len(head)+overhead))
	data = l.seal(data, head)
	data = l.seal(data, compressor.EncodeAll(body, nil))
	if err := d.create(ctx, name, data); err != nil {
		return err
	}
	if kept, err := d.has(ctx, name, int64(len(data))); err == nil && !kept { // after an error, the backup counts as made
		return errors.Join(forgotten(), d.store.Delete(ctx, name))
	}
	return nil
}

// headOf decodes the head of a backup from the beginning of its object. It also returns the end of the head.
func (d *Depot) headOf(name string, vm model.VMID, id ID, data []byte) (h Head, end int, err error) {
	const begin = len(backupMagic) + lengthOf
	if len(data) < begin || string(data[:len(backupMagic)]) != backupMagic {
		return h, 0, damaged(name)
	}
	n := int(binary.LittleEndian.Uint32(data[len(backupMagic):]))
	if n > headMost || len(data) < begin+n {
		return h, 0, damaged(name)
	}
	l, err := d.vault.object(name)
	if err != nil {
		return h, 0, err
	}
	text, err := unpack(l, data[begin:begin+n], begin, headMost*16)
	if err != nil {
		return h, 0, err
	}
	if err := json.Unmarshal(text, &h); err != nil || h.VM != vm {
		return h, 0, damaged(name)
	}
	h.ID = id
	return h, begin + n, nil
}

// Get reads the object of a backup: its head and its body, but not the data of its volumes.
func (d *Depot) Get(ctx context.Context, vm model.VMID, id ID) (Backup, error) {
	return d.read(ctx, backups, vm, id)
}

func (d *Depot) read(ctx context.Context, folder string, vm model.VMID, id ID) (b Backup, err error) {
	name := objectOf(folder, vm, id)
	var data []byte
	for { // the size of the object is unknown
		const part = 4 << 20
		more, err := d.store.Read(ctx, name, int64(len(data)), part)
		if err != nil {
			return b, err
		}
		if data = append(data, more...); len(more) < part {
			break
		}
		if len(data) > bodyMost {
			return b, damaged(name)
		}
	}
	h, end, err := d.headOf(name, vm, id, data)
	if err != nil {
		return b, err
	}
	l, err := d.vault.object(name)
	if err != nil {
		return b, err
	}
	text, err := unpack(l, data[end:], end, bodyMost)
	if err != nil {
		return b, err
	}
	if err := json.Unmarshal(text, &b); err != nil {
		return b, damaged(name)
	}
	b.Head = h
	for _, v := range b.Volumes {
		if len(v.Tables) != tablesOf(v.Size) {
			return b, damaged(name)
		}
	}
	return b, nil
}

// A Listed is an entry in a list of backups. If the head cannot be read, Err is set.
type Listed struct {
	Head

	Err    error
	stored time.Time // by the target's clock
}

// Age compares two backups by the time that they show. A backup cannot show a later time than the one at which it was stored.
// If it does, a clock was wrong, and the time at which it was stored counts.
func (l Listed) Age(o Listed) int {
	at := func(l Listed) time.Time {
		if l.Taken.Sub(l.stored) >= model.WrongClock {
			return l.stored
		}
		return l.Taken
	}
	return at(l).Compare(at(o))
}

// List returns the backups of a machine, or of all machines if vm is zero, oldest first.
func (d *Depot) List(ctx context.Context, vm model.VMID) ([]Listed, error) {
	return d.list(ctx, backups, vm, nil)
}

// ListAgain returns all backups, oldest first. It reads only those that are not in known, an earlier list.
func (d *Depot) ListAgain(ctx context.Context, known []Listed) ([]Listed, error) {
	return d.list(ctx, backups, 0, known)
}

func (d *Depot) list(ctx context.Context, folder string, vm model.VMID, known []Listed) ([]Listed, error) {
	before := make(map[string]Listed, len(known))
	for _, l := range known {
		if l.Err == nil {
			before[objectOf(folder, l.VM, l.ID)] = l
		}
	}
	in := folder
	if vm != 0 {
		in = path.Join(folder, vm.String())
	}
	objects, err := d.store.List(ctx, in)
	if err != nil {
		return nil, err
	}
	out := make([]Listed, len(objects))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(headsOnce)
	for i, o := range objects {
		if l, is := before[o.Name]; is && l.stored.Equal(o.Made) {
			out[i] = l
			continue
		}
		group.Go(func() error {
			var err error
			out[i], err = d.readHead(ctx, folder, o)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	out = slices.DeleteFunc(out, func(l Listed) bool { return l.VM == 0 })
	slices.SortStableFunc(out, Listed.Age)
	return out, nil
}

// readHead reads the head of a listed object. If the object is not a backup or was deleted meanwhile, the result's VM
// is zero.
func (d *Depot) readHead(ctx context.Context, folder string, o Object) (l Listed, err error) {
	var id ID
	vm, err := model.ParseID[model.VMID](path.Base(path.Dir(o.Name)))
	if err != nil || id.UnmarshalText([]byte(path.Base(o.Name))) != nil || o.Name != objectOf(folder, vm, id) {
		return l, nil //nolint:nilerr // not a file of the depot
	}
	l.stored = o.Made
	data, err := d.store.Read(ctx, o.Name, 0, len(backupMagic)+lengthOf+headMost)
	if err == nil {
		l.Head, _, err = d.headOf(o.Name, vm, id, data)
	}
	switch model.CodeOf(err) { //nolint:exhaustive // other errors concern the whole store
	case model.NotFound:
		return Listed{}, nil
	case model.Corrupt:
		return Listed{Head: Head{VM: vm, ID: id, Taken: o.Made}, Err: err, stored: o.Made}, nil
	}
	return l, err
}
