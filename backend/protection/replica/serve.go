package replica

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"drystone.example/drystone/backend/model"
)

// requestTime is how long a request may take. A link may be slow, and the end of a large transfer takes some
// time.
const requestTime = 3 * time.Minute

// Paired returns the peer that sent a request, by its certificate. Its error is sent as the answer.
type Paired func(*http.Request) (model.Peer, error)

// A Route handles one kind of request from peers, for other packages. Pattern is a pattern of http.ServeMux below Root.
type Route struct {
	Method, Pattern string
	Do              func(ctx context.Context, p model.Peer, req *http.Request) (any, error)
}

// Handler answers the requests of other clusters. meet gets the card of a peer, and returns the card of this
// cluster.
func (r *Receiver) Handler(paired Paired, meet func(context.Context, Card) (Card, error), more ...Route) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, do func(ctx context.Context, p model.Peer, req *http.Request) (any, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) {
			out, err := serve(paired, w, req, do)
			r.answer(w, out, err)
		})
	}
	for _, one := range more {
		handle(one.Method+" "+Root+one.Pattern, one.Do)
	}
	handle("POST "+Root+"meet", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		var m Card
		if err := Decode(req, &m); err != nil {
			return nil, err
		}
		if m.ID != p.ID {
			return nil, model.Errorf(model.Denied, "the message names another cluster than the one that sent it")
		}
		m.By = req.TLS
		return meet(ctx, m)
	})
	handle("GET "+Root+"{vm}/presence", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		return r.presence(ctx, p, req.PathValue("vm"))
	})
	handle("POST "+Root+"begin", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		var h hello
		if err := Decode(req, &h); err != nil {
			return nil, err
		}
		return r.begin(ctx, p, h)
	})
	handle("POST "+Root+"{vm}/offer", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		var o offer
		if err := Decode(req, &o); err != nil {
			return nil, err
		}
		return r.offered(ctx, p, req.PathValue("vm"), o)
	})
	handle("POST "+Root+"{vm}/pages/{transfer}/{volume}", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		return nil, r.pages(ctx, p, req)
	})
	handle("POST "+Root+"{vm}/publish", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		var e ending
		id, err := model.ParseID[model.VMID](req.PathValue("vm"))
		if err = errors.Join(err, Decode(req, &e)); err != nil {
			return nil, err
		}
		return nil, r.publish(ctx, p, id, e.Transfer)
	})
	handle("POST "+Root+"{vm}/sum", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		var s sumRequest
		if err := Decode(req, &s); err != nil {
			return nil, err
		}
		return r.sum(ctx, p, req.PathValue("vm"), s)
	})
	handle("PUT "+Root+"{vm}/files/{digest}", func(ctx context.Context, p model.Peer, req *http.Request) (any, error) {
		return nil, r.file(ctx, p, req)
	})
	return mux
}

// presence reports whether this cluster has a machine, and which of its snapshots have arrived from a peer.
func (r *Receiver) presence(ctx context.Context, p model.Peer, vm string) (out Presence, err error) {
	id, err := model.ParseID[model.VMID](vm)
	if err != nil {
		return out, err
	}
	view, err := r.Meta.View(ctx)
	if err != nil {
		return out, err
	}
	if rec, err := view.VM(id); err == nil {
		out = Presence{Here: true, On: rec.Power == model.PowerOn || rec.Runs(), Term: rec.Term}
		if f, is := view.FailoverOf(id); is && f.From == p.ID {
			out.Failover = f.Name
		}
	}
	if copied, err := view.Replica(id); err == nil && copied.Peer == p.ID {
		for _, m := range view.Moments(copied.Machine) {
			out.Copies = append(out.Copies, Copied{Name: m.Name, Taken: m.Created})
		}
	}
	return out, nil
}

func serve(paired Paired, w http.ResponseWriter, req *http.Request,
	do func(context.Context, model.Peer, *http.Request) (any, error),
) (any, error) {
	peer, err := paired(req)
	if err != nil {
		return nil, err
	}
	until := time.Now().Add(requestTime)
	control := http.NewResponseController(w)
	if err := errors.Join(control.SetReadDeadline(until), control.SetWriteDeadline(until.Add(time.Minute))); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithDeadline(req.Context(), until)
	defer cancel()
	return do(ctx, peer, req)
}

func (r *Receiver) answer(w http.ResponseWriter, out any, err error) {
	status := http.StatusOK
	if err != nil {
		p := problem{Code: model.CodeOf(err), Text: "the other cluster could not handle the request; the log of its node has the details"}
		if known, ok := errors.AsType[*model.Error](err); ok {
			p.Text = known.Error()
		}
		r.Log.Debug("request of another cluster was refused", "err", err)
		out, status = p, http.StatusConflict
	}
	text, err := json.Marshal(out)
	if err != nil {
		r.Log.Error("answer to another cluster was not encoded", "err", err)
		status = http.StatusInternalServerError
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(text) // if that fails, the other cluster has closed the connection
}

// Decode reads the JSON body of a peer's request.
func Decode(req *http.Request, into any) error {
	if err := json.NewDecoder(io.LimitReader(req.Body, headMost)).Decode(into); err != nil {
		return model.Errorf(model.Invalid, "the request of the other cluster cannot be read: %w", err)
	}
	return nil
}

func (r *Receiver) offered(ctx context.Context, peer model.Peer, vm string, o offer) (wanted, error) {
	id, err := model.ParseID[model.VMID](vm)
	if err != nil {
		return wanted{}, err
	}
	s, leave, err := r.enter(peer.ID, id, o.Transfer)
	if err != nil {
		return wanted{}, err
	}
	defer leave()
	if o.Volume < 0 || o.Volume >= len(s.volumes) || len(o.Pages) > batchPages || len(o.Pages) != len(o.Sums) {
		return wanted{}, model.Errorf(model.Invalid, "an offer of %d pages of volume %d is not valid", len(o.Pages), o.Volume)
	}
	want, err := s.volumes[o.Volume].offer(ctx, o.Pages, o.Sums)
	return wanted{want}, err
}

func (r *Receiver) pages(ctx context.Context, peer model.Peer, req *http.Request) error {
	id, err := model.ParseID[model.VMID](req.PathValue("vm"))
	if err != nil {
		return err
	}
	transfer, err := strconv.ParseUint(req.PathValue("transfer"), 10, 64)
	if err != nil {
		return model.Errorf(model.Invalid, "the identifier of a transfer must be a number")
	}
	packed, err := io.ReadAll(io.LimitReader(req.Body, int64(bodyMost)))
	if err != nil {
		return model.Errorf(model.Unavailable, "the pages did not arrive completely: %w", err)
	}
	body, err := decompressor.DecodeAll(packed, nil)
	if err != nil {
		return model.Errorf(model.Invalid, "the pages cannot be unpacked: %w", err)
	}
	list, err := parsePages(body)
	if err != nil {
		return err
	}
	if err := r.room(ctx); err != nil { // checked again, because a transfer may last for days
		return err
	}
	s, leave, err := r.enter(peer.ID, id, transfer)
	if err != nil {
		return err
	}
	defer leave()
	volume, err := strconv.Atoi(req.PathValue("volume"))
	if err != nil || volume < 0 || volume >= len(s.volumes) {
		return model.Errorf(model.Invalid, "there is no such volume in the transfer")
	}
	return s.volumes[volume].write(ctx, list)
}
