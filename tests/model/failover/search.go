package failover

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"strings"
	"sync"
)

var seed = maphash.MakeSeed()

func hash(s *State, buf []byte) uint64 { return maphash.Bytes(seed, s.key(buf)) }

// A Table stores hashes. It is safe for concurrent use.
type Table [64]struct {
	sync.Mutex
	from map[uint64]uint64
}

// claim stores a hash with the previous state's, and reports whether it is new.
func (t *Table) claim(h, from uint64) bool {
	s := &t[h%64]
	s.Lock()
	defer s.Unlock()
	if _, old := s.from[h]; old {
		return false
	}
	if s.from == nil {
		s.from = map[uint64]uint64{}
	}
	s.from[h] = from
	return true
}

func (t *Table) has(h uint64) bool {
	s := &t[h%64]
	s.Lock()
	defer s.Unlock()
	_, old := s.from[h]
	return old
}

// A Search is a breadth-first exploration, so the first violation found has a shortest trace.
type Search struct {
	Model
	Count int

	seen  Table
	cured [3]Table // states from which a way is known to lead to its end
	mu    sync.Mutex
	bad   uint64
	what  string
}

// run explores until there is a violation, nothing new, or more than limit states.
func (x *Search) run(limit int) (whole bool) {
	start := x.start()
	x.seen.claim(hash(&start, nil), 0)
	here := []State{start}
	for x.Count = 1; len(here) > 0 && x.what == ""; x.Count += len(here) {
		if x.Count > limit {
			return false
		}
		const workers = 2
		var next [workers][]State
		var wait sync.WaitGroup
		for w := range workers {
			wait.Go(func() {
				buf := make([]byte, 0, 64)
				for i := w; i < len(here); i += workers {
					next[w] = x.expand(&here[i], next[w], buf)
				}
			})
		}
		wait.Wait()
		here = append(next[0], next[1]...)
	}
	return x.what == ""
}

func (x *Search) expand(s *State, next []State, buf []byte) []State {
	from := hash(s, buf)
	x.steps(s, func(_ Step, t *State) {
		x.tidy(t)
		h := hash(t, buf)
		if !x.seen.claim(h, from) {
			return
		}
		what := x.check(t)
		for way := 0; way < len(ways) && what == ""; way++ {
			what = x.recovers(*t, way, nil)
		}
		if what != "" {
			x.mu.Lock()
			x.bad, x.what = h, what
			x.mu.Unlock()
		}
		next = append(next, *t)
	})
	return next
}

// trace is the shortest way to the violation.
func (x *Search) trace() string {
	var b strings.Builder
	var path []uint64
	for h := x.bad; h != 0; h = x.seen[h%64].from[h] {
		path = append(path, h)
	}
	now := x.start()
	for i := len(path) - 2; i >= 0; i-- {
		found := false
		before := now
		x.steps(&before, func(step Step, t *State) {
			if x.tidy(t); !found && hash(t, nil) == path[i] {
				found, now = true, *t
				fmt.Fprintf(&b, "  %2d %-64s %v\n", len(path)-1-i, step, t)
			}
		})
	}
	for way := 0; way < len(ways) && x.check(&now) == ""; way++ {
		if x.recovers(now, way, nil) == x.what {
			x.recovers(now, way, func(step Step, t *State) { fmt.Fprintf(&b, "   + %-64s %v\n", step, t) })
			break
		}
	}
	return b.String()
}

func (s Step) String() string {
	text := eventName[s.Event]
	if s.Event > MendLink && s.Event != Pause && s.Event != Resume {
		text = fmt.Sprintf("%c: %s", 'A'+s.At, text)
	}
	switch s.Event { //nolint:exhaustive // the others have no number
	case Delay, Write, Hear, Give, Become, Cut, CutLocal, Keep, Arrive, Confirm, TakeOver, OtherPoint, Delete:
		text += fmt.Sprint(" ", s.Arg)
	}
	return text
}

// ways has the rank of each event in each Way; 0: not in the Way.
var ways = [3][events]int{onward.ranks(), back.ranks(), atOnce.ranks()}

const toRun = 2 // the way that only makes the group run

func (w Way) ranks() (ranks [events]int) {
	for i, e := range w {
		ranks[e] = i + 1
	}
	return ranks
}

// recovers follows a way without faults until the group is protected (O3, O5) or runs (O7). It returns the violation,
// or "". If see is not nil, it is called with each step.
func (x *Search) recovers(s State, way int, see emit) string {
	free := x.Model
	free.Ops, free.Faults, free.Losses, free.Deletes, free.Fills, free.Erases = 1, 0, 0, 0, 0, 0
	there, cannot := func() bool { return free.protectedAt(&s) >= 0 }, "O3: the group cannot be brought back to protected"
	if way == toRun {
		there, cannot = func() bool { return free.served(&s) }, "O7: the group cannot be made to run"
	}
	var path []uint64
	for range 100 {
		s.Ops, s.Faults, s.Losses, s.Tests, s.Deletes, s.Fills, s.Erases = 0, 0, 0, 0, 0, 0, 0
		h := hash(&s, nil)
		if x.cured[way].has(h) || there() {
			for _, h := range path {
				x.cured[way].claim(h, 0)
			}
			return ""
		}
		path = append(path, h)
		step, next := free.follow(&s, &ways[way])
		if step.Event == 0 {
			return cannot
		}
		if see != nil {
			see(step, &next)
		}
		if what := free.check(&next); what != "" {
			return what
		}
		s = next
	}
	return "O3: bringing the group back does not end"
}

// follow takes the possible step that comes first in a way. An operator forces a failover only if no side that works owns
// the group.
func (m *Model) follow(s *State, ranks *[events]int) (best Step, next State) {
	m.steps(s, func(step Step, t *State) {
		rank := ranks[step.Event]
		if step.Event == TakeOver && (s.At[0].Up && s.At[0].owns() || s.At[1].Up && s.At[1].owns() || step.Arg != uint8(s.At[step.At].Disk)) {
			rank = 0
		}
		if rank != 0 && (best.Event == 0 || rank < ranks[best.Event]) {
			best, next = step, *t
		}
	})
	m.tidy(&next)
	return best, next
}

// walk takes random steps, faults and operations less often than others.
func (x *Search) walk(r *rand.Rand, length int) (what string, path []Step) {
	s := x.start()
	for range length {
		n := 0
		var pick State
		var taken Step
		x.steps(&s, func(step Step, t *State) {
			weight := 6
			if step.Event <= Delay || step.Event >= HandOver {
				weight = 1
			}
			if n += weight; r.IntN(n) < weight {
				pick, taken = *t, step
			}
		})
		if n == 0 {
			break // everything is used up, and at rest
		}
		x.tidy(&pick)
		s, path = pick, append(path, taken)
		what = x.check(&s)
		for way := 0; way < len(ways) && what == ""; way++ {
			what = x.recovers(s, way, nil)
		}
		if what != "" {
			break
		}
	}
	return what, path
}
