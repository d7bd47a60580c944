package api

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"drystone.example/drystone/backend/auth"
	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/model"
)

// A call is one request with its caller.
type call struct {
	auth.Subject

	request string // its identifier, in the answer, the log and the audit
	method  string
	route   string
	address string    // of the client, without a port; "local" on the socket
	local   bool      // over the node's own socket
	verb    auth.Verb // with kind, the permission that the route needs
	kind    auth.Kind

	session  string       // digest of the token; empty for root on the socket
	expires  time.Time    // of the session
	password model.Secret // its hash, as the record had it when the request came

	control *http.ResponseController // of the connection
}

// actor returns the caller in the form for the record.
func (c call) actor() model.Actor {
	return model.Actor{User: c.Name, UserID: c.User, Role: c.Role, Address: c.address, Request: c.request}
}

// slotKey returns the key under which the caller's concurrent requests are counted: the user, with all sessions
// together, or else the address. Requests over the node's own socket without a session have an empty key and no limit.
func (c call) slotKey() string {
	switch {
	case c.session != "":
		return c.User.String()
	case c.local:
		return ""
	}
	return c.address
}

type callKey struct{}

func callOf(ctx context.Context) call {
	c, _ := ctx.Value(callKey{}).(call)
	return c
}

// actorOf returns the actor of a request.
func actorOf(ctx context.Context) model.Actor { return callOf(ctx).actor() }

// guard runs the checks before each handler, in this order: rate limit by address, authentication, rate limit by
// session, authorisation, and the limit of concurrent requests. Then it limits the request's size and time.
func (s *Server) guard(r route, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		c := call{request: newRequestID(), method: r.method, route: r.path, verb: r.verb, kind: r.kind, control: http.NewResponseController(w)}
		c.address, c.local = clientOf(req)
		h := w.Header()
		h.Set("X-Request-Id", c.request)
		h.Set("Cache-Control", "no-store")
		req = req.WithContext(context.WithValue(req.Context(), callKey{}, c))
		defer s.handlePanic(w, req)

		c, err := s.admit(req, r, c)
		if err != nil {
			s.refuse(w, req, err)
			return
		}
		leave, err := s.limits.place(req, r, c)
		if err != nil {
			s.refuse(w, req, err)
			return
		}
		defer leave()
		ctx := context.WithValue(req.Context(), callKey{}, c)
		if r.timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, r.timeout)
			defer cancel()
		}
		s.setDeadlines(c, r)
		inner := req.WithContext(ctx) //nolint:contextcheck // ctx comes from the request's context
		inner.Body = http.MaxBytesReader(w, req.Body, r.body)
		next.ServeHTTP(w, inner)
	})
}

// setDeadlines limits how long a client may take to send and to receive. A long
// request (timeout zero) has its own limits in its handler.
func (s *Server) setDeadlines(c call, r route) {
	read, write := time.Now().Add(readTime), time.Time{}
	if r.timeout > 0 {
		read = time.Now().Add(max(r.timeout, readTime))
		write = read.Add(answerTime)
	}
	// When a read deadline passes, the HTTP server cancels the request's context, even if the body was read long
	// before. So this deadline replaces the server's own one, and a long request clears it with clearDeadlines.
	if err := errors.Join(c.control.SetReadDeadline(read), c.control.SetWriteDeadline(write)); err != nil {
		s.Log.Debug("the deadlines of a connection were not set", "err", err)
	}
}

// clearDeadlines clears the deadlines of a long request. Its handler calls clearDeadlines after it has read the body.
func (s *Server) clearDeadlines(ctx context.Context) {
	if err := callOf(ctx).control.SetReadDeadline(time.Time{}); err != nil {
		s.Log.Debug("the deadlines of a connection were not cleared", "err", err)
	}
}

// admit authenticates the caller, applies the rate limits and checks the permission.
func (s *Server) admit(req *http.Request, r route, c call) (call, error) {
	if err := s.limits.byAddress(r.rate, c); err != nil {
		return c, err
	}
	if r.verb == auth.Public {
		return c, nil
	}
	c, err := s.authenticate(req, r, c)
	if err != nil {
		return c, err
	}
	if r.rate == perSession && c.session != "" {
		if err := s.limits.session.Allow(c.session); err != nil {
			return c, err
		}
	}
	return c, auth.Allow(c.Subject, r.verb, auth.Object{Kind: r.kind})
}

// authenticate identifies the caller. Root is identified by the credentials of the socket, others by a
// bearer token. A websocket sends the token as a subprotocol, because browsers cannot set its headers.
func (s *Server) authenticate(req *http.Request, r route, c call) (call, error) {
	token, sent := strings.CutPrefix(req.Header.Get("Authorization"), "Bearer ")
	if r.socket() && !sent {
		token, sent = subprotocol(req, "auth.")
	}
	if !sent {
		if c.local && isRoot(req.Context()) {
			c.Subject = auth.Subject{Name: model.RootName, Role: model.Owner, Root: true}
			return c, nil
		}
		return c, model.Errorf(model.Unknown, "log in first")
	}
	return s.bySession(req.Context(), c, auth.Digest(token))
}

// bySession looks up a session. A session unknown to this node may be new, so the linearizable record is
// read. The number of such reads is limited for each address.
func (s *Server) bySession(ctx context.Context, c call, digest string) (call, error) {
	if digest == "" {
		return c, errSessionEnded
	}
	view := s.Record.Local()
	session, ok := view.Session(digest)
	if !ok {
		if err := s.limits.stranger.Allow(c.address); err != nil {
			return c, err
		}
		var err error
		if view, err = s.Record.View(ctx); err != nil {
			return c, err
		}
		if session, ok = view.Session(digest); !ok {
			return c, errSessionEnded
		}
	}
	if !time.Now().Before(session.Expires) {
		return c, errSessionEnded
	}
	user, err := view.User(session.User)
	if err != nil {
		return c, errSessionEnded
	}
	c.Subject = auth.Subject{User: user.ID, Name: user.Name, Role: user.Role}
	c.session, c.expires, c.password = digest, session.Expires, user.PasswordHash
	return c, nil
}

// stillGood reports whether the session behind a long connection is valid, and its user's present role still allows the
// route.
func (s *Server) stillGood(c call) bool {
	_, open := s.Record.Local().Session(c.session)
	return s.mayContinue(c) && (c.session == "" || open && time.Now().Before(c.expires))
}

// mayContinue reports whether a transfer that has begun may continue. It may outlive its session, which ends after 24 hours,
// or earlier if the user logs in often. It ends when the user is deleted or gets another password.
func (s *Server) mayContinue(c call) bool {
	if c.session == "" {
		return c.local
	}
	view := s.Record.Local()
	user, err := view.User(c.User)
	if err != nil {
		return false
	}
	now := auth.Subject{User: user.ID, Name: user.Name, Role: user.Role}
	if auth.Allow(now, c.verb, auth.Object{Kind: c.kind}) != nil {
		return false
	}
	_, open := view.Session(c.session)
	return open || user.PasswordHash.Reveal() == c.password.Reveal()
}

// handlePanic answers a request whose handler panicked. After a failed assertion it ends the process, because the HTTP
// server would recover and continue.
func (s *Server) handlePanic(w http.ResponseWriter, req *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if v == http.ErrAbortHandler { //nolint:errorlint // the panic has exactly this value
		panic(v) //nolint:forbidigo // the server aborts the response
	}
	c := callOf(req.Context())
	if req.Context().Err() != nil {
		return // the client left, and the framework panics when it cannot write
	}
	s.Log.Error("handler panicked", "request", c.request, "route", c.route, "reason", v,
		"stack", string(debug.Stack()))
	if text, ok := v.(string); ok && strings.HasPrefix(text, "must: ") {
		go must.That(false, "%s", text)
		select {}
	}
	s.refuse(w, req, errors.New("the handler panicked"))
}

// subprotocol finds the first websocket subprotocol of a request that begins with prefix, and returns the rest of it.
func subprotocol(req *http.Request, prefix string) (string, bool) {
	for _, line := range req.Header.Values("Sec-Websocket-Protocol") {
		for p := range strings.SplitSeq(line, ",") {
			if rest, ok := strings.CutPrefix(strings.TrimSpace(p), prefix); ok {
				return rest, true
			}
		}
	}
	return "", false
}

func newRequestID() string {
	var b [8]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

// clientOf returns the client's address without its port, and whether the request came over the node's own socket. The
// address is then "local".
func clientOf(req *http.Request) (address string, local bool) {
	if _, ok := req.Context().Value(peerKey{}).(peer); ok {
		return "local", true
	}
	host, _, err := net.SplitHostPort(req.RemoteAddr)
	if err != nil {
		return req.RemoteAddr, false
	}
	return host, false
}
