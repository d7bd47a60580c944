package operations

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/guest/cidata"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/backup"
	"drystone.example/drystone/backend/protection/depot"
	"drystone.example/drystone/backend/protection/replica"
)

// RestoreBackup begins to make a machine from a backup, and returns the task. The machine appears only when all its
// data has been compared with the backup.
func (s *Service) RestoreBackup(ctx context.Context, by model.Actor, spec schema.BackupRestore) (schema.Task, error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return schema.Task{}, err
	}
	if err := command.Supported(command.KindVMRestore, view.Level()); err != nil {
		return schema.Task{}, err
	}
	if _, err := view.FindVM(spec.Name); err == nil {
		return schema.Task{}, model.Errorf(model.Conflict, "there is already a machine named %q; choose another name", spec.Name)
	}
	if err := s.RoomForNew(ctx); err != nil {
		return schema.Task{}, err
	}
	from, err := s.chooseBackup(ctx, spec)
	if err != nil {
		return schema.Task{}, err
	}
	if err := s.mayKeepIdentity(ctx, view, from, spec); err != nil {
		return schema.Task{}, err
	}
	return taskOf(s.Agent.Do(by, backup.RestoreKind, spec.Name, func(ctx context.Context, work *local.Work) error { //nolint:contextcheck // a task outlives the request
		vm, err := s.restore(ctx, by, from, spec, work)
		if err != nil || !spec.Start {
			return err
		}
		_, err = s.start(ctx, by, vm, 0)
		return err
	})), nil
}

// mayKeepIdentity refuses to restore a machine with its identity while a paired cluster has it. The restored machine would
// stop the one there.
func (s *Service) mayKeepIdentity(ctx context.Context, view *state.View, b foundBackup, spec schema.BackupRestore) error {
	if !spec.KeepIdentity {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	peers := view.Peers()
	there := make([]replica.Presence, len(peers)) // empty if the cluster does not answer
	var all sync.WaitGroup
	for i, p := range peers {
		all.Go(func() { there[i], _ = replica.Ask(ctx, s.Dial, p, b.VM) })
	}
	all.Wait()
	for i, p := range peers {
		if there[i].Here {
			return model.Errorf(model.Conflict, "the cluster %s has the machine %s, which would stop there; restore it without --keep-identity, or first delete it at %s", p.Name, b.Name, p.Name)
		}
	}
	return nil
}

// chooseBackup finds the backup that a request asks for.
func (s *Service) chooseBackup(ctx context.Context, spec schema.BackupRestore) (b foundBackup, err error) {
	all, problems, err := s.findBackups(ctx, spec.Machine, spec.Target)
	if err != nil {
		return b, err
	}
	all = slices.DeleteFunc(all, func(f foundBackup) bool {
		return f.Err != nil || spec.Snapshot != "" && !strings.EqualFold(f.Snapshot, spec.Snapshot) && f.ID.String() != spec.Snapshot
	})
	if len(all) == 0 {
		if len(problems) > 0 {
			return b, problems[0]
		}
		return b, model.Errorf(model.NotFound, "there is no backup of %s", strings.TrimSuffix(spec.Machine+"@"+spec.Snapshot, "@"))
	}
	if here, err := s.Record.Local().FindVM(spec.Machine); err == nil { // a machine that was deleted may have had the name too
		if own := slices.DeleteFunc(slices.Clone(all), func(f foundBackup) bool { return f.VM != here.ID }); len(own) > 0 {
			all = own
		}
	}
	b = all[len(all)-1]
	if slices.ContainsFunc(all, func(f foundBackup) bool { return f.VM != b.VM }) {
		return b, model.Errorf(model.Conflict, "there are backups of several machines named %s; give the identifier of one, which drystone backup list --json shows", b.Name)
	}
	return b, nil
}

// restore makes a machine from a backup. If that fails, it deletes everything that it has made.
func (s *Service) restore(ctx context.Context, by model.Actor, from foundBackup, spec schema.BackupRestore, work *local.Work) (vm model.VM, err error) {
	d, err := s.openDepot(ctx, from.target)
	if err != nil {
		return vm, err
	}
	defer d.Close() //nolint:errcheck // it was only read
	b, err := d.Get(ctx, from.VM, from.ID)
	if err != nil {
		return vm, err
	}
	view, err := s.Record.View(ctx)
	if err != nil {
		return vm, err
	}
	cmd, err := describeRestored(view, b, spec)
	if err != nil {
		return vm, err
	}
	if err := s.possible(ctx, view, cmd.Machine); err != nil { // before anything is written
		return vm, err
	}
	made := s.beginVolumes()
	defer func() { made.end(ctx, by, err) }()
	volumes := map[model.VolumeID]model.VolumeID{}
	var before, total model.Bytes
	for _, v := range b.Volumes {
		total += v.Size
	}
	disks := 0
	for _, v := range b.Volumes {
		if v.File != "" {
			if err := s.backups.KeepFile(ctx, d, v); err != nil {
				return vm, err
			}
			continue
		}
		create := command.VolumeCreate{Use: model.VolumeDisk, Size: v.Size, Copies: min(max(v.Copies, 2), 3)}
		if v.Kind.Memory() {
			create.Use, create.Name = v.Kind, findVolumeName(view, cmd.Machine, v.Kind)
		} else {
			create.Name, disks = freeDiskName(view, cmd.Machine, disks+1)
		}
		vol, err := s.Create(ctx, by, create)
		if err != nil {
			return vm, err
		}
		if err := made.add(vol.ID); err != nil {
			return vm, err
		}
		volumes[v.Of] = vol.ID
		if err := s.backups.Fill(ctx, d, v, vol.ID, func(done model.Bytes) { work.Progress(before+done, total) }); err != nil {
			return vm, err
		}
		before += v.Size
		work.Progress(before, total)
	}
	for i := range cmd.Machine.Disks {
		cmd.Machine.Disks[i].Volume = volumes[cmd.Machine.Disks[i].Volume]
	}
	cmd.Machine.NVRAM, cmd.Machine.TPM = volumes[cmd.Machine.NVRAM], volumes[cmd.Machine.TPM]
	if err := s.mayKeepIdentity(ctx, view, from, spec); err != nil { // a cluster may have returned meanwhile
		return vm, err
	}
	if err := made.keep(); err != nil {
		return vm, err
	}
	return command.Apply(ctx, s.Record, by, cmd)
}

// describeRestored describes the machine of a backup for this cluster, without its volumes. The disks keep their old
// serial numbers, by which the guest finds them.
func describeRestored(view *state.View, b depot.Backup, spec schema.BackupRestore) (cmd command.VMRestore, err error) {
	vm := b.Machine
	vm.Name = spec.Name
	if vm.Term++; !spec.KeepIdentity {
		vm.ID, vm.Term = model.NewID[model.VMID](), 0
	}
	vm.Disks, vm.NICs = slices.Clone(vm.Disks), slices.Clone(vm.NICs)
	for i, disk := range vm.Disks {
		vm.Disks[i].Serial = disk.SerialNumber()
	}
	macs := map[string]string{}
	for i := range vm.NICs {
		nic := &vm.NICs[i]
		name := ""
		if i < len(b.Networks) {
			name = b.Networks[i]
		}
		if nic.Network, err = networkFor(view, vm.Name, name); err != nil {
			return cmd, err
		}
		if !spec.KeepIdentity {
			mac := model.NewMAC()
			macs[string(nic.MAC)], nic.MAC = string(mac), mac
		}
		nic.Disconnected = nic.Disconnected || spec.Disconnected
	}
	if cmd.Machine = vm; b.Seed != nil {
		data := cidata.Data{User: string(b.Seed.User), Meta: string(b.Seed.Meta), Network: string(b.Seed.Network)}
		if !spec.KeepIdentity {
			data = data.Clone(vm.Name, macs)
		}
		cmd.Seed = command.KeepSeed(model.Seed{
			User: model.NewSecret(data.User), Meta: model.NewSecret(data.Meta), Network: model.NewSecret(data.Network),
		})
	}
	return cmd, nil
}

// networkFor finds the network of this cluster for a network card from another cluster: the one with the
// same name, or else the default one.
func networkFor(view *state.View, machine, network string) (model.NetworkID, error) {
	n, err := networkLike(view, network)
	if err != nil {
		return 0, model.Errorf(model.NotFound,
			"the machine %s uses the network %q, but this cluster has neither this network nor one named %q; create one of them first",
			machine, network, model.DefaultNetwork)
	}
	return n.ID, nil
}

// networkLike finds a network by its name, or else the default one.
func networkLike(view *state.View, name string) (model.Network, error) {
	if n, err := view.FindNetwork(name); err == nil {
		return n, nil
	}
	return view.FindNetwork(model.DefaultNetwork)
}
