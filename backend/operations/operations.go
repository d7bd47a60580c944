// Package operations carries out the requests of users: placement decides, the record stores the decisions, and the
// agents do the work. An operation that fails removes everything that it has created.
package operations

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/agent"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/safety"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/guest/guestfs"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/node/config"
	"drystone.example/drystone/backend/protection/backup"
	"drystone.example/drystone/backend/protection/failover"
	"drystone.example/drystone/backend/protection/replica"
)

// Config has the parts that operations use.
type Config struct {
	Dir     config.Dir
	Node    config.Node
	Record  *meta.Record
	Agent   *agent.Agent
	Wire    *wire.Transport
	Dial    replica.Dialer // to nodes of other clusters
	Log     *slog.Logger
	Up      func(model.NodeID) bool                       // whether a node seems to be up
	Seen    func(model.NodeID) (up bool, since time.Time) // the same, and since when it has been up or away
	Started time.Time
	Reboot  []string // the command that reboots this machine; empty: there is none
}

// Service carries out operations on this node.
type Service struct {
	Config

	backups  *backup.Maker
	targets  atTargets
	failover *failover.Executor
	files    *guestfs.Pool
	cuts     cuts
	survey   safety.Survey
	losses   losses
	reboots  chan rebootJob
}

// New returns the Service of a node.
func New(c Config) (*Service, error) {
	s := &Service{Config: c, reboots: make(chan rebootJob)}
	s.buildBackups()
	if err := s.buildFiles(); err != nil {
		return nil, err
	}
	s.buildFailover()
	wire.Handle(c.Wire, rebootKind, s.handleReboot)
	return s, nil
}

// findVM returns a linearizable view of the record, and a machine in it.
func (s *Service) findVM(ctx context.Context, id model.VMID) (*state.View, model.VM, error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, model.VM{}, err
	}
	vm, err := view.VM(id)
	return view, vm, err
}

// PeerRoutes returns the routes of failovers for nodes of other clusters.
func (s *Service) PeerRoutes() []replica.Route { return s.failover.Routes() }

// Run carries out backups, failovers and reboots that are due, and removes the leftovers of interrupted operations,
// until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { s.sweepCuts(ctx); return nil })
	go s.sweepStages() // nobody waits for it, because a file system may never answer
	group.Go(func() error { s.rebooting(ctx); return nil })
	group.Go(func() error { s.files.Run(ctx); return nil })
	group.Go(func() error { return s.backups.Run(ctx) })
	group.Go(func() error { return s.failover.Run(ctx) })
	return group.Wait()
}
