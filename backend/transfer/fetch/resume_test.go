package fetch

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"testing"
	"time"
)

// cut is a response writer whose connection breaks after some bytes.
type cut struct {
	http.ResponseWriter

	left int
}

func (c *cut) Write(p []byte) (int, error) {
	n, err := c.ResponseWriter.Write(p[:min(len(p), c.left)])
	if c.left -= n; err != nil || c.left == 0 {
		panic(http.ErrAbortHandler) //nolint:forbidigo // the server aborts the response
	}
	return n, nil
}

// An interrupted download continues, so that it is complete after any number of interruptions. It ends with an error if the
// server has another file by then, or does not say which one it has.
func TestInterrupted(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	for name, tt := range map[string]struct {
		version func(request int) string
		whole   bool
	}{
		"the same file": {func(int) string { return `"1"` }, true},
		"another file":  {func(n int) string { return strconv.Quote(strconv.Itoa(n)) }, false},
		"no version":    {func(int) string { return "" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			requests := 0
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests++
				if v := tt.version(requests); v != "" {
					w.Header().Set("Etag", v)
				}
				http.ServeContent(&cut{w, len(content)/3 + 1}, r, "", time.Time{}, bytes.NewReader(content))
			}))
			defer s.Close()
			body, size, err := newClient(func(netip.Addr) error { return nil }).Open(t.Context(), s.URL)
			if err != nil || int(size) != len(content) {
				t.Fatalf("Open = %d, %v", size, err)
			}
			defer body.Close()
			got, err := io.ReadAll(body)
			if whole := err == nil && bytes.Equal(got, content); whole != tt.whole {
				t.Errorf("after %d requests, %d of %d bytes arrived, %v", requests, len(got), len(content), err)
			}
		})
	}
}
