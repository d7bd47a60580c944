package state

import (
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// The functions here decide which nodes a machine may run on. A node in maintenance accepts no machines, and a machine
// can prefer certain nodes.

func (x *tx) nodeDrain(c command.NodeDrain) (*model.Node, error) {
	n, err := x.nodes.find(c.Node)
	if err != nil {
		return nil, err
	}
	x.object = "node " + n.ID.String() + " " + n.Name
	if n.InMaintenance() != c.Cancel {
		return &n.Node, nil
	}
	n.Maintenance = x.at
	if c.Cancel {
		n.Maintenance = time.Time{}
	}
	return &n.Node, put(x, &x.nodes, n)
}

func (x *tx) nodeReboot(c command.NodeReboot) (*model.Node, error) {
	n, err := x.nodes.find(c.Node)
	if err != nil {
		return nil, err
	}
	x.object = "node " + n.ID.String() + " " + n.Name
	if c.Done {
		n.Rebooting = time.Time{}
		return &n.Node, put(x, &x.nodes, n)
	}
	for _, o := range x.nodes.sorted() {
		if o.ID != n.ID && !o.Rebooting.IsZero() && x.since(o.Rebooting) < model.RebootMost {
			return nil, model.Errorf(model.Conflict, "node %s is being rebooted; reboot %s when %s is back", o.Name, n.Name, o.Name)
		}
	}
	n.Rebooting = x.at
	return &n.Node, put(x, &x.nodes, n)
}

// takes returns why a machine may not be placed on a node, or nil. room is the memory that the node can give to
// machines, or zero if it is unknown.
//
// Invariant: if several machines are placed on a node at the same moment, each based on old information, the
// node still accepts no more than it has memory for.
func (x *tx) takes(id model.NodeID, vm model.VM, room model.Bytes) error {
	n, there := x.nodes.get(id)
	switch {
	case there && n.InMaintenance():
		return model.Errorf(model.Conflict, "%s is in maintenance and accepts no machines; end the maintenance with: drystone node undrain %s", n.Name, n.Name)
	case there && !vm.Affinity.Allows(id):
		return model.Errorf(model.Conflict, "the machine %q may run on its preferred and its backup node only", vm.Name)
	case there && room != 0:
		return x.fits(n.Node, vm, room)
	}
	return nil
}

// fits returns an error if a machine needs more memory than the other machines leave free.
func (x *tx) fits(n model.Node, vm model.VM, room model.Bytes) error {
	for _, other := range x.vms.rows.all() {
		if other.ID != vm.ID && other.Counts(n.ID) {
			_, memory := other.Takes()
			room -= memory
		}
	}
	if _, memory := vm.Takes(); memory > room {
		room = max(room, 0) // more memory may be promised than the node has
		return model.Errorf(model.NoSpace, "%s has %d MiB of memory to spare, the machine needs %d MiB", n.Name, room>>20, memory>>20)
	}
	return nil
}

// applyAffinity applies a command's changes to an affinity, and removes them from the command.
func (x *tx) applyAffinity(a *model.Affinity, c *command.VMUpdate) error {
	for _, id := range []*model.NodeID{c.Prefer, c.Backup} {
		if id == nil || *id == 0 {
			continue
		}
		if _, err := x.nodes.find(*id); err != nil {
			return err
		}
	}
	if c.Prefer != nil {
		a.Prefer = *c.Prefer
	}
	if c.Backup != nil {
		a.Backup = *c.Backup
	}
	if c.Strict != nil {
		a.Strict = *c.Strict
	}
	if c.Apart != nil {
		a.Apart = slices.Clone(*c.Apart)
		slices.Sort(a.Apart)
	}
	c.Prefer, c.Backup, c.Strict, c.Apart = nil, nil, nil, nil
	return nil
}

// removeFromAffinities removes a node from the affinities of all machines, because the node leaves the cluster. A
// machine that was strict about this node alone may then run anywhere; otherwise it could run nowhere.
func (x *tx) removeFromAffinities(node model.NodeID) error {
	for _, id := range x.vms.keys() {
		vm := cloneVM(x.vms.rows.at(id))
		a := &vm.Affinity
		if vm.Home != node && a.Prefer != node && a.Backup != node {
			continue
		}
		for _, field := range []*model.NodeID{&vm.Home, &a.Prefer, &a.Backup} {
			if *field == node {
				*field = 0
			}
		}
		a.Strict = a.Strict && (a.Prefer != 0 || a.Backup != 0)
		if err := put(x, &x.vms, vm); err != nil {
			return err
		}
	}
	return nil
}
