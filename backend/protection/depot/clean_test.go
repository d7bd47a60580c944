package depot

import (
	"bytes"
	"context"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/model"
)

// full returns a disk with incompressible data.
func full(pages int) *disk {
	d, r := newDisk(pages*pageSize), rand.NewChaCha8([32]byte{1})
	_, _ = r.Read(d.now) // never fails
	for page := range pages {
		d.since[int64(page)] = true
	}
	d.cut()
	return d
}

// packsOf lists the packs of a store.
func packsOf(s *memory) (out []string) {
	for name := range s.objects {
		if strings.HasPrefix(name, packed+"/") {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// A pack that no backup uses is deleted after a day and not earlier. The newest backup stays, even if the
// rules keep none.
func TestCleaning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newMemory()
		to, _ := create(t, s)
		d := full(8)
		for range 2 {
			if _, err := d.backUp(ctx, to); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour)
			clear(d.now)
			d.now[0] = 1
			for page := range int64(8) {
				d.since[page] = true
			}
			d.cut()
		}
		all := func(times []time.Time) (drop []int) {
			for i := range times {
				drop = append(drop, i)
			}
			return drop
		}
		if err := to.Expire(ctx, testVM, all); err != nil {
			t.Fatal(err)
		}
		if left, err := to.List(ctx, testVM); err != nil || len(left) != 1 {
			t.Fatalf("%d backups are left, %v, want the newest", len(left), err)
		}
		was := len(packsOf(s))
		for day, want := range []int{was, was, was - 2} { // the pages and tables of the first backup
			if _, err := to.Clean(ctx); err != nil {
				t.Fatal(err)
			}
			if got := len(packsOf(s)); got != want {
				t.Errorf("on day %d there are %d packs, want %d", day, got, want)
			}
			time.Sleep(25 * time.Hour)
		}
		check(t, to, map[ID][]byte{newestID(t, to): d.kept[2]}, 0)
		if u, err := to.Usage(ctx); err != nil || u.Used == 0 || u.Limited {
			t.Errorf("the backups take %+v, %v", u, err)
		}
		if err := to.Delete(ctx, testVM, newestID(t, to)); err != nil { // a user may do this
			t.Fatal(err)
		}
		if left, err := to.List(ctx, testVM); err != nil || len(left) != 0 {
			t.Errorf("%d backups are left, %v", len(left), err)
		}
	})
}

func newestID(t *testing.T, d *Depot) ID {
	t.Helper()
	all, err := d.List(t.Context(), testVM)
	if err != nil || len(all) == 0 {
		t.Fatal(err)
	}
	return all[len(all)-1].ID
}

// A slowSight lets days pass while it is read, with one cleaning a day.
type slowSight struct {
	sight

	clean func()
	once  *sync.Once
}

func (s slowSight) ReadAt(ctx context.Context, p []byte, off int64) error {
	if off > int64(len(s.kept[s.snap]))*3/4 {
		s.once.Do(func() {
			for range 4 {
				time.Sleep(25 * time.Hour)
				s.clean()
			}
		})
	}
	return s.sight.ReadAt(ctx, p, off)
}

// A backup that takes days is complete, or it fails and the next one is complete.
func TestCleaningDuringBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		to, _ := create(t, newMemory())
		d := full(300) // more than one pack
		in := []Input{{Volume: Volume{Of: 1, Size: model.Bytes(len(d.now)), Snapshot: 1}, From: slowSight{sight{d, 1}, func() {
			if _, err := to.Clean(ctx); err != nil {
				t.Error(err)
			}
		}, new(sync.Once)}}}
		b := Backup{Head: Head{VM: testVM, Name: "web", Taken: time.Now()}}
		h, err := to.Write(ctx, b, in, func(model.SnapshotID) bool { return true }, func(model.Bytes) {})
		if err != nil {
			if model.CodeOf(err) != model.Unavailable {
				t.Fatal(err)
			}
			if h, err = d.backUp(ctx, to); err != nil {
				t.Fatal(err)
			}
		}
		got, err := restored(ctx, to, h.ID)
		if err != nil || !bytes.Equal(got, d.now) {
			t.Errorf("the backup is another one: %v", err)
		}
	})
}

// A pattern is a Source with data at the beginning of each table.
type pattern struct {
	size int64
	hook func(off int64) error
}

const patternPages = 32

func (s pattern) ReadAt(_ context.Context, p []byte, off int64) error {
	if err := s.hook(off); err != nil {
		return err
	}
	clear(p)
	for i := 0; i < len(p) && (off+int64(i))%tableSize < patternPages*int64(pageSize); i += pageSize {
		_, _ = rand.NewChaCha8([32]byte{byte(off >> 16), byte(off >> 24), byte(i >> 16)}).Read(p[i : i+pageSize]) // it never fails
	}
	return nil
}

func (s pattern) Data(_ context.Context, each func(off, n int64) error) error {
	for off := int64(0); off < s.size; off += tableSize {
		if err := each(off, patternPages*int64(pageSize)); err != nil {
			return err
		}
	}
	return nil
}

func (s pattern) Changes(context.Context, model.SnapshotID, func(off, n int64) error) error {
	return errBroken
}

// After an interrupted backup, the next one uses the data that has arrived, also if one in between was interrupted too.
func TestBackupGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newMemory()
		to, _ := create(t, s)
		const none = 0
		// write makes a backup of two volumes. It is interrupted at table 5 of one of them.
		write := func(broken model.VolumeID) (Head, error) {
			var in []Input
			for _, of := range []model.VolumeID{1, 2} {
				from := pattern{size: 6 * tableSize, hook: func(off int64) error {
					if of == broken && off >= 5*tableSize {
						return errBroken
					}
					time.Sleep(saveEvery)
					return nil
				}}
				in = append(in, Input{Volume: Volume{Of: of, Size: model.Bytes(from.size), Snapshot: 1}, From: from})
			}
			b := Backup{Head: Head{VM: testVM, Name: "web", Taken: time.Now()}}
			return to.Write(ctx, b, in, func(model.SnapshotID) bool { return false }, func(model.Bytes) {})
		}
		for _, broken := range []model.VolumeID{2, 1} {
			if _, err := write(broken); err == nil {
				t.Fatal("the backup was not interrupted")
			}
		}
		if all, err := to.List(ctx, testVM); err != nil || len(all) != 0 {
			t.Errorf("an interrupted backup is listed: %v, %v", all, err)
		}
		h, err := write(none)
		if err != nil || h.Sent > 2*patternPages*model.PageSize {
			t.Errorf("the third attempt sends %d bytes, %v", h.Sent, err)
		}
		b, err := to.Get(ctx, testVM, h.ID)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range b.Volumes {
			if err := to.Compare(ctx, v, pattern{hook: func(int64) error { return nil }}.ReadAt); err != nil {
				t.Error(err)
			}
		}
		if left, err := s.List(ctx, begun); err != nil || len(left) != 0 {
			t.Errorf("notes are left: %v, %v", left, err)
		}
	})
}

// A flipped bit and a missing object are found, with exactly the backups that need them. The next backup is
// complete.
func TestVerify(t *testing.T) {
	ctx, s := t.Context(), newMemory()
	to, _ := create(t, s)
	d := full(8)
	first, err := d.backUp(ctx, to)
	if err != nil {
		t.Fatal(err)
	}
	old := packsOf(s)
	d.now[3*pageSize]++
	d.since[3] = true
	d.cut()
	second, err := d.backUp(ctx, to)
	if err != nil {
		t.Fatal(err)
	}
	names := func(findings []Finding) (out []string) {
		for _, f := range findings {
			for _, h := range f.Backups {
				out = append(out, path.Base(f.Object)[:4]+" "+h.Snapshot)
			}
		}
		slices.Sort(out)
		return out
	}
	verify := func(want ...string) {
		t.Helper()
		findings, err := to.Verify(ctx, func(model.Bytes, model.Bytes) {})
		slices.Sort(want)
		if got := names(findings); err != nil || !slices.Equal(got, want) {
			t.Errorf("verify finds %v, %v, want %v", got, err, want)
		}
	}
	verify()
	at := pageOf(t, to, first.ID, 3) // the second backup has sent this page again
	flip := func(p place) { s.data[packName(p.pack)][p.off+p.size/2] ^= 4 }
	flip(at)
	verify(at.pack.String()[:4] + " s1")
	flip(at)
	shared := pageOf(t, to, second.ID, 5)
	flip(shared)
	verify(shared.pack.String()[:4]+" s1", shared.pack.String()[:4]+" s2")
	d.cut()
	third, err := d.backUp(ctx, to)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := restored(ctx, to, third.ID); err != nil || !bytes.Equal(got, d.now) {
		t.Errorf("the backup after the damage is not whole: %v", err)
	}
	flip(shared)
	for _, name := range old {
		delete(s.data, name)
		delete(s.objects, name)
	}
	var want []string
	for _, name := range old { // without its table, the pages of the first backup are unknown
		if name == packName(shared.pack) {
			want = append(want, path.Base(name)[:4]+" s2")
		} else {
			want = append(want, path.Base(name)[:4]+" s1")
		}
	}
	verify(want...)
	name := objectOf(backups, testVM, third.ID)
	s.data[name][len(s.data[name])-1] ^= 1
	verify(append(want, third.ID.String()[:4]+" s3")...)
}

// pageOf returns the place of a page of a backup.
func pageOf(t *testing.T, d *Depot, id ID, page int) place {
	t.Helper()
	b, err := d.Get(t.Context(), testVM, id)
	if err != nil {
		t.Fatal(err)
	}
	table, err := d.table(t.Context(), b.Volumes[0].Tables[0])
	if err != nil {
		t.Fatal(err)
	}
	return table[page].place
}

// Rules delete only scheduled backups. One that a user made before an upgrade stays.
func TestExpireKeepsBackupsByHand(t *testing.T) {
	to, _ := create(t, newMemory())
	began := time.Now()
	var made []ID
	for i, due := range []time.Time{began, {}, began.Add(time.Hour), {}, began.Add(2 * time.Hour)} {
		b := Backup{Head: Head{ID: newID(), VM: testVM, Name: "web", Taken: began.Add(time.Duration(i) * 30 * time.Minute), Due: due}}
		if err := to.write(t.Context(), backups, b); err != nil {
			t.Fatal(err)
		}
		made = append(made, b.ID)
	}
	if err := to.Expire(t.Context(), testVM, func([]time.Time) []int { return []int{0, 1} }); err != nil {
		t.Fatal(err)
	}
	left, err := to.List(t.Context(), testVM)
	if err != nil {
		t.Fatal(err)
	}
	var got []ID
	for _, l := range left {
		got = append(got, l.ID)
	}
	if want := []ID{made[1], made[3], made[4]}; !slices.Equal(got, want) {
		t.Errorf("%v are left, want %v", got, want)
	}
}

// A leader's clock was ahead during one backup. The backups after it are newer all the same.
func TestBackupsAfterAWrongClock(t *testing.T) {
	to, _ := create(t, newMemory())
	for i, ahead := range []time.Duration{0, 60 * 24 * time.Hour, 0, 0} {
		b := Backup{Head: Head{ID: newID(), VM: testVM, Name: "web", Snapshot: strconv.Itoa(i), Taken: time.Now().Add(ahead)}}
		if err := to.write(t.Context(), backups, b); err != nil {
			t.Fatal(err)
		}
	}
	list, err := to.List(t.Context(), testVM)
	if err != nil {
		t.Fatal(err)
	}
	for i, l := range list {
		if l.Snapshot != strconv.Itoa(i) {
			t.Errorf("backup %s is number %d in the list", l.Snapshot, i)
		}
	}
}

// A rule of the server has deleted data that backups need. The next cleaning notices it, and the next backup is complete.
func TestDataIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newMemory()
		to, _ := create(t, s)
		d := full(8)
		if _, err := d.backUp(ctx, to); err != nil {
			t.Fatal(err)
		}
		time.Sleep(25 * time.Hour)
		if c, err := to.Clean(ctx); err != nil || c.Missing > 0 {
			t.Errorf("nothing is gone: %+v, %v", c, err)
		}
		for _, pack := range packsOf(s) {
			if err := s.Delete(ctx, pack); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(25 * time.Hour)
		if c, err := to.Clean(ctx); err != nil || c.Missing == 0 {
			t.Errorf("all data is gone: %+v, %v", c, err)
		}
		h, err := d.backUp(ctx, to)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := restored(ctx, to, h.ID); err != nil || !bytes.Equal(got, d.now) {
			t.Errorf("the next backup is not complete: %v", err)
		}
	})
}
