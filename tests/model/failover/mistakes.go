package failover

// A Mistake leaves one rule out, or applies it as in the first design.
type Mistake int

const (
	None Mistake = iota

	// As first designed, or left open there.
	SourceReturns
	TargetDrives
	SilenceIsDeath
	OffIsProof
	PointDropsTrial
	PointTrimmed
	NewerDropped
	KeptExpires
	RetentionCounts
	SyncInTrial
	RehearsalLocks
	FencedStays
	EmptyOwns
	OldWitness
	SeedReplaced

	// Planted.
	GiveEarly
	GuestLeftOn
	NoFinalSync
	BootUnasked
	TermForgotten
	ReconnectBlind
	WitnessNotTold
	WitnessNotAsked
	ReplicaStarts
	StaleExecutor
	LowerTerm
	OldAgain
	TailNotKept
	RetentionOne
	CommonDeleted
	UndoAfterCommit
	RequestAgain
	RehearsalConnected
	RehearsalOnReplica
	CleanupResumes

	// Found by drills with the product.
	NeverGivenUp
	DeletedRefuses
	OneMissing
	SwitchOneWay
	UndoOneWay
	PlanForgotten
	CommitSkips
	mistakes
)

// mistake describes each mistake and names a bound that shows it. "" is the first bound.
var mistake = [mistakes]struct{ name, bound, text string }{
	SourceReturns:   {"source-returns", "", "a source that gave the group away takes it back when it hears nothing"},
	TargetDrives:    {"target-drives", "a cluster is lost", "only the target's record knows of a planned failover that is under way"},
	SilenceIsDeath:  {"silence-is-death", "", "a source that answers no probe counts as off, and nobody accepts the risk"},
	OffIsProof:      {"off-is-proof", "", "a source that is off for sure needs no acceptance, and starts again alone"},
	PointDropsTrial: {"point-drops-trial", "", "trying another point drops what was written since the failover"},
	PointTrimmed:    {"point-trimmed", "local snapshots", "retention deletes the other point before the disks are made of it"},
	NewerDropped:    {"newer-dropped", "a cluster is lost", "a failover to an older point leaves the newer ones to the retention"},
	KeptExpires:     {"kept-expires", "", "kept snapshots are deleted after some days"},
	RetentionCounts: {"retention-counts", "local snapshots", "retention keeps the newest two, whoever else has them"},
	SyncInTrial:     {"sync-in-trial", "", "the source is copied over as soon as it is back, before the commit"},
	RehearsalLocks:  {"rehearsal-locks", "rehearsals", "a rehearsal locks the group against a failover"},
	FencedStays:     {"fenced-stays", "a cluster is lost", "only a replica can take over, a fenced source cannot"},
	EmptyOwns:       {"empty-owns", "a cluster is lost", "a cluster that replaces a lost one owns what that one owned"},
	OldWitness:      {"old-witness", "witness, a cluster is lost", "the witness tells a new pair the term of the old one"},
	SeedReplaced:    {"seed-replaced", "late first copy", "the first copy to an empty cluster is given up for a newer snapshot"},

	GiveEarly:          {"promote-early", "", "the target is told to take over before the source's record says so"},
	GuestLeftOn:        {"guest-left-on", "two machines", "the group is given away with a machine still on"},
	NoFinalSync:        {"no-final-sync", "", "the group is given away before the last snapshot is confirmed"},
	BootUnasked:        {"no-boot-hold", "", "a cluster that starts runs guests before it has asked"},
	TermForgotten:      {"term-forgotten", "", "that the group was given away is lost in a restart"},
	ReconnectBlind:     {"reconnect-blind", "", "guests go on where a higher term is heard"},
	WitnessNotTold:     {"witness-not-told", "witness", "the witness does not hear of a failover"},
	WitnessNotAsked:    {"witness-not-asked", "witness", "a cluster that starts asks its peer alone"},
	ReplicaStarts:      {"replica-starts", "", "a replica can be started"},
	StaleExecutor:      {"stale-executor", "", "an executor that was replaced starts the next machine without reading the record"},
	LowerTerm:          {"lower-term", "", "a snapshot of a lower term is applied"},
	OldAgain:           {"old-again", "late snapshots", "a snapshot that comes late is applied over a newer one"},
	TailNotKept:        {"tail-not-kept", "", "a source that returns is copied over without keeping what only it has"},
	RetentionOne:       {"retention-one", "", "retention keeps one snapshot"},
	CommonDeleted:      {"common-deleted", "local snapshots", "an operator can delete the common snapshot"},
	UndoAfterCommit:    {"undo-after-commit", "", "a failover can be undone after it was committed"},
	RequestAgain:       {"request-again", "", "the key of a request is forgotten when its operation ends"},
	RehearsalConnected: {"rehearsal-connected", "rehearsals", "a rehearsal's machines are on the real networks"},
	RehearsalOnReplica: {"rehearsal-on-replica", "rehearsals", "a rehearsal runs on the replica, not on a clone"},
	CleanupResumes:     {"cleanup-resumes", "rehearsals", "the end of a rehearsal resumes a replication that it had not paused"},

	NeverGivenUp:   {"never-given-up", "given up", "a committed failover waits for ever for a cluster that is lost"},
	DeletedRefuses: {"deleted-refuses", "deleted machines", "a cluster whose machines were deleted gets no new copies after the commit"},
	OneMissing:     {"one-missing", "deleted machines", "a machine that was deleted at the source stops the copies of the others"},
	SwitchOneWay:   {"switch-one-way", "full pool", "guests shut down for another point, and only that point can start them"},
	UndoOneWay:     {"undo-one-way", "", "guests shut down for an undo, and only the other side can start them"},
	PlanForgotten:  {"plan-forgotten", "second failover", "after an undo, the copy has lost its schedule"},
	CommitSkips:    {"commit-skips", "", "a commit ends the start of the machines"},
}
