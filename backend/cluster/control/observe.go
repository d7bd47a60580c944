package control

import (
	"context"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/safety"
	"drystone.example/drystone/backend/model"
)

// The leader observes events that no command causes: a lost node, unreachable or lost data, copies being
// made, and alarms. The record keeps each condition that has begun and not ended. So the next leader reports
// no event twice, and also reports the end of a condition that ended between two leaders.

// The interval of the observer, and how long a change must last before it is reported. So the restart of a daemon
// causes no event, and neither does an alarm that comes and goes around its limit.
const (
	observeEvery = 2 * time.Second
	alarmSettles = 30 * time.Second
	dataSettles  = 10 * time.Second
	// observeMost is how many conditions one command reports. A lost peer can raise an alarm for each machine.
	observeMost = 200
)

// An observer remembers since when the cluster differs from the record's conditions. A new leader starts
// with an empty one, so its reports come later.
type observer struct {
	survey safety.Survey
	since  map[string]time.Time // by key
}

// A sight is a condition that the leader sees now.
type sight struct {
	event   model.Event
	settles time.Duration
}

// observe records the conditions that have begun or ended.
func (c *Control) observe(ctx context.Context, view *state.View) error {
	if view.Level() < 2 {
		return nil
	}
	all := c.observer.compare(c.presentConditions(view), view.Conditions(), time.Now())
	for len(all.Begun)+len(all.Ended) > 0 {
		ended, begun := min(len(all.Ended), observeMost), min(len(all.Begun), observeMost)
		cmd := command.Observe{Begun: all.Begun[:begun], Ended: all.Ended[:ended]}
		if _, err := c.cfg.Meta.Apply(ctx, model.System, cmd); err != nil {
			return err
		}
		all.Begun, all.Ended = all.Begun[begun:], all.Ended[ended:]
	}
	return nil
}

// tellLost records lost nodes before their machines are started elsewhere. So the events are in the right
// order.
func (c *Control) tellLost(ctx context.Context, view *state.View) error {
	if view.Level() < 2 {
		return nil
	}
	var cmd command.Observe
	for key, s := range c.lostNodes(view) {
		if _, noted := view.Condition(key); !noted {
			cmd.Begun = append(cmd.Begun, model.Condition{Key: key, Event: s.event})
		}
	}
	if len(cmd.Begun) == 0 {
		return nil
	}
	_, err := c.cfg.Meta.Apply(ctx, model.System, cmd)
	return err
}

// compare returns the conditions that have differed from the record for long enough.
func (o *observer) compare(now map[string]sight, noted []model.Condition, at time.Time) (cmd command.Observe) {
	since := map[string]time.Time{}
	settled := func(key string, settles time.Duration) bool {
		first, known := o.since[key]
		if !known {
			first = at
		}
		if at.Sub(first) >= settles {
			return true
		}
		since[key] = first
		return false
	}
	had := map[string]bool{}
	for _, was := range noted {
		had[was.Key] = true
		if _, still := now[was.Key]; !still && settled(was.Key, settlesOf(was.Event.Kind)) {
			cmd.Ended = append(cmd.Ended, was.Key)
		}
	}
	for key, s := range now {
		if !had[key] && settled(key, s.settles) {
			cmd.Begun = append(cmd.Begun, model.Condition{Key: key, Event: s.event})
		}
	}
	slices.SortFunc(cmd.Begun, func(a, b model.Condition) int { return compareKeys(a, b) })
	o.since = since
	return cmd
}

// compareKeys sorts lost nodes first, because they cause the other conditions.
func compareKeys(a, b model.Condition) int {
	lost := func(c model.Condition) int {
		if c.Event.Kind == model.EventNodeLost {
			return 0
		}
		return 1
	}
	if d := lost(a) - lost(b); d != 0 {
		return d
	}
	if a.Key < b.Key {
		return -1
	}
	return 1
}

// settlesOf returns how long a condition must last before its beginning is reported, and how long it must be over
// before its end is reported.
func settlesOf(kind model.EventKind) time.Duration {
	switch kind { //nolint:exhaustive // the rest is told at once
	case model.EventAlarmRaised:
		return alarmSettles
	case model.EventCopiesBegun, model.EventDataUnreachable, model.EventDataLost:
		return dataSettles
	}
	return 0
}

// presentConditions returns the present conditions, by key.
func (c *Control) presentConditions(view *state.View) map[string]sight {
	out := c.lostNodes(view)
	see := func(key string, e model.Event) { out[key] = sight{e, settlesOf(e.Kind)} }
	up := func(id model.NodeID) bool { return id == c.cfg.Self || c.cfg.Up(id) }
	data := c.observer.survey.Look(view, up)
	if n := len(data.Unreachable); n > 0 {
		see("data", model.Event{Kind: model.EventDataUnreachable, Count: n})
	}
	if data.Copying(func(id model.NodeID) bool { return c.givenUp(view, id) }) {
		see("copies", model.Event{Kind: model.EventCopiesBegun})
	}
	if _, begun := view.Condition("copies"); begun && data.Incomplete > 0 {
		see("copies", model.Event{Kind: model.EventCopiesBegun}) // the next copies are about to start
	}
	for id := range c.cfg.Lost() {
		if v, err := view.Volume(id); err == nil {
			see("lost "+id.String(), model.Event{Kind: model.EventDataLost, Volume: model.Subject{ID: id.String(), Name: v.Name}})
		}
	}
	for _, a := range c.Leading().Alarms {
		if a.Code != "disk_failed" { // the disk has an event of its own
			see(alarmKey(a), model.Event{Kind: model.EventAlarmRaised, Text: a.Text})
		}
	}
	return out
}

// alarmKey is the key of an alarm's condition.
func alarmKey(a model.Alarm) string { return "alarm " + a.Code + " " + a.Object }

// lostNodes returns the nodes whose lease has expired; the machines that ran there are dead. After a power
// cut of all nodes, nodes that this leader has not seen yet get time to start. A node that is recorded as
// lost stays lost until it is seen again, because a new leader does not know at first that the node has no
// lease.
func (c *Control) lostNodes(view *state.View) map[string]sight {
	out := map[string]sight{}
	for _, n := range view.Nodes() {
		key := state.AwayKey(n.ID)
		_, noted := view.Condition(key)
		starting := !c.cfg.Met(n.ID) && time.Since(c.began) < coldStart
		if n.ID == c.cfg.Self || !noted && starting || !c.expired(n.ID) && (!noted || c.cfg.Up(n.ID)) {
			continue
		}
		out[key] = sight{event: model.Event{
			Kind: model.EventNodeLost, Node: model.Subject{ID: n.ID.String(), Name: n.Name},
		}}
	}
	return out
}
