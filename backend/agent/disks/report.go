package disks

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// damageReported limits how many damaged versions of each disk a node reports to the others.
const damageReported = 512

// describe adds the disks to the node's report.
func (a *Agent) describe(ctx context.Context, out *local.Report) {
	out.Volumes = a.volumeBytes(ctx)
	now := time.Now()
	for id, d := range a.open.all() {
		u := d.Usage()
		u.Hardware, u.Silent = a.health.of(id), a.silences.of(id, now)
		out.Disks = append(out.Disks, u)
		list, _ := d.Damage(damageReported)
		for i := range list {
			list[i].Disk = id
		}
		out.Damage = append(out.Damage, list...)
	}
	slices.SortFunc(out.Disks, func(a, b model.DiskUsage) int { return cmp.Compare(a.Disk, b.Disk) })
}

// volumeBytes returns this node's share of the space of each volume, with one copy counted. A column is counted by the
// node of its first active member that is up. So the reports of all nodes that are up add up to the space of the
// volume.
func (a *Agent) volumeBytes(ctx context.Context) map[model.VolumeID]model.Bytes {
	view := a.Meta.Local()
	up := func(id model.DiskID) bool {
		rec, err := view.Disk(id)
		return err == nil && (rec.Node == a.Self || a.Up(rec.Node))
	}
	out := map[model.VolumeID]model.Bytes{}
	for _, d := range a.open.all() {
		held, err := d.Held(ctx)
		if err != nil {
			continue // the disk has failed; others are active instead
		}
		slices.SortFunc(held, func(a, b disk.Held) int { return cmp.Compare(a.Volume, b.Volume) })
		var rec model.Volume
		for _, h := range held {
			if rec.ID != h.Volume {
				if rec, err = view.SharedVolume(h.Volume); err != nil {
					continue // the volume was deleted
				}
			}
			if int(h.Column) < len(rec.Columns) && isCountedOn(rec.Columns[h.Column], d.ID(), up) {
				out[h.Volume] += h.Bytes
			}
		}
	}
	return out
}

// isCountedOn reports whether a disk is the one that its column is counted on.
func isCountedOn(c model.Column, id model.DiskID, up func(model.DiskID) bool) bool {
	i := slices.IndexFunc(c.Members, func(m model.Member) bool {
		return m.State == model.Active && up(m.Disk)
	})
	return i >= 0 && c.Members[i].Disk == id
}
