package failover

import (
	"fmt"
	"math/bits"
	"strings"
)

// A Term counts the changes of owner of a group. Owners alternate, so even terms
// are cluster A's and odd ones B's: equal terms always name one owner.
type Term uint8

const first Term = 2

func (t Term) owner() int { return int(t % 2) }

// A Version is the content of the group's disks after a write, and has the write's number. A snapshot is a
// kept version.
type Version uint8

const (
	installed Version = 0 // before the first write
	nothing   Version = 7 // on the disks of an empty cluster
	versions          = 8
)

// A Set is one of versions, or of writes.
type Set uint8

func set(vs ...Version) (s Set) {
	for _, v := range vs {
		s |= 1 << v
	}
	return s &^ (1 << nothing)
}

func (s Set) has(v Version) bool { return s>>v&1 != 0 }

// butNewest leaves out the n newest versions.
func (s Set) butNewest(n int) Set {
	for ; s != 0 && n > 0; n-- {
		s &^= 1 << (bits.Len8(uint8(s)) - 1)
	}
	return s
}

// A Role is a cluster's role for the group.
type Role uint8

const (
	Empty    Role = iota // has no data: new, or replaced
	Replica              // has only data received from the owner
	Owner                // may run the guests, and sends snapshots
	Trial                // owner after a failover that can still be undone; sends nothing
	Fenced               // owner no more; its own disks are as they were
	Conflict             // fenced while its guests ran: somebody has to choose
)

// A Leaving is an owner's intention to give the group away, or to change its data.
type Leaving uint8

const (
	Stay   Leaving = iota
	Hand           // planned failover: the other side gets everything first
	Back           // undo, or the other side was chosen, which continues from its own disks
	Switch         // stays, with the data of another snapshot, once its guests are off
)

// A Cluster is a cluster's durable record of the group, and its running machines.
type Cluster struct {
	Up   bool
	Held bool  // started, and does not know yet whether it may run guests
	On   uint8 // machines that run with their networks connected

	Term    Term
	Role    Role
	Leaving Leaving
	Sure    bool    // leaving, and the other side has confirmed that it has everything
	Point   Version // the chosen snapshot, with Switch
	Test    bool    // a rehearsal is up
	Disk    Version // of the group's disks
	Snaps   Set
	Kept    Set     // snapshots with data that the other side lacks; only an operator deletes them
	Base    Version // newest snapshot known to be on both sides
	Next    Version // the next one: in transit, or received
	Got     bool    // a snapshot has come in this term

	Ends bool // committed a failover, which ends when the other side has a copy
	Plan bool // knows the schedule of the copies
	Less bool // an operator has deleted one of the machines here by mistake
	Full Fill // of the pool
}

// A Fill is how full a pool is.
type Fill uint8

const (
	Room Fill = iota // for everything
	Full             // takes no snapshots. Machines can still be cloned to keep their data
	Brim             // takes no clones either
)

// busy reports whether the cluster takes part in a failover that is under way. Its pairing cannot be removed then.
func (c *Cluster) busy() bool {
	return c.Ends || c.Leaving != Stay || c.Role == Trial || c.Role == Fenced || c.Role == Conflict
}

// pinned returns the snapshots that must not be deleted.
func (c *Cluster) pinned() Set {
	if c.Leaving == Switch {
		return set(c.Base, c.Next, c.Point)
	}
	return set(c.Base, c.Next)
}

func (c *Cluster) owns() bool { return c.Role == Owner || c.Role == Trial }

// A State is the complete state of the model. It has no pointers, so an assignment copies it.
type State struct {
	At     [2]Cluster
	Link   bool
	Paused bool          // an operator has stopped the replication
	Known  Term          // highest term reported to the witness
	Far    uint8         // clusters without a connection to the witness
	Writes uint8         // acknowledged so far; the first is 1
	Has    [versions]Set // the writes in each version
	Late   Message       // was sent and may still arrive

	// For the checker only.
	Window bool // an operator accepted that both sides may run, and they have not met since
	Gone   Set  // writes lost with a cluster, or deleted by an operator
	Asked  Request
	Wrong  Wrong // a violation by a step

	// Used up of the bound.
	Ops, Faults, Losses, Tests, Deletes, Fills, Erases uint8
}

// A Message is a snapshot in transit, as the difference from a common one.
type Message struct {
	To         uint8
	Term       Term // 0: there is none
	Base, Next Version
}

// A Request is an operator's last request. The client may repeat it.
type Request struct {
	Event Event
	At    uint8
}

// near: the two clusters reach each other.
func (s *State) near() bool { return s.Link && s.At[0].Up && s.At[1].Up }

// agreed: and both know the same term.
func (s *State) agreed() bool { return s.near() && s.At[0].Term == s.At[1].Term }

// within reports whether version w has all writes of v.
func (s *State) within(v, w Version) bool { return s.Has[v]&^s.Has[w] == 0 }

// contained returns the versions of a set whose writes are all in w.
func (s *State) contained(vs Set, w Version) (in Set) {
	for v := range Version(versions) {
		if vs.has(v) && s.within(v, w) {
			in |= set(v)
		}
	}
	return in
}

// holds returns the writes in any version of a set.
func (s *State) holds(vs Set) (writes Set) {
	for v := range Version(versions) {
		if vs.has(v) {
			writes |= s.Has[v]
		}
	}
	return writes
}

// missing returns the acknowledged writes that neither cluster has.
func (s *State) missing() Set {
	all := Set(1)<<(s.Writes+1) - 1
	for i := range s.At {
		c := &s.At[i]
		all &^= s.Has[c.Disk] | s.holds(c.Snaps)
	}
	return all
}

// listed returns the writes on disks or in kept snapshots. All others were reported as lost.
func (s *State) listed() (writes Set) {
	for i := range s.At {
		c := &s.At[i]
		writes |= s.Has[c.Disk] | s.holds(c.Kept)
	}
	return writes
}

// keep makes a snapshot of a cluster's disks that only an operator deletes.
func (c *Cluster) keep() {
	c.Snaps |= set(c.Disk)
	c.Kept |= set(c.Disk)
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// key encodes a state; equal states have equal keys.
func (s *State) key(k []byte) []byte {
	k = k[:0]
	for i := range s.At {
		c := &s.At[i]
		k = append(k, bit(c.Up)|bit(c.Held)<<1|bit(c.Test)<<2|bit(c.Got)<<3|c.On<<4|bit(c.Ends)<<6|bit(c.Plan)<<7,
			byte(c.Term)|byte(c.Full)<<6, byte(c.Role)<<4|byte(c.Leaving)|bit(c.Sure)<<3|bit(c.Less)<<7,
			byte(c.Disk)<<4|byte(c.Point), byte(c.Snaps), byte(c.Kept), byte(c.Base)<<4|byte(c.Next))
	}
	for _, h := range s.Has[1 : versions-1] {
		k = append(k, byte(h))
	}
	k = append(k, s.Late.To<<7|byte(s.Late.Term), byte(s.Late.Base)<<4|byte(s.Late.Next))
	return append(k, bit(s.Link)|bit(s.Paused)<<1|bit(s.Window)<<2|s.Far<<3, byte(s.Known),
		s.Writes, byte(s.Gone), byte(s.Asked.Event), s.Asked.At, byte(s.Wrong),
		s.Ops<<4|s.Faults, s.Losses<<4|s.Tests, s.Deletes<<5|s.Fills<<2|s.Erases)
}

var roleName = [...]string{"empty", "replica", "owner", "trial", "fenced", "conflict"}

// String shows a state in a line, for traces.
func (s *State) String() string {
	var b strings.Builder
	for i := range s.At {
		c := &s.At[i]
		fmt.Fprintf(&b, "%c: term %d %s", 'A'+i, c.Term, roleName[c.Role])
		for _, word := range []struct {
			on   bool
			text string
		}{
			{!c.Up, " off"},
			{c.Held, " held"},
			{c.On != 0, " RUNS"},
			{c.Test, " rehearses"},
			{c.Leaving == Hand, " handing over"},
			{c.Leaving == Back, " giving back"},
			{c.Leaving == Switch, " switching"},
			{c.Ends, " waits for the first copy"},
			{c.Less, " lacks a machine"},
			{c.Full == Full, " full"},
			{c.Full == Brim, " full to the brim"},
		} {
			if word.on {
				b.WriteString(word.text)
			}
		}
		if c.Role != Empty {
			fmt.Fprintf(&b, ", disk %d of %v", c.Disk, c.Snaps)
		}
		if c.Kept != 0 {
			fmt.Fprintf(&b, " kept %v", c.Kept)
		}
		b.WriteString(" | ")
	}
	if s.Link {
		return b.String() + "linked"
	}
	return b.String() + "cut"
}

func (s Set) String() string {
	var names []string
	for v := range Version(versions) {
		if s.has(v) {
			names = append(names, fmt.Sprint(v))
		}
	}
	return "{" + strings.Join(names, " ") + "}"
}
