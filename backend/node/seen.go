package node

import (
	"errors"
	"io/fs"
	"os"

	"drystone.example/drystone/backend/agent/disks"
)

// newestEntrySeen returns the index of the newest entry of the record that this node is known to have had, from
// sources outside the record's folder. The node's disks name the newest entry that the node had about a minute before
// it ended, and the seal key proves that the node was a voter. So the node notices if the folder raft/ was lost or
// restored from a backup.
func (n *node) newestEntrySeen() (uint64, error) {
	var newest uint64
	found, err := disks.Identify(n.cfg.Disks, len(n.cfg.Devices) > 0) // the agent reports disks that are left out
	if err != nil {
		n.log.Warn("devices were not searched for the newest record entry", "err", err)
	}
	for _, id := range found {
		if id.Cluster == n.cfg.Cluster && id.Opening.Node == n.cfg.ID {
			newest = max(newest, id.Opening.Claimed, id.Opening.Known)
		}
	}
	_, err = os.Stat(n.dir.Bootstrap())
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return 0, err
	default:
		return newest, nil // the first node of a cluster has the key before it has a record
	}
	if !n.members.Sealed() {
		newest = max(newest, 1)
	}
	return newest, nil
}
