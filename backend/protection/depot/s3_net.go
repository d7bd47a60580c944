package depot

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/model"
)

const (
	dialTime = 10 * time.Second
	// stallTime is how long a request may make no progress. Many uploads may share a slow line.
	stallTime = 2 * time.Minute
	// unsentMost is how much data the kernel keeps that it has not sent yet. With more, it would seem that a slow upload had
	// ended, and that the server did not answer.
	unsentMost = 128 << 10
	// SendMost is how many bytes a connection sends at once under a limit. The limit's burst must not be smaller.
	SendMost = 16 << 10
)

// transport makes the connections to the S3 server of a target.
func (s *S3) transport(t model.BackupTarget, allowed netguard.Check) (*http.Transport, error) {
	proxy, err := t.ProxyURL()
	if err != nil {
		return nil, err
	}
	if server, err := netip.ParseAddr((&url.URL{Host: s.host}).Hostname()); err == nil && proxy != nil {
		if err := allowed(server.Unmap().WithZone("")); err != nil {
			return nil, err
		}
	}
	d := net.Dialer{Timeout: dialTime, Control: func(network, address string, raw syscall.RawConn) error {
		if err := netguard.Control(allowed)(network, address, raw); err != nil {
			return err
		}
		return raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentMost) // only for slow lines
		})
	}}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := d.DialContext(ctx, network, address)
		if err != nil {
			return nil, err //nolint:wrapcheck // explain does it
		}
		if s.limit != nil {
			return paced{moving{c}, s.limit}, nil
		}
		return moving{c}, nil
	}
	return &http.Transport{
		Proxy: http.ProxyURL(proxy), OnProxyConnectResponse: judgeProxy, DialContext: dial, DisableCompression: true,
		TLSClientConfig: trusting(t.Authorities), TLSHandshakeTimeout: dialTime,
		ResponseHeaderTimeout: stallTime, MaxResponseHeaderBytes: 64 << 10, MaxIdleConnsPerHost: headsOnce, IdleConnTimeout: time.Minute,
	}, nil
}

// judgeProxy converts the answer of a proxy into an error without the proxy's own text. Errors of status 5xx may pass.
func judgeProxy(_ context.Context, _ *url.URL, _ *http.Request, answer *http.Response) error {
	switch {
	case answer.StatusCode == http.StatusOK:
		return nil
	case answer.StatusCode >= http.StatusInternalServerError:
		return fmt.Errorf("the proxy answers with an error (%d)", answer.StatusCode)
	}
	return refusedByProxy(answer.StatusCode)
}

func refusedByProxy(status int) error {
	return model.Errorf(model.Denied, "the proxy refuses the connection to the S3 server (%d); let it admit the nodes by their addresses", status)
}

// trusting returns a configuration that trusts some authorities beside those of the system.
func trusting(authorities string) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if authorities == "" {
		return config
	}
	var err error
	if config.RootCAs, err = x509.SystemCertPool(); err != nil {
		config.RootCAs = x509.NewCertPool()
	}
	config.RootCAs.AppendCertsFromPEM([]byte(authorities))
	return config
}

// isUntrusted reports whether a connection failed because of the server's certificate.
func isUntrusted(err error) bool {
	_, is := errors.AsType[*tls.CertificateVerificationError](err)
	return is
}

// Authorities returns the certificates in a text of PEM. It leaves out everything else, such as a private key.
func Authorities(text string) (string, error) {
	var out strings.Builder
	rest := []byte(strings.ReplaceAll(text, "\ufeff", ""))
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return "", model.Errorf(model.Invalid, "a certificate of the authority is damaged")
		}
		out.Write(pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes}))
	}
	if out.Len() == 0 && text != "" {
		return "", model.Errorf(model.Invalid, "the text for the authority contains no complete certificate")
	}
	return out.String(), nil
}

// A moving connection fails if it makes no progress for stallTime.
type moving struct{ net.Conn }

func (c moving) Read(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTime)); err != nil {
		return 0, err //nolint:wrapcheck // it is the same connection
	}
	return c.Conn.Read(p) //nolint:wrapcheck // it is the same connection
}

func (c moving) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(stallTime)); err != nil { // also for the answer, for which another goroutine waits
		return 0, err //nolint:wrapcheck // it is the same connection
	}
	return c.Conn.Write(p) //nolint:wrapcheck // it is the same connection
}

// A paced connection sends no more than a limit allows.
type paced struct {
	net.Conn

	limit *rate.Limiter
}

func (c paced) Write(p []byte) (sent int, err error) {
	for part := range slices.Chunk(p, SendMost) {
		time.Sleep(c.limit.ReserveN(time.Now(), len(part)).Delay())
		n, err := c.Conn.Write(part)
		if sent += n; err != nil {
			return sent, err //nolint:wrapcheck // it is the same connection
		}
	}
	return sent, nil
}
