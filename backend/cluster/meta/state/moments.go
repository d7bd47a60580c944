package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"drystone.example/drystone/backend/model"
)

// Moments returns the moments at which snapshots of a whole machine were made, oldest first. A snapshot of
// only one of several volumes is no moment.
func (v *View) Moments(vm model.VM) (list []model.Moment) {
	volumes := vm.Volumes()
	of := map[model.SnapshotID]int{} // by the identifier that the snapshots of a moment share
	for _, id := range volumes {
		for _, s := range v.SnapshotsOf(id) {
			key := cmp.Or(s.Group, s.ID)
			i, there := of[key]
			if !there {
				i = len(list)
				of[key] = i
				list = append(list, model.Moment{Name: s.Name, Created: s.Created, Quiesced: s.Quiesced})
			}
			list[i].Snapshots = append(list[i].Snapshots, s)
		}
	}
	for i := range list {
		list[i].Missing = v.missing(list[i], volumes)
	}
	list = slices.DeleteFunc(list, func(m model.Moment) bool { return m.Snapshots[0].Group == 0 && len(m.Missing) > 0 })
	slices.SortStableFunc(list, byAge)
	return list
}

// byAge compares two moments by the epochs of a volume that both have. Their times come from the clocks of several
// leaders. They decide only if no volume is in both, because its snapshots were deleted one by one.
func byAge(a, b model.Moment) int {
	for _, s := range a.Snapshots {
		for _, o := range b.Snapshots {
			if s.Volume == o.Volume {
				return cmp.Compare(s.Epoch, o.Epoch)
			}
		}
	}
	return a.Created.Compare(b.Created)
}

// NewestMoment returns the newest moment with snapshots of all volumes of a machine, or false. All nodes must find
// the same one, because commands rely on it.
func (v *View) NewestMoment(vm model.VM) (newest model.Moment, found bool) {
	for _, m := range v.Moments(vm) {
		whole := len(m.Missing) == 0 && len(m.Snapshots) == len(vm.Volumes())
		if whole && (!found || m.Snapshots[0].Epoch > newest.Snapshots[0].Epoch) {
			newest, found = m, true
		}
	}
	return newest, found
}

// Points returns the moments with snapshots of all volumes that a machine has now, newest first. The machine
// can continue from each of them.
func (v *View) Points(vm model.VM) []model.Moment {
	list := slices.DeleteFunc(v.Moments(vm), func(m model.Moment) bool { return len(m.Snapshots) != len(vm.Volumes()) })
	slices.SortStableFunc(list, func(a, b model.Moment) int { return cmp.Compare(b.Snapshots[0].Epoch, a.Snapshots[0].Epoch) })
	return list
}

// Point finds one of a machine's Points by the identifier that its snapshots share.
func (v *View) Point(vm model.VM, id model.SnapshotID) (model.Moment, error) {
	for _, m := range v.Points(vm) {
		if m.ID() == id {
			return m, nil
		}
	}
	return model.Moment{}, model.Errorf(model.NotFound, "this cluster has no snapshot %s of the whole machine %s", id, vm.Name)
}

// LastScheduled returns when the newest scheduled snapshot of a machine was made, or zero.
func (v *View) LastScheduled(vm model.VM) time.Time {
	volumes := vm.Volumes()
	if len(volumes) == 0 {
		return time.Time{}
	}
	var newest model.Snapshot
	for _, s := range v.snapshots.group(uint64(volumes[0])) { // a scheduled snapshot includes all volumes
		if !s.Due.IsZero() && s.Epoch > newest.Epoch {
			newest = s
		}
	}
	return newest.Created
}

// missing returns the volumes that existed at a moment and have no snapshot in it.
func (v *View) missing(m model.Moment, volumes []model.VolumeID) (list []model.VolumeID) {
	for _, id := range volumes {
		if rec, err := v.Volume(id); err == nil && m.Of(id) == 0 && !rec.Created.After(m.Created) {
			list = append(list, id)
		}
	}
	return list
}

// Moment finds a moment of a machine by name.
func (v *View) Moment(vm model.VM, name string) (model.Moment, error) {
	all := slices.DeleteFunc(v.Moments(vm), func(m model.Moment) bool { return !strings.EqualFold(m.Name, name) })
	if len(all) == 1 {
		return all[0], nil
	}
	for _, id := range vm.Volumes() {
		for _, s := range v.SnapshotsOf(id) {
			if strings.EqualFold(s.Name, name) {
				rec, _ := v.volumes.get(id)
				return model.Moment{}, model.Errorf(model.Conflict,
					"the snapshots %q of the disks of the machine %q were not made at the same moment; use them one by one, as %s@%s",
					s.Name, vm.Name, rec.Name, s.Name)
			}
		}
	}
	return model.Moment{}, model.Errorf(model.NotFound, "the machine %q has no snapshot %q", vm.Name, name)
}

// WholeMoment finds a moment of a machine by name. It must have snapshots of all volumes that existed then.
func (v *View) WholeMoment(vm model.VM, name string) (model.Moment, error) {
	m, err := v.Moment(vm, name)
	if err != nil || len(m.Missing) == 0 {
		return m, err
	}
	rec, _ := v.volumes.get(m.Missing[0])
	return m, model.Errorf(model.Conflict,
		"the snapshot %q of the machine %q does not include the volume %s, which the machine had at that time; use the snapshots of its other volumes one by one, as VOLUME@%s",
		m.Name, vm.Name, rec.Name, m.Name)
}
