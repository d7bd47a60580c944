// Package client calls a node's API: over its UNIX socket as root, or over TLS with the cluster's CA
// pinned and a token.
//
// An error in an answer of the API is a *model.Error with the API's code. If no answer came (no route,
// refused, not a node), the code is model.Unavailable. No error contains a token or a password. A Client
// is safe for concurrent use.
package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/cluster/pki"
	"drystone.example/drystone/backend/model"
)

const (
	base        = "/api/v1"
	dialTimeout = 5 * time.Second

	// maxAnswer limits the size of an answer.
	maxAnswer = 64 << 20
)

// A Client is one node's API.
type Client struct {
	where string // name of the node for error messages
	url   string // without a path
	token model.Secret
	dial  func(ctx context.Context, network, address string) (net.Conn, error)
	tls   *tls.Config
	http  *http.Client
}

// Unix makes a Client of a node's own socket. There root is the owner.
func Unix(path string) *Client {
	c := &Client{where: path, url: "http://node"}
	c.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		d := net.Dialer{Timeout: dialTimeout}
		return d.DialContext(ctx, "unix", path)
	}
	return c.ready()
}

// TLS makes a Client of a node at an address (host:port). It accepts only certificates by an authority in ca (PEM), or
// by an authority that one of these vouches for. The token may be empty for calls without log-in.
func TLS(address string, ca []byte, token model.Secret) (*Client, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, model.Errorf(model.Invalid, "%q is not an address of the form host:port", address)
	}
	config, err := pki.RootsTLS(ca, host)
	if err != nil {
		return nil, model.Errorf(model.Invalid, "the certificate file of the cluster contains no certificate")
	}
	return WithTLS(address, config, token), nil
}

// WithTLS makes a Client like TLS, for callers that verify the node's certificate themselves.
// The address must pass the checks.
func WithTLS(address string, config *tls.Config, token model.Secret, checks ...netguard.Check) *Client {
	c := &Client{where: address, url: "https://" + address, token: token, tls: config}
	c.dial = (&net.Dialer{Timeout: dialTimeout, Control: netguard.Control(checks...)}).DialContext
	return c.ready()
}

func (c *Client) ready() *Client {
	c.http = &http.Client{
		Transport: &http.Transport{
			DialContext:         c.dial,
			TLSClientConfig:     c.tls,
			TLSHandshakeTimeout: dialTimeout,
			ForceAttemptHTTP2:   false,
			MaxIdleConnsPerHost: 4,
			IdleConnTimeout:     time.Minute,
		},
		// The API never redirects. A redirect would send the token to another server.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c
}

// WithToken returns a client of the same node with another token.
func (c *Client) WithToken(token model.Secret) *Client {
	other := *c
	other.token = token
	return &other
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Where returns the name of the node for messages.
func (c *Client) Where() string { return c.where }

// request makes a request; in is its JSON body, or nil.
func (c *Client) request(ctx context.Context, method, path string, in any) (*http.Request, error) {
	var body io.Reader
	if in != nil {
		if err := checkText(in); err != nil {
			return nil, err
		}
		text, err := json.Marshal(in)
		if err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
		body = bytes.NewReader(text)
	}
	req, err := http.NewRequestWithContext(ctx, method, c.url+base+path, body)
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if token := c.token.Reveal(); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req, nil
}

// send returns a successful answer. The caller closes its body.
func (c *Client) send(req *http.Request) (*http.Response, error) {
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.unreachable(req.Context(), err)
	}
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		err := c.problem(resp)
		return nil, errors.Join(err, resp.Body.Close())
	}
	return resp, nil
}

// unreachable returns the error for a request without an answer.
func (c *Client) unreachable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("ask the node at %s: %w", c.where, ctx.Err())
	}
	return model.Errorf(model.Unavailable, "the node at %s cannot be reached: %w", c.where, model.WithoutAddress(err))
}

// problem converts the answer of a refused request into an error.
func (c *Client) problem(resp *http.Response) error {
	var p schema.Problem
	media := resp.Header.Get("Content-Type")
	err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&p)
	if err != nil || p.Code == "" || !strings.HasPrefix(media, schema.ProblemType) {
		return model.Errorf(model.Unavailable, "the server at %s is not a node of Drystone (status %d)",
			c.where, resp.StatusCode)
	}
	out := &model.Error{Code: p.Code, Text: p.Detail}
	if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && resp.StatusCode == http.StatusTooManyRequests {
		out.Err = &notYet{wait: time.Duration(max(seconds, 1)) * time.Second}
	}
	return out
}

// call sends a request and reads its JSON answer into out, unless that is nil.
func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	req, err := c.request(ctx, method, path, in)
	if err != nil {
		return err
	}
	resp, err := c.send(req)
	if err != nil {
		return err
	}
	defer letGo(resp.Body)
	if out == nil {
		return nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(out); err != nil {
		return c.invalidAnswer(ctx, err)
	}
	return nil
}

func (c *Client) invalidAnswer(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("read the answer of %s: %w", c.where, ctx.Err())
	}
	return model.Errorf(model.Unavailable,
		"the connection to the node at %s was lost during its answer: %w", c.where, err)
}

// get fetches one object.
func get[T any](ctx context.Context, c *Client, path string) (out T, err error) {
	return out, c.call(ctx, http.MethodGet, path, nil, &out)
}

// post sends one object and fetches another.
func post[T any](ctx context.Context, c *Client, path string, in any) (out T, err error) {
	return out, c.call(ctx, http.MethodPost, path, in, &out)
}

func (c *Client) remove(ctx context.Context, path string) error {
	return c.call(ctx, http.MethodDelete, path, nil, nil)
}

// letGo closes a reader, whose error does not matter.
func letGo(c io.Closer) { _ = c.Close() }

// joinPath joins a path and escapes its parts, which may be user input.
func joinPath(parts ...string) string {
	var b strings.Builder
	for _, p := range parts {
		b.WriteString("/" + url.PathEscape(p))
	}
	return b.String()
}
