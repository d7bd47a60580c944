package api

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/metrics"
	"drystone.example/drystone/backend/model"
)

const (
	// maxSubscribers bounds the clients of one node's live stream.
	maxSubscribers = 256

	// userSubscribers bounds the live streams of one user on a node. Each browser window or tab has one.
	userSubscribers = 32

	// maxEvents limits the events queued for one client. Beyond it, one resync replaces them all.
	maxEvents = 64

	// eventPause is how long changes are collected before they are sent as one event.
	eventPause = 100 * time.Millisecond
)

// A hub encodes each frame once and sends it to all subscribers.
type hub struct {
	server *Server
	slots  *keyedSlots // by user

	// wanted has a value when the set of subscriptions changed.
	wanted chan struct{}

	// mu guards the fields below; nothing blocks while it is held.
	mu   sync.Mutex
	subs map[*subscriber]struct{}
	seq  map[schema.Topic]uint64
}

func newHub(s *Server) *hub {
	return &hub{
		server: s, slots: newKeyedSlots(userSubscribers), wanted: make(chan struct{}, 1),
		subs: map[*subscriber]struct{}{}, seq: map[schema.Topic]uint64{},
	}
}

func (h *hub) room() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.subs) < maxSubscribers
}

func (h *hub) join(l *subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.subs[l] = struct{}{}
}

func (h *hub) leave(l *subscriber) {
	h.mu.Lock()
	delete(h.subs, l)
	h.mu.Unlock()
	h.changed()
}

func (h *hub) changed() {
	select {
	case h.wanted <- struct{}{}:
	default:
	}
}

// subscribers returns the subscribers of a topic.
func (h *hub) subscribers(t schema.Topic) (who []*subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for l := range h.subs {
		if l.wants(t) {
			who = append(who, l)
		}
	}
	return who
}

// run sends metrics and events to the subscribers until ctx ends. The events are about changes of the record since
// view.
func (h *hub) run(ctx context.Context, view *state.View) {
	var parts sync.WaitGroup
	parts.Go(func() { h.followMetrics(ctx) })
	parts.Go(func() { h.followRecord(ctx, view) })
	parts.Wait()
}

var metricTopics = []schema.Topic{schema.TopicCluster, schema.TopicNodes, schema.TopicDisks, schema.TopicVMs, schema.TopicVolumes}

// followMetrics publishes the metrics. It watches them only while a topic of metrics has subscribers.
func (h *hub) followMetrics(ctx context.Context) {
	var watch *metrics.Watch
	var tick <-chan struct{}
	end := func() {
		if watch != nil {
			watch.Close()
			watch, tick = nil, nil
		}
	}
	defer end()
	for {
		select {
		case <-h.wanted:
			wanted := slices.ContainsFunc(metricTopics, func(t schema.Topic) bool {
				return len(h.subscribers(t)) > 0
			})
			if !wanted {
				end()
			} else if watch == nil {
				watch = h.server.Metrics.Watch()
				tick = watch.C()
			}
		case <-tick:
			for _, t := range metricTopics {
				h.publish(t)
			}
		case <-ctx.Done():
			return
		}
	}
}

// publish sends the newest frame of a topic to its subscribers.
func (h *hub) publish(t schema.Topic) {
	who := h.subscribers(t)
	if len(who) == 0 {
		return
	}
	h.mu.Lock()
	h.seq[t]++
	seq := h.seq[t]
	h.mu.Unlock()
	p := encode(frameOf(t, seq, h.server.Metrics.Frame(metrics.Topic(t))))
	for _, l := range who {
		l.offer(t, p)
	}
}

// encode returns the JSON of a message. It cannot fail, because messages contain only text and numbers, and no NaN.
func encode(v any) []byte {
	p, err := json.Marshal(v)
	must.That(err == nil, "a frame is not JSON: %v", err)
	return p
}

// shown lists the kinds of objects whose changes are reported to clients. After a change of users or sessions, open
// streams only check their session again.
var shown = []state.Noun{state.Cluster, state.Nodes, state.Disks, state.Volumes, state.VMs, state.Tokens, state.Networks, state.Replicas, state.Events}

// factsPause is the shortest time between two events about facts from guests, which may change at any rate.
const factsPause = 5 * time.Second

// followRecord turns changes of the record and of the nodes' availability into events.
func (h *hub) followRecord(ctx context.Context, view *state.View) {
	alive, facts := h.alive(ctx)
	look := time.NewTicker(time.Second)
	defer look.Stop()
	told := time.Now()
	for {
		var objects []string
		select {
		case <-view.Next():
			pause := time.NewTimer(eventPause)
			select {
			case <-pause.C:
			case <-ctx.Done():
				pause.Stop()
				return
			}
			now := h.server.Record.Local()
			objects = changedNouns(view, now)
			view = now
		case <-look.C:
			if len(h.subscribers(schema.TopicEvents)) == 0 {
				continue // without subscribers, other nodes need not be asked
			}
			now, said := h.alive(ctx)
			switch {
			case now != alive:
				alive = now
				objects = []string{"cluster", "nodes", "disks", "volumes", "vms"}
			case said != facts && time.Since(told) >= factsPause:
				facts, told = said, time.Now()
				objects = []string{"vms"}
			}
		case <-ctx.Done():
			return
		}
		if len(objects) > 0 {
			h.event(objects)
		}
	}
}

func changedNouns(before, now *state.View) (objects []string) {
	for _, n := range shown {
		if before.Changed(n) != now.Changed(n) {
			objects = append(objects, string(n))
		}
	}
	return objects
}

// alive summarises the leader and the available nodes, and the facts from guests. Equal summaries mean
// that nothing changed.
func (h *hub) alive(ctx context.Context) (nodes, guests string) {
	leader, quorum := h.server.Service.Leader()
	up, facts := map[model.NodeID]bool{}, map[model.NodeID]any{}
	for id, r := range h.server.Service.Nodes(ctx) {
		if r.Up {
			up[id], facts[id] = true, []any{r.Facts, r.Heard}
		}
	}
	return fmt.Sprint(leader, quorum, up), fmt.Sprint(facts) // maps are printed in order
}

func (h *hub) event(objects []string) {
	for _, l := range h.subscribers(schema.TopicEvents) {
		l.notify(objects)
	}
}

// A subscriber is one client with its queue.
type subscriber struct {
	server *Server
	hub    *hub
	call   call
	out    sender

	ready chan struct{} // has a value when a message is queued

	// mu guards the fields below; nothing blocks while it is held.
	mu      sync.Mutex
	topics  map[schema.Topic]bool
	frames  map[schema.Topic][]byte // the newest of each topic: older ones are dropped
	events  [][]string
	resync  bool
	eventNo uint64
}

func newListener(s *Server, conn *websocket.Conn, c call) *subscriber {
	return &subscriber{
		server: s, hub: s.live, call: c, out: sender{conn: conn},
		ready:  make(chan struct{}, 1),
		topics: map[schema.Topic]bool{}, frames: map[schema.Topic][]byte{},
	}
}

func (l *subscriber) wants(t schema.Topic) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.topics[t]
}

func (l *subscriber) subscribe(t schema.Topic, on bool) {
	l.mu.Lock()
	l.topics[t] = on
	if !on {
		delete(l.frames, t)
	}
	l.mu.Unlock()
	l.hub.changed()
}

// offer queues a metrics frame. It replaces a queued frame of the same topic.
func (l *subscriber) offer(t schema.Topic, p []byte) {
	l.mu.Lock()
	l.frames[t] = p
	l.mu.Unlock()
	l.wake()
}

// notify queues an event. If the queue is full, the client gets a resync instead, after which it fetches everything. So
// it misses no change.
func (l *subscriber) notify(objects []string) {
	l.mu.Lock()
	switch {
	case l.resync:
	case len(l.events) >= maxEvents:
		l.events, l.resync = nil, true
	default:
		l.events = append(l.events, objects)
	}
	l.mu.Unlock()
	l.wake()
}

func (l *subscriber) wake() {
	select {
	case l.ready <- struct{}{}:
	default:
	}
}

// next takes the next message from the queue, events first.
func (l *subscriber) next() ([]byte, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.resync || len(l.events) > 0 {
		l.eventNo++
		e := schema.EventFrame{Topic: schema.TopicEvents, Seq: l.eventNo, T: time.Now().UnixMilli()}
		if l.resync {
			e.Kind, l.resync = schema.EventResync, false
		} else {
			e.Kind, e.Objects = schema.EventChanged, l.events[0]
			l.events = l.events[1:]
		}
		return encode(e), true
	}
	for t, p := range l.frames {
		delete(l.frames, t)
		return p, true
	}
	return nil, false
}
