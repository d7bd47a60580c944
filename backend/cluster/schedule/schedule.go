// Package schedule computes when snapshots of machines are due and which of them are kept. It never reads
// the clock: the results depend only on the schedule and the given times.
package schedule

import (
	"slices"
	"sort"
	"time"
	_ "time/tzdata" // the same time zones on every node: Debian 13 does not install all names

	"drystone.example/drystone/backend/model"
)

// closest is how close to each other the times of a rule may be.
const closest = 5 * time.Minute

// A Schedule is a parsed schedule.
type Schedule struct {
	zone  *time.Location
	rules []rule
}

// The spans that are searched for times, one after the other. A rule without a time in the last span
// counts as never occurring.
var spans = []time.Duration{26 * time.Hour, 9 * 24 * time.Hour, 40 * 24 * time.Hour, 400 * 24 * time.Hour}

// Parse reads a schedule. It refuses rules that do not exist in the calendar, never occur, or occur too
// often.
func Parse(s model.Schedule) (*Schedule, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	out := &Schedule{zone: time.Local}
	if s.Zone != "" {
		zone, err := time.LoadLocation(s.Zone)
		if err != nil {
			return nil, model.Errorf(model.Invalid, "there is no time zone %q; write it like Europe/Berlin", s.Zone)
		}
		out.zone = zone
	}
	for _, r := range s.Rules {
		parsed, err := parseRule(r)
		if err != nil {
			return nil, err
		}
		out.rules = append(out.rules, parsed)
	}
	return out, nil
}

// Last returns the newest due time in the period (after, now]; zero: there is none.
func (s *Schedule) Last(after, now time.Time) (newest time.Time) {
	for _, r := range s.rules {
		if t := s.floor(r, after, now); t.After(newest) {
			newest = t
		}
	}
	return newest
}

// floor returns the newest time of a rule in the period (after, now].
func (s *Schedule) floor(r rule, after, now time.Time) time.Time {
	if r.dense {
		all := r.near(now, s.zone)
		if n := sort.Search(len(all), func(i int) bool { return all[i].After(now) }); n > 0 {
			if newest := all[n-1]; newest.After(after) {
				return newest
			}
			return time.Time{}
		}
	}
	for _, span := range spans {
		from := now.Add(-span)
		if from.Before(after) {
			from = after
		}
		if all := r.between(from, now, s.zone); len(all) > 0 {
			return all[len(all)-1]
		}
		if from.Equal(after) {
			break
		}
	}
	return time.Time{}
}

// Next returns the next due times after from, at most n.
func (s *Schedule) Next(from time.Time, n int) (out []time.Time) {
	for _, span := range spans {
		out = nil
		for _, r := range s.rules {
			out = append(out, r.between(from, from.Add(span), s.zone)...)
		}
		slices.SortFunc(out, time.Time.Compare)
		if out = slices.CompactFunc(out, time.Time.Equal); len(out) >= n {
			return out[:n]
		}
	}
	return out
}

// Interval returns the time between the next two due times after from.
func (s *Schedule) Interval(from time.Time) time.Duration {
	next := s.Next(from, 2)
	if len(next) < 2 {
		return spans[len(spans)-1]
	}
	return next[1].Sub(next[0])
}

// Drop returns the snapshots that no rule keeps, as indexes in made. made has the due times of the
// snapshots, oldest first. The newest snapshot is always kept.
func (s *Schedule) Drop(made []time.Time) (drop []int) {
	for i, rules := range s.Kept(made) {
		if len(rules) == 0 && i < len(made)-1 {
			drop = append(drop, i)
		}
	}
	return drop
}

// Kept returns, for each snapshot, the indexes of the rules that keep it. made is as for Drop.
//
// A rule keeps the first snapshot at or after each of its times, until it has its number of snapshots. So
// a period without snapshots does not reduce their number, and old snapshots count for the new rules after
// a change of the schedule.
func (s *Schedule) Kept(made []time.Time) [][]int {
	keep := make([][]int, len(made))
	for number, r := range s.rules {
		var begin time.Time // the rule's time that the current snapshots belong to
		first, kept := -1, 0
		for i := len(made) - 1; i >= 0 && kept < r.keep; i-- {
			if !begin.IsZero() && !made[i].Before(begin) {
				first = i
				continue
			}
			if first >= 0 {
				keep[first] = append(keep[first], number)
				kept++
			}
			if begin, first = s.floor(r, time.Time{}, made[i]), i; begin.IsZero() {
				first = -1 // the rule has no such time
				break
			}
		}
		if first >= 0 && kept < r.keep {
			keep[first] = append(keep[first], number)
		}
	}
	return keep
}
