package operations

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/backup"
	"drystone.example/drystone/backend/protection/depot"
)

// listTime bounds a request to a backup target while a user waits, and the time to open a target.
const listTime = 45 * time.Second

func (s *Service) buildBackups() {
	s.backups = backup.New(backup.Config{
		Self: s.Node.ID, Meta: s.Record, Agent: s.Agent, Up: s.Up, Open: s.openDepot, Scratch: s.Dir.Scratch(), Log: s.Log,
	})
	wire.Handle(s.Wire, callOpenTarget, s.handleOpenTarget)
}

// openDepot opens a backup target from this node.
func (s *Service) openDepot(ctx context.Context, t model.BackupTarget) (*depot.Depot, error) {
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	store, err := s.openStore(ctx, t, false)
	if err != nil {
		return nil, err
	}
	d, err := depot.Open(ctx, store, t.RecoveryKey)
	var id depot.ID
	if model.CodeOf(err) == model.NotFound && id.UnmarshalText([]byte(t.Depot)) == nil {
		if d, err = depot.Recover(ctx, store, t.RecoveryKey, id); err == nil {
			s.Log.Warn("backup target had lost the object that marks it, which was written again", "target", t.Name)
		}
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return d, nil
}

// openStore opens the storage of a backup target. If create is true, it makes a missing folder. Like an export, the
// folder must be in one of the folders that the node's configuration names.
func (s *Service) openStore(ctx context.Context, t model.BackupTarget, create bool) (depot.Store, error) {
	if t.Folder == "" {
		return s.openBucket(ctx, t)
	}
	if err := s.exportDir(t.Folder); err != nil {
		return nil, err
	}
	if create {
		if err := checkMounted(t.Folder); err != nil {
			return nil, err
		}
	}
	return depot.OpenFolder(ctx, filepath.Dir(t.Folder), filepath.Base(t.Folder), create)
}

// openBucket opens the bucket of a backup target. All uploads of this node to the target share its limit.
func (s *Service) openBucket(ctx context.Context, t model.BackupTarget) (*depot.S3, error) {
	was, _ := s.Record.Local().BackupTarget(t.ID)
	known := was.URL == t.URL && was.Proxy == t.Proxy
	if !known {
		s.Agent.Reports(ctx) // with the addresses of the other nodes
	}
	bucket, err := depot.OpenS3(t, func(a netip.Addr) error {
		members := s.Record.Local().Nodes()
		if known { // a2f9903 has allowed the other addresses of nodes, and its backups must stay in reach
			return checkServer(a, netguard.OutsideOfRecord(members))
		}
		return backupServer(a, members, s.Agent.Addresses()...)
	})
	if err == nil && t.Limit != 0 {
		limit := s.sharedAt(t).limit
		limit.SetLimit(rate.Limit(t.Limit))
		bucket.Pace(limit)
	}
	return bucket, err
}

// BucketWarnings names the settings of a target's bucket that destroy backups or cost space.
func (s *Service) BucketWarnings(ctx context.Context, t model.BackupTarget) []string {
	if t.Folder != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	bucket, err := s.openBucket(ctx, t)
	if err != nil {
		return nil
	}
	defer bucket.Close() //nolint:errcheck // it was only read
	return bucket.Warnings(ctx)
}

// withOptions returns a backup target with other settings, or an error if it is not valid then.
func withOptions(t model.BackupTarget, o schema.BackupTargetOptions) (_ model.BackupTarget, err error) {
	if o.VerifyDays != nil {
		t.VerifyDays = *o.VerifyDays
	}
	if o.Proxy != nil {
		t.Proxy = *o.Proxy
	}
	if o.Limit != nil {
		t.Limit = *o.Limit
	}
	if o.CA != nil {
		if t.Authorities, err = depot.Authorities(*o.CA); err != nil {
			return t, err
		}
	}
	return t, t.Validate()
}

// backupServer returns an error for addresses that no S3 server can have. more has further addresses of the members.
func backupServer(a netip.Addr, members []model.Node, more ...netip.Addr) error {
	return checkServer(a, netguard.Outside(members, more...))
}

func checkServer(a netip.Addr, check netguard.Check) error {
	if a.IsLoopback() { // also in a cluster for development
		return model.Errorf(model.Denied, "backups cannot be sent there: the address %s belongs to this node", a)
	}
	if err := check(a); err != nil {
		return model.Errorf(model.Denied, "backups cannot be sent there: %w", err)
	}
	return nil
}

// AddBackupTarget creates a backup target, or attaches an existing one if spec has its recovery key. For a new
// target, it returns the new recovery key.
func (s *Service) AddBackupTarget(ctx context.Context, by model.Actor, spec schema.BackupTargetSpec) (t model.BackupTarget, key model.Secret, err error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return t, key, err
	}
	if err := command.Supported(command.KindBackupTargetSet, view.Level()); err != nil {
		return t, key, err
	}
	t = model.BackupTarget{
		ID: model.NewID[model.BackupTargetID](), Name: spec.Name, Folder: spec.Folder, URL: spec.URL, Region: spec.Region,
		AccessKey: spec.AccessKey, SecretKey: model.NewSecret(spec.SecretKey), RecoveryKey: model.NewSecret(spec.RecoveryKey),
	}
	if t, err = withOptions(t, spec.BackupTargetOptions); err != nil {
		return t, key, err
	}
	if other, err := view.FindBackupTarget(t.Name); err == nil {
		return t, key, model.Errorf(model.Conflict, "there is already a backup target named %q", other.Name)
	}
	fresh := spec.RecoveryKey == ""
	store, err := s.openStore(ctx, t, fresh)
	if err != nil {
		return t, key, err
	}
	defer store.Close() //nolint:errcheck // all was durable before
	open := depot.Open
	if fresh {
		key, open = depot.NewKey(), depot.Create
		t.RecoveryKey = key
	}
	d, err := open(ctx, store, t.RecoveryKey)
	if err != nil {
		return t, model.Secret{}, err
	}
	t.Depot = d.ID().String()
	if fresh {
		err = s.checkElsewhere(ctx, t)
	}
	if err == nil {
		t.Added = time.Now().UTC() // for the answer; the record takes the leader's time
		_, err = s.Record.Apply(ctx, by, command.BackupTargetSet{
			Target: t, SecretKey: command.Keep(t.SecretKey), RecoveryKey: command.Keep(t.RecoveryKey),
		})
	}
	if err != nil && fresh { // no user has received its key
		err = errors.Join(err, d.Abandon(context.WithoutCancel(ctx)))
	}
	return t, key, err
}

// ChangeBackupTarget changes a backup target. A new key, proxy or authority must open the backups.
func (s *Service) ChangeBackupTarget(ctx context.Context, by model.Actor, t model.BackupTarget, change schema.BackupTargetChange) (_ model.BackupTarget, err error) {
	newKey := change.AccessKey != "" || change.SecretKey != ""
	if newKey {
		if t.Folder != "" {
			return t, model.Errorf(model.Invalid, "the backup target %q is a folder, which has no access key", t.Name)
		}
		t.AccessKey, t.SecretKey = change.AccessKey, model.NewSecret(change.SecretKey)
	}
	if t, err = withOptions(t, change.BackupTargetOptions); err != nil {
		return t, err
	}
	if newKey || change.Proxy != nil || change.CA != nil {
		d, err := s.openDepot(ctx, t)
		if err != nil {
			return t, err
		}
		defer d.Close() //nolint:errcheck // it was only read
	}
	_, err = s.Record.Apply(ctx, by, command.BackupTargetSet{
		Target: t, SecretKey: command.Keep(t.SecretKey), RecoveryKey: command.Keep(t.RecoveryKey),
	})
	return t, err
}

// VerifyBackupTarget begins to read and check all data at a backup target, and returns the task.
func (s *Service) VerifyBackupTarget(_ context.Context, by model.Actor, t model.BackupTarget) (schema.Task, error) {
	return taskOf(s.Agent.Do(by, backup.VerifyKind, t.Name, func(ctx context.Context, work *local.Work) error { //nolint:contextcheck // a task outlives the request
		return s.backups.Verify(ctx, by, t, work.Progress)
	})), nil
}

// atTarget has the work that several users of a backup target share.
type atTarget struct {
	backups shared[[]depot.Listed]
	usage   shared[schema.BackupUsage]
	limit   *rate.Limiter
}

type atTargets struct {
	mu sync.Mutex // guards by
	by map[model.BackupTargetID]*atTarget
}

// sharedAt returns the shared work at a target, and forgets targets that were removed.
func (s *Service) sharedAt(t model.BackupTarget) *atTarget {
	view := s.Record.Local()
	s.targets.mu.Lock()
	defer s.targets.mu.Unlock()
	now := map[model.BackupTargetID]*atTarget{t.ID: {limit: rate.NewLimiter(rate.Inf, depot.SendMost)}}
	for id, work := range s.targets.by {
		if _, gone := view.BackupTarget(id); gone == nil {
			now[id] = work
		}
	}
	s.targets.by = now
	return now[t.ID]
}

// listAll lists all backups at a target. The first list reads the head of each backup, so it may take minutes.
func (s *Service) listAll(ctx context.Context, t model.BackupTarget) ([]depot.Listed, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listTime, model.Errorf(model.Unavailable, "the backups at %s are still being listed; try again in a minute", t.Name))
	defer cancel()
	return s.sharedAt(t).backups.get(ctx, func(ctx context.Context, last []depot.Listed) ([]depot.Listed, error) {
		d, err := s.openDepot(ctx, t)
		if err != nil {
			return nil, err
		}
		defer d.Close() //nolint:errcheck // it was only read
		return d.ListAgain(ctx, last)
	})
}

// BackupUsage returns the used and the free space of a backup target.
func (s *Service) BackupUsage(ctx context.Context, t model.BackupTarget) (schema.BackupUsage, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, listTime, model.Errorf(model.Unavailable, "the space at %s is still being counted; try again in a minute", t.Name))
	defer cancel()
	return s.sharedAt(t).usage.get(ctx, func(ctx context.Context, _ schema.BackupUsage) (out schema.BackupUsage, err error) {
		d, err := s.openDepot(ctx, t)
		if err != nil {
			return out, err
		}
		defer d.Close() //nolint:errcheck // it was only read
		u, err := d.Usage(ctx)
		if out.Used = u.Used; u.Limited {
			out.Free = &u.Free
		}
		return out, err
	})
}

// DeleteBackup deletes a backup. The deletion is recorded first.
func (s *Service) DeleteBackup(ctx context.Context, by model.Actor, t model.BackupTarget, id string, newest bool) error {
	all, err := s.listAll(ctx, t)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(l depot.Listed) bool { return l.ID.String() == id })
	if i < 0 {
		return model.Errorf(model.NotFound, "there is no backup %s at %s", id, t.Name)
	}
	b := all[i]
	name, snapshot := cmp.Or(b.Name, b.VM.String()), cmp.Or(b.Snapshot, id)
	later := slices.ContainsFunc(all[i+1:], func(l depot.Listed) bool { return l.VM == b.VM && l.Err == nil })
	if !later && b.Err == nil && !newest {
		return model.Errorf(model.Conflict, "%s@%s is the newest backup of the machine at %s; to delete it nevertheless, confirm that it is the newest (--newest)", name, snapshot, t.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	d, err := s.openDepot(ctx, t)
	if err != nil {
		return err
	}
	defer d.Close() //nolint:errcheck // the deletion itself has succeeded or failed before
	if _, err := s.Record.Apply(ctx, by, command.BackupDelete{Target: t.ID, Machine: name, Backup: snapshot}); err != nil {
		return err
	}
	return d.Delete(ctx, b.VM, b.ID)
}

// ListBackups lists the backups of one machine or of all, at one target or at all.
func (s *Service) ListBackups(ctx context.Context, machine, target string) (out schema.Backups, err error) {
	out = schema.Backups{Items: []schema.Backup{}, Problems: []string{}}
	found, problems, err := s.findBackups(ctx, machine, target)
	if err != nil {
		return out, err
	}
	for _, f := range found {
		b := schema.Backup{
			ID: f.ID.String(), Target: f.target.Name, VM: f.VM, Name: f.Name, Cluster: f.Cluster, Snapshot: f.Snapshot,
			Taken: f.Taken, Quiesced: f.Quiesced, Size: f.Size, Sent: f.Sent,
		}
		if f.Err != nil {
			b.Problem = local.Sentence(f.Err)
		}
		out.Items = append(out.Items, b)
	}
	for _, p := range problems {
		out.Problems = append(out.Problems, local.Sentence(p))
	}
	return out, nil
}

// A foundBackup is a backup and the target that has it.
type foundBackup struct {
	depot.Listed

	target model.BackupTarget
}

// findBackups does the work of ListBackups. If a target does not answer, that is an error if the caller named the
// target, and otherwise one of the problems.
func (s *Service) findBackups(ctx context.Context, machine, target string) (out []foundBackup, problems []error, err error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, nil, err
	}
	targets := view.BackupTargets()
	if target != "" {
		one, err := view.FindBackupTarget(target)
		if err != nil {
			return nil, nil, err
		}
		targets = []model.BackupTarget{one}
	}
	var vm model.VMID
	if here, err := view.FindVM(machine); err == nil {
		vm = here.ID
	} else if id, err := model.ParseID[model.VMID](machine); err == nil {
		vm = id
	}
	lists, failed := make([][]depot.Listed, len(targets)), make([]error, len(targets))
	var all sync.WaitGroup
	for i, t := range targets {
		all.Go(func() { lists[i], failed[i] = s.listAll(ctx, t) })
	}
	all.Wait()
	for i, t := range targets {
		if err := failed[i]; err != nil {
			if target != "" {
				return nil, nil, err
			}
			problems = append(problems, model.Errorf(model.CodeOf(err), "the backups at %s are not listed: %s", t.Name, local.Sentence(err)))
			continue
		}
		for _, l := range lists[i] {
			if isBackupOf(l, machine, vm) {
				out = append(out, foundBackup{l, t})
			}
		}
	}
	slices.SortStableFunc(out, func(a, b foundBackup) int { return a.Age(b.Listed) })
	return out, problems, nil
}

// isBackupOf reports whether a backup belongs to a machine, given by the name that the backup shows or by the identifier. A
// machine that was deleted may have had the name too. An empty name stands for all machines.
func isBackupOf(l depot.Listed, machine string, vm model.VMID) bool {
	return machine == "" || l.VM == vm || strings.EqualFold(l.Name, machine)
}

// BackupVM begins to make a backup of a machine as it is now.
func (s *Service) BackupVM(ctx context.Context, by model.Actor, id model.VMID, target string) (schema.Task, error) {
	view, vm, err := s.findVM(ctx, id)
	if err != nil {
		return schema.Task{}, err
	}
	t, err := backupTargetFor(view, vm, target)
	if err != nil {
		return schema.Task{}, err
	}
	if err := s.RoomForNew(ctx); err != nil {
		return schema.Task{}, err
	}
	return taskOf(s.Agent.Do(by, backup.Kind, vm.Name, func(ctx context.Context, work *local.Work) error { //nolint:contextcheck // a task outlives the request
		d, err := s.openDepot(ctx, t)
		if err != nil {
			return err
		}
		defer d.Close() //nolint:errcheck // all was durable before
		snaps, drop, err := s.cutFor(ctx, by, vm, "backup-", vm.Runs())
		if err != nil {
			return err
		}
		defer drop()
		view, err := s.Record.View(ctx)
		if err != nil {
			return err
		}
		then := model.Moment{Name: snaps[0].Name, Created: snaps[0].Created, Quiesced: snaps[0].Quiesced, Snapshots: snaps}
		name := "now-" + then.Created.UTC().Format("2006-01-02-150405")
		_, err = s.backups.Write(ctx, t.ID, d, view, vm, then, name, work.Progress)
		return err
	})), nil
}

// backupTargetFor returns the target with the given name. Without a name, it returns the target for the machine's
// scheduled backups, or else the only target of the cluster.
func backupTargetFor(view *state.View, vm model.VM, target string) (model.BackupTarget, error) {
	if target != "" {
		return view.FindBackupTarget(target)
	}
	if p, err := view.Protection(vm.ID); err == nil && p.Backups.Target != 0 {
		return view.BackupTarget(p.Backups.Target)
	}
	switch all := view.BackupTargets(); len(all) {
	case 0:
		return model.BackupTarget{}, model.Errorf(model.Conflict, "there is no backup target yet; add one with: drystone backup target add")
	case 1:
		return all[0], nil
	}
	return model.BackupTarget{}, model.Errorf(model.Invalid, "there are several backup targets; name one of them")
}
