package depot

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"

	"drystone.example/drystone/backend/model"
)

// formatName is the object that marks a folder or a bucket as a depot. It is the only unencrypted object.
const formatName = "drystone-backup.json"

const (
	formatKind    = "drystone-backup"
	formatVersion = 1
	formatMost    = 4 << 10
)

type format struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
	ID      ID     `json:"id"`
	Check   []byte `json:"check"` // the encrypted identifier; shows whether a key is the right one
}

// A Depot is an open backup target. It is safe for concurrent use.
type Depot struct {
	store Store
	vault vault
	id    ID
	lost  atomic.Int32 // see Lost
}

// Create makes a new depot in a store. If the store has one already, Create fails with model.Conflict.
func Create(ctx context.Context, store Store, key model.Secret) (*Depot, error) {
	d, err := newDepot(store, key, newID())
	if err != nil {
		return nil, err
	}
	if err := d.writeFormat(ctx); err != nil {
		return nil, err
	}
	return d, nil
}

func newDepot(store Store, key model.Secret, id ID) (*Depot, error) {
	v, err := newVault(key, id)
	return &Depot{store: store, vault: v, id: id}, err
}

// Recover opens a depot that has lost its format object, and writes that object again. It is the oldest one, so a rule that
// deletes old objects takes it first. The store must have a backup of this depot. Otherwise it may be another place, such
// as the mount point of a share that is not mounted, and Recover fails with model.NotFound.
func Recover(ctx context.Context, store Store, key model.Secret, id ID) (*Depot, error) {
	d, err := newDepot(store, key, id)
	if err != nil {
		return nil, err
	}
	objects, err := store.List(ctx, backups)
	if err != nil {
		return nil, err
	}
	for _, o := range objects[:min(len(objects), headsOnce)] {
		l, err := d.readHead(ctx, backups, o)
		if err != nil {
			return nil, err
		}
		if l.VM == 0 || l.Err != nil {
			continue
		}
		if err := d.writeFormat(ctx); err != nil && model.CodeOf(err) != model.Conflict { // another node may have been first
			return nil, model.Errorf(model.CodeOf(err), "the backup target has lost its object %s, which cannot be written again: %w", formatName, err)
		}
		return Open(ctx, store, key)
	}
	return nil, errNoDepot
}

// writeFormat marks the store as this depot. If the store has a depot already, it fails with model.Conflict.
func (d *Depot) writeFormat(ctx context.Context) error {
	l, err := d.vault.object(formatName)
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(format{formatKind, formatVersion, d.id, l.seal(nil, d.id[:])}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the format: %w", err)
	}
	// Some S3 servers overwrite an object that exists. So the store is read before the write, and afterwards.
	if _, err := readFormat(ctx, d.store); model.CodeOf(err) != model.NotFound {
		if err == nil || model.CodeOf(err) == model.Corrupt || model.CodeOf(err) == model.Invalid {
			err = model.Errorf(model.Conflict, "this folder or bucket is a backup target already; attach it with its recovery key")
		}
		return err
	}
	if err := d.store.Create(ctx, formatName, append(text, '\n')); err != nil && model.CodeOf(err) != model.Conflict {
		return err
	}
	switch f, err := readFormat(ctx, d.store); { // if the answer was lost, the repeated request had a conflict with itself
	case err != nil:
		return err
	case f.ID != d.id:
		return model.Errorf(model.Conflict, "another cluster has just made this folder or bucket its backup target; attach it with its recovery key")
	}
	return nil
}

// Open opens an existing depot. With a wrong key it fails with model.Denied.
func Open(ctx context.Context, store Store, key model.Secret) (*Depot, error) {
	f, err := readFormat(ctx, store)
	if err != nil {
		return nil, err
	}
	d, err := newDepot(store, key, f.ID)
	if err != nil {
		return nil, err
	}
	l, err := d.vault.object(formatName)
	if err != nil {
		return nil, err
	}
	if id, err := l.open(f.Check, 0); err != nil || string(id) != string(d.id[:]) {
		return nil, model.Errorf(model.Denied, "this is not the recovery key of these backups")
	}
	return d, nil
}

var errNoDepot = model.Errorf(model.NotFound,
	"this folder or bucket is not a backup target; if it is a network share, check whether it is mounted")

func readFormat(ctx context.Context, store Store) (f format, err error) {
	text, err := store.Read(ctx, formatName, 0, formatMost)
	if model.CodeOf(err) == model.NotFound {
		return f, errNoDepot
	}
	if err != nil {
		return f, err
	}
	if err := json.Unmarshal(text, &f); err != nil || f.Format != formatKind {
		return f, model.Errorf(model.Corrupt, "the object %s of the backup target cannot be read", formatName)
	}
	if f.Version != formatVersion {
		return f, model.Errorf(model.Invalid,
			"the backups have format %d, but this program supports only format %d; upgrade it", f.Version, formatVersion)
	}
	return f, nil
}

// Abandon undoes Create: the store no longer has a depot.
func (d *Depot) Abandon(ctx context.Context) error { return d.store.Delete(ctx, formatName) }

// ID returns the depot's identifier, which is the same in every cluster.
func (d *Depot) ID() ID { return d.id }

// Close closes the store.
func (d *Depot) Close() error { return d.store.Close() }

// create writes an object with a random name. If the name exists, an earlier attempt succeeded and its
// answer was lost.
func (d *Depot) create(ctx context.Context, name string, data []byte) error {
	err := d.store.Create(ctx, name, data)
	if model.CodeOf(err) == model.Conflict {
		return nil
	}
	return err
}
