package local

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/block/volume"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/metrics"
	"drystone.example/drystone/backend/model"
)

// callReport asks a node for its Report.
const callReport = "node.usage"

// reportAge is how old the reports of the other nodes may be before the nodes are asked again.
const reportAge = 2 * time.Second

// A Report is a node's report about itself.
type Report struct {
	Version      string                         `json:"version"`
	CPUs         int                            `json:"cpus"`
	Memory       model.Bytes                    `json:"memory_bytes"`
	Hypervisor   bool                           `json:"hypervisor"`
	Accel        string                         `json:"accel,omitempty"`
	Reboots      bool                           `json:"reboots,omitempty"` // other nodes can reboot it
	Capabilities *placement.Capabilities        `json:"outfit,omitempty"`  // only of a node with a hypervisor
	Disks        []model.DiskUsage              `json:"disks"`
	Damage       []model.Damage                 `json:"damage,omitempty"` // a limited number for each disk
	Volumes      map[model.VolumeID]model.Bytes `json:"volumes"`          // this node's share of the space of each volume
	Holds        map[model.VolumeID]HoldStatus  `json:"holds"`
	Tasks        []Task                         `json:"tasks"`

	Addresses []netip.Addr `json:"addresses,omitempty"` // of all network interfaces of the node

	// Short is how much space the file system of the node's record lacks of its reserve.
	Short model.Bytes `json:"short_bytes,omitempty"`

	Leading model.Leading `json:"leading,omitzero"` // the state that only the leader has

	// Busy and Clock are seconds of processor time since the node started: Clock includes idle time, Busy does not.
	// Guests has the time that each guest has used since its own start.
	Busy   float64                      `json:"busy,omitempty"`
	Clock  float64                      `json:"clock,omitempty"`
	Guests map[model.VMID]time.Duration `json:"guests,omitempty"`

	Facts map[model.VMID]model.GuestFacts `json:"facts,omitempty"` // of the guests with an agent
	Heard map[model.MAC]netip.Addr        `json:"heard,omitempty"` // addresses, learnt from packets
}

// A HoldStatus is the state of a volume, as its holder reports it.
type HoldStatus struct {
	Generation model.Generation `json:"generation"`
	Revision   model.Revision   `json:"revision"` // of the record as the holder knows it

	Serving bool        `json:"serving"`
	Reason  string      `json:"reason,omitempty"`
	Fill    volume.Fill `json:"fill,omitzero"`

	Tending volume.Tending `json:"tending,omitzero"`
	Slow    []volume.Slow  `json:"slow,omitempty"`
}

// MemoryForGuests returns the memory that the node may promise to machines, or zero if it has not reported.
func (u Report) MemoryForGuests() model.Bytes { return max(0, u.Memory-model.NodeReserve) }

// reports keeps the last reports of the nodes.
type reports struct {
	mu    sync.Mutex // guards the fields below; nothing blocks under it
	nodes map[model.NodeID]Report
	asked time.Time
}

func (u *reports) put(id model.NodeID, now Report) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.nodes[id] = now
}

func (u *reports) all() map[model.NodeID]Report {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.nodes)
}

// due reports whether the other nodes should be asked for new reports. If so, the caller must ask them.
func (u *reports) due(now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now.Sub(u.asked) < reportAge {
		return false
	}
	u.asked = now
	return true
}

// placementDisks returns the pool in the form that placement needs.
func (u *reports) placementDisks(view *state.View, up func(model.NodeID) bool) []placement.Disk {
	said := u.all()
	records := view.Disks()
	out := make([]placement.Disk, 0, len(records))
	for _, d := range records {
		var used model.Bytes
		for _, o := range said[d.Node].Disks { // reports of other nodes are older than the disk's move
			if o.Disk == d.ID {
				used = o.Used
			}
		}
		out = append(out, placement.Disk{
			ID: d.ID, Node: d.Node, Size: d.Size, Free: max(0, d.Size-used),
			Up: d.State == model.DiskOnline && up(d.Node), Draining: d.Draining(),
		})
	}
	return out
}

// PlacementDisks returns the pool as this node knows it.
func (n *Node) PlacementDisks(ctx context.Context) []placement.Disk {
	n.Reports(ctx)
	up := func(id model.NodeID) bool { return id == n.Self || n.Up(id) }
	return n.reports.placementDisks(n.Meta.Local(), up)
}

// Situation returns the data from which moves are planned, as this node knows it.
func (n *Node) Situation(ctx context.Context, view *state.View) placement.Situation {
	n.Reports(ctx)
	return n.reports.computeSituation(view, func(id model.NodeID) bool { return id == n.Self || n.Up(id) })
}

// LastSituation returns the data from which moves are planned, by the nodes' last reports. It does not wait.
func (n *Node) LastSituation(view *state.View) placement.Situation {
	return n.reports.computeSituation(view, n.Up)
}

// LastReports returns the last report of every node. It does not wait.
func (n *Node) LastReports() map[model.NodeID]Report { return n.reports.all() }

// computeSituation does the work of LastSituation.
func (u *reports) computeSituation(view *state.View, up func(model.NodeID) bool) placement.Situation {
	s := placement.Situation{Volumes: view.Volumes(), Used: map[model.VolumeID]model.Bytes{}, Disks: u.placementDisks(view, up)}
	for _, said := range u.all() {
		for id, n := range said.Volumes {
			s.Used[id] += n
		}
	}
	return s
}

// Ailments returns the signs of failing disks in the nodes' last reports. Slow disks count only if the
// holder that reported them is up.
func (n *Node) Ailments() map[model.DiskID]model.Ailment {
	out := map[model.DiskID]model.Ailment{}
	for node, u := range n.reports.all() {
		for _, d := range u.Disks {
			one := out[d.Disk]
			one.Errors, one.Silent = d.ChecksumErrors, d.Silent
			if d.Hardware.Health == model.HealthFailing {
				one.Device = d.Hardware
			}
			if one != (model.Ailment{}) {
				out[d.Disk] = one
			}
		}
		if node != n.Self && !n.Up(node) {
			continue
		}
		for _, h := range u.Holds {
			for _, s := range h.Slow {
				one := out[s.Disk]
				one.Slow = addSlowDisk(one.Slow, s)
				out[s.Disk] = one
			}
		}
	}
	return out
}

// Short returns how much space the file system of each node's record lacks of its reserve, by the node's last report.
// So it includes nodes that went down because they had no space left.
func (n *Node) Short() map[model.NodeID]model.Bytes {
	out := map[model.NodeID]model.Bytes{}
	for node, u := range n.reports.all() {
		if u.Short > 0 {
			out[node] = u.Short
		}
	}
	return out
}

// Addresses returns the addresses of all network interfaces of all nodes, by their last reports.
func (n *Node) Addresses() (list []netip.Addr) {
	said := n.reports.all()
	for _, member := range n.Meta.Local().Nodes() { // the reports of removed nodes stay
		list = append(list, said[member.ID].Addresses...)
	}
	return list
}

// ownAddresses keeps the addresses of this node for a minute, because a node with many guests has many interfaces to list.
type ownAddresses struct {
	last atomic.Pointer[listedAddresses]
}

type listedAddresses struct {
	list []netip.Addr
	at   time.Time
}

func (o *ownAddresses) get() []netip.Addr {
	last := o.last.Load()
	if last == nil || time.Since(last.at) > time.Minute {
		last = &listedAddresses{netguard.Own(), time.Now()}
		o.last.Store(last)
	}
	return last.list
}

// addSlowDisk adds one holder's report about a slow disk to the reports of the other holders.
func addSlowDisk(all model.Slowness, s volume.Slow) model.Slowness {
	all.Volumes++
	all.Took, all.Times = max(all.Took, s.Took), max(all.Times, s.Times)
	if s.Until.After(all.Until) {
		all.Until = s.Until
	}
	return all
}

// Reports returns the last report of every node. If the reports are older than two seconds, the nodes that
// are up are asked again. A node that does not answer within a second keeps its last report.
func (n *Node) Reports(ctx context.Context) map[model.NodeID]Report {
	n.reports.put(n.Self, n.report(ctx))
	if n.reports.due(time.Now()) {
		n.AskReports(ctx)
	}
	return n.reports.all()
}

// AskReports asks the other nodes for new reports, however new their last ones are.
func (n *Node) AskReports(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var wait sync.WaitGroup
	for _, other := range n.Meta.Local().Nodes() {
		if other.ID == n.Self || !n.Up(other.ID) {
			continue
		}
		wait.Go(func() {
			if got, err := n.ReportOf(ctx, other.ID); err == nil {
				n.reports.put(other.ID, got)
			}
		})
	}
	wait.Wait()
}

// ReportOf asks a node for a new report.
func (n *Node) ReportOf(ctx context.Context, node model.NodeID) (Report, error) {
	var out Report
	err := n.Wire.Call(ctx, node, callReport, struct{}{}, &out)
	return out, err
}

// Silent returns the names of nodes that seem to be up but do not answer within five seconds.
func (n *Node) Silent(ctx context.Context) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var mu sync.Mutex
	var wait sync.WaitGroup
	for _, other := range n.Meta.Local().Nodes() {
		if other.ID == n.Self || !n.Up(other.ID) {
			continue
		}
		wait.Go(func() {
			if n.Wire.Call(ctx, other.ID, callReport, struct{}{}, nil) != nil {
				mu.Lock()
				defer mu.Unlock()
				names = append(names, other.Name)
			}
		})
	}
	wait.Wait()
	return names
}

// MemoryFor returns the memory that a node may promise to machines, by its last report.
func (n *Node) MemoryFor(node model.NodeID) model.Bytes {
	return n.reports.all()[node].MemoryForGuests()
}

func (n *Node) handleReport(ctx context.Context, _ model.NodeID, _ wire.None) (Report, error) {
	return n.report(ctx), nil
}

// Describe adds a part to the node's report about itself. It is called before the node runs.
func (n *Node) Describe(part func(context.Context, *Report)) { n.parts = append(n.parts, part) }

// report returns this node's report about itself.
func (n *Node) report(ctx context.Context) Report {
	out := Report{
		Version: model.Version, CPUs: n.CPUs, Memory: n.Memory, Reboots: n.Reboots,
		Tasks: n.Tasks.List(), Short: n.missingRoom(), Holds: map[model.VolumeID]HoldStatus{}, Addresses: n.addresses.get(),
	}
	if busy, all, err := metrics.Processors(ctx); err == nil { // otherwise they stay unknown
		out.Busy, out.Clock = busy, all
	}
	if n.Leading != nil {
		out.Leading = n.Leading()
	}
	for _, part := range n.parts {
		part(ctx, &out)
	}
	return out
}

// missingRoom returns how much space the file system of the record lacks of the reserve that must stay free.
func (n *Node) missingRoom() model.Bytes {
	room, err := n.FreeIn(n.Record)
	if err != nil {
		return 0 // the free space is unknown
	}
	return max(0, -room)
}
