package disks

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

// answerMost is how long others wait for a device to answer a read. A healthy device needs less, even if it has to start
// its motor or has much other work.
const answerMost = 5 * time.Second

var errSilent = model.Errorf(model.Unavailable, "the device does not answer")

// deviceCalls runs calls that use devices. Nothing can interrupt a call to a device that hangs. So each call has a
// goroutine of its own, and others wait for it only for a limited time. The zero value is ready to use.
type deviceCalls struct {
	patience time.Duration // for the identity of a disk; zero: answerMost

	mu    sync.Mutex      // nothing blocks under it
	under map[string]bool // the calls that have not ended, by name
}

// begin notes that a call begins. It returns false while another call with the same name has not ended. So the number of
// goroutines that wait for a device is limited.
func (c *deviceCalls) begin(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.under[name] {
		return false
	}
	if c.under == nil {
		c.under = map[string]bool{}
	}
	c.under[name] = true
	return true
}

func (c *deviceCalls) end(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.under, name)
}

// isUnderWay reports whether a call has begun and not ended.
func (c *deviceCalls) isUnderWay(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.under[name]
}

// do runs a call, and waits for it for up to most. If the call has not ended by then, it goes on alone, and do returns
// errSilent. It does the same if an earlier call with this name is still under way.
func (c *deviceCalls) do(name string, most time.Duration, call func() error) error {
	_, err := ask(c, name, most, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// ask is do for a call with a result.
func ask[T any](c *deviceCalls, name string, most time.Duration, call func() (T, error)) (T, error) {
	type answer struct {
		got T
		err error
	}
	if !c.begin(name) {
		return answer{}.got, errSilent
	}
	ended := make(chan answer, 1)
	go func() {
		got, err := call()
		c.end(name)
		ended <- answer{got, err}
	}()
	late := time.NewTimer(most)
	defer late.Stop()
	select {
	case a := <-ended:
		return a.got, a.err
	case <-late.C:
		return answer{}.got, errSilent
	}
}

// Each does some work on each open disk, as forAll does. The name identifies the kind of work.
func (a *Agent) Each(name string, do func(*disk.Disk)) {
	open, paths := a.open.all(), map[model.DiskID][]string{}
	for id := range open {
		paths[id] = []string{a.open.pathOf(id)}
	}
	a.forAll(name, paths, func(id model.DiskID) { do(open[id]) })
}

// forAll does some work on all disks at these paths at the same time. It does not wait for a device that has ceased to
// answer: the work on that disk goes on when the device answers. Until then, forAll leaves the disk out for work of this
// name.
func (a *Agent) forAll(name string, paths map[model.DiskID][]string, do func(model.DiskID)) {
	left := map[model.DiskID]bool{}
	ended := make(chan model.DiskID, len(paths))
	for id := range paths {
		if !a.calls.begin(workOn(name, id)) {
			continue
		}
		left[id] = true
		go func() {
			defer func() { ended <- id }()
			defer a.calls.end(workOn(name, id))
			do(id)
		}()
	}
	for len(left) > 0 {
		select {
		case id := <-ended:
			delete(left, id)
		case <-time.After(answerMost):
			maps.DeleteFunc(left, func(id model.DiskID, _ bool) bool { return slices.ContainsFunc(paths[id], a.isSilent) })
		}
	}
}

func workOn(name string, id model.DiskID) string { return name + " " + id.String() }

// isSilent reports whether a file or device does not answer.
func (a *Agent) isSilent(path string) bool {
	_, err := ask(&a.calls, "read "+path, answerMost, func() (disk.Identity, error) { return disk.Identify(path) })
	return errors.Is(err, errSilent)
}
