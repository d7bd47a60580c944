package depot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/model"
)

// The compressor makes its channels at its first use. This must happen outside a bubble.
func TestMain(m *testing.M) {
	compressor.EncodeAll(nil, nil)
	m.Run()
}

// A disk is a volume with its snapshots.
type disk struct {
	now     []byte
	kept    map[model.SnapshotID][]byte
	written map[model.SnapshotID]map[int64]bool // pages written since the previous snapshot
	since   map[int64]bool
	last    model.SnapshotID
}

func newDisk(size int) *disk {
	return &disk{now: make([]byte, size), kept: map[model.SnapshotID][]byte{}, written: map[model.SnapshotID]map[int64]bool{}, since: map[int64]bool{}}
}

func (d *disk) write(r *rand.Rand) {
	at := r.IntN(len(d.now) / 512)
	part := d.now[at*512 : min((at+1+r.IntN(400))*512, len(d.now))]
	switch r.IntN(4) {
	case 0:
		clear(part)
	case 1: // the same data again
	default:
		for i := range part {
			part[i] = byte(r.Uint32() >> 9 & 0x3f)
		}
	}
	for page := at * 512 / pageSize; page*pageSize < at*512+len(part); page++ {
		d.since[int64(page)] = true
	}
}

func (d *disk) grow(by int) {
	d.since[int64(len(d.now)/pageSize)] = true
	d.now = append(d.now, make([]byte, by)...)
}

func (d *disk) cut() model.SnapshotID {
	d.last++
	d.kept[d.last], d.written[d.last], d.since = slices.Clone(d.now), d.since, map[int64]bool{}
	return d.last
}

// A sight is a Source of one snapshot.
type sight struct {
	*disk

	snap model.SnapshotID
}

func (s sight) ReadAt(_ context.Context, p []byte, off int64) error {
	copy(p, s.kept[s.snap][off:])
	return nil
}

func (s sight) Data(_ context.Context, each func(off, n int64) error) error {
	return each(0, int64(len(s.kept[s.snap])))
}

func (s sight) Changes(_ context.Context, since model.SnapshotID, each func(off, n int64) error) error {
	pages := map[int64]bool{}
	for id := since + 1; id <= s.snap; id++ {
		maps.Copy(pages, s.written[id])
	}
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		if err := each(page*int64(pageSize), int64(pageSize)); err != nil {
			return err
		}
	}
	return nil
}

const testVM = model.VMID(7)

// backUp makes a backup of the newest snapshot.
func (d *disk) backUp(ctx context.Context, to *Depot) (Head, error) {
	snap := d.last
	size := model.Bytes(len(d.kept[snap]))
	b := Backup{
		Head:    Head{VM: testVM, Name: "web", Snapshot: fmt.Sprintf("s%d", uint64(snap)), Moment: snap, Taken: time.Now(), Due: time.Now()},
		Machine: model.VM{ID: testVM, Name: "web"}, Networks: []string{"default"},
	}
	have := func(id model.SnapshotID) bool { _, there := d.kept[id]; return there }
	in := []Input{{Volume: Volume{Of: 1, Size: size, Snapshot: snap}, From: sight{d, snap}}}
	return to.Write(ctx, b, in, have, func(model.Bytes) {})
}

// restored returns a volume of a backup as a restore writes it.
func restored(ctx context.Context, from *Depot, id ID) ([]byte, error) {
	b, err := from.Get(ctx, testVM, id)
	if err != nil {
		return nil, err
	}
	out := make([]byte, b.Volumes[0].Size)
	err = from.Read(ctx, b.Volumes[0], func(_ context.Context, off int64, page []byte) error {
		copy(out[off:], page)
		return nil
	})
	if err == nil {
		err = from.Compare(ctx, b.Volumes[0], func(_ context.Context, p []byte, off int64) error { copy(p, out[off:]); return nil })
	}
	return out, err
}

func create(t *testing.T, s Store) (*Depot, model.Secret) {
	t.Helper()
	key := NewKey()
	d, err := Create(t.Context(), s, key)
	if err != nil {
		t.Fatal(err)
	}
	return d, key
}

// Every listed backup is equal to its snapshot, byte for byte. This holds however often the store failed
// before, whichever snapshots were deleted, and while old backups expire and the depot is cleaned.
func TestBackupsAreExact(t *testing.T) {
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) { exact(t, rand.New(rand.NewPCG(seed, 1)), seed) })
	}
}

func exact(t *testing.T, r *rand.Rand, seed uint64) {
	t.Helper()
	ctx, s := t.Context(), newMemory()
	to, _ := create(t, s)
	d := newDisk(9*pageSize + 1024)
	want := map[ID][]byte{}
	for round := range 40 {
		for range r.IntN(8) {
			d.write(r)
		}
		if r.IntN(10) == 0 {
			d.grow((1 + r.IntN(200)) * 512)
		}
		d.cut()
		time.Sleep(time.Duration(r.IntN(30)) * time.Hour)
		if r.IntN(3) == 0 {
			s.left = r.IntN(20)
		}
		h, err := d.backUp(ctx, to)
		s.left = -1
		if err == nil {
			want[h.ID] = d.kept[d.last]
		} else if !errors.Is(err, errBroken) {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if r.IntN(3) == 0 { // the cluster deletes old snapshots
			for id := range d.kept {
				if r.IntN(2) == 0 {
					delete(d.kept, id)
				}
			}
		}
		_, cleaned := to.Clean(ctx)
		if err := errors.Join(to.Expire(ctx, testVM, some(r)), cleaned); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if round%10 == 9 {
			check(t, to, want, seed)
		}
	}
}

// some returns a function that drops some backups.
func some(r *rand.Rand) func([]time.Time) []int {
	return func(times []time.Time) (drop []int) {
		for i := range times {
			if r.IntN(4) == 0 {
				drop = append(drop, i)
			}
		}
		return drop
	}
}

// check compares every listed backup.
func check(t *testing.T, from *Depot, want map[ID][]byte, seed uint64) {
	t.Helper()
	all, err := from.List(t.Context(), testVM)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range all {
		got, err := restored(t.Context(), from, l.ID)
		if err != nil || !bytes.Equal(got, want[l.ID]) {
			t.Fatalf("seed %d: backup %s is another one (%v)", seed, l.Snapshot, err)
		}
	}
}

// Only changes are sent, even if the previous snapshot was deleted.
func TestOnlyChangesAreSent(t *testing.T) {
	to, _ := create(t, newMemory())
	d := newDisk(64 * pageSize)
	r := rand.New(rand.NewPCG(1, 1))
	for i := range d.now {
		d.now[i] = byte(r.Uint32())
	}
	d.since[0] = true
	d.cut()
	first, err := d.backUp(t.Context(), to)
	if err != nil || first.Sent < 60*model.PageSize {
		t.Fatalf("the first sends %d bytes, %v", first.Sent, err)
	}
	for _, gone := range []bool{false, true} {
		before := d.last
		d.now[5*pageSize]++
		d.since[5] = true
		d.cut()
		if gone {
			delete(d.kept, before)
		}
		next, err := d.backUp(t.Context(), to)
		if err != nil || next.Sent > 2*model.PageSize {
			t.Errorf("with the snapshot before gone (%v) one page sends %d bytes, %v", gone, next.Sent, err)
		}
	}
}

// Only new backups are read when a list is made again.
func TestListAgain(t *testing.T) {
	s := newMemory()
	to, _ := create(t, s)
	d := newDisk(4 * pageSize)
	var known []Listed
	for n := range 5 {
		d.now[0], d.since[0] = byte(n+1), true
		d.cut()
		if _, err := d.backUp(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		before := s.left
		all, err := to.ListAgain(t.Context(), known)
		if err != nil || len(all) != n+1 || all[n].Snapshot != fmt.Sprintf("s%d", n+1) {
			t.Fatalf("listed: %v, %v", all, err)
		}
		if sent := before - s.left; sent != 2 { // for the list and the new backup
			t.Errorf("a list of %d backups needs %d requests, want 2", n+1, sent)
		}
		known = all
	}
}

// A rule of the server deletes an old pack, or a disk of the server cuts it short. The next backup sends its data again,
// and can be restored.
func TestLostPacksAreSentAgain(t *testing.T) {
	for _, short := range []bool{false, true} {
		s := newMemory()
		to, _ := create(t, s)
		d := newDisk(64 * pageSize)
		for i := range d.now {
			d.now[i] = byte(i / pageSize)
		}
		d.since[0] = true
		d.cut()
		if _, err := d.backUp(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		packs, err := to.packs(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range packs {
			if o.Size--; short {
				s.objects[o.Name], s.data[o.Name] = o, s.data[o.Name][:o.Size]
			} else if err := s.Delete(t.Context(), o.Name); err != nil {
				t.Fatal(err)
			}
		}
		d.now[0]++
		d.cut()
		h, err := d.backUp(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := restored(t.Context(), to, h.ID); err != nil || !bytes.Equal(got, d.now) {
			t.Errorf("cut short %v: the backup after the loss cannot be restored: %v", short, err)
		}
		if to.Lost() != len(packs) {
			t.Errorf("cut short %v: %d lost packs are reported, want %d", short, to.Lost(), len(packs))
		}
	}
}

// A forgetful store reports success for objects that it does not keep, or of which it keeps only a part.
type forgetful struct {
	*memory

	folder string
	keeps  int // bytes
}

func (f forgetful) Create(ctx context.Context, name string, data []byte) error {
	switch {
	case !strings.HasPrefix(name, f.folder):
	case f.keeps == 0:
		return nil
	default:
		data = data[:f.keeps]
	}
	return f.memory.Create(ctx, name, data)
}

// A backup is made only when the target has kept all of it. Otherwise it is not listed either.
func TestForgetfulStore(t *testing.T) {
	for _, folder := range []string{packed, backups} {
		for _, keeps := range []int{0, 100} {
			to, _ := create(t, forgetful{newMemory(), folder + "/", keeps})
			d := full(4)
			if _, err := d.backUp(t.Context(), to); model.CodeOf(err) != model.Unavailable {
				t.Errorf("the store keeps %d bytes of objects below %s, and the backup ends with %v", keeps, folder, err)
			}
			if list, err := to.List(t.Context(), testVM); err != nil || len(list) > 0 {
				t.Errorf("the store keeps %d bytes of objects below %s, and %d backups are listed, %v", keeps, folder, len(list), err)
			}
		}
	}
}

// A stale store lists no packs yet.
type stale struct{ *memory }

func (s stale) List(ctx context.Context, folder string) ([]Object, error) {
	if folder == packed {
		return nil, nil
	}
	return s.memory.List(ctx, folder)
}

// A large backup has more packs than the next one looks for. If many are gone, it finds each of them. An old list of the
// store makes no pack look lost.
func TestManyLostPacks(t *testing.T) {
	const all, lost = 2 * looksMost, looksMost + 1 // any looksMost packs have a lost one
	for _, s := range []Store{newMemory(), stale{newMemory()}} {
		to, _ := create(t, s)
		w := writer{depot: to, broken: map[ID]Object{}, base: Backup{Volumes: make([]Volume, 1)}}
		for i := range all {
			u := usage{Pack: newID(), Size: 10, Used: 5}
			w.base.Volumes[0].Packs = append(w.base.Volumes[0].Packs, u)
			if i < lost {
				continue
			}
			if err := s.Create(t.Context(), packName(u.Pack), make([]byte, 10)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.findLost(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, u := range w.base.Volumes[0].Packs {
			if w.usable(u.Pack) != (i >= lost) {
				t.Fatalf("%T: pack %d of %d is usable: %v", s, i, all, w.usable(u.Pack))
			}
		}
		if to.Lost() != lost {
			t.Errorf("%T: %d lost packs are reported, want %d", s, to.Lost(), lost)
		}
	}
}

// The objects in a store reveal neither the data nor the name of the machine nor the key.
func TestStoreLearnsNothing(t *testing.T) {
	s := newMemory()
	to, key := create(t, s)
	d := newDisk(4 * pageSize)
	copy(d.now, strings.Repeat("canary", 10))
	d.since[0] = true
	d.cut()
	if _, err := d.backUp(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	for name, data := range s.data {
		for _, word := range []string{"canary", "web", key.Reveal()} {
			if bytes.Contains(data, []byte(word)) || strings.Contains(name, word) {
				t.Errorf("%s has %q", name, word)
			}
		}
	}
}

// A wrong key opens nothing, and swapped objects count as damaged.
func TestForgedStore(t *testing.T) {
	s := newMemory()
	to, key := create(t, s)
	if _, err := Open(t.Context(), s, NewKey()); model.CodeOf(err) != model.Denied {
		t.Errorf("another key: %v", err)
	}
	if _, err := Create(t.Context(), s, NewKey()); model.CodeOf(err) != model.Conflict {
		t.Errorf("a depot is made over another: %v", err)
	}
	d := newDisk(4 * pageSize)
	var ids []ID
	for i := range 2 {
		d.now[i*pageSize], d.since[int64(i)] = byte(i+1), true
		d.cut()
		h, err := d.backUp(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, h.ID)
	}
	a, b := objectOf(backups, testVM, ids[0]), objectOf(backups, testVM, ids[1])
	s.data[a], s.data[b] = s.data[b], s.data[a]
	again, err := Open(t.Context(), s, key)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.Get(t.Context(), testVM, ids[0]); model.CodeOf(err) != model.Corrupt {
		t.Errorf("an exchanged backup is read: %v", err)
	}
}

// A recovery key is accepted in the forms in which people type it. A key with a typing error is refused.
func TestKeyText(t *testing.T) {
	key := NewKey()
	raw, err := parseKey(key)
	if err != nil {
		t.Fatal(err)
	}
	text := key.Reveal()
	for _, typed := range []string{strings.ToUpper(text), " " + strings.ReplaceAll(text, "-", " ") + "\n", strings.TrimPrefix(text, keyPrefix+"-")} {
		if got, err := parseKey(model.NewSecret(typed)); err != nil || !bytes.Equal(got, raw) {
			t.Errorf("%q: %v", typed, err)
		}
	}
	other := byte('2')
	if text[20] == other {
		other = '3'
	}
	for _, wrong := range []string{"", "drykey1", text[:len(text)-1], text[:20] + string(other) + text[21:], text + "0"} {
		if _, err := parseKey(model.NewSecret(wrong)); model.CodeOf(err) != model.Invalid {
			t.Errorf("%q: %v", wrong, err)
		}
	}
}
