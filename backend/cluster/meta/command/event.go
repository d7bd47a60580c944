package command

import "drystone.example/drystone/backend/model"

// VMAsk records that a user sent a request, such as a shutdown, to the node of a machine. It changes no setting of the
// machine. Events that follow from the request can then name the user.
type VMAsk struct {
	Returns[model.VM]
	VM  model.VMID `json:"vm"`
	Ask model.Ask  `json:"ask"`
}

// Observe records the conditions that have begun and ended, as seen by the leader. It ignores beginnings and
// ends that the record already has.
type Observe struct {
	Returns[Nothing]
	Begun []model.Condition `json:"begun,omitempty"`
	Ended []string          `json:"ended,omitempty"` // keys of the conditions
}

// NodeRebuild records that a node will not come back soon, so its data is copied at once. It is refused with
// model.Conflict unless the record says that the node is away. It is undone when the node returns.
type NodeRebuild struct {
	Returns[model.Node]
	Node model.NodeID `json:"node"`
}

// Kind implements Command, here and below.
func (VMAsk) Kind() Kind   { return KindVMAsk }
func (Observe) Kind() Kind { return KindObserve }

func (NodeRebuild) Kind() Kind { return KindNodeRebuild }

// Object implements Command, here and below.
func (c VMAsk) Object() string   { return "vm " + c.VM.String() }
func (c Observe) Object() string { return "events" }

func (c NodeRebuild) Object() string { return "node " + c.Node.String() }

// ActionOf returns the action of a command whose kind has several, for the audit log: "start" or "stop".
// Empty: the kind has only one.
func ActionOf(cmd Command) string {
	either := func(yes bool, a, b string) string {
		if yes {
			return a
		}
		return b
	}
	switch c := cmd.(type) {
	case VMPower:
		return either(c.Power == model.PowerOn, "start", "stop")
	case VMAsk:
		return string(c.Ask)
	case NodeDrain:
		return either(c.Cancel, "undrain", "drain")
	case NodeReboot:
		return either(c.Done, "back", "reboot")
	case DiskDrain:
		return either(c.Cancel, "keep", "drain")
	case SnapshotRevert:
		return either(c.Cancel, "cancel", "revert")
	case VMConsole:
		return either(c.Closed, "close", "open")
	case VMFiles:
		return either(c.Path == "", "browse", "download")
	}
	return ""
}
