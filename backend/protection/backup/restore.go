package backup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/depot"
)

// writesOnce is how many pages are written at the same time.
const writesOnce = 16

// Fill writes a volume of a backup to a new volume of this cluster. Then it reads the whole volume back and
// compares it with the backup. It calls done with the number of bytes written.
func (m *Maker) Fill(ctx context.Context, d *depot.Depot, v depot.Volume, into model.VolumeID, done func(model.Bytes)) error {
	hold, err := m.Agent.Volumes.Acquire(ctx, into, model.ForExport)
	if err != nil {
		return err
	}
	defer m.Agent.Volumes.ReleaseWait(hold) //nolint:contextcheck // the volume must be released even after ctx ended: it cannot be deleted while it is held
	to := hold.Volume()
	writes, inner := errgroup.WithContext(ctx)
	writes.SetLimit(writesOnce)
	err = d.Read(inner, v, func(_ context.Context, off int64, page []byte) error {
		writes.Go(func() error {
			b := iobuf.Get(len(page))
			defer b.Release()
			copy(b.Bytes, page)
			return to.WriteAt(inner, b, off)
		})
		done(model.Bytes(off))
		return nil
	})
	if failed := writes.Wait(); failed != nil {
		err = failed // the failed write has also stopped the reading
	}
	if err != nil {
		return fmt.Errorf("write volume: %w", err)
	}
	return d.Compare(ctx, v, to.ReadAt)
}

// KeepFile fetches a boot file of a backup, if this cluster does not have it.
func (m *Maker) KeepFile(ctx context.Context, d *depot.Depot, v depot.Volume) (err error) {
	if m.Agent.Images.NeedFile(v.File) {
		return nil
	}
	if err := os.MkdirAll(m.Scratch, 0o700); err != nil {
		return fmt.Errorf("make scratch folder: %w", err)
	}
	f, err := os.CreateTemp(m.Scratch, "image-*") // a name that the agent deletes when it cleans the folder
	if err != nil {
		return fmt.Errorf("make scratch file: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	err = errors.Join(f.Truncate(int64(v.Size)), d.Read(ctx, v, func(_ context.Context, off int64, page []byte) error {
		_, err := f.WriteAt(page, off)
		return err //nolint:wrapcheck // the error is wrapped below
	}))
	if err != nil {
		return fmt.Errorf("fetch boot file: %w", err)
	}
	_, err = m.Agent.Images.PutFile(ctx, v.File, f)
	return err
}
