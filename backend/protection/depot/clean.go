package depot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"drystone.example/drystone/backend/model"
)

// Cleaning works in rounds. Each round lists the packs that no backup uses, and deletes those that the
// previous round has listed too. A round is a numbered object. Only one node can create it, so the object
// serves as a lease.
//
// No pack that a backup needs is deleted. Before a writer creates a backup, it reads the newest list, and it
// uses no pack on that list. So a pack of the new backup can only be on a later list. The round with that
// list does not delete the pack, because the previous list did not contain it. The next round, a day later,
// finds the backup.
const (
	rounds     = "cleaning"
	roundEvery = 24 * time.Hour
	roundMost  = 256 << 20
	// young is the age below which a pack may belong to a backup that has not stored its progress yet.
	young = 24 * time.Hour
	// abandoned is how long the stored progress of an interrupted backup is kept, with its packs.
	abandoned = 7 * 24 * time.Hour
	// marked is the folder with the names of damaged packs. The next backups send their data again.
	marked = "damaged"
)

// A round is the list of packs from one cleaning.
type round struct {
	number int
	made   time.Time
	Packs  map[ID]bool `json:"packs"` // packs that no backup uses
}

func roundName(number int) string { return fmt.Sprintf("%s/%08d", rounds, number) }

// newestRound returns the newest round, or an empty one.
func (d *Depot) newestRound(ctx context.Context) (r round, err error) {
	for range 3 { // the object may be deleted after it was listed
		objects, err := d.store.List(ctx, rounds)
		if err != nil {
			return r, err
		}
		r = round{}
		for _, o := range objects {
			if n, err := strconv.Atoi(path.Base(o.Name)); err == nil && n > r.number && o.Name == roundName(n) {
				r = round{number: n, made: o.Made}
			}
		}
		if r.number == 0 {
			return r, nil
		}
		data, err := d.store.Read(ctx, roundName(r.number), 0, roundMost)
		if model.CodeOf(err) == model.NotFound {
			continue
		}
		if err != nil {
			return r, err
		}
		l, err := d.vault.object(roundName(r.number))
		if err != nil {
			return r, err
		}
		text, err := unpack(l, data, 0, roundMost)
		if err == nil && json.Unmarshal(text, &r) != nil {
			err = damaged(l.name)
		}
		return r, err
	}
	return r, model.Errorf(model.Unavailable, "the backup target is being cleaned; try again")
}

func (d *Depot) createRound(ctx context.Context, r round) error {
	l, err := d.vault.object(roundName(r.number))
	if err != nil {
		return err
	}
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode a list of packs: %w", err)
	}
	return d.store.Create(ctx, roundName(r.number), l.seal(nil, compressor.EncodeAll(text, nil)))
}

// packs returns all packs, and broken returns the names of damaged ones.
func (d *Depot) packs(ctx context.Context) (map[ID]Object, error)  { return d.byID(ctx, packed) }
func (d *Depot) broken(ctx context.Context) (map[ID]Object, error) { return d.byID(ctx, marked) }

func (d *Depot) byID(ctx context.Context, folder string) (map[ID]Object, error) {
	objects, err := d.store.List(ctx, folder)
	if err != nil {
		return nil, err
	}
	out := map[ID]Object{}
	for _, o := range objects {
		var id ID
		if id.UnmarshalText([]byte(path.Base(o.Name))) == nil {
			out[id] = o
		}
	}
	return out, nil
}

// clock returns the store's time. The times of objects come from the store's clock, so they are compared
// only with that.
func (d *Depot) clock(ctx context.Context) (now time.Time, err error) {
	name := path.Join(unfinished, "clock-"+newID().String())
	if err := d.store.Create(ctx, name, []byte("now")); err != nil {
		return now, err
	}
	objects, err := d.store.List(ctx, unfinished)
	for _, o := range objects {
		if o.Name == name {
			now = o.Made
		}
	}
	if err == nil && now.IsZero() {
		err = model.Errorf(model.Unavailable, "the backup target does not list an object that was just created")
	}
	return now, errors.Join(err, d.store.Delete(ctx, name))
}

// A Cleaned is the result of a cleaning: the number of packs that it has deleted, and of those that backups need but that
// are gone.
type Cleaned struct{ Deleted, Missing int }

// Clean deletes the packs that no backup has used for a day. It does nothing if the last cleaning was less
// than a day ago. If packs that backups need are gone, it marks them, so that the next backups send their data again.
func (d *Depot) Clean(ctx context.Context) (c Cleaned, err error) {
	last, err := d.newestRound(ctx)
	if err != nil {
		return c, err
	}
	now, err := d.clock(ctx)
	if err != nil || last.number > 0 && now.Sub(last.made) < roundEvery {
		return c, err
	}
	there, err := d.packs(ctx)
	if err != nil {
		return c, err
	}
	next := round{number: last.number + 1, Packs: map[ID]bool{}}
	for pack, o := range there {
		if now.Sub(o.Made) > young {
			next.Packs[pack] = true
		}
	}
	unlisted := map[ID]bool{}
	if err := d.named(ctx, now, func(pack ID) {
		delete(next.Packs, pack)
		if _, listed := there[pack]; !listed {
			unlisted[pack] = true
		}
	}); err != nil {
		return c, err
	}
	if c.Missing, err = d.missing(ctx, unlisted); err != nil {
		return c, err
	}
	if err := d.createRound(ctx, next); err != nil {
		if model.CodeOf(err) == model.Conflict {
			err = nil // another node has begun this round
		}
		return c, err
	}
	for pack := range next.Packs {
		if !last.Packs[pack] {
			continue
		}
		if err := errors.Join(d.store.Delete(ctx, packName(pack)), d.store.Delete(ctx, path.Join(marked, pack.String()))); err != nil {
			return c, err
		}
		c.Deleted++
	}
	return c, d.sweep(ctx, last, now)
}

// missing marks the packs that are gone, and counts them. The others were written after the packs were listed.
func (d *Depot) missing(ctx context.Context, packs map[ID]bool) (n int, err error) {
	if len(packs) == 0 {
		return 0, nil
	}
	there, err := d.packs(ctx)
	if err != nil {
		return 0, err
	}
	for pack := range packs {
		if _, is := there[pack]; is {
			continue
		}
		if err := d.mark(ctx, pack, nil); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// named calls each with the packs that any finished or unfinished backup uses. If a backup cannot be read, named
// fails, and the caller must not delete any pack. named also deletes the stored progress of abandoned backups.
func (d *Depot) named(ctx context.Context, now time.Time, each func(ID)) error {
	for _, folder := range []string{begun, backups} { // first begun: a backup that is finished meanwhile is then in the second list
		objects, err := d.store.List(ctx, folder)
		if err != nil {
			return err
		}
		for _, o := range objects {
			if folder == begun && now.Sub(o.Made) > abandoned {
				if err := d.store.Delete(ctx, o.Name); err != nil {
					return err
				}
				continue
			}
			var id ID
			vm, err := model.ParseID[model.VMID](path.Base(path.Dir(o.Name)))
			if err != nil || id.UnmarshalText([]byte(path.Base(o.Name))) != nil {
				continue // not a file of the depot
			}
			b, err := d.read(ctx, folder, vm, id)
			if model.CodeOf(err) == model.NotFound {
				continue
			}
			if err != nil {
				return fmt.Errorf("find the data that backups need: %w", err)
			}
			for _, v := range b.Volumes {
				for _, u := range v.Packs {
					each(u.Pack)
				}
			}
		}
	}
	return nil
}

// sweep deletes the object of the last round, and old temporary objects.
func (d *Depot) sweep(ctx context.Context, last round, now time.Time) error {
	var errs []error
	if last.number > 0 {
		errs = append(errs, d.store.Delete(ctx, roundName(last.number)))
	}
	objects, err := d.store.List(ctx, unfinished)
	errs = append(errs, err)
	for _, o := range objects {
		if now.Sub(o.Made) > roundEvery {
			errs = append(errs, d.store.Delete(ctx, o.Name))
		}
	}
	return errors.Join(errs...)
}

// Expire deletes old scheduled backups of a machine. drop gets their scheduled times, oldest first, and returns the indexes
// of those to delete. The newest one always stays, and so do backups that a user made.
func (d *Depot) Expire(ctx context.Context, vm model.VMID, drop func([]time.Time) []int) error {
	all, err := d.List(ctx, vm)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(l Listed) bool { return l.Err != nil || l.Due.IsZero() }) // Verify reports errors
	times := make([]time.Time, len(all))
	for i, l := range all {
		times[i] = l.Due
	}
	for _, i := range drop(times) {
		if i == len(all)-1 {
			continue
		}
		if err := d.store.Delete(ctx, objectOf(backups, vm, all[i].ID)); err != nil {
			return err
		}
	}
	return nil
}

// Delete deletes a backup. Its data is deleted after no other backup has used it for a day.
func (d *Depot) Delete(ctx context.Context, vm model.VMID, id ID) error {
	return d.store.Delete(ctx, objectOf(backups, vm, id))
}
