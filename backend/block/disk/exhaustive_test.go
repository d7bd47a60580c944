package disk_test

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"

	"drystone.example/drystone/backend/base/uring"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/disk/disktest"
	"drystone.example/drystone/backend/model"
)

var (
	exhaustive = flag.Bool("disk.exhaustive", false, "every history of three, from both beginnings, with more cuts")
	oneHistory = flag.String("disk.history", "", "only this one, as a failure names it")
)

// alphabet has the operations of a history. Most crash bugs of file systems need three operations
// or fewer on a new file system (Mohan et al., OSDI 2018).
var alphabet = []string{"part", "whole", "discard", "copy", "remove", "epoch", "checkpoint", "prepare", "forget"}

// A history is a sequence of these operations, with the state that is needed to make ops of them.
type history struct {
	gen   model.Generation
	last  uint64
	epoch model.Epoch
	seed  uint64
}

// next returns the step for a word of the alphabet.
func (h *history) next(word string) step {
	h.seed++
	op := &disk.Op{Volume: 1, Generation: h.gen, Number: h.last + 1, Prev: h.last, Epoch: h.epoch}
	switch word {
	case "part": // the end of one page and the beginning of the next
		op.Kind, op.Block, op.Count = disk.Write, 13, 5
	case "whole": // two pages, and a part of a third
		op.Kind, op.Block, op.Count = disk.Write, 0, 34
	case "discard": // a part of a page and all of one
		op.Kind, op.Block, op.Count = disk.Discard, 12, 20
	case "copy":
		op = copyOp(h.gen, op.Number, op.Prev, 0, h.epoch, model.Stamp{Generation: 1, Number: 1}, 0x80f1, h.seed)
	case "remove":
		op.Kind, op.Page = disk.Remove, 1
	case "forget": // the previous epoch's version of a page, as after a snapshot was deleted
		op.Kind, op.Page, op.Epoch = disk.Remove, 0, max(h.epoch, 1)-1
	case "epoch": // later ops belong to a new epoch; the row continues
		h.epoch++
		op.Kind = disk.Mark
	case "checkpoint":
		return step{checkpoint: true}
	case "prepare":
		h.gen++
		h.last = 0
		return step{prepare: h.gen}
	}
	if op.Kind == disk.Write {
		op.Data, op.Sums = data(int(op.Count), h.seed)
	}
	if op.Kind == disk.Mark || h.seed%2 == 0 { // the watermark follows the acknowledged ops, now and then
		op.Watermark = model.Stamp{Generation: h.gen, Number: h.last}
	}
	h.last = op.Number
	return step{op: op}
}

// histories returns all sequences of up to n words.
func histories(n int) (out [][]string) {
	last := [][]string{nil}
	for range n {
		var longer [][]string
		for _, h := range last {
			for _, w := range alphabet {
				longer = append(longer, append(h[:len(h):len(h)], w))
			}
		}
		out = append(out, longer...)
		last = longer
	}
	return out
}

// The test tries every history of up to three operations on a new disk, of up to two on a disk with
// a page in two places, and of three on a disk with a whole page and a partial one. It cuts the
// power at every sync and during every write, with any part of that write and of the unsynced data
// surviving. Acknowledged ops are then on the disk, each block of an unacknowledged op is old or
// new, no promise is forgotten, and uncertain versions are listed.
//
// The power is cut in the last operation only, because shorter histories cover the others. Of the
// histories of three, a fifth is tried unless all are asked for.
func TestEveryShortHistory(t *testing.T) {
	begun, subsets := []string{"", "whole epoch part"}, []int{0, 100, 50}
	if *exhaustive {
		begun = append(begun, "whole part checkpoint")
		subsets = append(subsets, 50, 20, 80)
	}
	cuts, n := 0, 0
	for _, before := range begun {
		for i, words := range histories(3) {
			if len(words) == 3 && (i%5 != 0 || before != "") && !*exhaustive && *oneHistory == "" {
				continue
			}
			words = append(strings.Fields(before), words...)
			if *oneHistory != "" && strings.Join(words, " ") != *oneHistory {
				continue
			}
			cuts += tryHistory(t, words, subsets)
			n++
		}
	}
	t.Logf("%d histories, %d power cuts", n, cuts)
}

// tryHistory runs the operations, cuts the power in the last one, and returns the number of cuts.
func tryHistory(t *testing.T, words []string, subsets []int) (cuts int) {
	t.Helper()
	ctx := context.Background()
	drive := disktest.New(1, 16<<20)
	if _, err := drive.Format(ctx, cluster); err != nil {
		t.Fatal(err)
	}
	d, err := heard(drive.Open(ctx, disk.Options{Cluster: cluster}))
	if err != nil {
		t.Fatal(err)
	}
	h, w := &history{gen: 1}, newWorld()
	steps := []step{{prepare: 1}}
	for _, word := range words {
		steps = append(steps, h.next(word))
	}
	final := len(steps) - 1
	if _, err := runScript(d, w, steps[:final]); err != nil {
		t.Fatalf("%v: %v", words, err)
	}
	var mu sync.Mutex // pebble sends requests from its own goroutines
	var check []moment
	before := w.clone()
	cut := func(what string) {
		mu.Lock()
		defer mu.Unlock()
		for i, percent := range subsets {
			n := len(check)
			check = append(check, moment{
				drive: drive.Clone(uint64(n), percent), before: before, underway: steps[final].op,
				at: fmt.Sprintf("-disk.history=%q: cut %d.%d, %s, %d %%", strings.Join(words, " "), n, i, what, percent),
			})
		}
	}
	drive.SetFlight(func(r *disktest.Request) { cut(fmt.Sprintf("write of %d bytes at %d on its way", r.Len, r.Off)) })
	drive.SetFault(func(r *disktest.Request) error {
		if r.Kind == uring.Sync {
			cut("before a sync")
		}
		return nil
	})
	if _, err := runScript(d, w, steps[final:]); err != nil {
		t.Fatalf("%v: %v", words, err)
	}
	merged(t, d) // wait for the merges that follow
	drive.SetFlight(nil)
	drive.SetFault(nil)
	mu.Lock() // a request of pebble may still be under way
	moments := check
	mu.Unlock()
	for i := range moments {
		moments[i].verify(t)
	}
	if n := len(moments); n > 0 { // all ops are acknowledged by now
		m := moment{drive: drive.Clone(uint64(n), 0), before: w, at: moments[n-1].at + ", answered"}
		m.verify(t)
	}
	if err := d.Close(); err != nil {
		t.Fatalf("%v: close: %v", words, err)
	}
	return len(moments) + 1
}
