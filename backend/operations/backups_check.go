package operations

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

const (
	callOpenTarget = "backup.open"
	askTime        = 30 * time.Second // for all nodes to open a new backup target
)

// checkMounted refuses a folder on a file system that is missing although the node's fstab has it. Otherwise the folder
// would be on the system disk, and would disappear when the file system is mounted.
func checkMounted(folder string) error {
	tab, err1 := os.ReadFile("/etc/fstab")
	now, err2 := os.ReadFile("/proc/self/mountinfo")
	if errors.Join(err1, err2) != nil {
		return nil //nolint:nilerr // there are systems without these files
	}
	if at := missingMount(string(tab), string(now), folder); at != "" {
		return model.Errorf(model.Unavailable, "%s is not mounted; mount it with: mount %s", at, at)
	}
	return nil
}

// missingMount returns the mount point above a path that is in an fstab and not in a mountinfo, or nothing.
func missingMount(fstab, mountinfo, path string) string {
	const place = 4 // field of the mount point in mountinfo
	plain := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`)
	mounted := map[string]bool{}
	for line := range strings.Lines(mountinfo) {
		if f := strings.Fields(line); len(f) > place {
			mounted[plain.Replace(f[place])] = true
		}
	}
	for line := range strings.Lines(fstab) {
		f := strings.Fields(line)
		if len(f) < 2 || strings.HasPrefix(f[0], "#") || !strings.HasPrefix(f[1], "/") {
			continue
		}
		at := filepath.Clean(plain.Replace(f[1]))
		if !mounted[at] && strings.HasPrefix(path, strings.TrimSuffix(at, "/")+"/") {
			return at
		}
	}
	return ""
}

// checkElsewhere asks the other nodes to open a new backup target. It returns the error of one that cannot. Nodes that do
// not answer, or that have an earlier release, are left out.
func (s *Service) checkElsewhere(ctx context.Context, t model.BackupTarget) error {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	nodes := s.Record.Local().Nodes()
	problems := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		if n.ID == s.Node.ID || !s.Up(n.ID) {
			continue
		}
		all.Go(func() {
			why := ""
			ask := command.BackupTargetSet{Target: t, SecretKey: command.Keep(t.SecretKey), RecoveryKey: command.Keep(t.RecoveryKey)}
			if err := s.Wire.Call(ctx, n.ID, callOpenTarget, ask, &why); err == nil && why != "" {
				problems[i] = model.Errorf(model.Unavailable, "the node %s cannot use the backup target: %s", n.Name, why)
			}
		})
	}
	all.Wait()
	for _, err := range problems {
		if err != nil {
			return err
		}
	}
	return nil
}

// handleOpenTarget opens a backup target that is not in the record yet. It returns why that fails, or nothing.
func (s *Service) handleOpenTarget(ctx context.Context, _ model.NodeID, c command.BackupTargetSet) (why string, err error) {
	t := c.Target
	t.SecretKey, t.RecoveryKey = c.SecretKey.Secret, c.RecoveryKey.Secret
	d, err := s.openDepot(ctx, t)
	if err != nil {
		return local.Sentence(err), nil
	}
	return "", d.Close()
}
