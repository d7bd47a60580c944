package operations

import (
	"context"
	"sync"
	"time"
)

// sharedTime is how long a shared run may take.
const sharedTime = 10 * time.Minute

// A shared does the same work for several callers. Only one run is in progress. Callers that come meanwhile wait for the next
// run, so no result is older than its request. A run goes on when its callers have gone, for those that ask again.
type shared[T any] struct {
	mu   sync.Mutex // guards the fields below; no code blocks while it holds mu
	last *run[T]    // the newest run, or nil
}

type run[T any] struct {
	begun bool // guarded by the mutex of shared
	ended chan struct{}
	value T
	err   error
}

// get returns the result of work. work gets the value of the last run that succeeded.
func (s *shared[T]) get(ctx context.Context, work func(ctx context.Context, last T) (T, error)) (value T, err error) {
	s.mu.Lock()
	r := s.last
	if r == nil || r.begun {
		before := r
		r = &run[T]{ended: make(chan struct{})}
		s.last = r
		go s.carryOut(context.WithoutCancel(ctx), r, before, work) // ends after sharedTime at the latest
	}
	s.mu.Unlock()
	select {
	case <-r.ended:
		return r.value, r.err
	case <-ctx.Done():
		return value, context.Cause(ctx)
	}
}

func (s *shared[T]) carryOut(ctx context.Context, r, before *run[T], work func(context.Context, T) (T, error)) {
	defer close(r.ended)
	if before != nil {
		<-before.ended
		r.value = before.value
	}
	s.mu.Lock()
	r.begun = true
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, sharedTime)
	defer cancel()
	value, err := work(ctx, r.value)
	if r.err = err; err == nil {
		r.value = value
	}
}
