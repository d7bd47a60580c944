// Package disks manages the disks of one node: it finds, claims, opens, checks and closes them.
package disks

import (
	"context"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/block/disk"
	"drystone.example/drystone/backend/block/server"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/model"
)

// Config is the configuration of an Agent.
type Config struct {
	Paths   []string       // paths of disk files; other files in the same folders are searched for disks too
	Devices []model.DiskID // disks on block devices, found by their superblock
	Mounts  string         // folder of disk files, and of the mounted maps; empty: devices are not searched
	// MapMemory bounds the page map's cache of each disk; zero: disk.DefaultMapMemory.
	MapMemory model.Bytes

	Server *server.Server
	// Save stores this node's disks: the paths of disk files, and the disks on devices.
	Save func(paths []string, devices []model.DiskID) error
	// Repairs begins the repairs of one pass over a disk.
	Repairs func() Repairs
}

// An Agent manages the disks of one node. It is safe for concurrent use.
type Agent struct {
	*local.Node

	cfg         Config
	pathsLock   chan struct{} // held while cfg.Paths or cfg.Devices change
	configured  bool          // the daemon began with configured disks
	open        openDisks
	calls       deviceCalls
	scan        scan
	scrubPauses scrubPauses
	health      deviceHealth
	silences    silences
	free        freeDevices
}

// New makes an Agent and registers its calls. The Agent does nothing else before Start.
func New(n *local.Node, cfg Config) *Agent {
	a := &Agent{
		Node: n, cfg: cfg, pathsLock: make(chan struct{}, 1), configured: len(cfg.Paths)+len(cfg.Devices) > 0,
		open: newOpenDisks(), scan: newScan(), health: deviceHealth{all: map[model.DiskID]model.Hardware{}},
		free: newFreeDevices(),
	}
	wire.Handle(n.Wire, callAddDisk, a.handleAdd)
	wire.Handle(n.Wire, callFree, a.handleFree)
	wire.Handle(n.Wire, callScrub, a.handleScrub)
	n.Describe(a.describe)
	return a
}

// Start begins to manage the disks. That ends when the node stops.
func (a *Agent) Start() {
	for _, run := range []func(context.Context){
		a.runScan, a.syncCloneFamilies, a.runScrubs, a.watchDiskFiles, a.runHealthChecks, a.runProbes,
	} {
		a.Work.Go(func() { run(a.Ctx) })
	}
}

// Await waits until the node has searched for its disks and opened them.
func (a *Agent) Await(ctx context.Context) error { return a.scan.await(ctx) }

// AwaitConfigured waits until the disks configured for this node are open. It does not wait for disks that are
// missing or belong to other nodes. It waits at most five seconds, because the node of a disk is unknown while the
// cluster cannot be reached.
func (a *Agent) AwaitConfigured(ctx context.Context) {
	if !a.configured {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, awaitCluster)
	defer cancel()
	_ = a.scan.await(ctx) // disks that are found later are opened as well
}

// Get returns a disk of this node, if it is open.
func (a *Agent) Get(id model.DiskID) (*disk.Disk, bool) { return a.open.get(id) }

// All returns the open disks.
func (a *Agent) All() map[model.DiskID]*disk.Disk { return a.open.all() }
