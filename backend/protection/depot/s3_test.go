package depot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"drystone.example/drystone/backend/model"
)

// behind opens a bucket of a real S3 server behind a proxy with faults. dir has the bucket's files.
func behind(t *testing.T, dir string, faults func(server http.Handler) http.HandlerFunc) *S3 {
	t.Helper()
	server, err := url.Parse(gateway(t, dir))
	if err != nil {
		t.Fatal(err)
	}
	front := httptest.NewServer(faults(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host = server.Scheme, server.Host, r.In.Host // the signature includes the host
	}}))
	t.Cleanup(front.Close)
	s, err := OpenS3(bucket(front.URL+"/backups", secretKey), anywhere)
	if err != nil {
		t.Fatal(err)
	}
	s.first = time.Millisecond
	closes(t, s)
	return s
}

// fail answers with an error of S3.
func fail(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = w.Write([]byte("<Error><Code>" + code + "</Code></Error>"))
}

// Busy moments and broken connections end no request, once the server has answered.
func TestS3IsBusy(t *testing.T) {
	var sent atomic.Int32
	s := behind(t, t.TempDir(), func(server http.Handler) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			switch n := sent.Add(1); {
			case n <= 2 || n%6 == 0: // the first one asks for the bucket's region
				server.ServeHTTP(w, r)
			case n%6 == 5:
				panic(http.ErrAbortHandler) //nolint:forbidigo // so a handler breaks its connection
			default:
				fail(w, http.StatusServiceUnavailable, "SlowDown")
			}
		}
	})
	if err := s.Create(t.Context(), "packs/ab/one", []byte("data")); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Read(t.Context(), "packs/ab/one", 0, 10); err != nil || string(got) != "data" {
		t.Errorf("read %q, %v", got, err)
	}
	if list, err := s.List(t.Context(), "packs"); err != nil || len(list) != 1 {
		t.Errorf("listed %v, %v", list, err)
	}
	if err := s.Delete(t.Context(), "packs/ab/one"); err != nil {
		t.Error(err)
	}
}

// A cut sends only the first part of an answer, and then breaks the connection.
type cut struct {
	http.ResponseWriter

	left int
}

func (c *cut) Write(p []byte) (int, error) {
	n, err := c.ResponseWriter.Write(p[:min(len(p), c.left)])
	if c.left -= n; c.left == 0 {
		panic(http.ErrAbortHandler) //nolint:forbidigo // so a handler breaks its connection
	}
	return n, err
}

// An interrupted download is continued. It does not look like a short object.
func TestS3DownloadIsInterrupted(t *testing.T) {
	const size = 800_000
	var cuts atomic.Int32
	s := behind(t, t.TempDir(), func(server http.Handler) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/packs/") && cuts.Add(1) <= 3 {
				w = &cut{w, size / 5}
			}
			server.ServeHTTP(w, r)
		}
	})
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(i / 1000)
	}
	if err := s.Create(t.Context(), "packs/ab/one", data); err != nil {
		t.Fatal(err)
	}
	got, err := s.Read(t.Context(), "packs/ab/one", 10, 2*size)
	if err != nil || !bytes.Equal(got, data[10:]) {
		t.Errorf("%d of %d bytes were read, %v", len(got), size-10, err)
	}
	if cuts.Load() != 4 {
		t.Errorf("%d requests were sent, want 4", cuts.Load())
	}
}

// Some servers refuse conditional writes, and some ignore the condition. A second cluster must not replace the first one's
// backup target there.
func TestS3WithoutConditions(t *testing.T) {
	for _, refused := range []bool{false, true} {
		t.Run(fmt.Sprintf("refused %v", refused), func(t *testing.T) {
			dir := t.TempDir()
			s := behind(t, dir, func(server http.Handler) http.HandlerFunc {
				return func(w http.ResponseWriter, r *http.Request) {
					if r.Header.Get("If-None-Match") != "" {
						if refused {
							fail(w, http.StatusNotImplemented, "NotImplemented")
							return
						}
						_ = os.Remove(filepath.Join(dir, r.URL.Path)) // the server overwrites it
					}
					server.ServeHTTP(w, r)
				}
			})
			key := NewKey()
			first, err := Create(t.Context(), s, key)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := Create(t.Context(), s, key); model.CodeOf(err) != model.Conflict {
				t.Errorf("the backup target is made a second time: %v", err)
			}
			again, err := Open(t.Context(), s, key)
			if err != nil || again.ID() != first.ID() {
				t.Errorf("the first target is gone: %v", err)
			}
		})
	}
}

// A long list is complete, and has each object once.
func TestS3LongList(t *testing.T) {
	dir, want := t.TempDir(), map[string]bool{}
	s := behind(t, dir, func(server http.Handler) http.HandlerFunc { return server.ServeHTTP })
	for i := range 2100 {
		name := packName(newID())
		if i < 5 {
			name = packed + "/" + string("0123f"[i]) // at the limits between the parts
		}
		at := filepath.Join(dir, "backups", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(at), 0o700), os.WriteFile(at, []byte("x"), 0o600)); err != nil {
			t.Fatal(err)
		}
		want[name] = true
	}
	list, err := s.List(t.Context(), packed)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range list {
		if !want[o.Name] || o.Size != 1 {
			t.Errorf("%s is listed twice, or with another size: %d", o.Name, o.Size)
		}
		delete(want, o.Name)
	}
	if len(want) > 0 {
		t.Errorf("%d objects are not listed", len(want))
	}
}

// A pipes is a listener without a network, so that time in a test passes at once.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }

// An upload over a slow line may take hours. A server that stops reading is given up.
func TestS3SlowLine(t *testing.T) {
	for _, stops := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			line, gone := make(pipes), make(chan struct{})
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				for {
					if _, err := io.CopyN(io.Discard, r.Body, 64<<10); err != nil {
						break
					}
					if time.Sleep(time.Minute); stops {
						<-gone
					}
				}
				w.Header().Set("ETag", `"x"`)
			})}
			var serving sync.WaitGroup
			serving.Go(func() { _ = server.Serve(line) })
			target := bucket("http://s3.example.com/backups", secretKey)
			target.Region = "eu-central-1"
			s, err := OpenS3(target, anywhere)
			if err != nil {
				t.Fatal(err)
			}
			s.net.DialContext = func(context.Context, string, string) (net.Conn, error) {
				here, there := net.Pipe()
				line <- there
				return moving{here}, nil
			}
			began := time.Now()
			err = s.Create(t.Context(), "packs/ab/one", make([]byte, packSize))
			if took := time.Since(began); stops && (model.CodeOf(err) != model.Unavailable || took > time.Hour) || !stops && (err != nil || took < time.Hour) {
				t.Errorf("the server stops: %v; the upload ends after %s with %v", stops, took, err)
			}
			close(gone)
			close(line)
			if err := errors.Join(s.Close(), server.Close()); err != nil {
				t.Error(err)
			}
			serving.Wait()
			time.Sleep(time.Minute) // in which the server ends its connections
		})
	}
}
