package failover

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var (
	nightly = flag.Bool("model.large", false, "explore the large bounds too, and leave out each rule in turn")
	limit   = flag.Int("model.limit", 15_000_000, "states at most of a bound")
	walks   = flag.Int("model.walks", 300, "random walks")
)

// Every state within the bounds keeps every invariant, and leads back to a protected group.
func TestRulesHold(t *testing.T) {
	bounds := small
	if *nightly {
		bounds = slices.Concat(small, medium, large)
	}
	for _, b := range bounds {
		t.Run(b.Name, func(t *testing.T) {
			x := &Search{Model: Model{Bound: b}}
			whole := x.run(*limit)
			if x.what != "" {
				t.Fatalf("%s after:\n%s", x.what, x.trace())
			}
			if !whole {
				t.Errorf("more than %d states", x.Count)
			}
			t.Logf("%d states", x.Count)
		})
	}
}

// Each rule is needed: left out, some invariant breaks.
func TestMistakesAreCaught(t *testing.T) {
	all := slices.Concat(small, medium)
	for k := None + 1; k < mistakes; k++ {
		if !*nightly && k < NeverGivenUp && k != GiveEarly && k != GuestLeftOn && k != SourceReturns && k != SyncInTrial {
			continue // planned failovers depend on these
		}
		t.Run(mistake[k].name, func(t *testing.T) {
			bound := cmp.Or(mistake[k].bound, medium[0].Name)
			at := slices.IndexFunc(all, func(b Bound) bool { return b.Name == bound })
			if at < 0 {
				t.Fatalf("there is no bound %q", bound)
			}
			x := &Search{Model: Model{Bound: all[at], Mistake: k}}
			if x.run(*limit); x.what == "" {
				t.Fatalf("%s: not caught in the %d states of %q", mistake[k].text, x.Count, bound)
			}
			t.Logf("%s: %s after:\n%s", mistake[k].text, x.what, x.trace())
		})
	}
}

// Random walks cover what exploration cannot reach: all features together, over many steps.
func TestRandomWalks(t *testing.T) {
	first := uint64(1)
	if *nightly {
		first = rand.Uint64()
	}
	x := &Search{Model: Model{Bound: wide}}
	steps := 0
	for n := range *walks {
		seed := first + uint64(n)
		what, path := x.walk(rand.New(rand.NewPCG(seed, 1)), 300)
		if steps += len(path); what != "" {
			var b strings.Builder
			for i, s := range path {
				fmt.Fprintf(&b, "  %3d %v\n", i+1, s)
			}
			t.Fatalf("walk with seed %d: %s after:\n%s", seed, what, b.String())
		}
	}
	t.Logf("%d walks from seed %d, %d steps", *walks, first, steps)
}
