package failover

// An Event is a possible next step.
type Event uint8

const (
	// Faults, and their ends.
	CutLink Event = iota + 1
	MendLink
	StopCluster
	StartCluster
	MissWitness
	MeetWitness
	LoseCluster
	Replace
	GetFull
	Free
	Delay

	// Events caused by guests and by the product itself.
	Write
	Hear
	Ask
	StartAlone
	StartGuest
	StopGuest
	Unplug
	Sure
	Give
	Become
	Cut
	CutLocal
	Keep
	Arrive
	Confirm
	Trim

	// Operations begun by an operator.
	HandOver
	TakeOver
	OtherPoint
	BeginTest
	EndTest
	Pause
	Delete
	Erase
	EraseOne
	SendAgain

	// Answers of an operator.
	Release
	Resume
	StayOwner
	StayTrial
	StayHere
	Commit
	GiveUp
	Undo
	KeepOwner
	KeepOther
	events
)

var eventName = [events]string{
	CutLink:      "the link breaks",
	MendLink:     "the link is back",
	StopCluster:  "stops",
	StartCluster: "starts",
	MissWitness:  "reaches the witness no more",
	MeetWitness:  "reaches the witness again",
	LoseCluster:  "is lost for good",
	Replace:      "an empty cluster takes the place, and is paired",
	GetFull:      "its pool gets fuller",
	Free:         "its pool has room again",
	Delay:        "has sent, with delay, version",
	Write:        "a guest writes",
	Hear:         "hears of term",
	Ask:          "has asked: nobody knows a higher term",
	StartAlone:   "has nobody to ask, and never lost the group: goes on",
	StartGuest:   "starts a machine",
	StopGuest:    "shuts a machine down",
	Unplug:       "cuts its guests off and pauses them",
	Sure:         "hears that the other side has all it needs",
	Give:         "gives the group away with term",
	Become:       "goes on with the disks as in version",
	Cut:          "cuts a snapshot to be sent, version",
	CutLocal:     "cuts a local snapshot, version",
	Keep:         "keeps what only it has, version",
	Arrive:       "has received version",
	Confirm:      "knows that both have version",
	Trim:         "retention deletes what it may",
	HandOver:     "operator: planned failover to the other side",
	TakeOver:     "operator: unplanned failover to here, from version",
	OtherPoint:   "operator: try another point, version",
	BeginTest:    "operator: rehearse",
	EndTest:      "operator: end the rehearsal",
	Pause:        "operator: pause the replication",
	Delete:       "operator: delete the snapshot of version",
	Erase:        "operator: delete all machines by mistake",
	EraseOne:     "operator: delete a machine by mistake",
	SendAgain:    "the last request comes a second time",
	Release:      "answer: start though nobody can be asked",
	Resume:       "answer: resume the replication",
	StayOwner:    "answer: call the planned failover off",
	StayTrial:    "answer: call the undoing off",
	StayHere:     "answer: stay with the present data",
	Commit:       "answer: commit",
	GiveUp:       "answer: the other side is lost, send it no copies",
	Undo:         "answer: undo",
	KeepOwner:    "answer: the other side's data is right",
	KeepOther:    "answer: the other side's data is right, give the group back",
}

// A Way is an order of preference for bringing the group back: its first possible event comes next. The ways onward and
// back lead from every state to a protected group.
type Way []Event

var repairs = Way{MendLink, StartCluster, Free, Replace, MeetWitness, Hear, Ask, Release, Unplug, Resume, GiveUp}

// onward answers each question by continuing the operation.
var onward = append(repairs[:len(repairs):len(repairs)],
	Become, Give, Sure, Keep, Arrive, Confirm, StopGuest, Cut, KeepOwner, Commit, StartGuest, StayOwner, StayTrial, TakeOver)

// back answers each question by returning to the earlier state, as long as that is possible.
var back = append(repairs[:len(repairs):len(repairs)],
	StayHere, Become, StayOwner, Give, Sure, Keep, Arrive, Confirm, StopGuest, Cut, KeepOther, Undo, KeepOwner, Commit, StartGuest,
	StayTrial, TakeOver)

// atOnce makes the group run, although nothing is repaired.
var atOnce = Way{
	Hear, Ask, StartAlone, Release, Unplug, StayOwner, StayTrial, StayHere,
	StopGuest, Become, Keep, Sure, Give, StartGuest, TakeOver,
}
