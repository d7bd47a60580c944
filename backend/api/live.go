package api

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/auth"
	"drystone.example/drystone/backend/metrics"
	"drystone.example/drystone/backend/model"
)

const (
	liveProtocol = "drystone.v1"
	liveLimit    = 64 << 10 // bytes of a client's message
)

// kindOf returns the kind of object that a client must be allowed to view to subscribe to a topic. It returns false if
// there is no such topic.
func kindOf(t schema.Topic) (auth.Kind, bool) {
	switch t {
	case schema.TopicCluster, schema.TopicEvents:
		return auth.Cluster, true
	case schema.TopicNodes:
		return auth.Node, true
	case schema.TopicDisks:
		return auth.Disk, true
	case schema.TopicVMs:
		return auth.VM, true
	case schema.TopicVolumes:
		return auth.Volume, true
	}
	return "", false
}

// serveLive serves one client of the live stream.
func (s *Server) serveLive(w http.ResponseWriter, req *http.Request) error {
	if !s.live.room() {
		return model.Errorf(model.Unavailable, "this node has too many live streams; connect to another node")
	}
	gone, ok := s.live.slots.take(callOf(req.Context()).slotKey())
	if !ok {
		return model.Errorf(model.Unavailable,
			"you have %d live streams to this node, the maximum; close a page", userSubscribers)
	}
	defer gone()
	ctx, leave := s.whileAllowed(context.WithoutCancel(req.Context()), s.stillGood)
	defer leave()
	conn, err := s.upgrade(w, req, liveProtocol, liveLimit)
	if err != nil {
		return err
	}
	defer letGo(conn)
	l := newListener(s, conn, callOf(ctx))
	return l.run(ctx)
}

// run serves the client until either side ends the stream. The reader runs in parallel, and ends when the connection is
// closed.
func (l *subscriber) run(ctx context.Context) error {
	if err := keepAlive(l.out.conn); err != nil {
		return err
	}
	l.hub.join(l)
	defer l.hub.leave(l)
	var reader sync.WaitGroup
	read := make(chan error, 1)
	reader.Go(func() { read <- l.read() })

	err := l.write(ctx, read)
	err = errors.Join(err, l.out.end(err), l.out.conn.Close())
	reader.Wait()
	return err
}

var errClientLeft = errors.New("the client left")

// write sends queued messages and pings, and checks the session again.
func (l *subscriber) write(ctx context.Context, read <-chan error) error {
	ping, check := time.NewTicker(pingEvery), time.NewTicker(recheck)
	defer ping.Stop()
	defer check.Stop()
	for {
		select {
		case <-l.ready:
			for {
				p, ok := l.next()
				if !ok {
					break
				}
				if err := l.out.send(websocket.TextMessage, p); err != nil {
					return err
				}
			}
		case <-ping.C:
			if err := l.out.ping(); err != nil {
				return err
			}
		case <-check.C:
			if !l.server.stillGood(l.call) {
				return errSessionEnded
			}
		case err := <-read:
			return errors.Join(errClientLeft, err)
		case <-ctx.Done():
			return context.Cause(ctx) //nolint:wrapcheck // the reason for the client
		}
	}
}

// read reads the client's requests, at a limited rate.
func (l *subscriber) read() error {
	turns := rate.NewLimiter(20, 50)
	for {
		kind, p, err := l.out.conn.ReadMessage()
		if err != nil {
			return err //nolint:wrapcheck // the connection is gone
		}
		if kind != websocket.TextMessage || !turns.Allow() {
			return model.Errorf(model.Invalid, "the client sent messages too fast, or one that is not text")
		}
		var wish schema.LiveRequest
		if err := json.Unmarshal(p, &wish); err != nil {
			return model.Errorf(model.Invalid, "the message is not valid JSON")
		}
		kindOfTopic, ok := kindOf(wish.Topic)
		if !ok {
			return model.Errorf(model.Invalid, "there is no topic %.20q", wish.Topic)
		}
		if err := auth.Allow(l.call.Subject, auth.View, auth.Object{Kind: kindOfTopic}); err != nil {
			return err
		}
		switch wish.Op {
		case "subscribe":
			l.subscribe(wish.Topic, true)
		case "unsubscribe":
			l.subscribe(wish.Topic, false)
		default:
			return model.Errorf(model.Invalid, "there is no operation %.20q", wish.Op)
		}
	}
}

// frameOf encodes the newest second of a topic.
func frameOf(topic schema.Topic, seq uint64, f metrics.Frame) schema.MetricsFrame {
	return schema.MetricsFrame{Topic: topic, Seq: seq, T: f.At, IDs: f.IDs, V: f.Columns, Age: f.Age}
}

// historyOf converts the history of a topic for JSON. Values that are not numbers become null.
func historyOf(topic schema.Topic, h metrics.History) schema.History {
	o := schema.History{Topic: topic, IDs: h.IDs, T: h.T, Series: make(map[string][][]*float64, len(h.Series))}
	for name, table := range h.Series {
		rows := make([][]*float64, len(table))
		for i, values := range table {
			rows[i] = make([]*float64, len(values))
			for j := range values {
				if !math.IsNaN(values[j]) {
					rows[i][j] = &values[j]
				}
			}
		}
		o.Series[name] = rows
	}
	return o
}

type vmHistoryInput struct {
	Ref     string `path:"ref" minLength:"1" maxLength:"63"`
	Seconds int64  `query:"seconds" minimum:"1" maximum:"63072000" default:"3600" doc:"how many seconds the history goes back"`
	Step    int64  `query:"step" minimum:"0" maximum:"63072000" default:"0" doc:"minimum length of a step in seconds; 0: suitable for a chart. Steps are available for the last hour in seconds, for a day in 10 s, for 30 days in minutes, and for two years in hours; the answer has the length of its steps"`
}

func (s *Server) getVMHistory(ctx context.Context, in *vmHistoryInput) (*out[schema.VMHistory], error) {
	view, err := s.Record.View(ctx)
	if err != nil {
		return nil, err
	}
	vm, err := view.FindVM(in.Ref)
	if err != nil {
		return nil, err
	}
	past, err := s.Metrics.Past(ctx, vm.ID, in.Seconds, in.Step)
	if err != nil {
		return nil, err //nolint:wrapcheck // the error needs no context
	}
	o := schema.VMHistory{
		ID: vm.ID, Step: past.Step, T: make([]int64, len(past.Points)), Series: map[string][]*float64{}, Missing: []string{},
	}
	for c, name := range past.Columns {
		column := make([]*float64, len(past.Points))
		for i, p := range past.Points {
			if p.Seconds > 0 {
				v := float64(p.Values[c])
				column[i] = &v
			}
		}
		o.Series[name] = column
	}
	for i, p := range past.Points {
		o.T[i] = p.At * 1000
	}
	for _, id := range past.Missing {
		if node, err := view.Node(id); err == nil {
			o.Missing = append(o.Missing, node.Name)
		}
	}
	return answer(o, nil)
}

// catchUp limits how long the first request for history waits for the samples of other nodes.
const catchUp = 2 * time.Second

func (s *Server) caughtUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUp)
	defer cancel()
	s.Metrics.Caught(ctx)
}
