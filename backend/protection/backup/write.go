package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"drystone.example/drystone/backend/agent/volumes"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/depot"
	"drystone.example/drystone/backend/protection/outbox"
)

// Write makes a backup of a machine from one of its snapshots. d is the depot at a target, and name is the name of the
// backup that users see. Write waits while this node already writes writesMost backups.
func (m *Maker) Write(ctx context.Context, at model.BackupTargetID, d *depot.Depot, view *state.View, vm model.VM,
	then model.Moment, name string, progress func(done, total model.Bytes),
) (h depot.Head, err error) {
	select {
	case m.turns <- struct{}{}:
		defer func() { <-m.turns }()
	case <-ctx.Done():
		return h, context.Cause(ctx)
	}
	b := depot.Backup{Machine: vm}
	cluster, _ := view.Cluster()
	b.Head = depot.Head{
		VM: vm.ID, Name: vm.Name, Cluster: cluster.Name, Snapshot: name, Moment: then.ID(), Taken: then.Created,
		Due: then.Snapshots[0].Due, Quiesced: then.Quiesced,
	}
	if b.Networks, err = outbox.Networks(view, vm); err != nil {
		return h, err
	}
	if seed, err := view.Seed(vm.ID); err == nil {
		b.Seed = &depot.Seed{User: []byte(seed.User.Reveal()), Meta: []byte(seed.Meta.Reveal()), Network: []byte(seed.Network.Reveal())}
	}
	var inputs []depot.Input
	var total model.Bytes
	defer func() {
		for _, in := range inputs {
			err = errors.Join(err, in.From.(io.Closer).Close()) //nolint:errcheck,forcetypeassert // each is a snapshot or a bootFile
		}
	}()
	for _, id := range vm.Volumes() {
		rec, err := view.Volume(id)
		if err != nil {
			return h, err
		}
		snap, err := view.Snapshot(then.Of(id))
		if err != nil {
			return h, err
		}
		if total += snap.Size; vm.HasDisk(id) {
			b.Size += snap.Size
		}
		inputs = append(inputs, depot.Input{
			Volume: depot.Volume{Of: id, Kind: rec.Kind, Copies: rec.Copies, Size: snap.Size, Snapshot: snap.ID},
			From:   &snapshot{Source: m.Agent.Volumes.OpenSource(id), snap: snap.ID, size: int64(snap.Size)}, //nolint:contextcheck // the deferred function above closes it
		})
	}
	for _, ref := range vm.BootFiles() {
		f, err := m.bootFile(ctx, ref)
		if err != nil {
			return h, err
		}
		inputs = append(inputs, depot.Input{Volume: depot.Volume{File: ref.SHA256, Size: model.Bytes(f.size)}, From: f})
	}
	have := func(id model.SnapshotID) bool { _, err := view.Snapshot(id); return err == nil }
	h, err = d.Write(ctx, b, inputs, have, func(done model.Bytes) { progress(done, total) })
	m.reportLost(ctx, at, d.Lost())
	return h, err
}

// reportLost raises the alarm for a target that has lost packs of earlier backups. Damage that is known stays, because it
// may name the backups.
func (m *Maker) reportLost(ctx context.Context, at model.BackupTargetID, packs int) {
	if t, err := m.Meta.Local().BackupTarget(at); packs == 0 || err != nil || t.Damage != "" {
		return
	}
	_, err := m.Meta.Apply(ctx, model.System, command.BackupVerified{
		Target: at, Partly: true,
		Damage: fmt.Sprintf("%d objects with data of backups are missing; a rule of the server may have deleted them", packs),
	})
	if err != nil {
		m.Log.Warn("missing data of backups was not reported", "target", at, "err", err)
	}
}

// A snapshot is a depot.Source for a snapshot of a volume.
type snapshot struct {
	*volumes.Source

	snap model.SnapshotID
	size int64
}

func (s *snapshot) ReadAt(ctx context.Context, p []byte, off int64) error {
	return s.Source.ReadAt(ctx, s.snap, p, off)
}

func (s *snapshot) Data(ctx context.Context, each func(off, n int64) error) error {
	return s.Parts(ctx, s.snap, 0, 0, s.size, each)
}

func (s *snapshot) Changes(ctx context.Context, since model.SnapshotID, each func(off, n int64) error) error {
	return s.Parts(ctx, s.snap, since, 0, s.size, each)
}

func (s *snapshot) Close() error {
	s.Source.Close()
	return nil
}

// A bootFile is a depot.Source for a boot file, which never changes.
type bootFile struct {
	*os.File

	size int64
}

func (m *Maker) bootFile(ctx context.Context, ref model.FileRef) (*bootFile, error) {
	path, err := m.Agent.Images.BootFile(ctx, ref)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path) //nolint:gosec // a file of the node's own folder
	if err != nil {
		return nil, fmt.Errorf("open boot file: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read size of boot file: %w", err), f.Close())
	}
	return &bootFile{f, info.Size()}, nil
}

func (f *bootFile) ReadAt(_ context.Context, p []byte, off int64) error {
	if _, err := f.File.ReadAt(p, off); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read boot file: %w", err)
	}
	return nil
}

func (f *bootFile) Data(_ context.Context, each func(off, n int64) error) error {
	return each(0, f.size)
}

func (f *bootFile) Changes(context.Context, model.SnapshotID, func(off, n int64) error) error {
	return nil
}
