package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// Events are for users. They are created when a command is applied. So each change has exactly one event, even if the
// leader changes or nodes fail. Some conditions are not reported by any command, for example that a node is away. The
// leader observes these.

// MaxEvents is how many of the newest events about machines are kept, and how many of all others. With
// separate limits, starts of a thousand machines do not remove the report of a lost node.
const MaxEvents = 2000

// An event that repeats an earlier one within joinFor only increases the earlier one's count. Within onceFor
// it is dropped, because a revert of two disks of one machine is one event.
const (
	joinFor = 10 * time.Minute
	onceFor = 3 * time.Second
)

var eventKind = &kind[uint64, model.Event]{
	name: "events", noun: "event", watch: Events,
	key: func(e model.Event) uint64 { return e.ID }, text: auditKey,
	order: func(a, b model.Event) int { return cmp.Compare(a.ID, b.ID) },
}

var conditionKind = &kind[string, model.Condition]{
	name: "conditions", noun: "condition", watch: Events,
	key: func(c model.Condition) string { return c.Key }, text: plain,
	order: func(a, b model.Condition) int { return cmp.Compare(a.Key, b.Key) },
}

// event adds an event with the present time.
func (x *tx) event(e model.Event) error {
	e.Time = x.at
	if e.Since.IsZero() { // an event with Since ends a condition and is never merged
		if last, again := x.repeated(e); again {
			if x.since(last.Time) < onceFor {
				return nil
			}
			e.Times, e.Since = max(last.Times, 1)+1, last.Since
			if last.Times == 0 {
				e.Since = last.Time
			}
			drop(x, &x.events, last.ID)
		}
	}
	e.ID = x.index << 8
	for _, taken := x.events.get(e.ID); taken; _, taken = x.events.get(e.ID) {
		e.ID++
	}
	if e.ID>>8 != x.index {
		return nil // one command makes at most 256 events
	}
	x.forgetEvents(e.Kind.OfMachine())
	return put(x, &x.events, e)
}

// since returns how long ago a time was. A later time comes from a leader whose clock was ahead: the difference counts.
func (x *tx) since(t time.Time) time.Duration {
	if x.level() < levelCorrected {
		return x.at.Sub(t)
	}
	return x.at.Sub(t).Abs()
}

// repeated finds an earlier event that this one repeats.
func (x *tx) repeated(e model.Event) (last model.Event, found bool) {
	for _, o := range x.events.rows.all() {
		if o.Kind == e.Kind && x.since(o.Time) < joinFor && o.ID > last.ID && e.Repeats(o) {
			last, found = o, true
		}
	}
	return last, found
}

// forgetEvents removes the oldest event about machines, or of the others, if there are too many.
func (x *tx) forgetEvents(machines bool) {
	var ids []uint64
	for id, o := range x.events.rows.all() {
		if o.Kind.OfMachine() == machines {
			ids = append(ids, id)
		}
	}
	if len(ids) >= MaxEvents {
		drop(x, &x.events, slices.Min(ids))
	}
}

// maxConditions bounds the conditions at one time. Further ones are not recorded, except for lost nodes.
const maxConditions = 1000

func (x *tx) observe(c command.Observe) error {
	for _, key := range c.Ended {
		began, there := x.conditions.get(key)
		if !there {
			continue
		}
		drop(x, &x.conditions, key)
		if err := x.awaitAgain(key); err != nil {
			return err
		}
		over := began.Event
		over.Kind, over.Since, over.ID, over.Times = over.Kind.Ending(), began.Event.Time, 0, 0
		if err := x.event(over); err != nil {
			return err
		}
	}
	for _, cond := range c.Begun {
		full := x.conditions.rows.len() >= maxConditions && (cond.Event.Kind != model.EventNodeLost || x.level() < levelCorrected)
		if _, there := x.conditions.get(cond.Key); there || full {
			continue
		}
		if cond.Key == "" || len(cond.Key) > 200 || cond.Event.Kind.Ending() == "" {
			return model.Errorf(model.Invalid, "the event %q does not begin a condition", cond.Event.Kind)
		}
		cond.Event.Text = cond.Event.Text[:min(len(cond.Event.Text), maxReason)]
		if err := x.event(cond.Event); err != nil {
			return err
		}
		cond.Event.Time = x.at
		if err := put(x, &x.conditions, cond); err != nil {
			return err
		}
	}
	return nil
}

// AwayKey returns the key of the condition that a node is away.
func AwayKey(id model.NodeID) string { return "node " + id.String() }

func (x *tx) nodeRebuild(c command.NodeRebuild) (*model.Node, error) {
	n, err := x.nodes.find(c.Node)
	if err != nil {
		return nil, err
	}
	x.object = "node " + n.ID.String() + " " + n.Name
	if _, away := x.conditions.get(AwayKey(n.ID)); !away {
		return nil, model.Errorf(model.Conflict, "%s is not away, so there is no need to rebuild its data on other nodes", n.Name)
	}
	if !n.Unawaited.IsZero() {
		return &n.Node, nil
	}
	n.Unawaited = x.at
	return &n.Node, put(x, &x.nodes, n)
}

// awaitAgain clears Unawaited of the node whose absence has ended, so that the cluster waits for it next time. key is
// the key of the condition that has ended.
func (x *tx) awaitAgain(key string) error {
	for _, n := range x.nodes.sorted() {
		if AwayKey(n.ID) == key && !n.Unawaited.IsZero() {
			n.Unawaited = time.Time{}
			return put(x, &x.nodes, n)
		}
	}
	return nil
}

// Events returns the events in the record, oldest first. The slice is shared and read-only.
func (v *View) Events() []model.Event { return v.events.sorted() }

// Conditions returns the conditions that have begun and not ended.
func (v *View) Conditions() []model.Condition { return slices.Clone(v.conditions.sorted()) }

// Condition returns a condition that has begun and not ended, or false.
func (v *View) Condition(key string) (model.Condition, bool) { return v.conditions.get(key) }

func subject[I fmt.Stringer](id I, name string) model.Subject {
	return model.Subject{ID: id.String(), Name: name}
}

// nodeSubject returns a node as the subject of an event, also after the node's removal. Zero gives an empty
// subject.
func (x *tx) nodeSubject(id model.NodeID) model.Subject {
	if id == 0 {
		return model.Subject{}
	}
	if gone, removed := x.removed.get(id); removed {
		return subject(id, gone.Name)
	}
	return subject(id, x.nodeName(id))
}
