package volume

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"drystone.example/drystone/backend/model"
)

// While a cut waits for the writes in flight, it holds new writes back. The first try does so for at most cutHold. Each
// later try doubles that time, up to maxCutHold. A member that does not answer is dropped sooner than that.
const (
	cutHold    = 500 * time.Millisecond
	maxCutHold = 4 * time.Second
)

// errWriting means that some writes in flight did not end within one try of a cut.
var errWriting = errors.New("writes are under way")

// Cut ends the present epoch of volumes at one moment. It holds their writes back, waits until none is in flight, and
// calls commit, which puts the cut into the record. Reads continue. commit gets the volumes' records as their holders
// know them.
//
// If the writes in flight do not end soon, Cut lets the held ones begin, and later tries again with twice the time.
//
// commit is a compare-and-swap like Record.ChangeMembers. With model.Conflict it returns the present
// records. After model.Unavailable and model.Internal the call may still be applied later; after any other
// error it never will be. commit must be safe to repeat: once applied, it gives the same answer again, or
// refuses a caller that has lost its right.
//
// Invariant: no write of the old epoch begins after the cut may have been recorded. So once commit has been called,
// writes are held back until it has given a definite answer, even if ctx ends. Without a quorum this costs little,
// because the lease would soon expire and stop the writes too.
//
// An error means that nothing was cut, with two exceptions: all volumes ended meanwhile, or commit refused to repeat a
// call that had no answer. In these cases, only the record shows whether the volumes were cut.
func Cut(ctx context.Context, volumes []*Volume,
	commit func(ctx context.Context, recs []model.Volume) ([]model.Volume, error),
) error {
	for try := cutHold; ; try *= 2 {
		err := cutWithin(ctx, try, volumes, commit)
		if !errors.Is(err, errWriting) || try >= maxCutHold {
			return err
		}
		select {
		case <-time.After(try): // writes may run for as long as they were held back
		case <-ctx.Done():
			return err
		}
	}
}

// cutWithin tries a cut once. It waits for the writes in flight for the given time.
func cutWithin(ctx context.Context, limit time.Duration, volumes []*Volume,
	commit func(ctx context.Context, recs []model.Volume) ([]model.Volume, error),
) error {
	for _, v := range volumes {
		if err := v.leased(ctx); err != nil {
			return err
		}
	}
	hold, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	spans := make([]span, len(volumes))
	for i, v := range volumes {
		// A shared lock of everything waits for each write in flight, and no later write passes it.
		spans[i] = span{hi: math.MaxInt64, cut: true}
		if err := v.spans.acquire(hold, &spans[i]); err != nil {
			if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
				if id := v.fullDisk(); id != 0 {
					return model.Errorf(model.NoSpace,
						"writes to volume %s wait for room on disk %s; nothing was cut", v.id, id)
				}
				text := fmt.Sprintf("writes to volume %s under way did not end within %s; nothing was cut", v.id, limit)
				return &model.Error{Code: model.Unavailable, Text: text, Err: errWriting}
			}
			return err
		}
		defer v.spans.release(&spans[i])
	}
	return decideCut(ctx, hold, volumes, commit)
}

// decideCut calls commit until the outcome is known; the volumes' writes are held. It repeats a conflict
// while hold lasts, and a call without a definite answer until there is one. A refusal says nothing about
// earlier calls: if one of them had no answer, it is made void, and the records decide.
func decideCut(ctx, hold context.Context, volumes []*Volume,
	commit func(ctx context.Context, recs []model.Volume) ([]model.Volume, error),
) error {
	unsure := false
	for pause := commitMin; ; pause = min(2*pause, commitMax) {
		recs := make([]model.Volume, len(volumes))
		for i, v := range volumes {
			recs[i] = v.known()
		}
		try, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
		now, err := commit(try, recs)
		cancel()
		moved := adoptAll(volumes, recs, now)
		switch code := model.CodeOf(err); {
		case err == nil:
			return nil
		case code == model.Conflict && moved && hold.Err() == nil:
			continue
		case code != model.Unavailable && code != model.Internal && (!unsure || void(ctx, volumes[0]) && adoptRecorded(ctx, volumes)):
			return err
		}
		if !slices.ContainsFunc(volumes, func(v *Volume) bool { return v.Err() == nil }) {
			return fmt.Errorf("the volume ended before its cut was decided: %w", err)
		}
		if !unsure {
			volumes[0].log.Warn("cut is not decided yet", "volume", volumes[0].id, "err", err)
		}
		unsure = true
		time.Sleep(pause)
	}
}

// void makes sure that no earlier proposal of a cut can still be recorded, and reports whether it succeeded. Otherwise a
// proposal could be recorded after it was refused, as soon as the reason has passed. It names the revisions of all its
// volumes, so it is enough to raise one of them.
func void(ctx context.Context, v *Volume) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	proposed := v.known().Revision
	rec, err := v.cfg.Record.ChangeMembers(ctx, v.id, v.gen, proposed, nil)
	switch model.CodeOf(err) { //nolint:exhaustive // all others leave it open
	case "", model.Conflict:
		return rec.Revision > proposed
	case model.Fenced, model.NotFound: // the generation in the proposal has ended
		return true
	}
	return false
}

// adoptRecorded gives volumes their present records, and reports whether all could be read.
func adoptRecorded(ctx context.Context, volumes []*Volume) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	for _, v := range volumes {
		rec, err := v.cfg.Record.Volume(ctx, v.id)
		switch {
		case err == nil:
			_ = v.Follow(rec) // an error says that the volume has ended: it writes no more
		case model.CodeOf(err) != model.NotFound:
			return false
		}
	}
	return true
}

// adoptAll gives volumes their records. It reports whether one of them now knows a newer record than the
// proposed one, from recs or because it followed the record meanwhile.
func adoptAll(volumes []*Volume, proposed, recs []model.Volume) (moved bool) {
	for i, v := range volumes {
		v.mu.Lock()
		for _, rec := range recs {
			if rec.ID == v.id && v.err == nil {
				v.adopt(rec)
			}
		}
		moved = moved || v.err == nil && v.rec.Revision > proposed[i].Revision
		v.unlock()
	}
	return moved
}

// known returns the record as the holder knows it. Its columns are shared and read-only.
func (v *Volume) known() model.Volume {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.rec
}
