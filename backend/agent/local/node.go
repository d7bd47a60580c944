// Package local has what all parts of a node's agent use: the node's identity, the record, calls to other nodes,
// goroutines, tasks, and the node's report about itself.
package local

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/model"
)

// Config is the configuration of a Node.
type Config struct {
	Cluster model.ClusterID
	Self    model.NodeID
	Sockets string // folder of sockets
	Record  string // folder of the record
	CPUs    int
	Memory  model.Bytes

	// Room returns how much may be written to the file system of a folder; nil: RoomIn.
	Room func(dir string) (model.Bytes, error)

	Meta *meta.Record
	Wire *wire.Transport
	Up   func(model.NodeID) bool          // whether a node seems up; a hint
	Away func(model.NodeID) time.Duration // how long a node has seemed away; a hint

	// Leading returns the state that only the leader has. It is set before the node runs.
	Leading func() model.Leading

	Reboots bool // whether the node can be rebooted by others

	// Before has the tasks that the previous daemon passed to SaveTasks last. If SaveTasks is nil, no tasks are
	// saved.
	Before    []Task
	SaveTasks func([]Task) error

	Log *slog.Logger
}

// A Node is one node, as the parts of its agent see it. It is safe for concurrent use.
type Node struct {
	Config

	Ctx   context.Context // for all work that outlives a request; ends with Stop
	Stop  context.CancelFunc
	Work  Workers // every goroutine of the agent
	Tasks Tasks

	savingTasks sync.Mutex // held while the tasks are saved
	reports     reports
	addresses   ownAddresses
	parts       []func(context.Context, *Report) // add their parts to the node's report
}

// New makes a Node and registers its calls.
func New(cfg Config) *Node {
	n := &Node{Config: cfg, reports: reports{nodes: map[model.NodeID]Report{}}}
	n.Ctx, n.Stop = context.WithCancel(context.Background()) //nolint:gosec // the agent calls Stop
	wire.Handle(cfg.Wire, callReport, n.handleReport)
	wire.Handle(cfg.Wire, callCancel, n.handleCancel)
	return n
}

// KeepTasks loads the tasks of the previous daemon, and saves all tasks until the node stops. life is the
// context of this daemon.
func (n *Node) KeepTasks(life context.Context) {
	if n.SaveTasks == nil {
		return
	}
	n.Tasks.resume(life, n.Before, time.Now())
	n.Work.Go(func() { n.keepTasks(n.Ctx) })
}

// AwaitChange waits until the records of a noun differ from those in view, and then for the time after. If there is
// no change within the time most, it stops waiting. It returns false if ctx has ended, and otherwise true.
func (n *Node) AwaitChange(ctx context.Context, view *state.View, noun state.Noun,
	after, most time.Duration,
) bool {
	was := view.Changed(noun)
	end := time.NewTimer(most)
	defer end.Stop()
	for changed := false; !changed; {
		select {
		case <-ctx.Done():
			return false
		case <-end.C:
			return true
		case <-view.Next():
			view = n.Meta.Local()
			changed = view.Changed(noun) != was
		}
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(after):
		return true
	}
}

// Every calls do once in each period until ctx ends.
func Every(ctx context.Context, period time.Duration, do func(now time.Time)) {
	tick := time.NewTicker(period)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			do(now)
		}
	}
}

// Retry calls do until it succeeds, fails with a permanent error, or the agent stops. It logs a permanent error with
// the message failure.
func (n *Node) Retry(failure string, do func(context.Context) error) {
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, 10*time.Second) {
		ctx, cancel := context.WithTimeout(n.Ctx, 10*time.Second)
		err := do(ctx)
		cancel()
		switch model.CodeOf(err) { //nolint:exhaustive // all other errors are permanent
		case "":
			return
		case model.Unavailable:
		default:
			if n.Ctx.Err() == nil {
				n.Log.Warn(failure, "err", err) //nolint:sloglint // constant at each caller
			}
			return
		}
		select {
		case <-n.Ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// GaveUp returns the error for a wait that ctx has ended. The text says what did not happen.
func GaveUp(ctx context.Context, format string, args ...any) error {
	return model.Errorf(model.Unavailable, format+": %w", append(args, context.Cause(ctx))...)
}

// IsClosed reports whether a channel is closed.
func IsClosed(ended <-chan struct{}) bool {
	select {
	case <-ended:
		return true
	default:
		return false
	}
}

// CauseOf returns the reason why ctx ended, if ctx has ended and err is not nil. err itself says only that ctx has
// ended.
func CauseOf(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
