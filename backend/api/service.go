package api

import (
	"context"
	"io"
	"net/netip"
	"time"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/guest/console"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/transfer/smb"
)

// A Service does the work beyond reading and writing the record: it places data, calls other nodes, and
// moves bytes. Every method may be called concurrently, on any node. The actor's permission was checked.
// Texts (names, sizes) were validated only as JSON. Errors carry a model.Code; an error without one counts
// as internal, and its text stays in the log. Methods return soon after ctx ends.
type Service interface {
	Storage
	Machines
	Files
	Members
	Peers
	Backups
	Failovers
	Reports
}

// Backups manages backups of machines in folders and buckets.
type Backups interface {
	// AddBackupTarget creates or attaches a backup target. Only for a new target it returns the recovery
	// key. No other method returns that.
	AddBackupTarget(ctx context.Context, by model.Actor, spec schema.BackupTargetSpec) (model.BackupTarget, model.Secret, error)

	// BucketWarnings names the settings of a target's bucket that destroy backups or cost space.
	BucketWarnings(ctx context.Context, t model.BackupTarget) []string

	// ChangeBackupTarget changes a backup target. A new key, proxy or authority must open the backups.
	ChangeBackupTarget(ctx context.Context, by model.Actor, t model.BackupTarget, change schema.BackupTargetChange) (model.BackupTarget, error)

	// VerifyBackupTarget begins to read all backups at a target, and returns the task. The task fails if
	// data is damaged, and names the affected backups.
	VerifyBackupTarget(ctx context.Context, by model.Actor, t model.BackupTarget) (schema.Task, error)

	// BackupUsage measures the space used at a backup target.
	BackupUsage(ctx context.Context, t model.BackupTarget) (schema.BackupUsage, error)

	// DeleteBackup deletes a backup. It deletes a machine's newest backup at the target only if newest is set.
	DeleteBackup(ctx context.Context, by model.Actor, t model.BackupTarget, id string, newest bool) error

	// ListBackups lists the backups of a machine at a target. An empty machine or target stands for all.
	ListBackups(ctx context.Context, machine, target string) (schema.Backups, error)

	// BackupVM begins a backup of a machine in its present state, and returns the task.
	BackupVM(ctx context.Context, by model.Actor, id model.VMID, target string) (schema.Task, error)

	// RevertToBackup begins to revert a machine to the backup r.Snapshot, and returns the task. An empty
	// target stands for any.
	RevertToBackup(ctx context.Context, by model.Actor, target string, r VMRevert) (schema.Task, error)

	// RestoreBackup begins to create a machine from a backup, and returns the task. After an error nothing
	// of the machine remains. The name is valid.
	RestoreBackup(ctx context.Context, by model.Actor, spec schema.BackupRestore) (schema.Task, error)
}

// Peers deals with other clusters.
type Peers interface {
	// CreatePeerToken makes a token for pairing another cluster with this one.
	CreatePeerToken(ctx context.Context, by model.Actor, spec schema.TokenSpec) (schema.NewToken, error)

	// AddPeer pairs this cluster with the cluster that issued the token. It also returns the addresses of that cluster's nodes
	// that do not answer this node.
	AddPeer(ctx context.Context, by model.Actor, spec schema.PeerSpec) (p model.Peer, silent []string, err error)

	// Pair answers the other cluster's AddPeer with the identity of this one. Wrong, used and expired
	// tokens all lead to the same error, model.Denied.
	Pair(ctx context.Context, from string, req schema.PairRequest) (model.Peer, error)

	// SetWitness sets the witness that this cluster and a peer share. The witness has to answer.
	SetWitness(ctx context.Context, by model.Actor, peer model.ClusterID, spec schema.WitnessSpec) error

	// FollowVM makes a machine that another cluster has taken over a copy of the machine there. The data that only this
	// cluster has is kept in a new machine, which is off.
	FollowVM(ctx context.Context, by model.Actor, id model.VMID) error

	// ReclaimVM lets a machine start here again after another cluster has taken it over. Unless force is
	// set, the machine must be off there.
	ReclaimVM(ctx context.Context, by model.Actor, id model.VMID, force bool) (model.VM, error)

	// ListCopies asks the peer that receives a machine's snapshots which of them it has.
	ListCopies(ctx context.Context, id model.VMID) (schema.Copies, error)

	// RestoreReplica creates a machine from a replica. After an error nothing of the machine remains.
	RestoreReplica(ctx context.Context, by model.Actor, id model.VMID, spec schema.ReplicaRestore) (model.VM, error)
}

// Failovers moves machines between this cluster and a peer.
type Failovers interface {
	// FailoverChecks runs the checks before a failover to this cluster, of a group or of one replica. It
	// changes nothing.
	FailoverChecks(ctx context.Context, ref string, kind model.FailoverKind) ([]model.Check, error)

	// BeginFailover begins a failover to this cluster, unless a check blocks it. The leader continues the
	// failover, also after a change of leader.
	BeginFailover(ctx context.Context, by model.Actor, spec schema.FailoverSpec) (model.Failover, error)

	// ApplyFailoverAction commits, undoes or cancels a failover. It refuses actions that the failover's state
	// does not permit.
	ApplyFailoverAction(ctx context.Context, by model.Actor, f model.Failover, do schema.FailoverAction) (model.Failover, error)

	// SwitchFailover lets machines of an uncommitted failover continue from other snapshots. The data they
	// have written is kept in separate machines.
	SwitchFailover(ctx context.Context, by model.Actor, f model.Failover, to schema.PointSpec) (model.Failover, error)

	// SteerFailover skips or restarts one machine of a failover whose machines are being started.
	SteerFailover(ctx context.Context, by model.Actor, f model.Failover, vm model.VMID, do schema.FailoverAction) (model.Failover, error)

	// ResolveFailover decides which cluster's data is kept, after both clusters ran machines.
	ResolveFailover(ctx context.Context, by model.Actor, f model.Failover, keep schema.Side) (model.Failover, error)
}

// Storage makes and moves volumes.
type Storage interface {
	// CreateVolume places a new volume's columns and records it.
	CreateVolume(ctx context.Context, by model.Actor, spec schema.VolumeSpec) (model.Volume, error)

	// ResizeVolume changes a volume's size, also under a running holder.
	ResizeVolume(ctx context.Context, by model.Actor, id model.VolumeID, size model.Bytes) (model.Volume, error)

	// DeleteVolume deletes a volume. It refuses a volume that belongs to a machine or has a holder.
	DeleteVolume(ctx context.Context, by model.Actor, id model.VolumeID) error

	// CreateSnapshot cuts a snapshot of a volume, also while the volume is written to. The name is valid.
	CreateSnapshot(ctx context.Context, by model.Actor, id model.VolumeID, name string) (model.Snapshot, error)

	// DeleteSnapshot deletes a snapshot at once. Its space is freed later.
	DeleteSnapshot(ctx context.Context, by model.Actor, id model.SnapshotID) error

	// RevertSnapshot begins to revert a volume to a snapshot. Unless keep is empty, it first makes a
	// snapshot of the present state with that name. The volume must not be in use.
	RevertSnapshot(ctx context.Context, by model.Actor, s model.Snapshot, keep string) (model.Volume, error)

	// CancelRevert cancels a revert that has not changed any data yet.
	CancelRevert(ctx context.Context, by model.Actor, id model.VolumeID) (model.Volume, error)
	// CloneVolume makes a volume that begins as a copy of another one at the snapshot at, or in its present state if at
	// is zero. It copies no data. The clone does not depend on the volume or the snapshot. Its name is valid.
	CloneVolume(ctx context.Context, by model.Actor, id model.VolumeID, at model.SnapshotID,
		name string) (model.Volume, error)

	// AddDisk adds a file or block device of a node to the pool. With a size, it first creates a file of
	// that size.
	AddDisk(ctx context.Context, by model.Actor, node model.NodeID, spec schema.DiskSpec) (model.Disk, error)

	// FreeDisks returns the devices of each node that could become disks.
	FreeDisks(ctx context.Context) map[model.NodeID][]model.FreeDisk

	// ScrubDisk starts or continues a scrub of a disk, and returns its task. It is a conflict while the
	// disk is being scrubbed.
	ScrubDisk(ctx context.Context, by model.Actor, d model.Disk) (schema.Task, error)

	// CreateVMSnapshots cuts all volumes of a machine at one moment, or none. The name is valid. With
	// quiesce the guest's file systems are frozen meanwhile. If they cannot be frozen, nothing is cut.
	CreateVMSnapshots(ctx context.Context, by model.Actor, id model.VMID, name string, quiesce bool) ([]model.Snapshot, error)

	// DiffSnapshots finds the ranges that changed between two snapshots of a volume, or up to now if the later one is
	// zero. size is the volume's size at the later time. DiffSnapshots calls each with ranges in ascending order, which
	// never touch each other, and with the offset up to which all changes have been reported.
	DiffSnapshots(ctx context.Context, from, to model.Snapshot, size model.Bytes,
		each func(done model.Bytes, ranges []schema.ByteRange) error) error

	// ScrubVolume starts to compare the copies of a volume, and returns the task. It is a conflict while
	// they are being compared.
	ScrubVolume(ctx context.Context, by model.Actor, v model.Volume) (schema.Task, error)

	// Export serves a volume from this node. It calls ready once, with the URI, when clients can connect.
	// Then it blocks until ctx ends or the export fails. After ctx has ended, it closes the export cleanly
	// and returns nil.
	Export(ctx context.Context, by model.Actor, e Export, ready func(uri string) error) error

	// ImportImage reads an image file from body into a new volume. Calls of progress are never concurrent.
	// If ctx ends or the import fails, the volume is removed.
	ImportImage(ctx context.Context, by model.Actor, i Import, body io.Reader,
		progress func(schema.ImportEvent)) (model.Volume, error)

	// ImportFile makes a volume of an image file on this node, without changing the file. Calls of
	// progress are never concurrent. If ctx ends or the import fails, the volume is removed. The error
	// model.Invalid means that the file is at fault.
	ImportFile(ctx context.Context, by model.Actor, i Import, path string,
		progress func(schema.ImportEvent)) (model.Volume, error)

	// PutFile keeps a small file (a kernel, an initrd) where every node can fetch it. The body must match
	// the digest in ref. The size in ref is the announced one, or -1.
	PutFile(ctx context.Context, by model.Actor, ref model.FileRef, body io.Reader) (model.FileRef, error)
}

// An Export describes a volume or snapshot to serve from this node.
type Export struct {
	Volume   model.VolumeID
	Snapshot model.SnapshotID // of the volume, to be read; zero: the volume itself
	Kind     schema.ExportKind
	Path     string // absolute, of the socket; empty: the node chooses
}

// An Import is an image to make a volume of.
type Import struct {
	Name   string // of the volume, valid
	Format schema.ImageFormat
	Size   int64 // of the file, or -1
	Copies int
}

// Machines makes, starts and stops virtual machines.
type Machines interface {
	// CreateVM records a machine and creates its volumes. If that fails or ctx ends, nothing of it
	// remains.
	CreateVM(ctx context.Context, by model.Actor, spec VMSpec) (model.VM, error)

	// Disc returns the facts that an image contains about itself, if it can be read soon.
	Disc(ctx context.Context, image model.VolumeID) model.Disc

	// ChangeVM changes a machine's record. It creates volumes for new disks, and for a new NVRAM or TPM if
	// the change needs them. If it fails or ctx ends, it removes these volumes. The guest of a running
	// machine has to release removed disks first. If it does not release one, ChangeVM fails with Conflict
	// and changes nothing.
	ChangeVM(ctx context.Context, by model.Actor, change command.VMUpdate, add []DiskFrom) (model.VM, error)

	// CloneVM makes a machine that begins as a copy of another one at a snapshot, or in its present state if snapshot
	// is empty. All volumes are of one moment. The clone is off. The second result tells whether the guest's file
	// systems were frozen. After an error nothing of the clone remains. The name is valid.
	CloneVM(ctx context.Context, by model.Actor, id model.VMID, snapshot, name string) (vm model.VM, quiesced bool, err error)

	// RevertVM begins to revert a machine to a snapshot, and returns the task.
	RevertVM(ctx context.Context, by model.Actor, r VMRevert) (schema.Task, error)

	// DeleteVMSnapshot deletes a snapshot of a machine: the snapshots with that name that were cut
	// together.
	DeleteVMSnapshot(ctx context.Context, by model.Actor, id model.VMID, name string) error

	// ExportVM writes a machine to a file in e.Dir, or to e.Path, and returns the path. Calls of progress
	// are never concurrent. If ctx ends or the export fails, nothing remains in e.Path or the record.
	ExportVM(ctx context.Context, by model.Actor, e VMExport, progress func(schema.VMExportEvent)) (string, error)

	// ImportVM creates a machine from an archive. It returns a sentence for each setting that it could not
	// adopt. If ctx ends or the import fails, nothing of the machine remains. The error model.Invalid
	// means that the file is at fault.
	ImportVM(ctx context.Context, by model.Actor, i VMImport, progress func(schema.ImportEvent)) (model.VM, []string, error)

	// Spare returns the nodes' capacity for further machines.
	Spare(ctx context.Context) schema.Spare

	// PowerVM sets the wanted state of a machine and returns its record. It does not wait for the guest.
	// For a start, node may name the node; if it is zero, the cluster chooses.
	PowerVM(ctx context.Context, by model.Actor, id model.VMID, do schema.PowerAction,
		node model.NodeID) (model.VM, error)

	// ShutdownVM asks the guest of a running machine to shut down, and returns the task that waits for it.
	// A limit of zero stands for the default. If the guest still runs after the limit, the machine is
	// stopped if stop is set. Otherwise the task fails, and the guest continues.
	ShutdownVM(ctx context.Context, by model.Actor, id model.VMID, limit time.Duration, stop bool) (schema.Task, error)

	// MigrateVM begins to migrate a running machine to another node, and returns the task. If to is zero,
	// the cluster chooses the node. The migration is cancelled after limit or, if that is zero, when
	// copying the memory makes no progress.
	MigrateVM(ctx context.Context, by model.Actor, id model.VMID, to model.NodeID,
		limit time.Duration) (schema.Task, error)

	// DeleteVM deletes a machine that is off and, unless keepDisks is set, its volumes.
	DeleteVM(ctx context.Context, by model.Actor, id model.VMID, keepDisks bool) error

	// ConsoleTicket makes a ticket for a console of a running machine. The machine's node keeps the
	// ticket.
	ConsoleTicket(ctx context.Context, ask console.Ask) (console.Ticket, error)

	// OpenConsole opens a console with a ticket, on any node of the cluster. The caller closes it. ctx
	// limits only the opening.
	OpenConsole(ctx context.Context, h console.Hello) (*console.Line, error)

	// Picture takes a screenshot of a running machine, as a PNG file.
	Picture(ctx context.Context, id model.VMID) ([]byte, error)
}

// Files reads the files in snapshots of machines. Paths are any bytes, as in the guest's file system.
// Every access is recorded in the audit log before any data is read.
type Files interface {
	// SnapshotDisks lists the file systems on the disks of a snapshot of a machine.
	SnapshotDisks(ctx context.Context, by model.Actor, vm model.VMID, snapshot string) (schema.SnapshotDisks, error)

	// ListFiles lists a part of a folder's entries: those after a name, or the first ones if after is empty.
	ListFiles(ctx context.Context, by model.Actor, vm model.VMID, snapshot, path, after string) (schema.FileList, error)

	// ReadFile reads a file, or a folder as an archive. The caller closes the content.
	ReadFile(ctx context.Context, by model.Actor, vm model.VMID, snapshot, path string) (Content, error)
}

// A Content is a file, or a folder as a tar archive. A read ends with io.EOF only if the file, or the archive, is
// complete.
type Content interface {
	io.ReadCloser

	Name() string        // of the file or the archive
	Size() (int64, bool) // if known
	Unread() int         // files of a folder that could not be read, known at the end
}

// A VMRevert says how a machine is reverted.
type VMRevert struct {
	VM       model.VMID
	Snapshot string
	Keep     string // valid name for a snapshot of the present state; empty: none
	Stop     bool   // stops a machine that is on; without it the revert is refused
	Start    bool   // start the machine after the revert
}

// A VMExport describes the export of a machine.
type VMExport struct {
	VM       model.VMID
	Snapshot string // empty: the present state of a machine that is off
	Format   schema.ExportFormat
	Path     string      // on this node, in a folder that its configuration allows; else Dir
	Dir      string      // an empty folder of the node's own
	Share    *smb.Target // the final destination of the files in Dir; nil: they stay
}

// A VMImport is a machine to be made of an archive.
type VMImport struct {
	Path string // of the archive, on this node

	// For zero values below, the archive decides.
	Name        string
	CPUs        int
	Memory      model.Bytes
	Priority    model.Priority
	Tags        []string
	Description string
	NICs        []model.NIC
	OS          model.GuestOS
}

// A VMSpec is a machine to be made, with its references resolved.
type VMSpec struct {
	Name   string
	CPUs   int
	Memory model.Bytes
	Disks  []DiskFrom
	NICs   []model.NIC
	Boot   *model.Boot

	Priority    model.Priority
	Tags        []string
	Description string

	CDROMs    []model.CDROM
	BootOrder []string
	Seed      *command.Seed
	Firmware  model.Firmware
	Chipset   model.Chipset
	OS        model.GuestOS  // empty: guessed
	TimeZone  string         // of model.VM; empty: the guest's default
	QEMU      model.QEMU     // version of QEMU whose hardware the machine had elsewhere; zero: as for a new machine
	NVRAM     model.VolumeID // zero: a new one, if the firmware needs one
	MaxCPUs   int            // of model.VM, and the next
	MaxMemory model.Bytes
	TPM       bool
	TPMVolume model.VolumeID // zero: a new volume, if the machine has a TPM
}

// A DiskFrom says where one disk comes from; exactly one of the first three fields is set, or the
// size with an image.
type DiskFrom struct {
	Size   model.Bytes    // of a new, empty volume; with an image, of its clone
	Image  model.VolumeID // a new volume, a clone of this image
	Volume model.VolumeID // this volume

	At model.SnapshotID // snapshot to clone; Image may then be any volume

	Bus model.DriveBus
}

// Members changes the members of the cluster.
type Members interface {
	// RebootNode migrates a node's machines away, reboots it and lets them return. It returns the task, which ends with
	// the reboot. The error is model.Conflict while the cluster cannot do without the node.
	RebootNode(ctx context.Context, by model.Actor, id model.NodeID) (schema.Task, error)

	// DrainNode moves all machines off a node or, with cancel, lets them return. It returns the node's
	// record, and the reasons why machines cannot leave or return.
	DrainNode(ctx context.Context, by model.Actor, id model.NodeID, cancel bool) (model.Node, map[model.VMID]string, error)

	// RemoveNode removes a node from the cluster for ever. Its certificate is refused at once.
	RemoveNode(ctx context.Context, by model.Actor, id model.NodeID) error

	// CreateToken makes a join token. Its secret is in the answer and nowhere else.
	CreateToken(ctx context.Context, by model.Actor, spec schema.TokenSpec) (schema.NewToken, error)

	// Join redeems a token. The caller is unknown; from is its address. Wrong, used and expired tokens all
	// lead to the same error, model.Denied.
	Join(ctx context.Context, from string, req schema.JoinRequest) (schema.JoinAnswer, error)

	// RotateKey begins to replace the gossip key. It is a conflict while a replacement is in progress.
	// GossipKey reports the progress.
	RotateKey(ctx context.Context, by model.Actor) (schema.GossipKey, error)
	GossipKey(ctx context.Context) (schema.GossipKey, error)

	// RotateCA replaces the signing root. It is a conflict while a replacement is in progress. CA reports
	// the progress. FinishCA ends trust in the previous root. Nodes that are away then cannot return.
	RotateCA(ctx context.Context, by model.Actor) (schema.CA, error)
	CA(ctx context.Context) (schema.CA, error)
	FinishCA(ctx context.Context, by model.Actor) (schema.CA, error)
}

// Reports returns the last reports of the nodes. These methods do not wait for other nodes. Nodes without
// a report are left out.
type Reports interface {
	// Nodes returns the reports about the members.
	Nodes(ctx context.Context) map[model.NodeID]NodeReport

	// Disks returns the usage and the errors of the disks.
	Disks(ctx context.Context) map[model.DiskID]model.DiskUsage

	// Volumes returns the usage of the volumes and the progress of their fills.
	Volumes(ctx context.Context) map[model.VolumeID]VolumeReport

	// Leader returns the leader, if this node knows it. quorum tells whether the record can be changed
	// now.
	Leader() (id model.NodeID, quorum bool)

	// Safety reports whether another node can be lost.
	Safety(ctx context.Context) model.Safety

	// Leading returns the state that only the leader has.
	Leading(ctx context.Context) model.Leading

	// Tasks returns the tasks of all nodes that can be reached, newest first.
	Tasks(ctx context.Context) ([]schema.Task, error)

	// CancelTask asks a running task to stop and undo its partial work.
	CancelTask(ctx context.Context, by model.Actor, id model.TaskID) error
}

// A NodeReport is the state of a member.
type NodeReport struct {
	Up         bool
	Since      time.Time // of Up
	Version    string
	CPUs       int
	Memory     model.Bytes
	Hypervisor bool
	Accel      string // kvm or tcg, with a hypervisor
	Spare      *schema.NodeSpare
	Reboots    bool // other nodes can reboot it

	Facts map[model.VMID]model.GuestFacts // reported by its guests' agents
	Heard map[model.MAC]netip.Addr        // IP addresses of its guests' cards, seen on its bridges

	Bridges map[string]bool // by name: whether networks on the bridge can have a VLAN
}

// A VolumeReport combines the reports of a volume's members and its holder.
type VolumeReport struct {
	Used model.Bytes  // space on the disks, one copy counted
	Fill *schema.Fill // while members are joining
	Lost []model.LostRange

	Waits   string          // reason why requests wait or fail; empty: they do not
	Tending *schema.Tending // while its holder frees space or reverts the volume
}
