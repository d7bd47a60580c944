package volume

import (
	"testing"
	"time"

	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/model"
)

// newRealDisk makes a disk on a simulated drive.
func newRealDisk(t *testing.T, id model.DiskID) *diskStore {
	t.Helper()
	return diskOfSize(t, id, driveSize)
}

func diskOfSize(t *testing.T, id model.DiskID, size model.Bytes) *diskStore {
	t.Helper()
	s := &diskStore{drive: disktest.New(uint64(id), size), tear: func() int { return 0 }}
	s.drive.SetDelay(100 * time.Microsecond)
	if _, err := s.drive.Format(t.Context(), simCluster); err != nil {
		t.Fatal(err)
	}
	restart(t, s)
	t.Cleanup(func() {
		if err := s.close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return s
}

// newRealRig is newRig with real disks.
func newRealRig(t *testing.T, disks, copies int, size model.Bytes, columns ...[]int) (*rig, []*diskStore) {
	t.Helper()
	r, stores := newRig(t, disks, copies, size, columns...), make([]*diskStore, disks)
	for i := range stores {
		id := model.DiskID(i + 1)
		stores[i] = newRealDisk(t, id)
		r.pool.wrap[id] = stores[i]
	}
	return r, stores
}

// restart opens disks again.
func restart(t *testing.T, disks ...*diskStore) {
	t.Helper()
	for _, s := range disks {
		if err := s.restart(); err != nil {
			t.Fatal(err)
		}
	}
}

// returns opens a disk that was away, and waits until both copies of column 0 are active.
func (r *rig) returns(t *testing.T, id model.DiskID, s *diskStore) {
	t.Helper()
	restart(t, s)
	r.pool.setReach(id, Up)
	eventually(t, "the disk is active again", time.Minute, func() bool { return r.record.get().Columns[0].Count(model.Active) == 2 })
}

// powerCut ends disks and the holder at once.
func powerCut(v *Volume, disks ...*diskStore) {
	for _, s := range disks {
		if s.now() != nil {
			s.crash()
		}
	}
	v.shut(errClosed)
}

// loseEnd damages the end of a disk's journal, which the disk had confirmed.
func loseEnd(t *testing.T, s *diskStore) {
	t.Helper()
	if !s.drive.RotEnd() {
		t.Fatal("the journal has no end to damage")
	}
}
