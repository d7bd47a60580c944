package model

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// A FailoverID identifies a failover. It is the same in both clusters.
type FailoverID uint64

func (id FailoverID) String() string                { return formatID(uint64(id)) }
func (id FailoverID) MarshalText() ([]byte, error)  { return marshalID(uint64(id)) }
func (id *FailoverID) UnmarshalText(b []byte) error { return unmarshalID(id, b) }

type FailoverKind string

// All kinds of failovers.
const (
	FailoverPlanned   FailoverKind = "planned"   // both clusters are up, and no data is lost
	FailoverUnplanned FailoverKind = "unplanned" // the source does not answer: changes that it has not sent are lost
	FailoverTest      FailoverKind = "test"      // a rehearsal: clones of the copies run, and no machine moves
)

// A FailoverState is the progress of one cluster's half of a failover.
type FailoverState string

// All states. The machines move from the source to the target.
const (
	// States of the source.
	FailoverSending   FailoverState = "sending"   // the changes are sent while the guests run
	FailoverStopping  FailoverState = "stopping"  // the guests are shut down; none is started
	FailoverFinishing FailoverState = "finishing" // all guests are off, and the last snapshot is sent
	FailoverGiven     FailoverState = "given"     // the target owns the machines; the disks here are untouched

	FailoverResuming FailoverState = "resuming" // cancelled: the guests that were shut down start again

	// States of the target.
	FailoverWaiting    FailoverState = "waiting"    // for the source; if unplanned, for an approval
	FailoverTaking     FailoverState = "taking"     // this cluster owns the machines and receives no more data
	FailoverStarting   FailoverState = "starting"   // the guests start, stage by stage
	FailoverTrial      FailoverState = "trial"      // an operator decides to commit or to undo
	FailoverSwitching  FailoverState = "switching"  // the guests are shut down, to start again from other snapshots
	FailoverProtecting FailoverState = "protecting" // committed; the source has no copy yet
	FailoverReturning  FailoverState = "returning"  // undone: the guests are shut down, and the source gets them back

	// States of a rehearsal, which has no other half.
	FailoverTesting  FailoverState = "testing"  // the clones are made and started
	FailoverTested   FailoverState = "tested"   // each clone has started or failed; the clones keep running
	FailoverRemoving FailoverState = "removing" // the clones are removed

	// Final states, of both clusters.
	FailoverDone      FailoverState = "done"
	FailoverUndone    FailoverState = "undone"
	FailoverCalledOff FailoverState = "called_off"
)

// Ended reports whether a state is final.
func (s FailoverState) Ended() bool {
	return s == FailoverDone || s == FailoverUndone || s == FailoverCalledOff
}

// A Failover is one cluster's half of moving machines to another cluster. Both halves have the same
// identifier. Each cluster decides by its own record, and asks the other one about the other half.
//
// Invariant: of the two clusters, only the one whose half allows it (see state.notLeaving) starts guests of
// these machines.
type Failover struct {
	ID       FailoverID        `json:"id"`
	Key      string            `json:"key,omitempty"` // of the request; a repeated request returns the same failover
	Kind     FailoverKind      `json:"kind"`
	Group    GroupID           `json:"group,omitzero"` // zero: a single machine
	Name     string            `json:"name"`           // of the group or the machine
	From     ClusterID         `json:"from"`
	To       ClusterID         `json:"to"`
	State    FailoverState     `json:"state"`
	Commit   bool              `json:"commit,omitempty"` // automatically, once all guests run
	By       string            `json:"by,omitempty"`     // the requesting user
	Machines []FailoverMachine `json:"machines"`         // in order of their start
	Steps    []FailoverStep    `json:"steps"`            // the states so far; the last one is the present state
	Problem  string            `json:"problem,omitempty"`

	// Held means that the next stage waits until an operator lets it start.
	Held bool `json:"held,omitempty"`
	// Decided means that machines ran in both clusters, and that an operator knew this and chose the
	// target's data.
	Decided bool `json:"decided,omitempty"`

	// Accepted is why a user accepts an unplanned failover, after which both clusters may run the machines until they
	// are connected again.
	Accepted string  `json:"accepted,omitempty"`
	Checks   []Check `json:"checks,omitempty"` // made before it began

	// Other are the known states of the other half.
	Other []FailoverStep `json:"other,omitempty"`
}

// A Check is the result of one test before a failover.
type Check struct {
	Code    string       `json:"code"`
	Verdict CheckVerdict `json:"verdict"`
	Value   string       `json:"value,omitempty"` // the measured value
	Text    string       `json:"text"`            // a sentence for people
}

// A CheckVerdict is the effect of a check on the failover.
type CheckVerdict string

// All verdicts.
const (
	CheckOK     CheckVerdict = "ok"
	CheckWarns  CheckVerdict = "warning"
	CheckBlocks CheckVerdict = "blocks"
)

// A FailoverMachine is one of the machines of a failover.
type FailoverMachine struct {
	GroupMachine

	On       bool           `json:"on,omitempty"`       // its guest ran at the source, and will run at the target
	Snapshot SnapshotID     `json:"snapshot,omitzero"`  // last moment (Snapshot.Moment) that both clusters have
	Point    SnapshotID     `json:"point,omitzero"`     // older moment that an operator chose; zero: Snapshot
	Next     SnapshotID     `json:"next,omitzero"`      // while switching: the moment that will replace Point
	Aside    []string       `json:"aside,omitempty"`    // names of machines with the data that these choices left out
	Taken    time.Time      `json:"taken,omitzero"`     // when the snapshot was made that the machine continues from
	Term     uint64         `json:"term,omitempty"`     // the machine's term since it was last handed over
	Schedule ScheduleID     `json:"schedule,omitzero"`  // of this cluster: the machine followed it, or will follow it
	Backup   BackupTargetID `json:"backup,omitzero"`    // of this cluster: the machine's backup target before it left
	Networks []NetworkID    `json:"networks,omitempty"` // of this cluster, for its network cards
	Test     VMID           `json:"test,omitzero"`      // of a rehearsal: the clone, the only machine removed at the end
	Started  time.Time      `json:"started,omitzero"`   // of a rehearsal: when the clone first ran
	Ready    time.Time      `json:"ready,omitzero"`     // when its probe succeeded
	Skipped  bool           `json:"skipped,omitempty"`  // an operator decided that the other machines do not wait for it
	Off      bool           `json:"off,omitempty"`      // an operator starts it, and not the failover
	Kept     string         `json:"kept,omitempty"`     // name of the machine with the data that only this cluster had
	Problem  string         `json:"problem,omitempty"`  // why the machine is not in the desired state yet

	Disconnected bool `json:"disconnected,omitempty"` // its network cards are disconnected at the target
}

// A FailoverStep is a state that a half has reached.
type FailoverStep struct {
	State FailoverState `json:"state"`
	Began time.Time     `json:"began"`
}

// A FailoverScreen is a small screenshot of a machine's console. The report of the failover shows it.
type FailoverScreen struct {
	Failover FailoverID `json:"failover"`
	VM       VMID       `json:"vm"` // of a rehearsal, too: the machine, not its clone
	Taken    time.Time  `json:"taken"`
	PNG      []byte     `json:"png"`
}

// The bounds of failovers.
const (
	MaxScreens     = 128      // screenshots in the record; the oldest are forgotten first
	MaxScreen      = 32 << 10 // bytes of a screenshot
	MaxFailovers   = 64       // remembered in the record
	MaxFailoverKey = 64       // bytes
	MaxAccepted    = 500
	MaxChecks      = 256
	MaxSteps       = 16 // states of the other half that a half records
	MaxAside       = 16 // how often a machine can be switched to another snapshot in one failover
)

// Asked returns when the half began.
func (f Failover) Asked() time.Time {
	if len(f.Steps) == 0 {
		return time.Time{}
	}
	return f.Steps[0].Began
}

// Began returns when the half reached its present state.
func (f Failover) Began() time.Time {
	if len(f.Steps) == 0 {
		return time.Time{}
	}
	return f.Steps[len(f.Steps)-1].Began
}

// Reached returns when the half first reached a state, or the zero time.
func (f Failover) Reached(s FailoverState) time.Time {
	for _, step := range f.Steps {
		if step.State == s {
			return step.Began
		}
	}
	return time.Time{}
}

// Has reports whether a machine takes part.
func (f Failover) Has(id VMID) bool {
	return slices.ContainsFunc(f.Machines, func(m FailoverMachine) bool { return m.VM == id })
}

// WasOn reports whether a machine was on before the failover.
func (f Failover) WasOn(id VMID) bool {
	return slices.ContainsFunc(f.Machines, func(m FailoverMachine) bool { return m.VM == id && m.On })
}

// From returns the moment that the machine continues from at the target.
func (m FailoverMachine) From() SnapshotID { return cmp.Or(m.Point, m.Snapshot) }

// Testing reports whether the failover is a rehearsal.
func (f Failover) Testing() bool { return f.Kind == FailoverTest }

// NeedsApproval reports whether the failover waits until a second person approves it.
func (f Failover) NeedsApproval() bool {
	return f.Kind == FailoverUnplanned && f.State == FailoverWaiting
}

// Involves reports whether a cluster is the source or the target.
func (f Failover) Involves(cluster ClusterID) bool { return cluster == f.From || cluster == f.To }

const handover = "failover-"

// HandoverName returns the name of each machine's last snapshot before it moves.
func (f Failover) HandoverName() string { return handover + f.ID.String() }

// IsHandover reports whether a snapshot has the name that a failover gives to a machine's last snapshot.
func (s Snapshot) IsHandover() bool {
	id, is := strings.CutPrefix(s.Name, handover)
	_, err := ParseID[FailoverID](id)
	return is && err == nil
}
