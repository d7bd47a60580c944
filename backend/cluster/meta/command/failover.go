package command

import "drystone.example/drystone/backend/model"

// GroupSet makes a protection group from machines of this cluster, or replaces the group's name and
// machines.
type GroupSet struct {
	Returns[model.Group]
	Group model.Group `json:"group"` // without Owner, Peer, Term and Created
}

// GroupDelete deletes a protection group. Its machines stay unchanged. Returns the model.Group as it was.
type GroupDelete struct {
	Returns[model.Group]
	Group model.GroupID `json:"group"`
}

// GroupLearn replaces this cluster's copies of the protection groups that a peer owns.
type GroupLearn struct {
	Returns[Nothing]
	Peer   model.ClusterID `json:"peer"`
	Groups []model.Group   `json:"groups"`
}

// FailoverBegin begins this cluster's half of a failover. If a half with the same identifier or key exists,
// it returns that half.
type FailoverBegin struct {
	Returns[model.Failover]
	Failover model.Failover `json:"failover"` // without State and Steps
}

// FailoverTurn moves a half of a failover from one state to another, with all changes that belong to this step (see
// state.failoverTurn). If From and To are equal, it records problems and other new information. It is compare-and-swap:
// it is refused unless From is the present state.
type FailoverTurn struct {
	Returns[model.Failover]
	Failover model.FailoverID    `json:"failover"`
	From     model.FailoverState `json:"from"`
	To       model.FailoverState `json:"to"`
	Step     int                 `json:"step,omitempty"` // how many states the half had when the work for this change began; 0: any
	Problem  string              `json:"problem,omitempty"`

	// Machines are in the order of the failover's machines. They carry what the proposer knows: the other half's data
	// about the machines, their networks here, or their problems.
	Machines []model.FailoverMachine `json:"machines,omitempty"`
	// Other are the states of the other half, if they are new.
	Other []model.FailoverStep `json:"other,omitempty"`
	// Decided means that machines ran in both clusters, and that an operator knew this and chose the
	// target's data.
	Decided bool `json:"decided,omitempty"`
	// Commit commits the failover as soon as all machines have started.
	Commit bool `json:"commit,omitempty"`

	// If From and To are equal, operators control the start of the machines with these fields. Hold makes
	// the next stage wait, or lets it start. Skip names a machine that the others do not wait for. Wait
	// undoes Skip.
	Hold *bool      `json:"hold,omitempty"`
	Skip model.VMID `json:"skip,omitzero"`
	Wait model.VMID `json:"wait,omitzero"`
}

// FailoverScreen keeps the screenshot of a machine in a failover. It replaces an earlier one.
type FailoverScreen struct {
	Returns[Nothing]
	Screen model.FailoverScreen `json:"screen"`
}

// Kind implements Command, here and below.
func (GroupSet) Kind() Kind      { return KindGroupSet }
func (GroupDelete) Kind() Kind   { return KindGroupDelete }
func (GroupLearn) Kind() Kind    { return KindGroupLearn }
func (FailoverBegin) Kind() Kind { return KindFailoverBegin }
func (FailoverTurn) Kind() Kind  { return KindFailoverTurn }

func (FailoverScreen) Kind() Kind { return KindFailoverScreen }

// Object implements Command, here and below.
func (c GroupSet) Object() string      { return "group " + c.Group.ID.String() }
func (c GroupDelete) Object() string   { return "group " + c.Group.String() }
func (c GroupLearn) Object() string    { return "peer " + c.Peer.String() }
func (c FailoverBegin) Object() string { return "failover " + c.Failover.ID.String() }
func (c FailoverTurn) Object() string  { return "failover " + c.Failover.String() }

func (c FailoverScreen) Object() string { return "failover " + c.Screen.Failover.String() }
