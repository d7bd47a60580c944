package schema

import (
	"time"

	"drystone.example/drystone/backend/model"
)

// A Group is a set of machines that fail over together.
type Group struct {
	ID       model.GroupID    `json:"id"`
	Name     string           `json:"name"`
	Here     bool             `json:"here" doc:"whether this cluster owns the group and runs its machines; otherwise it has their replicas"`
	Peer     model.ClusterID  `json:"peer" doc:"identifier of the other cluster"`
	PeerName string           `json:"peer_name"`
	Machines []GroupMachine   `json:"machines" doc:"in the order in which they start"`
	Failover model.FailoverID `json:"failover,omitzero" doc:"the failover in progress"`
	Created  time.Time        `json:"created"`

	Networks []NetworkPair `json:"networks,omitempty" doc:"which networks of the two clusters correspond to each other; absent: networks of the same name, or else default"`
	Approval bool          `json:"approval,omitempty" doc:"whether an unplanned failover waits until a second user approves it"`
}

// A NetworkPair is a network of each of two clusters, by name.
type NetworkPair struct {
	Here  string `json:"here" doc:"name of the network of this cluster"`
	There string `json:"there" doc:"name of the network of the other cluster"`
}

// A GroupMachine is a machine of a group.
type GroupMachine struct {
	VM    model.VMID  `json:"vm"`
	Name  string      `json:"name"`
	Stage int         `json:"stage" doc:"machines of a stage start together, when all machines of the stage before are ready"`
	Delay int64       `json:"delay_seconds" doc:"delay of the start after the beginning of its stage"`
	Probe model.Probe `json:"probe,omitempty" doc:"how the machine is found to be ready, for which the next stage waits: agent, or tcp: with a port; absent: it is ready when it runs"`
	// Copied is the time of the newest copy's data.
	Copied *time.Time `json:"copied,omitempty" doc:"when the newest snapshot at the other cluster was made; absent: none has arrived, or this is unknown here"`
}

// A GroupSpec describes a group that is created or changed.
type GroupSpec struct {
	Name     string             `json:"name" minLength:"1" maxLength:"63"`
	Machines []GroupMachineSpec `json:"machines" minItems:"1" maxItems:"32"`

	Networks *[]NetworkPair `json:"networks,omitempty" maxItems:"32" doc:"which networks of the two clusters correspond to each other; a network that is not listed needs one of the same name there; absent: unchanged"`
	Approval *bool          `json:"approval,omitempty" doc:"whether an unplanned failover waits until a second user approves it; absent: unchanged; only an owner can change a group that has this"`
}

// A GroupMachineSpec is a machine of a GroupSpec.
type GroupMachineSpec struct {
	VM    string `json:"vm" minLength:"1" maxLength:"63" doc:"identifier or name"`
	Stage int    `json:"stage,omitempty" minimum:"0" maximum:"99" doc:"absent: 1"`
	Delay int64  `json:"delay_seconds,omitempty" minimum:"0" maximum:"3600"`
	Probe string `json:"probe,omitempty" maxLength:"16" doc:"how the machine is found to be ready: agent, or tcp: with a port, as tcp:443; none: it is ready when it runs; absent: unchanged"`
}

// A Check is one result of the checks before a failover.
type Check struct {
	Code    string             `json:"code"`
	Verdict model.CheckVerdict `json:"verdict" enum:"ok,warning,blocks"`
	Value   string             `json:"value,omitempty" doc:"the measured value"`
	Text    string             `json:"text" doc:"the result as a sentence"`
}

// A FailoverSpec asks for a failover to this cluster.
type FailoverSpec struct {
	Ref  string             `json:"ref" minLength:"1" maxLength:"127" doc:"name or identifier of a group, or of the replica of a machine without a group"`
	Kind model.FailoverKind `json:"kind" enum:"planned,unplanned,test" doc:"unplanned: the other cluster does not answer; test: clones of the replicas are started without a network connection, and nothing moves"`
	Key  string             `json:"key,omitempty" maxLength:"64" doc:"random text from the client; a repeated request with the same key returns the same failover"`
	PointSpec

	Commit bool   `json:"commit,omitempty" doc:"commit the failover automatically, once all guests run"`
	Accept string `json:"accept,omitempty" maxLength:"600" doc:"for an unplanned failover: NAME: REASON, by which a user accepts that both clusters may run the machines until they are connected again"`

	Off          bool `json:"off,omitempty" doc:"for an unplanned failover: the machines stay off until a user starts them"`
	Disconnected bool `json:"disconnected,omitempty" doc:"for an unplanned failover: the machines' network cards are disconnected"`
}

// A PointSpec selects the snapshots from which machines continue. The default is the newest of each.
type PointSpec struct {
	Before time.Time      `json:"before,omitzero" doc:"for each machine, the newest snapshot that is not later than this"`
	Points []MachinePoint `json:"points,omitempty" maxItems:"32" doc:"snapshots of single machines; they take precedence over before"`
}

// A MachinePoint is the snapshot from which one machine continues.
type MachinePoint struct {
	VM       string `json:"vm" minLength:"1" maxLength:"63" doc:"identifier or name"`
	Snapshot string `json:"snapshot" minLength:"1" maxLength:"63" doc:"name of the snapshot"`
}

// Choices lists the options for a failover to this cluster.
type Choices struct {
	Machines []MachineChoices `json:"machines" doc:"in the order in which they start"`
}

// MachineChoices lists the snapshots from which one machine can continue here.
type MachineChoices struct {
	VM     model.VMID `json:"vm"`
	Name   string     `json:"name"`
	Points []Point    `json:"points" doc:"the newest first; empty: no snapshot has arrived"`
}

// A Point is a snapshot of a whole machine, kept at this cluster.
type Point struct {
	Snapshot string    `json:"snapshot" doc:"name of the snapshot"`
	Time     time.Time `json:"time" doc:"when the snapshot was made"`
	Quiesced bool      `json:"quiesced" doc:"the guest's file systems were frozen for the snapshot"`
	Missing  float64   `json:"missing_seconds" doc:"age of the snapshot: what the machine wrote in this time would be missing"`
	Present  bool      `json:"present" doc:"the machine continues from this snapshot now, in the failover in progress"`
}

// A FailoverAction is an action on a failover in progress.
type FailoverAction string

// All actions.
const (
	FailoverCommit  FailoverAction = "commit"
	FailoverUndo    FailoverAction = "undo"
	FailoverApprove FailoverAction = "approve" // as a second user
	FailoverCancel  FailoverAction = "cancel"
	FailoverEnd     FailoverAction = "end"   // of a test
	FailoverPoint   FailoverAction = "point" // let machines continue from other snapshots

	FailoverResolve FailoverAction = "resolve" // decide which cluster's data is kept, after both clusters ran machines

	FailoverPause  FailoverAction = "pause"  // after the present stage
	FailoverResume FailoverAction = "resume" // let the next stage start
	FailoverSkip   FailoverAction = "skip"   // do not wait for a machine
	FailoverRetry  FailoverAction = "retry"  // start a machine again
)

// A Side is one of the two clusters of a failover, as seen from the cluster that answers.
type Side string

// Both sides.
const (
	SideHere  Side = "here"
	SideThere Side = "there"
)

// A Resolution selects the cluster whose data is kept, after both clusters ran machines.
type Resolution struct {
	Keep Side `json:"keep" enum:"here,there" doc:"the cluster whose data is kept: here is the cluster that receives the request, there the other one; the data of the other side is kept in machines that are off"`
}

// A Failover is one cluster's half of moving machines to another cluster.
type Failover struct {
	ID       model.FailoverID    `json:"id" doc:"the same in both clusters"`
	Kind     model.FailoverKind  `json:"kind"`
	Name     string              `json:"name" doc:"name of the group or the machine"`
	Group    model.GroupID       `json:"group,omitzero"`
	From     string              `json:"from" doc:"name of the cluster that the machines leave"`
	To       string              `json:"to"`
	State    model.FailoverState `json:"state" doc:"state of this cluster's half"`
	Text     string              `json:"text" doc:"the state as a sentence"`
	Ended    bool                `json:"ended"`
	Actions  []FailoverAction    `json:"actions" doc:"the actions that are possible here now"`
	Commit   bool                `json:"commit" doc:"whether the failover is committed automatically, once all guests run"`
	By       string              `json:"by,omitempty"`
	Machines []FailoverMachine   `json:"machines"`
	Steps    []FailoverStep      `json:"steps" doc:"steps of this cluster's half"`
	Other    []FailoverStep      `json:"other" doc:"steps of the other cluster's half, as last reported"`
	Problem  string              `json:"problem,omitempty" doc:"why the failover does not progress"`
	Paused   bool                `json:"paused,omitempty" doc:"the next stage waits until a user lets it start"`
}

// A FailoverMachine is a machine of a failover.
type FailoverMachine struct {
	VM      model.VMID `json:"vm"`
	Name    string     `json:"name"`
	Stage   int        `json:"stage"`
	On      bool       `json:"on" doc:"whether the guest ran when the machine left"`
	Taken   *time.Time `json:"taken,omitempty" doc:"when the snapshot was made with which the machine moved"`
	Test    model.VMID `json:"test,omitzero" doc:"identifier of the clone, in a test"`
	Started *time.Time `json:"started,omitempty" doc:"when the clone ran, in a test; absent: it has not started"`
	Kept    string     `json:"kept,omitempty" doc:"name of the machine with the data that was written before the failover was undone"`
	Aside   []string   `json:"set_aside,omitempty" doc:"names of the machines with the data that was left out because an older snapshot was chosen"`
	Problem string     `json:"problem,omitempty"`

	Probe   model.Probe `json:"probe,omitempty" doc:"how the machine is found to be ready: agent, or tcp: with a port"`
	Ready   *time.Time  `json:"ready,omitempty" doc:"when the machine was found to be ready; absent: not yet, or it has no probe"`
	Skipped bool        `json:"skipped,omitempty" doc:"the other machines do not wait for it"`

	RanTwice bool `json:"ran_twice,omitempty" doc:"both clusters ran the machine, and nobody has decided yet whose data is kept"`
}

// A FailoverStep is a state that one cluster's half of a failover has reached.
type FailoverStep struct {
	State   model.FailoverState `json:"state"`
	Text    string              `json:"text"`
	Began   time.Time           `json:"began"`
	Seconds *float64            `json:"seconds,omitempty" doc:"duration of the step; absent: it is the present step"`
}

// A FailoverReport has the steps of a failover, its duration and its losses.
type FailoverReport struct {
	Failover Failover        `json:"failover"`
	Began    time.Time       `json:"began"`
	Ended    *time.Time      `json:"ended,omitempty" doc:"absent: the failover is in progress"`
	Down     *float64        `json:"down_seconds,omitempty" doc:"from the beginning of the guests' shutdown until all of them ran at the other cluster; absent: they do not run yet, or the beginning is unknown"`
	Machines []MachineReport `json:"machines"`
	Checks   []Check         `json:"checks" doc:"the results of the checks before the failover; only the target has them"`
	Accepted string          `json:"accepted,omitempty" doc:"why a user accepted an unplanned failover"`
}

// A MachineReport has the losses of one machine in a failover.
type MachineReport struct {
	VM     model.VMID  `json:"vm"`
	Name   string      `json:"name"`
	Taken  *time.Time  `json:"taken,omitempty" doc:"when the snapshot was made with which the machine moved"`
	Lost   float64     `json:"lost_seconds" doc:"the most time before the failover of which the data is missing"`
	Kept   string      `json:"kept,omitempty" doc:"name of the machine with the missing data"`
	At     string      `json:"kept_at,omitempty" doc:"name of the cluster that has that machine"`
	Probe  model.Probe `json:"probe,omitempty" doc:"how the machine is found to be ready"`
	Ready  *time.Time  `json:"ready,omitempty" doc:"when the machine was found to be ready; absent: it was not, or it has no probe"`
	Screen *time.Time  `json:"screen,omitempty" doc:"when the screenshot of its console was taken; absent: there is none"`
	Aside  []string    `json:"set_aside,omitempty" doc:"names of the machines at the target with the data that was left out because an older snapshot was chosen"`
}
