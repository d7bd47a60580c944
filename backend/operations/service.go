package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"drystone.example/drystone/backend/agent/disks"
	"drystone.example/drystone/backend/agent/exports"
	"drystone.example/drystone/backend/agent/guests"
	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/api"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/guest/console"
	"drystone.example/drystone/backend/model"
)

// CreateVolume makes a volume, with its columns spread over the pool.
func (s *Service) CreateVolume(ctx context.Context, by model.Actor, spec schema.VolumeSpec) (model.Volume, error) {
	if !spec.Force {
		if err := s.RoomForNew(ctx); err != nil {
			return model.Volume{}, model.Errorf(model.NoSpace, "%w; use force to create the volume nevertheless", err)
		}
	}
	return s.createVolume(ctx, by, spec.Name, model.VolumeDisk, spec.Size, spec.Copies)
}

// RoomForNew returns an error if the pool is too full for new objects. Work on existing objects is not refused,
// especially work that frees space: deleting, and reverting with the snapshot that a revert keeps. The storage
// engine's own snapshots and fills are not refused either.
func (s *Service) RoomForNew(ctx context.Context) error {
	return placement.RoomForNew(s.Agent.PlacementDisks(ctx))
}

func (s *Service) createVolume(ctx context.Context, by model.Actor, name string, kind model.VolumeKind,
	size model.Bytes, copies int,
) (model.Volume, error) {
	return s.Create(ctx, by, command.VolumeCreate{Name: name, Use: kind, Size: size, Copies: copies})
}

// Create makes a volume. It chooses the volume's identifier and disks, and makes 2 copies if c names no number.
func (s *Service) Create(ctx context.Context, by model.Actor, c command.VolumeCreate) (model.Volume, error) {
	if c.Copies == 0 {
		c.Copies = 2
	}
	if err := model.ValidateVolume(c.Name, c.Size, c.Copies); err != nil {
		return model.Volume{}, err
	}
	c.ID = model.NewID[model.VolumeID]()
	var err error
	if c.Columns, err = placement.Columns(c.ID, c.Copies, s.Agent.PlacementDisks(ctx)); err != nil {
		return model.Volume{}, err
	}
	return command.Apply(ctx, s.Record, by, c)
}

// ResizeVolume makes a volume larger. The volume's holder reads the new size from the record.
func (s *Service) ResizeVolume(ctx context.Context, by model.Actor, id model.VolumeID, size model.Bytes) (model.Volume, error) {
	if err := model.ValidateSize(size); err != nil {
		return model.Volume{}, err
	}
	return command.Apply(ctx, s.Record, by, command.VolumeResize{Volume: id, Size: size})
}

// DeleteVolume removes a volume from the record. Each node frees the volume's space later.
func (s *Service) DeleteVolume(ctx context.Context, by model.Actor, id model.VolumeID) error {
	_, err := s.Record.Apply(ctx, by, command.VolumeDelete{Volume: id})
	return err
}

// CloneVolume asks the volume's holder to clone it.
func (s *Service) CloneVolume(ctx context.Context, by model.Actor, id model.VolumeID, at model.SnapshotID,
	name string,
) (model.Volume, error) {
	if err := s.RoomForNew(ctx); err != nil {
		return model.Volume{}, err
	}
	v, err := s.Record.Local().Volume(id)
	if err != nil {
		return model.Volume{}, err
	}
	use := model.VolumeDisk
	if v.Kind.Memory() {
		use = v.Kind
	}
	return s.Agent.Volumes.Clone(ctx, by, id, at, name, use)
}

func (s *Service) AddDisk(ctx context.Context, by model.Actor, node model.NodeID, spec schema.DiskSpec) (model.Disk, error) {
	return s.Agent.Disks.AddOn(ctx, by, node, disks.NewDisk{
		Path: spec.Path, Size: spec.Size, Sparse: spec.Sparse, Wipe: spec.Wipe,
	})
}

func (s *Service) FreeDisks(ctx context.Context) map[model.NodeID][]model.FreeDisk {
	return s.Agent.Disks.Free(ctx)
}

func (s *Service) ScrubDisk(ctx context.Context, by model.Actor, d model.Disk) (schema.Task, error) {
	t, err := s.Agent.Disks.Scrub(ctx, by, d)
	if err != nil {
		return schema.Task{}, err
	}
	return taskOf(t), nil
}

func (s *Service) ScrubVolume(ctx context.Context, by model.Actor, v model.Volume) (schema.Task, error) {
	t, err := s.Agent.Volumes.Compare(ctx, by, v)
	if err != nil {
		return schema.Task{}, err
	}
	return taskOf(t), nil
}

// Export serves a volume from this node until ctx ends.
func (s *Service) Export(ctx context.Context, _ model.Actor, e api.Export, ready func(uri string) error) error {
	front, scheme := exports.NBD, "nbd+unix:///?socket="
	if e.Kind == schema.ExportVhost {
		front, scheme = exports.Vhost, "vhost-user:"
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	begun := func(path string) {
		if err := ready(scheme + path); err != nil {
			cancel(err)
		}
	}
	if e.Snapshot != 0 {
		return s.Agent.Exports.ServeSnapshot(ctx, e.Snapshot, e.Path, begun)
	}
	return s.Agent.Exports.Serve(ctx, front, e.Volume, e.Path, begun)
}

// undo applies a command that reverses the first half of an operation, after the second half has failed. It does so
// even if ctx has ended.
func (s *Service) undo(ctx context.Context, by model.Actor, cmd command.Command) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	_, err := s.Record.Apply(ctx, by, cmd)
	if code := model.CodeOf(err); code == model.Denied || code == model.Unknown { // the user has lost the right, or the account, meanwhile
		_, err = s.Record.Apply(ctx, model.System, cmd)
	}
	if err != nil && model.CodeOf(err) != model.NotFound {
		s.Log.Warn("leftovers of a failed request were not removed", "object", cmd.Object(), "err", err)
	}
}

// deleteVolumes deletes the volumes that were made for an operation, if the operation has failed with err.
func (s *Service) deleteVolumes(ctx context.Context, by model.Actor, made []model.VolumeID, err error) {
	if err == nil {
		return
	}
	for _, id := range made {
		s.undo(ctx, by, command.VolumeDelete{Volume: id})
	}
}

func (s *Service) Disc(ctx context.Context, image model.VolumeID) model.Disc {
	return s.Agent.Images.Disc(ctx, image)
}

func (s *Service) PutFile(ctx context.Context, _ model.Actor, ref model.FileRef, body io.Reader) (model.FileRef, error) {
	size, err := s.Agent.Images.PutFile(ctx, ref.SHA256, body)
	ref.Size = size
	return ref, err
}

// CreateVM makes the volumes of a machine, some of them as clones of images, and records the machine.
func (s *Service) CreateVM(ctx context.Context, by model.Actor, spec api.VMSpec) (vm model.VM, err error) {
	if spec.TimeZone, err = clockFor(spec.OS, spec.TimeZone); err != nil {
		return model.VM{}, err
	}
	vm = machineOf(spec)
	view, err := s.Record.View(ctx)
	if err != nil {
		return model.VM{}, err
	}
	if err := s.possible(ctx, view, vm); err != nil {
		return model.VM{}, err
	}
	if slices.ContainsFunc(spec.Disks, func(d api.DiskFrom) bool { return d.Volume == 0 }) {
		if err := s.RoomForNew(ctx); err != nil {
			return model.VM{}, err
		}
	}
	ctx, work := s.Agent.Tasks.Begin(ctx, by.Person(), "vm.create", spec.Name)
	defer func() { work.End(err) }()
	var made []model.VolumeID
	defer func() { s.deleteVolumes(ctx, by, made, err) }()
	for i, d := range spec.Disks {
		name := diskName(vm, i+1)
		id, mine, err := s.diskFor(ctx, by, d, name)
		if mine {
			made = append(made, id)
		}
		if err != nil {
			return model.VM{}, fmt.Errorf("make disk %d: %w", i+1, err)
		}
		vm.Disks[i].Volume = id
	}
	memories, err := s.createFirmwareVolumes(ctx, by, &vm, spec.TPM)
	made = append(made, memories...)
	if err != nil {
		return model.VM{}, err
	}
	return command.Apply(ctx, s.Record, by, command.VMCreate{
		ID: vm.ID, Name: vm.Name, CPUs: vm.CPUs, Memory: vm.Memory, Disks: vm.Disks, Boot: vm.Boot,
		Priority: vm.Priority, NICs: vm.NICs, Tags: vm.Tags, Description: vm.Description,
		CDROMs: vm.CDROMs, BootOrder: spec.BootOrder, Seed: spec.Seed,
		Firmware: vm.Firmware, NVRAM: vm.NVRAM, MaxCPUs: vm.MaxCPUs, MaxMemory: vm.MaxMemory, TPM: vm.TPM, Chipset: vm.Chipset, QEMU: vm.QEMU,
		OS: vm.OS, TimeZone: vm.TimeZone, Devices: vm.Devices,
	})
}

// machineOf returns a new machine. Its disks have no volumes yet.
func machineOf(spec api.VMSpec) model.VM {
	vm := model.VM{
		ID: model.NewID[model.VMID](), Name: spec.Name, CPUs: spec.CPUs, Memory: spec.Memory, Boot: spec.Boot,
		Priority: spec.Priority, NICs: spec.NICs, Tags: spec.Tags, Description: spec.Description,
		Firmware: spec.Firmware, NVRAM: spec.NVRAM, MaxCPUs: spec.MaxCPUs, MaxMemory: spec.MaxMemory, TPM: spec.TPMVolume, Chipset: spec.Chipset, QEMU: spec.QEMU,
		OS: spec.OS, TimeZone: spec.TimeZone,
		Disks: make([]model.VMDisk, len(spec.Disks)), CDROMs: spec.CDROMs,
	}
	for i, d := range spec.Disks {
		vm.Disks[i].Bus = d.Bus
	}
	if spec.QEMU == (model.QEMU{}) { // otherwise it keeps the virtual hardware that it had in another cluster
		vm.Devices = model.NewDevices
	}
	return vm
}

// possible returns why a new machine would be refused or could run on no node, or nil. It is called before anything
// is created for the machine.
func (s *Service) possible(ctx context.Context, view *state.View, vm model.VM) error {
	if err := errors.Join(vm.Validate(), knownNICs(view, vm.NICs, nil)); err != nil {
		return err
	}
	if _, err := view.FindVM(vm.Name); err == nil {
		return model.Errorf(model.Conflict, "there is already a machine named %q; choose another name", vm.Name)
	}
	for i, n := range vm.NICs {
		if hasMAC(vm.NICs[:i], n.MAC) {
			return model.Errorf(model.Conflict, "two network cards have the MAC address %s", n.MAC)
		}
		for _, other := range view.VMs() {
			if hasMAC(other.NICs, n.MAC) {
				return model.Errorf(model.Conflict, "the MAC address %s is already used by the machine %q", n.MAC, other.Name)
			}
		}
	}
	return placement.Create(vm, s.Hosts(ctx))
}

// diskName returns the name for the volume of a machine's n-th disk.
func diskName(vm model.VM, n int) string { return volumeName(vm, fmt.Sprintf("disk%d", n)) }

// volumeName names a volume of a machine after the machine and the purpose of the volume. A name that
// would be too long is cut, and the machine's identifier makes it unique.
func volumeName(vm model.VM, what string) string {
	name := vm.Name + "-" + what
	if len(name) > model.MaxName {
		end := fmt.Sprintf("-%s-%s", vm.ID, what)
		name = vm.Name[:model.MaxName-len(end)] + end
	}
	return name
}

// diskFor makes or finds the volume of one disk. mine reports whether the volume was made, also with an error.
func (s *Service) diskFor(ctx context.Context, by model.Actor, d api.DiskFrom, name string,
) (id model.VolumeID, mine bool, err error) {
	if d.Volume != 0 {
		return d.Volume, false, nil
	}
	var vol model.Volume
	if d.Image == 0 {
		vol, err = s.createVolume(ctx, by, name, model.VolumeDisk, d.Size, 2)
		return vol.ID, err == nil, err
	}
	if vol, err = s.Agent.Volumes.Clone(ctx, by, d.Image, d.At, name, model.VolumeDisk); err != nil {
		return 0, false, err
	}
	if d.Size > vol.Size {
		_, err = s.ResizeVolume(ctx, by, vol.ID, d.Size)
	}
	return vol.ID, true, err
}

// ChangeVM changes the record of a machine. If a running guest has to release a disk first, the machine's node makes
// the change.
func (s *Service) ChangeVM(ctx context.Context, by model.Actor, c command.VMUpdate, add []api.DiskFrom) (vm model.VM, err error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return model.VM{}, err
	}
	if vm, err = view.VM(c.VM); err != nil {
		return model.VM{}, err
	}
	if c, err = withClock(vm, c); err != nil {
		return model.VM{}, err
	}
	if err := knownNICs(view, c.AddNICs, c.SetNICs); err != nil {
		return model.VM{}, err
	}
	var made []model.VolumeID
	defer func() { s.deleteVolumes(ctx, by, made, err) }()
	if slices.ContainsFunc(add, func(d api.DiskFrom) bool { return d.Volume == 0 }) {
		if err := s.RoomForNew(ctx); err != nil {
			return model.VM{}, err
		}
	}
	n := len(vm.Disks)
	for _, d := range add {
		name, nth := freeDiskName(view, vm, n+1)
		n = nth
		id, mine, err := s.diskFor(ctx, by, d, name)
		if mine {
			made = append(made, id)
		}
		if err != nil {
			return model.VM{}, fmt.Errorf("make a disk: %w", err)
		}
		c.AddDisks, c.AddBuses = append(c.AddDisks, id), append(c.AddBuses, d.Bus)
	}
	if c.Firmware != nil && c.Firmware.UEFI() {
		if c.NVRAM, err = s.nvramFor(ctx, by, c.VM, *c.Firmware); err != nil {
			return model.VM{}, err
		}
		made = append(made, c.NVRAM)
	}
	if c.TPM != nil && *c.TPM {
		if c.TPMVolume, err = s.tpmFor(ctx, by, c.VM); err != nil {
			return model.VM{}, err
		}
		made = append(made, c.TPMVolume)
	}
	off := vm.Power == model.PowerOff && !vm.Runs()
	if c.HasSize() && !off {
		now := vm
		now.CPUs, now.Memory = valueOr(c.CPUs, vm.CPUs), valueOr(c.Memory, vm.Memory)
		if err := placement.Grow(vm, now, s.Hosts(ctx)); err != nil {
			return model.VM{}, err
		}
	}
	if len(c.RemoveDisks) > 0 && !off {
		return s.Agent.Guests.Unplug(ctx, by, vm, c)
	}
	return command.Apply(ctx, s.Record, by, c)
}

func valueOr[T any](p *T, or T) T {
	if p == nil {
		return or
	}
	return *p
}

// freeDiskName returns the name for the volume of an added disk: the n-th name, or the next one that no
// volume has.
func freeDiskName(view *state.View, vm model.VM, n int) (name string, nth int) {
	for ; ; n++ {
		name := diskName(vm, n)
		if _, err := view.FindVolume(name); err != nil {
			return name, n
		}
	}
}

// PowerVM records the desired power state, which the agent of the machine's node then applies. A reset is not
// recorded as a state: the agent is asked for it.
func (s *Service) PowerVM(ctx context.Context, by model.Actor, id model.VMID, do schema.PowerAction, node model.NodeID,
) (model.VM, error) {
	_, vm, err := s.findVM(ctx, id)
	if err != nil {
		return model.VM{}, err
	}
	switch do {
	case schema.PowerStart:
		return s.start(ctx, by, vm, node)
	case schema.PowerStop:
		return s.power(ctx, by, command.VMPower{VM: id, Power: model.PowerOff})
	case schema.PowerReset:
		if err := s.recordRequester(ctx, by, id, model.AskReset); err != nil {
			return model.VM{}, err
		}
		return vm, s.Agent.Guests.Ask(ctx, vm, guests.GuestReset)
	}
	return model.VM{}, model.Errorf(model.Invalid, "a machine cannot be asked to %q", do)
}

// ShutdownVM asks a guest on any node to shut down. It returns a task of this node that waits for the end of the
// guest.
func (s *Service) ShutdownVM(ctx context.Context, by model.Actor, id model.VMID, limit time.Duration, stop bool,
) (schema.Task, error) {
	_, vm, err := s.findVM(ctx, id)
	if err != nil {
		return schema.Task{}, err
	}
	if vm.Node == 0 || vm.Status.State != model.VMRunning {
		return schema.Task{}, model.Errorf(model.Conflict, "the machine %q is not running", vm.Name)
	}
	if err := s.recordRequester(ctx, by, id, model.AskShutdown); err != nil {
		return schema.Task{}, err
	}
	t, err := s.Agent.Guests.Shutdown(ctx, by, vm, cmp.Or(limit, guests.ShutdownLimit), stop)
	if err != nil {
		return schema.Task{}, err
	}
	return taskOf(t), nil
}

func (s *Service) power(ctx context.Context, by model.Actor, cmd command.VMPower) (model.VM, error) {
	return command.Apply(ctx, s.Record, by, cmd)
}

// start places a machine that is off and switches it on.
func (s *Service) start(ctx context.Context, by model.Actor, vm model.VM, node model.NodeID) (model.VM, error) {
	if vm.Power == model.PowerOn {
		if node != 0 && node != vm.Node {
			return model.VM{}, model.Errorf(model.Conflict, "the machine %q is on already, on another node", vm.Name)
		}
		if vm.Status.Reason == model.AsleepReason {
			return vm, s.Agent.Guests.Ask(ctx, vm, guests.GuestWake)
		}
		return vm, nil
	}
	if vm.TakenBy != 0 { // the record refuses this, with advice
		return s.power(ctx, by, command.VMPower{VM: vm.ID, Power: model.PowerOn})
	}
	var out model.VM
	err := s.place(ctx, vm, node, 0, func(to model.NodeID, room model.Bytes) (err error) {
		out, err = s.power(ctx, by, command.VMPower{VM: vm.ID, Power: model.PowerOn, Node: to, Room: room})
		return err
	})
	return out, err
}

// Spare returns the nodes' capacity for machines, and the effect that the loss of a node would have on
// the machines.
func (s *Service) Spare(ctx context.Context) (o schema.Spare) {
	hosts := s.Hosts(ctx)
	for _, h := range hosts {
		if h.Up && !h.Maintenance {
			o.Memory += h.Memory
			o.MemoryPromised += h.Memory - h.Free
			o.CPUs += h.CPUs
			o.CPUsPromised += h.Promised
		}
	}
	if len(hosts) < 2 {
		return o // no other node could take over the machines
	}
	l := placement.Worst(s.losses.of(s.Record.Local(), hosts))
	o.LossOf, o.LossVMs, o.LossMemory = l.Node, len(l.VMs), l.Memory
	return o
}

// MigrateVM asks a machine's node to migrate the machine to another node. If to is zero, a node is chosen.
func (s *Service) MigrateVM(ctx context.Context, by model.Actor, id model.VMID, to model.NodeID, limit time.Duration,
) (schema.Task, error) {
	_, vm, err := s.findVM(ctx, id)
	if err != nil {
		return schema.Task{}, err
	}
	if vm.Node == 0 || vm.Status.State != model.VMRunning {
		return schema.Task{}, model.Errorf(model.Conflict, "the machine %q is not running", vm.Name)
	}
	if to == vm.Node {
		return schema.Task{}, model.Errorf(model.Conflict, "the machine %q runs on that node already", vm.Name)
	}
	if err := s.recordRequester(ctx, by, id, model.AskMove); err != nil {
		return schema.Task{}, err
	}
	var t local.Task
	err = s.place(ctx, vm, to, vm.Node, func(to model.NodeID, _ model.Bytes) (err error) {
		t, err = s.Agent.Guests.Migrate(ctx, by, vm, to, limit, model.MoveAsked)
		return err
	})
	if err != nil {
		return schema.Task{}, err
	}
	return taskOf(t), nil
}

// DrainNode records the request for a drain. The leader carries it out.
func (s *Service) DrainNode(ctx context.Context, by model.Actor, id model.NodeID, cancel bool,
) (model.Node, map[model.VMID]string, error) {
	node, err := command.Apply(ctx, s.Record, by, command.NodeDrain{Node: id, Cancel: cancel})
	if err != nil {
		return model.Node{}, nil, err
	}
	view, err := s.Record.View(ctx)
	if err != nil {
		return model.Node{}, nil, err
	}
	plan := placement.Guests(placement.RebalanceInput{Now: time.Now(), VMs: view.VMs(), Hosts: s.Hosts(ctx)})
	return node, plan.Stuck, nil
}

func (s *Service) DeleteVM(ctx context.Context, by model.Actor, id model.VMID, keepDisks bool) error {
	_, err := s.Record.Apply(ctx, by, command.VMDelete{VM: id, Disks: !keepDisks})
	return err
}

func (s *Service) ConsoleTicket(ctx context.Context, ask console.Ask) (console.Ticket, error) {
	vm, err := s.Record.Local().VM(ask.VM)
	if err != nil {
		return console.Ticket{}, err
	}
	return s.Agent.Guests.ConsoleTicket(ctx, vm, ask)
}

func (s *Service) OpenConsole(ctx context.Context, h console.Hello) (*console.Line, error) {
	vm, err := s.Record.Local().VM(h.VM)
	if err != nil {
		return nil, err
	}
	return s.Agent.Guests.OpenConsole(ctx, vm, h)
}

func (s *Service) Picture(ctx context.Context, id model.VMID) ([]byte, error) {
	vm, err := s.Record.Local().VM(id)
	if err != nil {
		return nil, err
	}
	return s.Agent.Guests.Picture(ctx, vm)
}
