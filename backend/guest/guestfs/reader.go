package guestfs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"drystone.example/drystone/backend/guest/guestfs/inside"
	"drystone.example/drystone/backend/model"
)

// The limits for a machine's answers.
const (
	bootTime   = 5 * time.Minute // enough for a machine without KVM on a busy node
	answerTime = time.Minute
	stallTime  = 2 * time.Minute // maximum time without a new byte of a file
	answerMost = 8 << 20
	frame      = 256 << 10
)

// A Reader reads the disks of one snapshot. It is safe for concurrent use.
type Reader struct {
	m     *machine
	http  *http.Client
	disks inside.Disks
}

// open starts a machine with the disks, and returns when it has found the file systems.
func open(ctx context.Context, cfg Config, disks []Disk) (_ *Reader, err error) {
	ctx, cancel := context.WithTimeout(ctx, bootTime)
	defer cancel()
	m, err := boot(ctx, cfg, disks)
	if err != nil {
		return nil, err
	}
	r := &Reader{m: m, http: clientOf(m)}
	go func() { // ends with the machine, or with ctx
		select {
		case <-m.ended:
			cancel()
		case <-ctx.Done():
		}
	}()
	if err := r.json(ctx, inside.DisksPath, nil, &r.disks); err != nil {
		late := ctx.Err() != nil
		err = errors.Join(err, r.close())
		cfg.Log.Warn("file systems of a snapshot could not be read", "err", err, "says", m.says.String())
		if late {
			return nil, model.Errorf(model.Unavailable, "the machine that reads the disks did not start; see the log of this node for the reason")
		}
		return nil, err
	}
	return r, nil
}

// clientOf returns an HTTP/2 client that uses the only connection to a machine. If the connection is lost, the client
// kills the machine.
func clientOf(m *machine) *http.Client {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	var once sync.Once
	return &http.Client{
		Transport: &http.Transport{
			Protocols: &protocols, HTTP2: &http.HTTP2Config{MaxReadFrameSize: frame, StrictMaxConcurrentRequests: true},
			DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
			DialContext: func(context.Context, string, string) (conn net.Conn, err error) {
				once.Do(func() { conn = m.port })
				if conn == nil {
					m.kill()
					return nil, errEnded
				}
				return conn, nil
			},
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

var errEnded = model.Errorf(model.Unavailable, "the machine that reads the disks has ended; try again")

func (r *Reader) close() error {
	r.http.CloseIdleConnections()
	return r.m.stop()
}

// get sends a request to the machine. The caller closes the answer's body.
func (r *Reader) get(ctx context.Context, path string, query url.Values) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://inside"+path+"?"+query.Encode(), nil)
	if err != nil {
		return nil, fmt.Errorf("ask about files: %w", err)
	}
	resp, err := r.http.Do(req)
	if err != nil {
		return nil, r.failed(ctx, err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	var no inside.Refusal
	if err := json.NewDecoder(io.LimitReader(resp.Body, answerMost)).Decode(&no); err != nil {
		return nil, r.failed(ctx, err)
	}
	if !slices.Contains([]model.Code{model.NotFound, model.Invalid, model.Corrupt}, no.Code) {
		return nil, model.Errorf(model.Corrupt, "the file system cannot be read")
	}
	return nil, &model.Error{Code: no.Code, Text: model.Legible(no.Text)}
}

func (r *Reader) failed(ctx context.Context, err error) error {
	select {
	case <-r.m.ended:
		return errEnded
	default:
	}
	if ctx.Err() != nil {
		return fmt.Errorf("read file systems: %w", ctx.Err())
	}
	return model.Errorf(model.Unavailable, "the machine that reads the disks does not answer: %w", err)
}

func (r *Reader) json(ctx context.Context, path string, query url.Values, into any) error {
	resp, err := r.get(ctx, path, query)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(io.LimitReader(resp.Body, answerMost)).Decode(into); err != nil {
		return r.failed(ctx, err)
	}
	return nil
}

// Disks returns the file systems on the disks.
func (r *Reader) Disks() inside.Disks { return r.disks }

// List returns the entries of a folder whose names come after the name after. If the machine does not answer in time,
// List kills it, because a damaged file system can block its kernel for ever.
func (r *Reader) List(ctx context.Context, path, after string) (out inside.Folder, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	err = r.json(ctx, inside.ListPath, url.Values{"path": {path}, "after": {after}}, &out)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		r.m.kill()
		return out, model.Errorf(model.Unavailable, "the folder could not be listed in time; its file system may be damaged")
	}
	if len(out.Entries) > inside.MaxPage {
		return out, model.Errorf(model.Corrupt, "the file system cannot be read")
	}
	return out, err
}

// A Content is a file, or a folder as a tar archive.
type Content struct {
	Folder bool
	Size   int64 // of a file
	Body   io.ReadCloser

	answer *http.Response
}

// Unread returns the number of files in a folder that could not be read. It is valid only after the body was read to
// its end.
func (c *Content) Unread() int {
	n, err := strconv.Atoi(c.answer.Trailer.Get(inside.UnreadHeader))
	if err != nil {
		return 0
	}
	return n
}

// Read reads a file or a folder. name is the folder's name in the archive. The caller closes the body.
func (r *Reader) Read(ctx context.Context, path, name string) (*Content, error) {
	ctx, cancel := context.WithCancel(ctx)
	b := &body{cancel: cancel, left: int64(model.MaxVolumeSize)}
	b.timer = time.AfterFunc(stallTime, cancel)
	resp, err := r.get(ctx, inside.ReadPath, url.Values{"path": {path}, "name": {name}}) //nolint:bodyclose // the caller closes it as b
	b.timer.Stop()
	if err != nil {
		cancel()
		return nil, err
	}
	b.from = resp.Body
	c := &Content{Folder: resp.Header.Get(inside.KindHeader) == string(inside.Dir), Size: resp.ContentLength, Body: b, answer: resp}
	if !c.Folder && c.Size < 0 {
		return nil, errors.Join(model.Errorf(model.Corrupt, "the file cannot be read"), b.Close())
	}
	return c, nil
}

// A body is the body of a machine's answer. Reads fail if the machine stops sending.
type body struct {
	from   io.ReadCloser
	cancel context.CancelFunc
	timer  *time.Timer
	left   int64
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, model.Errorf(model.Invalid, "the files are larger than any disk; download parts of the folder")
	}
	b.timer.Reset(stallTime)
	n, err := b.from.Read(p)
	b.timer.Stop()
	b.left -= int64(n)
	return n, err //nolint:wrapcheck // io.Reader's own errors
}

// Close implements io.Closer.
func (b *body) Close() error {
	b.timer.Stop()
	b.cancel()
	return b.from.Close() //nolint:wrapcheck // nothing is written to it
}
