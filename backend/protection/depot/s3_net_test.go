package depot

import (
	"encoding/pem"
	"flag"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/model"
)

var otherServer = flag.String("s3.bucket", "", "a bucket of another S3 server for TestOtherS3Server, which accepts the keys of the tests")

// Another server, which a developer has started, keeps and returns backups. docs/BACKUP.md lists those that were tried.
func TestOtherS3Server(t *testing.T) {
	if *otherServer == "" {
		t.Skip("needs -s3.bucket")
	}
	s, err := OpenS3(bucket(*otherServer+"/"+newID().String(), secretKey), anywhere)
	if err != nil {
		t.Fatal(err)
	}
	closes(t, s)
	to, _ := create(t, s)
	if _, err := Create(t.Context(), s, NewKey()); model.CodeOf(err) != model.Conflict {
		t.Errorf("a second depot: %v", err)
	}
	d := full(600)
	for range 2 {
		h, err := d.backUp(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := restored(t.Context(), to, h.ID); err != nil || string(got) != string(d.now) {
			t.Fatalf("the backup is not restored: %v", err)
		}
		d.now[0]++
		d.since[0] = true
		d.cut()
	}
	if _, err := to.Clean(t.Context()); err != nil {
		t.Error(err)
	}
	if findings, err := to.Verify(t.Context(), func(model.Bytes, model.Bytes) {}); err != nil || len(findings) > 0 {
		t.Errorf("found %v, %v", findings, err)
	}
}

// tunnel is a proxy that leads every CONNECT to one address. It counts them, and answers with a status instead if there is one.
func tunnel(t *testing.T, to string, count, status *atomic.Int32) string {
	t.Helper()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if count.Add(1); status.Load() != 0 {
			w.WriteHeader(int(status.Load()))
			return
		}
		server, err := net.Dial("tcp", to)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer server.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer client.Close()
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(server, client); server.Close() }()
		_, _ = io.Copy(client, server)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

// A server with an authority of its own is reached directly and through a proxy. The errors say what is missing.
func TestS3WithAuthorityAndProxy(t *testing.T) {
	server, err := url.Parse(gateway(t, t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	front := httptest.NewUnstartedServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, r.Out.Host = server.Scheme, server.Host, r.In.Host
	}})
	front.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	front.StartTLS()
	t.Cleanup(front.Close)
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}))
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("canary")}))
	authority, err := Authorities("\ufeff" + strings.ReplaceAll(text+key, "\n", "\r\n"))
	if err != nil || authority != text {
		t.Fatalf("a certificate from Notepad, with its key, is read as %q, %v", authority, err)
	}
	if _, err := Authorities(key); model.CodeOf(err) != model.Invalid {
		t.Errorf("a file without a certificate: %v", err)
	}
	var tunnels, status atomic.Int32
	proxy := tunnel(t, front.Listener.Addr().String(), &tunnels, &status)
	for _, c := range []struct {
		name, authority, proxy string
		status                 int32
		want                   string
	}{
		{"unknown", "", "", 0, "--ca-file"},
		{"directly", authority, "", 0, ""},
		{"proxy", authority, proxy, 0, ""},
		{"refused", authority, proxy, http.StatusProxyAuthRequired, "the proxy refuses"},
	} {
		target := bucket(front.URL+"/backups", secretKey)
		target.Authorities, target.Proxy = c.authority, c.proxy
		s, err := OpenS3(target, anywhere)
		if err != nil {
			t.Fatal(err)
		}
		tunnels.Store(0)
		status.Store(c.status)
		err = s.Create(t.Context(), "packs/"+c.name, []byte("data"))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || (tunnels.Load() > 0) != (c.proxy != "") {
			t.Errorf("%s: %v, with %d tunnels", c.name, err, tunnels.Load())
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Connections that share a limit send no more than it allows, and all of their data.
func TestUploadsShareALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 10 << 20 // takes longer than stallTime
		limit, began, got := rate.NewLimiter(rate.Limit(model.MinRate), SendMost), time.Now(), make(chan int64)
		for range 2 {
			here, there := net.Pipe()
			go func() { n, _ := io.Copy(io.Discard, there); got <- n }()
			go func() { _, _ = paced{moving{here}, limit}.Write(make([]byte, size)); here.Close() }()
		}
		sent, want := <-got+<-got, 2*size/time.Duration(model.MinRate)*time.Second
		if took := time.Since(began); sent != 2*size || (took-want).Abs() > time.Second {
			t.Errorf("%d bytes took %s, want %s", sent, took, want)
		}
	})
}

// Rules that destroy backups, and versions that are kept for ever, are named. Rules for other objects are not.
func TestBucketWarnings(t *testing.T) {
	const expires, noncurrent = "<Expiration><Days>90</Days></Expiration>",
		"<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration>"
	const on = "<Status>Enabled</Status>"
	var rule, versioning atomic.Value
	s := behind(t, t.TempDir(), func(server http.Handler) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			rule, _ := rule.Load().(string)
			versioning, _ := versioning.Load().(string)
			switch q := r.URL.Query(); {
			case q.Has("lifecycle") && rule != "":
				_, _ = io.WriteString(w, "<LifecycleConfiguration><Rule>"+rule+"</Rule></LifecycleConfiguration>")
			case q.Has("versioning") && versioning != "":
				_, _ = io.WriteString(w, "<VersioningConfiguration>"+versioning+"</VersioningConfiguration>")
			default:
				server.ServeHTTP(w, r)
			}
		}
	})
	for name, c := range map[string]struct{ rule, versioning, want string }{
		"plain":             {},
		"expiry":            {on + expires, "", "deletes old objects"},
		"expiry of packs":   {on + "<Filter><Prefix>packs/</Prefix></Filter>" + expires, "", "deletes old objects"},
		"expiry of others":  {on + "<Filter><Prefix>logs/</Prefix></Filter>" + expires, "", ""},
		"switched off":      {"<Status>Disabled</Status>" + expires, "", ""},
		"archive":           {on + "<Transition><Days>30</Days><StorageClass>GLACIER</StorageClass></Transition>", "", "archive"},
		"versions":          {"", on, "keeps versions"},
		"versions that end": {on + noncurrent, on, ""},
	} {
		rule.Store(c.rule)
		versioning.Store(c.versioning)
		if got := strings.Join(s.Warnings(t.Context()), "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
}
