package volume

import (
	"context"
	"testing"
	"time"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// A holder dies when a write to one block of a page is on one of two members, and blocks of the
// page are damaged. The volume is taken over all the same. Each block that a member has whole is
// read, and only the others are lost.
func TestTakeoverOfADamagedPage(t *testing.T) {
	const written, other = 1, 9 // blocks
	for _, c := range []struct {
		name          string
		ahead, behind uint16 // damaged blocks of the member with the write, and of the other member
		lost          []int
	}{
		{name: "the member that is ahead", ahead: 1 << other},
		{name: "the member that is behind", behind: 1 << other},
		{name: "both, in one place", ahead: 1 << other, behind: 1 << other, lost: []int{other}},
		{name: "both, in two places", ahead: 1 << other, behind: 1 << (other + 1)},
		{name: "the write itself", ahead: 1 << written},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Helper()
				r := newRig(t, 2, 2, 16<<20, []int{0, 1})
				g := r.gates()
				v := r.open(t)
				data := pattern(65536, 0, 1)
				write(t, v, 0, data)
				g[2].close()
				half := beginWrite(t, v, written*4096, pattern(4096, written*4096, 2))
				time.Sleep(time.Second)
				v.shut(errClosed)
				if err := <-half; err == nil {
					t.Error("a write was answered although only one member has it")
				}
				g[2].lose()
				r.disks[1].rot(0, 0, c.ahead)
				r.disks[2].rot(0, 0, c.behind)
				for range 2 { // the second takeover finds the page as the first one left it
					v = r.open(t)
					for i := range 16 {
						p := iobuf.Aligned(4096)
						err := v.ReadAt(t.Context(), p, int64(i)*4096)
						gone := len(c.lost) > 0 && c.lost[0] == i
						switch old := string(p) == string(data[i*4096:(i+1)*4096]); {
						case gone && model.CodeOf(err) != model.Corrupt:
							t.Errorf("block %d is lost, but reading it gives %v, want corrupt", i, err)
						case gone:
						case err != nil:
							t.Errorf("block %d: %v", i, err)
						case !old && (i != written || string(p) != string(pattern(4096, written*4096, 2))):
							t.Errorf("block %d has wrong data", i)
						}
					}
					r.wantSame(t)
					r.close(t, v)
				}
			})
		})
	}
}

// A volume is reverted to a snapshot with a lost block, and used again. That block cannot be read, and all
// others are intact.
func TestRevertPastLostBlocks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		v := r.open(t)
		defer func() { r.close(t, v) }()
		data := pattern(4*65536, 0, 1)
		write(t, v, 0, data)
		for _, id := range r.order {
			r.disks[id].rot(0, 2, 1<<3)
		}
		s := r.snapshot(1, v)
		write(t, v, 0, pattern(4*65536, 0, 2))
		r.revert(s, v)
		eventually(t, "the revert", time.Minute, func() bool { return !r.record.get().Revert.Due() })
		const at = 2*65536 + 3*4096
		wantRead(t, v, 0, data[:at])
		wantRead(t, v, at+4096, data[at+4096:])
		if err := v.ReadAt(t.Context(), iobuf.Aligned(4096), at); model.CodeOf(err) != model.Corrupt {
			t.Errorf("reading the lost block: %v, want corrupt", err)
		}
		r.wantSame(t)
	})
}

// A takeover dies when one member has the mended version of a damaged page. The next takeover
// knows that this version is the newest.
func TestDamagedPageIsSettledHalfWay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 3, 3, 16<<20, []int{0, 1, 2})
		g := r.gates()
		v := r.open(t)
		data := pattern(65536, 0, 1)
		write(t, v, 0, data)
		eventually(t, "the disks know that it is acknowledged", time.Minute, func() bool { return r.disks[3].uncertain() == 0 })
		g[2].close()
		g[3].close()
		half := beginWrite(t, v, 4096, pattern(4096, 4096, 2))
		time.Sleep(time.Second)
		v.shut(errClosed)
		if err := <-half; err == nil {
			t.Error("a write was answered although only one member has it")
		}
		g[2].lose()
		g[3].lose()
		r.disks[1].rot(0, 0, 1<<1)
		g[1].close()
		g[3].close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := Open(ctx, r.record.acquire(), r.cfg); err == nil {
			t.Fatal("a takeover succeeded although a member got no ops")
		}
		g[1].lose()
		g[3].lose()
		v = r.open(t)
		wantRead(t, v, 0, data)
		r.wantSame(t)
		r.close(t, v)
	})
}

// A tells is a disk that adds given stamps to its promise.
type tells struct {
	Disk

	applied *model.Stamp
	settled []disk.ColumnStamp
}

func (d tells) Prepare(ctx context.Context, p disk.Prepare) (disk.Promise, error) {
	out, err := d.Disk.Prepare(ctx, p)
	out.Applied, out.Settled = d.applied, d.settled
	return out, err
}

// An acknowledged write is damaged on one member, and lost with the end of the journal on the
// other one. The block is lost then: the older block of the second member must not be read.
func TestLostEndShowsNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Helper()
		r := newRig(t, 2, 2, 16<<20, []int{0, 1})
		v := r.open(t)
		write(t, v, 0, pattern(65536, 0, 1))
		k := memKey{0, 0, 1}
		var before *memVersion
		r.disks[2].tamper(func(all map[memKey]*memVersion) { before = altered(all[k], func(*memVersion) {}) })
		write(t, v, 4096, pattern(4096, 4096, 2))
		r.close(t, v)
		r.disks[2].tamper(func(all map[memKey]*memVersion) { all[k] = before })
		r.disks[1].rot(0, 0, 1<<1)
		newest := r.disks[1].versions(rigVolume, 0)[0].Stamp
		r.pool.wrap[1] = tells{Disk: r.disks[1], applied: &newest, settled: []disk.ColumnStamp{{Column: 0, Stamp: newest}}}
		r.pool.wrap[2] = tells{Disk: r.disks[2], applied: &before.Stamp}
		var cutoff model.Stamp
		r.record.after = func(rec model.Volume) {
			if m, _ := rec.Columns[0].Member(2); m.State == model.Stale {
				cutoff = m.Cutoff
			}
		}
		v = r.open(t)
		if cutoff != before.Stamp {
			t.Errorf("the record says that disk 2 has everything up to %v, but it has only %v", cutoff, before.Stamp)
		}
		if err := v.ReadAt(t.Context(), iobuf.Aligned(4096), 4096); model.CodeOf(err) != model.Corrupt {
			t.Errorf("reading a block that no member has: %v, want corrupt", err)
		}
		wantRead(t, v, 0, pattern(4096, 0, 1))
		r.wantSame(t)
		r.close(t, v)
	})
}
