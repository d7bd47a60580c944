package volume

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

// Reverts and trims run here, in the background. A revert comes first; a trim then frees the versions that
// deleted snapshots have left. The record asks for each until it is done. So a new holder starts over, and
// recognises finished pages by the versions that the members hold.

const (
	tendWorkers = 4
	tendRetry   = 5 * time.Second
	// trimRest is how long a trim rests before it looks again for versions to free. trimHurry is the same
	// after a disk has refused an op for want of room.
	trimRest  = 30 * time.Minute
	trimHurry = 30 * time.Second
)

// runCleanup runs the reverts and trims that the record asks for, until the volume ends.
func (v *Volume) runCleanup(ctx context.Context) {
	for ctx.Err() == nil {
		wait := v.tendOnce(ctx)
		var timer <-chan time.Time
		if wait > 0 {
			timer = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-v.cleanupWake:
		case <-timer:
		}
	}
}

// tendOnce does the work that is due, and returns how long to wait for more; zero means until cleanupWake gets a
// message.
func (v *Volume) tendOnce(ctx context.Context) (wait time.Duration) {
	for ctx.Err() == nil {
		v.mu.Lock()
		rec, idle := v.rec, v.closing || v.err != nil
		v.mu.Unlock()
		var err error
		switch {
		case idle:
			return 0
		case rec.Revert.Due() && rec.Revert.Writer == v.gen:
			return 0 // it is being restored from a backup
		case rec.Revert.Due():
			err = v.revert(ctx, rec.Revert)
		case rec.Trim.Due(), rec.Trim.Rests && v.trimAgain(time.Now()):
			err = v.trim(ctx)
		default:
			v.tendingIs(func(t *Tending) { *t = Tending{} })
			switch {
			case !rec.Trim.Rests:
				return 0
			case v.hasFullDisk(time.Now()):
				return trimHurry
			}
			return trimRest
		}
		if err != nil {
			if ctx.Err() == nil && !errors.Is(err, errClosed) { // a closed volume is no failure
				v.notTended(rec, err)
			}
			return tendRetry
		}
	}
	return 0
}

// notTended records why a revert or trim is delayed, and logs the reason if it is new.
func (v *Volume) notTended(rec model.Volume, err error) {
	news := false
	v.tendingIs(func(t *Tending) { news, t.Error = t.Error != err.Error(), err.Error() })
	if news {
		v.log.Info("revert or trim of a volume is delayed", "volume", v.id, "reverts", rec.Revert.Due(), "err", err)
	}
}

func (v *Volume) tendingIs(f func(*Tending)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f(&v.tending)
}

// recordCleanup records finished work. A Conflict brings a newer record, which may ask for other work.
func (v *Volume) recordCleanup(ctx context.Context, done model.Tended) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	rec, err := v.cfg.Record.Tended(ctx, v.id, v.gen, done)
	code := model.CodeOf(err)
	v.mu.Lock()
	defer v.unlock()
	switch {
	case err == nil || code == model.Conflict && rec.ID == v.id:
		if v.err == nil {
			v.adopt(rec)
		}
		return nil
	case code == model.Fenced || code == model.NotFound:
		v.end(err)
	}
	return err
}

// eachPage calls do for each page whose versions on one member, oldest first, satisfy todo. It goes column
// after column, several pages at a time, until goOn returns false. The versions may change until do has
// locked the page. If in names epochs, eachPage looks only at pages that were written in one of them.
func (v *Volume) eachPage(ctx context.Context, in []epochRange, goOn func() bool, todo func(have []disk.Version) bool,
	do func(ctx context.Context, c int, page uint32) error,
) (whole bool, err error) {
	if len(in) == 0 {
		in = []epochRange{{}}
	}
	total := model.Bytes(layout.Pages(len(v.columns), v.known().Size)) * model.PageSize
	v.tendingIs(func(t *Tending) { t.Total = total * model.Bytes(len(v.columns)*len(in)) })
	for i := range len(in) * len(v.columns) {
		c := i % len(v.columns)
		l := disk.List{Column: uint32(c), Max: listMax, Above: in[i/len(v.columns)].above, Upto: in[i/len(v.columns)].upto}
		for done := false; !done; {
			if !goOn() {
				return false, ctx.Err()
			}
			next, err := v.somePages(ctx, l, todo, do)
			if err != nil {
				return false, err
			}
			done = next <= l.From
			l.From = next
			at := total
			if !done {
				at = min(total, model.Bytes(next)*model.PageSize)
			}
			v.tendingIs(func(t *Tending) { t.Done = total*model.Bytes(i) + at })
		}
	}
	return true, ctx.Err()
}

// somePages does the work of eachPage for the pages of one listing. It returns the page to continue with, or zero.
func (v *Volume) somePages(ctx context.Context, l disk.List, todo func(have []disk.Version) bool,
	do func(ctx context.Context, c int, page uint32) error,
) (next uint32, err error) {
	began := time.Now()
	found, err := v.listAny(ctx, int(l.Column), l)
	if err != nil {
		return 0, err
	}
	if err := v.pace(ctx, &v.tendNext, v.cfg.TrimRate, 0, time.Since(began)); err != nil {
		return 0, err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(tendWorkers)
	for _, have := range byPage(found.Versions) {
		if have[0].Page != disk.SealPage && todo(have) {
			group.Go(func() error { return do(ctx, int(l.Column), have[0].Page) })
		}
	}
	if found.Done {
		found.Next = 0
	}
	return found.Next, group.Wait()
}

// byPage groups versions by their page. They must be in order of (page, epoch).
func byPage(all []disk.Version) (out [][]disk.Version) {
	for i, k := 0, 0; i < len(all); i = k {
		for k < len(all) && all[k].Page == all[i].Page {
			k++
		}
		out = append(out, all[i:k])
	}
	return out
}

// versions lists a page's versions on an active member, oldest first.
func (v *Volume) versions(ctx context.Context, c int, page uint32) ([]disk.Version, error) {
	byEpoch, err := v.listFirst(ctx, v.activeRows(c), c, page)
	if err != nil {
		return nil, err
	}
	return inOrder(byEpoch), nil
}

// inOrder returns the versions of a page, oldest epoch first.
func inOrder(byEpoch map[model.Epoch]disk.Version) []disk.Version {
	have := make([]disk.Version, 0, len(byEpoch))
	for _, e := range epochs(byEpoch, nil) {
		have = append(have, byEpoch[e])
	}
	return have
}

// pageAt returns the offset of a column's page in the volume, in bytes.
func (v *Volume) pageAt(c int, page uint32) int64 {
	return int64(layout.Offset(len(v.columns), c, layout.FirstBlock(page)))
}

// pageSpan returns the span with which the holder's own work locks one page of a column.
func (v *Volume) pageSpan(c int, page uint32) span {
	lo := v.pageAt(c, page)
	return span{lo: lo, hi: lo + int64(model.PageSize), exclusive: true, use: inner}
}
