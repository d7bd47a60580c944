// Package fetch downloads files from the public network for users. Users cannot reach private addresses in this way.
//
// Invariant: no connection is made to an address that is not public, lies in a network of this machine, or belongs to a
// node. The address is checked when the connection is made, after the name was resolved, and again after every
// redirect. So the check also holds if a name resolves to another address the second time. Proxies and environment
// variables are ignored.
package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/model"
)

// The bounds of a download.
const (
	maxRedirects = 5
	maxURL       = 2048
	dialTime     = 10 * time.Second
	headTime     = 30 * time.Second
	idleTime     = time.Minute     // longest pause between two parts of the data
	maxHead      = 64 << 10        // bytes of an answer's header
	resumeTime   = 2 * time.Minute // how long an interrupted download tries to continue
)

// A Client downloads files. It is safe for concurrent use.
type Client struct {
	http *http.Client
}

// New makes a Client that also refuses the addresses in the networks that inside returns. inside is called
// for each connection.
func New(inside func() []netip.Prefix) *Client {
	return newClient(func(a netip.Addr) error { return outside(a, inside()) })
}

// outside refuses an address that is not public, or that is in one of some networks.
func outside(a netip.Addr, inside []netip.Prefix) error {
	a = netguard.Destination(a)
	if err := public(a); err != nil {
		return err
	}
	if slices.ContainsFunc(inside, func(p netip.Prefix) bool { return p.Contains(a) }) {
		return refused(a)
	}
	return nil
}

func newClient(allowed func(netip.Addr) error) *Client {
	d := net.Dialer{Timeout: dialTime, Control: netguard.Control(allowed)}
	return &Client{http: &http.Client{
		Transport: &http.Transport{
			Proxy: nil, DialContext: d.DialContext, DisableKeepAlives: true, DisableCompression: true,
			TLSHandshakeTimeout: dialTime, ResponseHeaderTimeout: headTime, MaxResponseHeaderBytes: maxHead,
		},
		CheckRedirect: func(req *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects {
				return model.Errorf(model.Invalid, "the address has more than %d redirects", maxRedirects)
			}
			if via[0].URL.Scheme == "https" && req.URL.Scheme != "https" {
				return model.Errorf(model.Invalid, "the address redirects from https to http")
			}
			return valid(req.URL)
		},
	}}
}

// Inside lists the networks that this machine is in. If they are not known, it returns networks with all addresses.
func Inside() []netip.Prefix {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	}
	var out []netip.Prefix
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			out = append(out, p.Masked())
		}
	}
	return out
}

// special has networks that are not public, although netip does not know that.
var special = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"), // carrier-grade NAT
	netip.MustParsePrefix("192.0.0.0/24"),
	netip.MustParsePrefix("192.0.2.0/24"),
	netip.MustParsePrefix("198.18.0.0/15"),
	netip.MustParsePrefix("198.51.100.0/24"),
	netip.MustParsePrefix("203.0.113.0/24"),
	netip.MustParsePrefix("240.0.0.0/4"),
	netip.MustParsePrefix("fec0::/10"),
}

// public refuses an address that is not one of the public network.
func public(a netip.Addr) error {
	a = netguard.Destination(a)
	if !a.IsGlobalUnicast() || a.IsPrivate() || netguard.Translated(a) ||
		slices.ContainsFunc(special, func(p netip.Prefix) bool { return p.Contains(a) }) {
		return refused(a)
	}
	return nil
}

func refused(a netip.Addr) error {
	return model.Errorf(model.Denied, "files cannot be downloaded from %s: the address is not on the public network", a)
}

// valid refuses a URL that is not a plain web address. The URL must not contain a password, because addresses are
// shown.
func valid(u *url.URL) error {
	switch {
	case u.Scheme != "http" && u.Scheme != "https":
		return model.Errorf(model.Invalid, "only http and https addresses can be downloaded")
	case u.Host == "":
		return model.Errorf(model.Invalid, "the address has no host name")
	case u.User != nil:
		return model.Errorf(model.Invalid, "the address must not contain a user or password")
	}
	return nil
}

// errAddress is the error for an address that is not a URL.
var errAddress = model.Errorf(model.Invalid, "the address is not a valid URL")

// Open begins to download a file and returns its size. The caller reads and closes the body, which ends with
// ctx. The code is Denied for a forbidden address, and Invalid for one without a file of a known size.
func (c *Client) Open(ctx context.Context, address string) (body io.ReadCloser, size model.Bytes, err error) {
	u, err := url.Parse(address)
	if len(address) > maxURL {
		return nil, 0, model.Errorf(model.Invalid, "the address of the file is longer than %d bytes", maxURL)
	}
	if err != nil {
		return nil, 0, errAddress
	}
	if err := valid(u); err != nil {
		return nil, 0, err
	}
	d := &download{client: c.http, ctx: ctx, url: u}
	resp, err := d.get() //nolint:bodyclose,contextcheck // Close closes it; d has the context
	if err != nil {
		return nil, 0, err
	}
	switch {
	case resp.StatusCode != http.StatusOK:
		err = model.Errorf(model.Invalid, "%s answers %d instead of the file", u.Host, resp.StatusCode)
	case resp.ContentLength <= 0:
		err = model.Errorf(model.Invalid, "%s does not report the size of the file", u.Host)
	}
	if err != nil {
		return nil, 0, errors.Join(err, d.Close())
	}
	d.size = resp.ContentLength
	// A weak ETag does not say that the bytes are the same.
	if d.version = resp.Header.Get("Etag"); d.version == "" || strings.HasPrefix(d.version, "W/") {
		d.version = resp.Header.Get("Last-Modified")
	}
	return d, model.Bytes(d.size), nil
}

// failure describes in a sentence why there was no answer. It shows only the host of the URL.
func failure(u *url.URL, err error) error {
	if coded, ok := errors.AsType[*model.Error](err); ok {
		return coded
	}
	return model.Errorf(model.Unavailable, "%s cannot be reached: %w", u.Host, model.WithoutAddress(err))
}

// A download is the content of a file. After an interruption it continues at the same byte, if the server allows that and
// still has the same file. An answer that makes no progress for idleTime counts as interrupted.
type download struct {
	client  *http.Client
	ctx     context.Context
	url     *url.URL
	size    int64
	at      int64  // bytes that were read
	version string // ETag or time of the last change; empty: the server names none

	part   io.ReadCloser // the present answer
	cancel context.CancelFunc
	idle   *time.Timer
}

// get requests the file from the present byte on.
func (d *download) get() (*http.Response, error) {
	ctx, cancel := context.WithCancel(d.ctx)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.url.String(), nil)
	if err != nil {
		cancel()
		return nil, errAddress
	}
	req.Header.Set("User-Agent", "drystone")
	if d.at > 0 {
		req.Header.Set("Range", "bytes="+strconv.FormatInt(d.at, 10)+"-")
		req.Header.Set("If-Range", d.version)
	}
	resp, err := d.client.Do(req)
	if err != nil {
		cancel()
		return nil, failure(d.url, err)
	}
	d.part, d.cancel, d.idle = resp.Body, cancel, time.AfterFunc(idleTime, cancel)
	return resp, nil
}

func (d *download) Read(b []byte) (int, error) {
	for {
		n, err := d.part.Read(b)
		d.at += int64(n)
		if n > 0 || err == nil {
			d.idle.Reset(idleTime)
			return n, nil
		}
		if d.at >= d.size || d.version == "" || !d.resume() {
			return 0, err //nolint:wrapcheck // the body's error is passed on
		}
	}
}

// resume continues an interrupted download. It reports false if the server cannot be reached for resumeTime, or does not
// send the rest of the same file.
func (d *download) resume() bool {
	began := time.Now()
	for pause := time.Duration(0); time.Since(began) < resumeTime; pause = 2*pause + time.Second {
		select {
		case <-time.After(pause):
		case <-d.ctx.Done():
			return false
		}
		_ = d.Close()        // the interrupted answer
		resp, err := d.get() //nolint:bodyclose // Close does it
		if err != nil {
			continue
		}
		rest := fmt.Sprintf("bytes %d-%d/%d", d.at, d.size-1, d.size)
		if resp.StatusCode < http.StatusInternalServerError {
			return resp.StatusCode == http.StatusPartialContent && resp.Header.Get("Content-Range") == rest
		}
	}
	return false
}

func (d *download) Close() error {
	d.idle.Stop()
	d.cancel()
	return d.part.Close() //nolint:wrapcheck // the body's error is passed on
}
