package model

import "time"

// A Node is a member of the cluster.
type Node struct {
	ID      NodeID    `json:"id"`
	Name    string    `json:"name"`
	Address string    `json:"address"`         // host or IP, without a port; all nodes use the same ports
	API     string    `json:"api"`             // URL of its web page and API
	Serial  string    `json:"serial"`          // of its present certificate, hex
	Version string    `json:"version"`         // of its daemon, as last reported
	Level   int       `json:"level,omitempty"` // of its daemon; see Level
	Voter   bool      `json:"voter"`           // votes in raft
	Joined  time.Time `json:"joined"`
	Trust   Trust     `json:"trust,omitzero"` // as last reported
	CPUs    []string  `json:"cpus,omitempty"` // processor models for its guests, by QEMU's names, as last reported
	QEMU    QEMU      `json:"qemu,omitzero"`  // newest hardware version that its guests can have, as last reported

	// Maintenance is when the node's drain began: no machine is placed on it, and its machines are moved
	// away. Zero: it runs machines.
	Maintenance time.Time `json:"maintenance,omitzero"`

	// Rebooting is when the node began to reboot. Zero: it does not reboot.
	Rebooting time.Time `json:"rebooting,omitzero"`

	// Unawaited is when an operator said that the node will not come back, so its data is copied at once.
	// Zero: the node is up, or the cluster waits for it.
	Unawaited time.Time `json:"unawaited,omitzero"`
}

// InMaintenance reports whether the node is being drained or is drained.
func (n Node) InMaintenance() bool { return !n.Maintenance.IsZero() }

// RebootMost is how long a node may reboot. After that, the others no longer wait for it.
const RebootMost = time.Hour

type DiskState string

// All states of a disk.
const (
	DiskOnline  DiskState = "online"
	DiskFailed  DiskState = "failed"  // a write or sync failed; it stays unused until it is replaced
	DiskOffline DiskState = "offline" // its node is away, or it was not found there
)

// A Disk is one member of the pool.
type Disk struct {
	ID    DiskID    `json:"id"`
	Node  NodeID    `json:"node"`
	Path  string    `json:"path"` // where its node last found it
	State DiskState `json:"state"`
	Size  Bytes     `json:"size_bytes"` // of its raw area
	Error string    `json:"error,omitempty"`
	Added time.Time `json:"added"`
	Drain Drain     `json:"drain,omitzero"`

	// Forgiven is how many damaged blocks were known when an operator decided to keep the disk.
	Forgiven uint64 `json:"forgiven,omitempty"`

	// Claims counts the claims of the disk. A node claims a disk before it opens it. Journal is where the
	// disk's journal began at the last claim. This position only grows, so a disk with the same identifier
	// and a lower position is an older image.
	Claims  uint64 `json:"claims,omitempty"`
	Journal uint64 `json:"journal,omitempty"`
	Twin    Twin   `json:"twin,omitzero"`

	// Claimed is the record's entry with the last claim. Opened is the entry that was stored on the disk
	// when it was last opened. A disk with a lower entry is an older copy.
	Claimed uint64 `json:"claimed,omitempty"`
	Opened  uint64 `json:"opened,omitempty"`

	Absent time.Time `json:"absent,omitzero"` // since when its node does not find it

	// Damaged means that the disk exists and cannot be opened, because its journal, its map, its superblock
	// or its length is damaged.
	Damaged bool `json:"damaged,omitempty"`
}

// Lost reports whether the disk's own state requires that its data is rebuilt elsewhere. That is so if the
// disk has failed or is damaged, or if its node has missed it for longer than patience. Before that,
// somebody may be moving it to another node. If a clock was ahead, the difference counts.
func (d Disk) Lost(now time.Time, patience time.Duration) bool {
	return d.State == DiskFailed || d.Damaged || d.State == DiskOffline && now.Sub(d.Absent).Abs() >= patience
}

// A Twin is a second file or device with the superblock of a disk that is open elsewhere. One of the two is
// an image of the other.
type Twin struct {
	Node NodeID `json:"node"` // that found it; zero: there is no twin
	Path string `json:"path"`
}

// A Drain removes a disk from the pool: the disk gets no new data, its data moves elsewhere, and the empty
// disk is removed. A disk that the leader retired stays listed until an operator has seen it.
type Drain struct {
	Since   time.Time `json:"since,omitzero"` // zero: the disk stays in the pool
	Columns int       `json:"columns"`        // how many columns had a member on it at that time

	// Errors is how many damaged blocks made the leader retire the disk. Zero: an operator drains it.
	Errors uint64 `json:"errors,omitempty"`
}

// Draining reports whether the disk is leaving the pool.
func (d Disk) Draining() bool { return !d.Drain.Since.IsZero() }

// Retired reports whether the disk is leaving the pool because of too many damaged blocks.
func (d Disk) Retired() bool { return d.Draining() && d.Drain.Errors > 0 }

// RetireErrors is how many damaged blocks make the leader retire a disk (docs/STORAGE.md).
const RetireErrors = 100

// Bad reports whether the disk has so many new damaged blocks that it should be retired. Blocks that an
// operator has forgiven do not count.
func (d Disk) Bad(errors uint64) bool { return errors >= d.Forgiven+RetireErrors }

// An Ailment is the nodes' report about a disk that may be failing.
type Ailment struct {
	Errors uint64 // damaged blocks, since the disk was formatted
	Slow   Slowness
	Device Hardware // only if its health is HealthFailing
	Silent Silence
}

// A Silence says that a disk's device did not answer for some seconds, within the last hour. The zero Silence says that
// it has always answered.
type Silence struct {
	Lasts bool          `json:"lasts,omitempty"` // it does not answer now, or has answered again only for a moment
	Most  time.Duration `json:"most,omitempty"`  // the longest time
}

// A Slowness compares a disk's speed with the others, as measured by the holders of volumes.
type Slowness struct {
	Volumes int           // volumes that find it slow, or did within the last hour
	Took    time.Duration // the slowest 1 % of requests took at least so long
	Times   int           // most often that one volume stopped using it, within the last hour
	Until   time.Time     // when the last volume uses it again; zero: all use it
}

// A DiskUsage is a node's report about one disk. It is sent every second.
type DiskUsage struct {
	Disk           DiskID `json:"disk"`
	Size           Bytes  `json:"size_bytes"`
	Used           Bytes  `json:"used_bytes"`
	ChecksumErrors uint64 `json:"checksum_errors"`
	Repaired       uint64 `json:"repaired"`
	Damaged        int    `json:"damaged"` // damaged versions of pages that are known now

	// Scrubbed is when all data was last verified; zero: never. Scrub is the pass that began after that, if
	// any.
	Scrubbed time.Time `json:"scrubbed,omitzero"`
	Scrub    Scrub     `json:"scrub,omitzero"`

	Map MapCache `json:"map"`

	Hardware Hardware `json:"hardware,omitzero"` // only of block devices
	Silent   Silence  `json:"silent,omitzero"`
}

// A FreeDisk is an unused block device that could become a disk of the pool.
type FreeDisk struct {
	Path   string `json:"path"`
	Size   Bytes  `json:"size_bytes"`
	Model  string `json:"model,omitempty"`
	Serial string `json:"serial,omitempty"`
	Holds  string `json:"holds,omitempty" doc:"what is on it, as ext4, and is lost when it is added; absent: nothing"`
}

// Hardware is a block device's description of itself.
type Hardware struct {
	Model  string `json:"model,omitempty"`
	Serial string `json:"serial,omitempty"`
	Health Health `json:"health"`
}

// Health is a device's own prediction of its failure (SMART).
type Health string

// All states of health.
const (
	HealthGood    Health = "good"
	HealthFailing Health = "failing"
	HealthUnknown Health = "unknown" // the device does not report it, or could not be asked
)

// A MapCache describes the part of a disk's page map that is in memory. Hits and Misses count the look-ups
// since the disk was opened.
type MapCache struct {
	Memory Bytes  `json:"memory_bytes"`
	Limit  Bytes  `json:"limit_bytes"` // exceeded only by entries that a checkpoint still has to write
	Hits   uint64 `json:"hits"`
	Misses uint64 `json:"misses"`
}

// A Damage is a version of a page with blocks on a disk that do not match their checksums.
type Damage struct {
	Disk    DiskID   `json:"d"`
	Volume  VolumeID `json:"v"`
	Column  uint32   `json:"c"`
	Page    uint32   `json:"p"`
	Epoch   Epoch    `json:"e"`
	Blocks  uint16   `json:"b"`           // a mask
	Covered bool     `json:"o,omitempty"` // the page has a newer version, so only snapshots read this one
}

// A Scrub is the progress of a pass that verifies all data on a disk. An interrupted pass continues later.
type Scrub struct {
	Began   time.Time `json:"began"`
	Done    Bytes     `json:"done_bytes"`
	Total   Bytes     `json:"total_bytes"`
	Running bool      `json:"running"`
}
