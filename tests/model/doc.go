// Package model is an executable specification of the block engine's rules. It covers one column of one
// volume, its disks with their journals, its record in raft, and successive holders. It is no simulation:
// it has no time, no network and no bytes, and shares no code with the engine. When a rule changes, change
// the model first.
//
// A State is the complete state at one moment. A step is one possible next event. The test takes every step
// from every state within small bounds (Bound), and then long random walks within wide ones. It checks the
// invariants of invariants.go in each state. Each Mistake leaves one rule out, and must be caught.
//
// The steps and their code in backend/block and backend/cluster/meta:
//
//	acquire, lease          meta/lease.go, meta/admit.go, state.volumeAcquire
//	propose, raft, hear     volume/commit.go, members.go (adopt), state.volumeMembers
//	prepare                 volume/takeover.go, promise.go, disk.Prepare
//	roll forward, serve     volume/takeover.go, roll.go
//	accuse, seal            volume/lostend.go, seal.go
//	write, complete, read   volume/write.go, job.go, row.go, read.go
//	drop, join, activate    volume/commit.go (planColumn)
//	fill, copies            volume/fill.go
//	forget                  volume/tombs.go
//	delete snapshot, trim   state.snapshotDelete, volume/free_snapshots.go
//	arrive, sync            disk/commit.go, compose.go
//	checkpoint              disk/keeper.go
//	crash, replay           disk/journal.go, replay.go
//
// Three events need no steps. Late and lost messages: a message stays in the State until it has no further
// effect. Lost answers: durable data stays durable, so a lost answer is the same as a holder that checks
// later (for the exception, see lose). A row that is sent again after a broken connection is the same as late
// messages.
//
// An old holder may continue beside the new one with its old knowledge (Bound.Overlap): it completes
// messages in flight, fills and proposes. Each holder has its own view of the record, because raft's answers
// may be late or lost (Bound.Delay). A crashed disk loses data that is not durable (Bound.Journal): batches
// in flight, and any of the blocks in place. A flush of the map is one batch.
//
// A disk may also lose the end of its journal after it has confirmed it (Bound.Losses), if another active
// member has lost nothing. No read may return older data, and no disk may be accused wrongly. Seals matter
// only for that, so bounds without losses have none. A takeover that hears only disks with a doubtful end
// waits for the others. The engine gives up after some time. The model has no time: if these disks have lost
// something, the others answer in the end. So it says nothing about a loss on one disk while the other one is
// gone for good, nor about losses on all copies at once.
//
// Not in a State: several columns, writes over several pages, places and their reuse, damaged data, full
// disks, and the collection of data without a record.
//
// Clones have a separate model, a Family: one page of an origin and of its clone on each disk, with their
// shared places. It relies on the first model for the rules of a single volume. So raft answers at once, and
// only writes to the origin can be in flight. Its steps and their code:
//
//	make the clone          agent/volumes/clone.go, state.volumeClone, volume/cut.go
//	acquire, ask, serve     volume/takeover.go (origin), disk.Prepare
//	promise and note        disk/origin.go (note)
//	detach                  agent/volumes/clone.go, state.volumeDetach
//	inherit                 disk/origin.go (inherit, inheritAll)
//	write, arrive, trim     disk/origin.go (mustInherit)
//	free                    agent/volumes/garbage.go, state.Pinned, disk/origin.go (bequeath)
//	drop, let go, fill      volume/commit.go, fill.go
//
// A disk may lose all that it had for the clone (Bound.Losses), but nothing of the origin.
//
// Not in a Family: clones of clones, two clones of one origin, a leaf of several pages, and a disk that loses
// data of the origin before the clone was first served.
package model
