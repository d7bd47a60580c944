// Package node builds a node from its parts, starts them in order and stops them in the reverse order. It is the only
// package that knows all parts.
package node

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"drystone.example/drystone/backend/agent"
	"drystone.example/drystone/backend/agent/disks"
	"drystone.example/drystone/backend/agent/exports"
	"drystone.example/drystone/backend/agent/guests"
	"drystone.example/drystone/backend/agent/images"
	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/agent/volumes"
	"drystone.example/drystone/backend/api"
	"drystone.example/drystone/backend/auth"
	"drystone.example/drystone/backend/base/atomicfile"
	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/block/server"
	"drystone.example/drystone/backend/block/volume"
	"drystone.example/drystone/backend/cluster/control"
	"drystone.example/drystone/backend/cluster/gossip"
	"drystone.example/drystone/backend/cluster/meta"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/pki"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/guest/guard"
	"drystone.example/drystone/backend/guest/virt"
	"drystone.example/drystone/backend/membership"
	"drystone.example/drystone/backend/metrics"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/node/config"
	"drystone.example/drystone/backend/operations"
	"drystone.example/drystone/backend/protection/pairing"
	"drystone.example/drystone/backend/protection/replica"
	"drystone.example/drystone/backend/transfer/fetch"
	"drystone.example/drystone/backend/transfer/shelf"
	"drystone.example/drystone/backend/transfer/spool"
	"drystone.example/drystone/frontend"
)

// A node is one running daemon with all its parts.
type node struct {
	dir     config.Dir
	cfg     config.Node
	log     *slog.Logger
	started time.Time

	keeper  *pki.Keeper
	members *membership.Members
	wire    *wire.Transport
	meta    *meta.Record
	gossip  *gossip.Gossip
	alive   *alive
	blocks  *server.Server
	remotes *server.Client
	agent   *agent.Agent
	control *control.Control
	metrics *metrics.Metrics
	uploads *spool.Spool
	shelf   *shelf.Shelf
	api     *api.Server

	operations *operations.Service
	pairing    *pairing.Pairing
	sender     *replica.Sender
	receiver   *replica.Receiver

	reboot []string // the command that reboots this machine; empty: none
}

// service carries out the requests of the API.
type service struct {
	*operations.Service
	*membership.Members
	*pairing.Pairing
}

var _ api.Service = service{}

// Run is the daemon: it runs the node of a folder until ctx ends, or until an error prevents the node from taking
// part in the cluster. Guests keep running when it returns. reboot is the command that reboots this server. If it is
// empty, other nodes cannot reboot this one.
func Run(ctx context.Context, dir config.Dir, reboot []string, log *slog.Logger) error {
	dir, err := absolute(dir)
	if err != nil {
		return err
	}
	cfg, err := config.Read(dir)
	if err != nil {
		return err
	}
	slog.SetDefault(log)
	n := &node{
		dir: dir, cfg: cfg, log: log, started: time.Now(),
		alive:  &alive{all: map[model.NodeID]seen{}},
		reboot: reboot,
	}
	if err := n.build(ctx); err != nil {
		return errors.Join(err, n.close())
	}
	return errors.Join(n.run(ctx), n.close())
}

func absolute(dir config.Dir) (config.Dir, error) {
	path, err := filepath.Abs(string(dir))
	if err != nil {
		return "", fmt.Errorf("find folder: %w", err)
	}
	return config.Dir(path), nil
}

// build makes the parts, each after the parts that it uses. The order also makes sure that protocols are registered
// with the wire before it runs.
func (n *node) build(ctx context.Context) (err error) {
	if n.keeper, err = pki.OpenKeeper(n.dir.PKI()); err != nil {
		return fmt.Errorf("open certificates: %w", err)
	}
	n.members = membership.New(membership.Config{Dir: n.dir, Node: n.cfg, Keeper: n.keeper, Log: n.log, Started: n.started, Up: n.up})
	if err := n.buildWire(ctx); err != nil {
		return err
	}
	if err := n.buildMeta(ctx); err != nil {
		return err
	}
	if err := n.buildGossip(); err != nil {
		return err
	}
	n.blocks = server.New(server.Config{MayHold: n.mayHold})
	n.wire.Serve(server.Proto, n.blocks.Serve)
	n.remotes = server.NewClient(n.wire)
	if err := n.buildAgent(ctx); err != nil {
		return err
	}
	if err := n.buildOperations(); err != nil {
		return err
	}
	n.control = control.New(control.Config{
		Self: n.cfg.ID, Meta: n.meta, Up: n.up, Met: n.alive.met, Hosts: n.operations.Hosts, Log: n.log,
		Maintain: n.agent.Volumes.Maintain, Situation: n.agent.Situation, Ailments: n.agent.Ailments, Short: n.agent.Short,
		Lost:  n.agent.Volumes.LostRanges,
		Loads: n.operations.Loads, Migrate: n.operations.Migrate, Outcome: n.operations.Outcome, Cut: n.agent.Guests.SnapshotDue,
		Meet: n.pairing.Meet, Tell: n.operations.TellWitness,
	})
	n.metrics = metrics.New(metrics.Config{
		Cluster: n.cfg.Cluster, Self: n.cfg.ID, Source: n.agent, Peers: peers{n}, Log: n.log, Dir: n.dir.History(),
		Known: n.machines,
	})
	n.handleMetrics()
	return n.buildAPI()
}

func (n *node) buildWire(ctx context.Context) error {
	address, err := netip.ParseAddr(n.cfg.Address)
	if err != nil {
		return fmt.Errorf("read address: %w", err)
	}
	n.wire = wire.New(wire.Config{
		Self: n.cfg.ID, Cluster: n.cfg.Cluster, Listen: config.HostPort(n.cfg.Address, config.WirePort),
		Network: wire.TCP{Local: address}, TLS: n.keeper, Allowed: n.members.Allowed, Resolve: n.members.Resolve,
	})
	_, err = n.wire.Listen(ctx)
	return err
}

func (n *node) buildMeta(ctx context.Context) (err error) {
	var peers []model.Node
	for _, p := range n.cfg.Peers {
		peers = append(peers, model.Node{ID: p.ID, Address: p.Address})
	}
	seen, err := n.newestEntrySeen()
	if err != nil {
		return fmt.Errorf("find the newest record entry that this node has had: %w", err)
	}
	n.meta, err = meta.Open(ctx, meta.Config{
		Dir: n.dir.Raft(), Self: n.cfg.ID, Wire: n.wire, Peers: peers, Seen: seen, Accept: n.cfg.AcceptRecord,
	})
	if err != nil {
		return fmt.Errorf("open record: %w", err)
	}
	n.members.Open(n.meta, n.wire)
	return n.meta.Err() // for example because this daemon is too old for the record
}

func (n *node) buildGossip() error {
	keys, err := membership.GossipKeys(n.dir)
	if err != nil {
		return err
	}
	address, err := netip.ParseAddr(n.cfg.Address)
	if err != nil {
		return fmt.Errorf("read address: %w", err)
	}
	n.gossip, err = gossip.Open(gossip.Config{
		Node: n.cfg.ID, Name: n.cfg.Name, Version: model.Version, Keys: keys,
		Listen: netip.AddrPortFrom(address, config.GossipPort), Peers: n.gossipPeers,
	})
	if err != nil {
		return fmt.Errorf("open gossip: %w", err)
	}
	return nil
}

// gossipPeers lists the gossip addresses of the other nodes.
func (n *node) gossipPeers() []string {
	var out []string
	for _, rec := range n.meta.Local().Nodes() {
		if rec.ID != n.cfg.ID {
			out = append(out, config.HostPort(rec.Address, config.GossipPort))
		}
	}
	if len(out) == 0 {
		for _, p := range n.cfg.Peers {
			out = append(out, config.HostPort(p.Address, config.GossipPort))
		}
	}
	return out
}

// up reports whether a node seems to be up according to gossip, which may be wrong.
func (n *node) up(id model.NodeID) bool {
	return id == n.cfg.ID || n.gossip.Status(id) == gossip.Alive
}

func (n *node) buildAgent(ctx context.Context) error {
	cpus, memory, err := machine()
	if err != nil {
		return err
	}
	cfg := agent.Config{
		Config: local.Config{
			Cluster: n.cfg.Cluster, Self: n.cfg.ID, Sockets: n.dir.Run(), Record: n.dir.Raft(),
			CPUs: cpus, Memory: memory, Reboots: len(n.reboot) > 0,
			Meta: n.meta, Wire: n.wire, Up: n.up, Away: n.awayFor, Log: n.log,
			Leading: func() model.Leading { return n.control.Leading() },
			Before:  n.tasksBefore(), SaveTasks: n.saveTasks,
		},
		Disks: disks.Config{
			Paths: n.cfg.Disks, Devices: n.cfg.Devices, Mounts: n.dir.Disks(),
			MapMemory: n.cfg.MapMemory, Server: n.blocks, Save: n.saveDisks,
		},
		Volumes: volumes.Config{
			Remote: func(node model.NodeID, id model.DiskID) volume.Disk { return n.remotes.Disk(node, id) },
		},
		Exports: exports.Config{State: n.dir.Run()},
		Images:  images.Config{Files: n.dir.Files(), Scratch: n.dir.Scratch()},
		Guests:  guests.Config{Taken: func(ctx context.Context, vm model.VM) bool { return n.pairing.TakenOver(ctx, vm) }},
	}
	if n.cfg.LibvirtURI != "" {
		cfg.Guests.Hypervisor, err = virt.New(virt.Config{ //nolint:contextcheck // it looks at the machine once, bounded
			URI: n.cfg.LibvirtURI, Dir: n.dir.VMs(), Accelerator: n.cfg.Accelerator, Log: n.log,
		})
		if err != nil {
			return fmt.Errorf("prepare hypervisor: %w", err)
		}
		self, err := os.Executable()
		if err != nil {
			return fmt.Errorf("find own program: %w", err)
		}
		err = guard.Spawn(ctx, n.dir.Guard(), n.dir.Path("guard.log"),
			self, "guard", "--dir", string(n.dir), "--pids", n.cfg.LibvirtPIDs)
		if err != nil {
			return fmt.Errorf("start guard: %w", err)
		}
		cfg.Guests.Guard, cfg.Guests.Program = guard.NewClient(n.dir.Guard()), self
	}
	n.agent = agent.New(cfg) //nolint:contextcheck // it has a context of its own
	return nil
}

// buildOperations makes the parts that carry out requests of the API and of other clusters.
func (n *node) buildOperations() (err error) {
	dial := replica.NewDialer(func(p model.Peer) *tls.Config { return n.keeper.PeerClient(p.ID, p.Roots) },
		func(a netip.Addr) error { return netguard.Outside(n.meta.Local().Nodes())(a) })
	n.operations, err = operations.New(operations.Config{
		Dir: n.dir, Node: n.cfg, Record: n.meta, Agent: n.agent, Wire: n.wire, Dial: dial, Log: n.log,
		Up: n.up, Seen: n.alive.state, Started: n.started, Reboot: n.reboot,
	})
	if err != nil {
		return err
	}
	n.pairing = pairing.New(pairing.Config{Record: n.meta, Keeper: n.keeper, Dial: dial, Log: n.log})
	cfg := replica.Config{
		Self: n.cfg.ID, Meta: n.meta, Agent: n.agent, Room: n.operations.RoomForNew, Up: n.up, Log: n.log,
		Create: func(ctx context.Context, c command.VolumeCreate) (model.Volume, error) {
			return n.operations.Create(ctx, model.System, c)
		},
		Dial: dial,
	}
	n.sender, n.receiver = replica.NewSender(cfg), replica.NewReceiver(cfg)
	return nil
}

// saveDisks writes the node's disks to its configuration.
func (n *node) saveDisks(paths []string, devices []model.DiskID) error {
	n.cfg.Disks, n.cfg.Devices = paths, devices
	return config.Write(n.dir, n.cfg)
}

// keptTasks is the content of the file with the node's tasks.
type keptTasks struct {
	Version int          `json:"version"`
	Tasks   []local.Task `json:"tasks"`
}

const tasksVersion = 1

func (n *node) saveTasks(tasks []local.Task) error {
	return atomicfile.WriteJSON(n.dir.Tasks(), keptTasks{tasksVersion, tasks})
}

// tasksBefore returns the tasks of the previous daemon. If their file cannot be read, the list of tasks is lost, but
// their results stay.
func (n *node) tasksBefore() []local.Task {
	var kept keptTasks
	text, err := os.ReadFile(n.dir.Tasks())
	if err == nil {
		err = json.Unmarshal(text, &kept)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		n.log.Warn("tasks of the previous daemon are not listed", "err", err)
	}
	if err != nil || kept.Version != tasksVersion {
		return nil
	}
	return kept.Tasks
}

func (n *node) buildAPI() (err error) {
	n.uploads = spool.New(filepath.Join(n.dir.Scratch(), "uploads"), n.log)
	n.shelf = shelf.New(filepath.Join(n.dir.Scratch(), "exports"), n.log)
	n.api, err = api.New(api.Config{
		Self: n.cfg.ID, Version: model.Version, Record: n.meta, Service: service{n.operations, n.members, n.pairing}, Metrics: n.metrics, Uploads: n.uploads, Shelf: n.shelf, Fetch: fetch.New(n.internalNetworks),
		Hasher: auth.NewHasher(auth.Strong), Log: n.log, Page: frontend.Handler(frontend.Policy{}),
		Listen: []string{config.HostPort(n.cfg.Address, config.APIPort)}, TLS: n.keeper.WebWithPeers(n.pairing.RootsOf), Peers: n.receiver.Handler(n.pairing.Paired, n.pairing.Met, n.operations.PeerRoutes()...), Socket: n.dir.Socket(), Listening: n.tellSystemd,
	})
	if err != nil {
		return fmt.Errorf("build api: %w", err)
	}
	return nil
}

// internalNetworks returns the addresses from which nothing may be downloaded: the networks of this node, and the
// addresses of all members.
func (n *node) internalNetworks() []netip.Prefix {
	out := fetch.Inside()
	for _, rec := range n.meta.Local().Nodes() {
		if a, err := netip.ParseAddr(rec.Address); err == nil {
			out = append(out, netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()))
		}
	}
	return out
}

// run runs the parts until ctx ends or one of them cannot continue. The wire and the record end last, because the
// agent releases its volumes through them. The guard is informed of the node's lease as long as the node has one,
// however long the other parts take to end.
func (n *node) run(ctx context.Context) error {
	base, stopBase := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBase()
	told := ctx
	ctx, cancel := context.WithCancel(base)
	defer cancel()
	defer context.AfterFunc(told, func() {
		n.agent.Guests.ShutGuests(ctx)
		cancel()
	})()
	var below errgroup.Group
	below.Go(func() error {
		defer cancel()
		return namePart("wire", n.wire.Run(base))
	})
	below.Go(func() error {
		select {
		case <-n.meta.Failed():
			cancel()
			return namePart("record", n.meta.Err())
		case <-base.Done():
			return nil
		}
	})
	below.Go(func() error { n.agent.Guests.TellGuard(base); return nil })
	err := n.runAbove(ctx)
	stopBase()
	return errors.Join(err, below.Wait())
}

// runAbove runs the parts that use the wire and the record.
func (n *node) runAbove(ctx context.Context) error {
	if err := n.members.CreateCluster(ctx); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		// The disks come first: if a node seemed up without its disks, holders would treat the disks as lost.
		n.agent.Disks.AwaitConfigured(ctx)
		return namePart("gossip", n.gossip.Run(ctx))
	})
	group.Go(func() error { return namePart("gossip", n.alive.follow(ctx, n.gossip)) })
	group.Go(func() error { return namePart("agent", n.agent.Run(ctx)) })
	group.Go(func() error { return namePart("control", n.control.Run(ctx)) })
	group.Go(func() error { return namePart("metrics", n.metrics.Run(ctx)) })
	group.Go(func() error { return namePart("membership", n.members.Run(ctx, n.gossip)) })
	group.Go(func() error { n.uploads.Run(ctx); return nil })
	group.Go(func() error { n.shelf.Run(ctx); return nil })
	group.Go(func() error { return namePart("api", n.api.Run(ctx)) })
	group.Go(func() error { return namePart("receiver of replicas", n.receiver.Run(ctx)) })
	group.Go(func() error { return namePart("sender of replicas", n.sender.Run(ctx)) })
	group.Go(func() error { return namePart("operations", n.operations.Run(ctx)) })
	return group.Wait()
}

// namePart adds the name of the failed part to an error. It returns nil if the part was asked to end.
func namePart(part string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return nil
	}
	return fmt.Errorf("%s: %w", part, err)
}

// close closes the parts that build opened, in the reverse order.
func (n *node) close() error {
	var errs []error
	if n.remotes != nil {
		n.remotes.Close()
	}
	if n.meta != nil {
		errs = append(errs, n.meta.Close())
	}
	return errors.Join(errs...)
}
