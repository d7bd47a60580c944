package command

import "drystone.example/drystone/backend/model"

// VolumeMove starts to replace members of columns by other disks, or cancels that. It is compare-and-swap on
// the revision. The member is marked as leaving, and the new disk joins the column. The holder then fills
// the new disk, makes it active and removes the old one (VolumeMembers). If a column does not have all its
// copies, the command is refused with model.Conflict, because lost copies are restored first. A move whose
// new disk is already active cannot be cancelled. Returns the model.Volume, also with the Conflict.
type VolumeMove struct {
	Returns[model.Volume]
	Volume   model.VolumeID `json:"volume"`
	Revision model.Revision `json:"revision"`
	Moves    []model.Move   `json:"moves"`
}

// TouchVolume returns a command that changes nothing but the revision of a volume's record: it cancels a move that does
// not exist. Earlier proposals that name the present revision are void afterwards.
func TouchVolume(v model.Volume) VolumeMove {
	none := model.Move{From: v.Columns[0].Members[0].Disk}
	for c, column := range v.Columns {
		for _, m := range column.Members {
			if !m.Leaving {
				none = model.Move{Column: c, From: m.Disk}
			}
		}
	}
	return VolumeMove{Volume: v.ID, Revision: v.Revision, Moves: []model.Move{none}}
}

// DiskDrain starts to empty a disk so that it leaves the pool. With Cancel the disk stays. Errors is the number of
// damaged blocks because of which the leader retires the disk; zero if an operator drains it. With Cancel, the damaged
// blocks found so far are forgiven: they are no reason to retire the disk again.
type DiskDrain struct {
	Returns[model.Disk]
	Disk   model.DiskID `json:"disk"`
	Cancel bool         `json:"cancel,omitempty"`
	Errors uint64       `json:"errors,omitempty"`
}

// DiskRemove removes a disk from the pool permanently. It is refused while a column has a member on the disk, and
// unless an operator drains the disk. So a disk that the leader has retired stays until an operator drains it too.
// Returns the model.Disk as it was.
type DiskRemove struct {
	Returns[model.Disk]
	Disk model.DiskID `json:"disk"`
}

// ClusterSet changes those settings that are not nil.
type ClusterSet struct {
	Returns[model.Cluster]
	Balance      *bool  `json:"balance,omitempty"`
	RebuildAfter *int64 `json:"rebuild_after,omitempty"` // seconds
}

// Kind implements Command, here and below.
func (VolumeMove) Kind() Kind { return KindVolumeMove }
func (DiskDrain) Kind() Kind  { return KindDiskDrain }
func (DiskRemove) Kind() Kind { return KindDiskRemove }
func (ClusterSet) Kind() Kind { return KindClusterSet }

// Object implements Command, here and below.
func (c VolumeMove) Object() string { return "volume " + c.Volume.String() }
func (c DiskDrain) Object() string  { return "disk " + c.Disk.String() }
func (c DiskRemove) Object() string { return "disk " + c.Disk.String() }
func (c ClusterSet) Object() string { return "cluster" }
