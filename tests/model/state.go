package model

import "drystone.example/drystone/backend/base/must"

// Upper limits of the arrays in a State. A State has no pointers, so that an assignment copies it and
// equal states are equal values.
const (
	maxDisks   = 3
	maxPages   = 2
	maxBlocks  = 2
	maxEpochs  = 2
	maxPending = 4
	maxMsgs    = 24
	maxProps   = 3
	maxLog     = 6
	maxBatch   = 2
)

// wholePage stands for a block number: all blocks of the page.
const wholePage = 0xff

// A Gen is a generation: one holder's reign.
type Gen uint16

// A Stamp is (generation, number). A holder numbers all its messages by one counter.
type Stamp uint16

func at(g Gen, n uint8) Stamp { return Stamp(g)<<8 | Stamp(n) }
func (s Stamp) gen() Gen      { return Gen(s >> 8) }
func (s Stamp) number() uint8 { return uint8(s) }

// A Set is a set of disks.
type Set uint8

func one(d int) Set             { return 1 << d }
func (s Set) has(d int) bool    { return s>>d&1 != 0 }
func (s Set) without(o Set) Set { return s &^ o }

func (s Set) count() (n int) {
	for ; s != 0; s &= s - 1 {
		n++
	}
	return n
}

// first returns the lowest member of a non-empty set.
func (s Set) first() (d int) {
	for !s.has(d) {
		d++
	}
	return d
}

// A Version is one page in one epoch on one disk. A zero Stamp means none.
type Version struct {
	Stamp Stamp
	Made  Stamp            // the message that made it, until the watermark has passed that
	Val   [maxBlocks]uint8 // the guest's write in each block
	Tomb  bool             // discarded
	Bad   bool             // a block does not match its checksum
}

// empty reports whether a version holds no data: there is none, or a tombstone.
func (v Version) empty() bool { return v.Stamp == 0 || v.Tomb }

// same reports whether two versions have the same content, whatever their history.
func same(a, b Version) bool {
	a.Made, b.Made = 0, 0
	return a == b
}

// A Role is a member's state in the record.
type Role uint16

// The roles of a disk, complete.
const (
	Absent Role = iota
	Active
	Joining
	Stale
)

// A Member is a disk's part in the column.
type Member struct {
	Role   Role
	Cutoff Stamp // for a member that is not active: its data up to here is correct
}

// A Record is the volume in raft.
type Record struct {
	Gen    Gen
	Rev    uint16
	Epoch  uint16
	Member [maxDisks]Member
}

// with returns the members in any of the roles.
func (r *Record) with(roles ...Role) (set Set) {
	for d, m := range r.Member {
		for _, role := range roles {
			if m.Role == role {
				set |= one(d)
			}
		}
	}
	return set
}

// A Proposal is a compare-and-swap of the record on (Gen, Rev), in transit to raft. A zero Gen means none.
// No holder waits for a late one.
type Proposal struct {
	Gen    Gen
	Rev    uint16
	Member [maxDisks]Member
	Late   bool
}

// A MsgKind is the effect of a message.
type MsgKind uint8

// The kinds of messages, complete.
const (
	WriteMsg MsgKind = iota // a guest's write, or its discard of a whole page
	CopyMsg                 // replaces the version (Page, Epoch) by V, or removes it if V is empty
	MarkMsg                 // only carries a watermark
)

// A Msg was sent and may arrive at any time, or never.
type Msg struct {
	To      uint8
	Kind    MsgKind
	Order   Stamp
	Mark    Stamp
	Page    uint8
	Epoch   uint8
	Block   uint8
	Val     uint8
	Tomb    bool
	Done    bool  // it was applied; used only if messages may arrive in any order
	Settles Stamp // of a seal: all active members have the messages up to here
	Prev    Stamp // the previous one in the row; used only if disks lose confirmed writes
	V       Version
}

// A Pending message was sent, and some members have not applied it yet. If Val is zero, no guest waits for
// it.
type Pending struct {
	Number, Page, Block, Val uint8
	Wait                     Set
}

func (w Pending) overlaps(page, block uint8) bool {
	return w.Page == page && (w.Block == block || w.Block == wholePage || block == wholePage)
}

// A Phase is how far a holder has come.
type Phase uint16

// The phases, complete.
const (
	Gone      Phase = iota // crashed, released or fenced: only its messages live on
	Preparing              // has the generation, collects promises
	Sealing                // has sent the roll-forward, and a seal
	Rolling                // has sent all that the members need before it serves
	Serving
)

// A Holder is the volatile state of one holder, with its view of the record.
type Holder struct {
	Gen    Gen
	Phase  Phase
	Mark   Stamp  // watermark; before the holder serves: the highest one in a promise
	View   Record // the record as the holder knows it
	Answer Record // raft's answer on its way; a zero Gen means none

	Lease  bool // the holder may answer the guest
	Awaits bool // a proposal is under way
	Unsure bool // the outcome of the last one is unknown

	Number   uint8 // last one drawn
	Asked    Set   // members asked for a promise since they last joined
	Prepared Set   // members in Asked that have answered
	Pends    uint8
	Pend     [maxPending]Pending

	Owed [maxPages][maxBlocks]uint8 // completed writes without an answer to the guest, by bit

	Sent [maxDisks]uint8 // number of the last message to a disk since its promise

	AskedAt [maxDisks]uint8           // number the promised row begins after
	Roll    [maxDisks]uint8           // last number of the roll-forward
	Filled  [maxDisks]uint8           // pages that were filled, by bit
	FillAt  [maxDisks][maxPages]uint8 // first number of the copy of a page
	FillEnd [maxDisks][maxPages]uint8 // and the last
	Seal    [maxDisks]uint8           // number of the first message of the seal after filling a disk
	Sealed  [maxDisks]uint8           // and of the second
}

// busy reports whether something in flight overlaps a block.
func (h *Holder) busy(page, block uint8) bool {
	for _, w := range h.Pend[:h.Pends] {
		if w.overlaps(page, block) {
			return true
		}
	}
	return false
}

// A State is the complete state of the model. H[0] is the last holder of the volume. H[1] is a previous
// one that does not know of its successor.
type State struct {
	Rec  Record
	Disk [maxDisks]Disk
	H    [2]Holder
	Prop [maxProps]Proposal
	Msg  [maxMsgs]Msg // in order of (To, Order)
	Msgs uint8

	// The used part of the bounds.
	Writes, Drops, Joins, Marks, Crashes, Checkpoints, Losses uint8

	// For the checker only: the writes that were discards; for each block the newest write that was
	// acknowledged or read; and the data of each snapshot when it was cut.
	Discards uint8
	Floor    [maxPages][maxBlocks]uint8
	Gone     uint8 // deleted snapshots, by bit
	Lost     Set   // disks that have lost confirmed writes, until they are examined
	Fenced   bool  // the last holder ended, although no other one has the volume
	Snap     [maxEpochs][maxPages][maxBlocks]uint8
}

// send puts a message of a holder on its way.
func (s *State) send(k int, m Msg) {
	must.That(s.Msgs < maxMsgs, "there are at most %d messages within the bounds", maxMsgs)
	h := &s.H[k]
	m.Prev = at(h.Gen, max(h.Sent[m.To], h.AskedAt[m.To]))
	h.Sent[m.To] = m.Order.number()
	i := int(s.Msgs)
	for ; i > 0 && (s.Msg[i-1].To > m.To || s.Msg[i-1].To == m.To && s.Msg[i-1].Order > m.Order); i-- {
		s.Msg[i] = s.Msg[i-1]
	}
	s.Msg[i] = m
	s.Msgs++
}

// learn raises the floor of a block: its guest knows of the write by now.
func (s *State) learn(page, block, val uint8) {
	s.Floor[page][block] = max(s.Floor[page][block], val)
}
