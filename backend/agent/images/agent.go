// Package images brings disk images, archives of machines and boot files to a node, and exports them.
package images

import (
	"context"
	"net"

	"drystone.example/drystone/backend/agent/exports"
	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/agent/volumes"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/model"
)

// Config is the configuration of an Agent.
type Config struct {
	Files   string // folder of boot files
	Scratch string // folder for uploads
}

// An Agent imports and exports images on one node, and keeps the node's boot files. It is safe for concurrent use.
type Agent struct {
	*local.Node

	cfg     Config
	files   Files
	volumes *volumes.Agent
	exports *exports.Agent
}

// New makes an Agent and registers its calls.
func New(n *local.Node, v *volumes.Agent, e *exports.Agent, cfg Config) *Agent {
	a := &Agent{Node: n, cfg: cfg, files: NewFiles(cfg.Files, n.FreeIn), volumes: v, exports: e}
	wire.Handle(n.Wire, callFile, a.handleFile)
	n.Wire.Serve(fileProto, func(_ context.Context, peer model.NodeID, conn net.Conn) {
		if err := a.files.serve(conn); err != nil && model.CodeOf(err) != model.NotFound {
			a.Log.Debug("file was not sent", "node", peer, "err", err)
		}
	})
	return a
}

// Start removes the files of imports that ended with an earlier daemon, and begins to sweep the boot files.
func (a *Agent) Start() {
	a.sweepScratch()
	a.Work.Go(a.runSweeps)
}
