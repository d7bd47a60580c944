package disks

import (
	"context"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/model"
)

const (
	probeEvery   = 5 * time.Second
	silentKept   = time.Hour // how long a node reports that a device did not answer
	silentLeast  = 5 * time.Second
	silentAgain  = 10 * time.Second // a device that did not answer is silent until it has worked for so long
	probeOfADisk = "probe "
)

// silences notes when devices did not answer.
type silences struct {
	mu  sync.Mutex // nothing blocks under it
	all map[model.DiskID]silence
}

// A silence describes how a device has answered the probes.
type silence struct {
	began time.Time     // of the probe under way; zero: there is none
	last  time.Time     // when the device was last found silent
	most  time.Duration // the longest time for an answer, if it was at least silentLeast
}

func (s *silences) begin(id model.DiskID, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.all[id]
	one.began = now
	if s.all == nil {
		s.all = map[model.DiskID]silence{}
	}
	s.all[id] = one
}

func (s *silences) end(id model.DiskID, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.all[id]
	if now.Sub(one.last) > silentKept {
		one.most = 0
	}
	if took := now.Sub(one.began); took >= silentLeast {
		one.last, one.most = now, max(one.most, took)
	}
	one.began = time.Time{}
	s.all[id] = one
}

// of returns what the node reports about a disk.
func (s *silences) of(id model.DiskID, now time.Time) model.Silence {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.all[id]
	waits := time.Duration(0)
	if !one.began.IsZero() {
		waits = now.Sub(one.began)
	}
	switch {
	case waits >= silentLeast:
		return model.Silence{Lasts: true, Most: max(waits, one.most)}
	case one.most == 0 || now.Sub(one.last) > silentKept:
		return model.Silence{}
	}
	return model.Silence{Lasts: now.Sub(one.last) < silentAgain, Most: one.most}
}

// runProbes reads the beginning of each open disk every few seconds. So a device that hangs is noticed and named, even if
// nobody uses it.
func (a *Agent) runProbes(ctx context.Context) {
	local.Every(ctx, probeEvery, func(now time.Time) {
		for id := range a.open.all() {
			if !a.calls.begin(probeOfADisk + id.String()) {
				continue
			}
			path := a.open.pathOf(id)
			a.silences.begin(id, now)
			go func() { // ends when the device answers
				defer a.calls.end(probeOfADisk + id.String())
				_, _ = disk.Identify(path) // an error is an answer
				a.silences.end(id, time.Now())
			}()
		}
	})
}
