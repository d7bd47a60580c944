package depot

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/model"
)

const (
	// tablesOnce is how many tables are processed at the same time, each with its pages.
	tablesOnce = 3
	batchPages = 16 // neighbouring pages that are read with one request
	// saveEvery is how often a long backup stores its progress.
	saveEvery = 15 * time.Minute
	// compareEvery is the largest age of the last comparison of all data. The comparison finds changes that
	// a faulty list of changes would miss.
	compareEvery = 30 * 24 * time.Hour
	// wasteMost is part of the limit for unneeded data in the packs that a volume uses. The limit is half of the
	// needed data, plus wasteMost bytes. Only packs of which the volume needs less than a third count. Above the
	// limit, a new backup writes the volume's data in these packs to new packs.
	wasteMost = 256 << 20
)

// A Source reads a snapshot of a volume.
type Source interface {
	// ReadAt fills p with the data at off. p is aligned (package iobuf).
	ReadAt(ctx context.Context, p []byte, off int64) error

	// Data calls each with the ranges that hold data, in order. Changes calls it with the ranges that have
	// changed since an older snapshot.
	Data(ctx context.Context, each func(off, n int64) error) error
	Changes(ctx context.Context, since model.SnapshotID, each func(off, n int64) error) error
}

// An Input is a volume to back up. The depot sets its fields Tables and Packs.
type Input struct {
	Volume

	From Source
}

// Write makes a backup. It sends only data that an earlier backup of the machine lacks. have reports whether a
// snapshot still exists. Write builds on the newest backup whose snapshots still exist, because then the Source can
// list the changes. If there is none, it compares all data with the newest backup. Write calls done with the number
// of bytes processed. If it fails, it creates no backup, but the next backup can use the data that was sent.
func (d *Depot) Write(ctx context.Context, b Backup, inputs []Input, have func(model.SnapshotID) bool,
	done func(model.Bytes),
) (Head, error) {
	w := &writer{depot: d, backup: b, have: have, done: done, saved: time.Now()}
	w.backup.ID, w.backup.Volumes, w.backup.Compared = newID(), nil, time.Now().UTC().Truncate(time.Second)
	w.pages = packer{depot: d, sizes: map[ID]int64{}}
	w.tables = packer{depot: d, sizes: map[ID]int64{}}
	if err := w.begin(ctx); err != nil {
		return Head{}, err
	}
	for _, in := range inputs {
		if err := w.volume(ctx, in); err != nil {
			return Head{}, err
		}
	}
	if err := w.flush(ctx); err != nil {
		return Head{}, err
	}
	if err := w.stillThere(ctx); err != nil {
		return Head{}, err
	}
	if err := w.arrived(ctx); err != nil {
		return Head{}, err
	}
	w.backup.Sent = w.pages.sent() + w.tables.sent()
	if err := d.write(ctx, backups, w.backup); err != nil {
		return Head{}, err
	}
	w.forget(ctx)
	return w.backup.Head, nil
}

// A writer makes one backup.
type writer struct {
	depot  *Depot
	backup Backup // the finished part
	pages  packer
	tables packer // separate, so that tables can be read without pages
	have   func(model.SnapshotID) bool
	done   func(model.Bytes)
	before model.Bytes // size of the completed volumes

	base   Backup // the backup that this one builds on; its ID is zero if there is none
	left   Backup // progress of a backup that was not completed; its ID is zero if there is none
	round  round  // the newest list of packs that may be deleted
	broken map[ID]Object
	saved  time.Time
	note   ID // the object with this backup's progress; zero if there is none
}

// begin finds the machine's earlier backups in the depot.
func (w *writer) begin(ctx context.Context) (err error) {
	d := w.depot
	if w.round, err = d.newestRound(ctx); err != nil {
		return err
	}
	if w.broken, err = d.broken(ctx); err != nil {
		return err
	}
	if w.base, err = d.newest(ctx, backups, w.backup.VM, w.have); err != nil {
		return err
	}
	if w.left, err = d.newest(ctx, begun, w.backup.VM, w.have); err != nil {
		return err
	}
	return w.findLost(ctx)
}

// newest returns the newest readable backup of a machine. It prefers backups whose snapshots still exist.
// If the machine has no readable backup, the result's ID is zero.
func (d *Depot) newest(ctx context.Context, folder string, vm model.VMID, have func(model.SnapshotID) bool) (Backup, error) {
	all, err := d.list(ctx, folder, vm, nil)
	if err != nil {
		return Backup{}, err
	}
	slices.SortStableFunc(all, func(a, b Listed) int {
		switch here := have(a.Moment); {
		case here == have(b.Moment):
			return 0
		case here:
			return 1
		}
		return -1
	})
	for _, l := range slices.Backward(all) {
		if l.Err != nil {
			continue
		}
		b, err := d.read(ctx, folder, vm, l.ID)
		if code := model.CodeOf(err); code != model.Corrupt && code != model.NotFound {
			return b, err
		}
	}
	return Backup{}, nil
}

// usable reports whether a backup may use a pack.
func (w *writer) usable(pack ID) bool {
	_, broken := w.broken[pack]
	return !broken && !w.round.Packs[pack]
}

// A volumeWriter writes one volume of a backup.
type volumeWriter struct {
	*writer
	Input

	number int         // index in the backup
	whole  bool        // all data is read, not only the changes
	known  Volume      // the volume in an earlier backup; its data is not sent again
	poor   map[ID]bool // packs that this backup of the volume must not use, because too little of them is needed

	mu   sync.Mutex // guards used, and the volume's tables and packs in the backup
	used map[ID]int64
}

// volume writes a volume.
func (w *writer) volume(ctx context.Context, in Input) error {
	v := &volumeWriter{writer: w, Input: in, number: len(w.backup.Volumes), used: map[ID]int64{}, poor: map[ID]bool{}}
	v.choose()
	v.Tables, v.Packs = make([]place, tablesOf(in.Size)), nil
	if !v.whole {
		copy(v.Tables, v.known.Tables)
		for _, u := range v.known.Packs {
			v.used[u.Pack] = u.Used
		}
	}
	w.backup.Volumes = append(w.backup.Volumes, v.Volume)
	if err := v.write(ctx); err != nil {
		return err
	}
	w.backup.Volumes[v.number].Packs = v.packs(v.used)
	w.before += in.Size
	w.done(w.before)
	return nil
}

// choose finds the volume in an earlier backup, and decides whether reading the changes is enough.
func (v *volumeWriter) choose() {
	find := func(in Backup) (Volume, bool) {
		i := slices.IndexFunc(in.Volumes, v.same)
		if i < 0 {
			return Volume{}, false
		}
		return in.Volumes[i], true
	}
	known, there := find(v.base)
	waste, used := int64(0), int64(0)
	poor, usable := map[ID]bool{}, true
	for _, u := range known.Packs {
		used += u.Used
		if u.Used < u.Size/3 {
			waste += u.Size - u.Used
			poor[u.Pack] = true
		}
		usable = usable && v.usable(u.Pack)
	}
	if waste > used/2+wasteMost {
		v.poor, usable = poor, false
	}
	v.known = known
	v.whole = !there || !usable || known.Size != v.Size || !v.have(known.Snapshot) ||
		time.Since(v.base.Compared) > compareEvery
	if left, there := find(v.left); v.whole && there && v.left.Taken.After(v.base.Taken) {
		v.known = left
	}
	if !v.whole {
		v.backup.Compared = v.base.Compared
	}
}

// marks is a set of pages of a table.
type marks [tablePages / 64]uint64

func (m *marks) has(page int) bool { return m[page/64]>>(page%64)&1 != 0 }

// write processes the tables with pages that may have changed.
func (v *volumeWriter) write(ctx context.Context) error {
	list, err := v.changed(ctx)
	if err != nil {
		return err
	}
	for numbers := slices.Sorted(maps.Keys(list)); len(numbers) > 0; {
		n, err := v.writeTables(ctx, numbers, list)
		if err != nil {
			return err
		}
		if numbers = numbers[n:]; len(numbers) > 0 {
			if err := v.save(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeTables processes tables until the backup's progress must be stored. It returns their number.
func (v *volumeWriter) writeTables(ctx context.Context, numbers []int, list map[int]*marks) (n int, err error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(tablesOnce)
	for n < len(numbers) && (n == 0 || time.Since(v.saved) < saveEvery) {
		number := numbers[n]
		group.Go(func() error { return v.table(ctx, number, list[number]) })
		n++
	}
	return n, group.Wait()
}

// changed returns the pages that may have changed, by table. If the whole volume is read, these are all
// pages with data.
func (v *volumeWriter) changed(ctx context.Context) (map[int]*marks, error) {
	out := map[int]*marks{}
	each := func(off, n int64) error {
		for page := off / int64(pageSize); page*int64(pageSize) < off+n; page++ {
			m := out[int(page/tablePages)]
			if m == nil {
				m = new(marks)
				out[int(page/tablePages)] = m
			}
			m[page%tablePages/64] |= 1 << (page % 64)
		}
		return ctx.Err()
	}
	if v.whole {
		return out, v.From.Data(ctx, each)
	}
	return out, v.From.Changes(ctx, v.known.Snapshot, each)
}

// table updates one table whose pages may have changed.
func (v *volumeWriter) table(ctx context.Context, number int, pages *marks) error {
	var had place
	if number < len(v.known.Tables) {
		had = v.known.Tables[number]
	}
	old, err := v.depot.table(ctx, had)
	if model.CodeOf(err) == model.Corrupt {
		if !v.whole {
			return v.depot.mark(ctx, had.pack, model.Errorf(model.Unavailable,
				"the last backup is damaged; the next attempt compares all data with it"))
		}
		had, old, err = place{}, new(table), nil // all pages of the table are sent again
	}
	if err != nil {
		return err
	}
	now := new(table)
	if !v.whole {
		*now = *old
	}
	for first := 0; first < tablePages; {
		n := 0
		for n < batchPages && first+n < tablePages && pages.has(first+n) {
			n++
		}
		if n > 0 {
			if err := v.batch(ctx, number, first, n, old, now); err != nil {
				return err
			}
		}
		first += max(n, 1)
	}
	at := had
	if *now != *old || !v.mayUsePack(had.pack) {
		if at = (place{}); *now != (table{}) {
			if at, err = v.tables.add(ctx, now.encode()); err != nil {
				return err
			}
		}
	}
	v.mu.Lock()
	if !v.whole {
		v.use(had, old, -1)
	}
	v.use(at, now, 1)
	v.Tables[number] = at
	v.mu.Unlock()
	v.done(v.before + min(model.Bytes(int64(number+1)*tableSize), v.Size))
	return nil
}

// mayUsePack reports whether the volume may still use a pack.
func (v *volumeWriter) mayUsePack(pack ID) bool { return v.usable(pack) && !v.poor[pack] }

// use adds the bytes that a table and its pages need to v.used, by pack. If sign is -1, it subtracts them. The caller
// holds v.mu.
func (v *volumeWriter) use(at place, t *table, sign int64) {
	if at.size > 0 {
		v.used[at.pack] += sign * int64(at.size)
	}
	for i := range t {
		if t[i].size > 0 {
			v.used[t[i].pack] += sign * int64(t[i].size)
		}
	}
}

// batch processes neighbouring pages, and sends those that the depot lacks.
func (v *volumeWriter) batch(ctx context.Context, number, first, n int, old, now *table) error {
	b := iobuf.Get(n * pageSize)
	defer b.Release()
	off := int64(number)*tableSize + int64(first)*int64(pageSize)
	in := min(int64(len(b.Bytes)), int64(v.Size)-off)
	if in <= 0 {
		return nil
	}
	clear(b.Bytes[in:])
	if err := v.From.ReadAt(ctx, b.Bytes[:in], off); err != nil {
		return err
	}
	for i := range n {
		page := b.Bytes[i*pageSize : (i+1)*pageSize]
		if isZero(page) {
			now[first+i] = entry{}
			continue
		}
		e := entry{sum: sha256.Sum256(page)}
		if was := old[first+i]; was.size > 0 && was.sum == e.sum && v.mayUsePack(was.pack) {
			now[first+i] = was
			continue
		}
		var err error
		if e.place, err = v.pages.add(ctx, page); err != nil {
			return err
		}
		now[first+i] = e
	}
	return nil
}

// packs returns how many bytes the volume needs of each pack.
func (v *volumeWriter) packs(used map[ID]int64) (out []usage) {
	sizes := map[ID]int64{}
	for _, u := range v.known.Packs {
		sizes[u.Pack] = u.Size
	}
	for _, p := range []*packer{&v.pages, &v.tables} {
		p.mu.Lock()
		maps.Copy(sizes, p.sizes)
		p.mu.Unlock()
	}
	for pack, n := range used {
		if n > 0 {
			out = append(out, usage{Pack: pack, Size: sizes[pack], Used: n})
		}
	}
	slices.SortFunc(out, func(a, b usage) int { return slices.Compare(a.Pack[:], b.Pack[:]) })
	return out
}

// flush writes the packs that are not complete yet. Then it enters their sizes in the volumes that have ended.
func (w *writer) flush(ctx context.Context) error {
	if err := errors.Join(w.pages.flush(ctx), w.tables.flush(ctx)); err != nil {
		return err
	}
	for _, v := range w.backup.Volumes {
		for i, u := range v.Packs {
			v.Packs[i].Size = cmp.Or(u.Size, w.pages.sizes[u.Pack], w.tables.sizes[u.Pack])
		}
	}
	return nil
}

// save stores the progress of the backup. This protects its packs from Clean, and lets the next backup use them if this
// one is interrupted. The caller must not process tables at the same time.
func (v *volumeWriter) save(ctx context.Context) error {
	if err := v.flush(ctx); err != nil {
		return err
	}
	b := v.backup
	b.ID, b.Volumes = newID(), slices.Clone(b.Volumes)
	now := &b.Volumes[v.number]
	now.Tables = slices.Clone(now.Tables)
	used := maps.Clone(v.used)
	for i, at := range v.known.Tables { // tables that this backup has not reached yet
		if i < len(now.Tables) && now.Tables[i].size == 0 {
			now.Tables[i] = at
		}
	}
	for _, u := range v.known.Packs {
		used[u.Pack] = max(used[u.Pack], u.Used)
	}
	now.Packs = v.packs(used)
	for _, left := range v.left.Volumes { // volumes that this backup has not reached yet
		if !slices.ContainsFunc(b.Volumes, left.same) {
			b.Volumes = append(b.Volumes, left)
		}
	}
	if err := v.depot.write(ctx, begun, b); err != nil {
		return err
	}
	v.forget(ctx)
	v.note, v.saved = b.ID, time.Now()
	return nil
}

// forget deletes the stored progress of this backup and of the one that it continued. It ignores errors, because Clean
// deletes the remaining objects.
func (w *writer) forget(ctx context.Context) {
	for _, id := range []ID{w.note, w.left.ID} {
		if id != (ID{}) {
			_ = w.depot.store.Delete(ctx, objectOf(begun, w.backup.VM, id))
		}
	}
}

// stillThere checks that the backup's packs will not be deleted. See the package's invariants.
func (w *writer) stillThere(ctx context.Context) error {
	now, err := w.depot.newestRound(ctx)
	if err != nil || now.number == w.round.number {
		return err
	}
	packs, err := w.depot.packs(ctx) // a round between the two may have deleted packs that are on neither list
	if err != nil {
		return err
	}
	for _, v := range w.backup.Volumes {
		for _, u := range v.Packs {
			if _, there := packs[u.Pack]; !there || now.Packs[u.Pack] {
				return model.Errorf(model.Unavailable,
					"the backup took too long, and some of its data may have been deleted; try again")
			}
		}
	}
	return nil
}
