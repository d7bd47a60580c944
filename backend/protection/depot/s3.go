package depot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/model"
)

const (
	// requestTime is how long a request may take. A pack takes that long at 800 bytes per second.
	requestTime = 6 * time.Hour
	// tries is how many times the library sends a request within a second.
	tries = 3
	// patience is how long a request is repeated if the server is busy or out of reach, but has answered before. Busy
	// servers of large providers may need minutes, and so do routers that restart.
	patience  = 5 * time.Minute
	pauseMost = 30 * time.Second
)

// An S3 is a Store in a bucket, below a prefix.
type S3 struct {
	core   minio.Core
	net    *http.Transport
	host   string
	bucket string
	prefix string        // empty, or ends with a slash
	first  time.Duration // pause before a request is repeated
	limit  *rate.Limiter // nil: there is none

	answered atomic.Bool // the server has carried out a request
	plain    atomic.Bool // the server refuses conditional writes
}

// OpenS3 returns a Store for a bucket. allowed checks each address before a connection, after names were resolved and at
// each redirect. With a proxy, this is the proxy's address. Environment variables are ignored.
func OpenS3(t model.BackupTarget, allowed netguard.Check) (*S3, error) {
	at, err := t.Bucket()
	if err != nil {
		return nil, err
	}
	s := &S3{first: time.Second, host: at.Host, bucket: at.Name, prefix: at.Prefix}
	if s.net, err = s.transport(t, allowed); err != nil {
		return nil, err
	}
	c, err := minio.New(at.Host, &minio.Options{
		Creds: credentials.NewStaticV4(t.AccessKey, t.SecretKey.Reveal(), ""), Secure: at.TLS,
		Transport: s.net, Region: t.Region, MaxRetries: tries,
	})
	if err != nil {
		return nil, model.Errorf(model.Invalid, "this is not a valid address of an S3 server")
	}
	s.core = minio.Core{Client: c}
	return s, nil
}

// Pace limits the bytes per second that the store sends. It is called before the first request.
func (s *S3) Pace(limit *rate.Limiter) { s.limit = limit }

// Close implements Store.
func (s *S3) Close() error {
	s.net.CloseIdleConnections()
	return nil
}

// patiently sends a request, and repeats it after faults that may pass.
func (s *S3) patiently(ctx context.Context, request func(context.Context) error) error {
	pause := s.first
	for began := time.Now(); ; pause = min(2*pause, pauseMost) {
		try, cancel := context.WithTimeout(ctx, requestTime)
		err := request(try)
		cancel()
		if err == nil {
			s.answered.Store(true)
			return nil
		}
		if !passes(err) || !s.answered.Load() || time.Since(began) > patience {
			return s.explain(err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return s.explain(err)
		}
	}
}

// passes reports whether the same request may succeed later.
func passes(err error) bool {
	if _, refused := errors.AsType[*model.Error](err); refused || isUntrusted(err) { // the address, the proxy or the certificate
		return false
	}
	answer := minio.ToErrorResponse(err)
	switch answer.StatusCode {
	case 0, http.StatusTooManyRequests, http.StatusRequestTimeout:
		return true
	case http.StatusConflict:
		return answer.Code == "ConditionalRequestConflict" || answer.Code == "OperationAborted"
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return false
	}
	return answer.StatusCode >= http.StatusInternalServerError
}

// Create implements Store. If an answer is lost, the repeated request fails with model.Conflict. Some servers overwrite an
// object although they were asked not to.
func (s *S3) Create(ctx context.Context, name string, data []byte) error {
	return s.patiently(ctx, func(ctx context.Context) error {
		err := s.put(ctx, name, data)
		if minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented && !s.plain.Swap(true) {
			err = s.put(ctx, name, data)
		}
		return err
	})
}

// put stores an object if the name is free. It sends a checksum, because buckets with object lock require one.
func (s *S3) put(ctx context.Context, name string, data []byte) error {
	o := minio.PutObjectOptions{ContentType: "application/octet-stream", DisableMultipart: true, SendContentMd5: true}
	if !s.plain.Load() {
		o.SetMatchETagExcept("*") // If-None-Match
	} else if _, err := s.core.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{}); err == nil {
		return minio.ErrorResponse{StatusCode: http.StatusPreconditionFailed, Code: minio.PreconditionFailed}
	} else if minio.ToErrorResponse(err).StatusCode != http.StatusNotFound {
		return err //nolint:wrapcheck // explain does it
	}
	_, err := s.core.Client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)), o)
	return err //nolint:wrapcheck // explain does it
}

// Read implements Store.
func (s *S3) Read(ctx context.Context, name string, off int64, n int) (data []byte, err error) {
	err = s.patiently(ctx, func(ctx context.Context) error {
		var o minio.GetObjectOptions
		from := len(data)
		if err := o.SetRange(off+int64(from), off+int64(n)-1); err != nil {
			return fmt.Errorf("ask for a range: %w", err)
		}
		body, object, header, err := s.core.GetObject(ctx, s.bucket, s.prefix+name, o)
		if err != nil {
			if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
				return nil // the object ends before off
			}
			return err //nolint:wrapcheck // explain does it
		}
		defer body.Close()
		if object.Size < 0 || off+int64(from) > 0 && header.Get("Content-Range") == "" {
			return model.Errorf(model.Unavailable, "the S3 server %s does not send the part of an object that it was asked for", s.host)
		}
		size := int(min(object.Size, int64(n-from)))
		data = slices.Grow(data, size)[:from+size]
		got, err := io.ReadFull(body, data[from:])
		data = data[:from+got] // a repeated request continues there
		return err             //nolint:wrapcheck // explain does it
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// List implements Store. Servers send at most 1,000 names at a time. So after the first ones, List asks for the names with
// each first digit at the same time.
func (s *S3) List(ctx context.Context, folder string) ([]Object, error) {
	const first, digits = 1000, "123456789abcdef"
	var total atomic.Int64
	out, last, err := s.list(ctx, folder, "", "", first, &total)
	if err != nil || len(out) < first {
		return out, err
	}
	parts := make([][]Object, len(digits)+1)
	group, ctx := errgroup.WithContext(ctx)
	for i := range parts {
		after, until := last, ""
		if i < len(digits) {
			if until = s.prefix + folder + "/" + digits[i:i+1]; until <= last {
				continue
			}
		}
		group.Go(func() (err error) {
			parts[i], _, err = s.list(ctx, folder, after, until, maxObjects, &total)
			return err
		})
		last = until
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return append(out, slices.Concat(parts...)...), nil
}

// list returns up to most objects whose keys come after one key, and up to another one unless that is empty. It also returns
// the key of the last object. total counts the objects of all parts.
func (s *S3) list(ctx context.Context, folder, after, until string, most int, total *atomic.Int64) (out []Object, last string, err error) {
	last = after
	err = s.patiently(ctx, func(ctx context.Context) error {
		o := minio.ListObjectsOptions{Prefix: s.prefix + folder + "/", Recursive: true, StartAfter: last}
		for o := range s.core.ListObjectsIter(ctx, s.bucket, o) {
			if o.Err != nil {
				return o.Err
			}
			if until != "" && o.Key > until {
				return nil
			}
			if total.Add(1) > maxObjects {
				return tooMany()
			}
			last = o.Key
			out = append(out, Object{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Made: o.LastModified})
			if len(out) == most {
				return nil
			}
		}
		return nil
	})
	if err != nil {
		return nil, "", err
	}
	return out, last, nil
}

// Delete implements Store.
func (s *S3) Delete(ctx context.Context, name string) error {
	err := s.patiently(ctx, func(ctx context.Context) error {
		return s.core.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	})
	if model.CodeOf(err) == model.NotFound {
		return nil
	}
	return err
}

// explain converts an error of the server into a sentence. It omits the server's own text, which is not
// trusted.
func (s *S3) explain(err error) error {
	if err == nil {
		return nil
	}
	if coded, ok := errors.AsType[*model.Error](err); ok {
		return coded // about the address or the proxy
	}
	if isUntrusted(err) {
		return model.Errorf(model.Denied,
			"the certificate of the S3 server %s is not trusted (%s); if it is from an authority of your own, give the authority's certificate with --ca-file",
			s.host, model.Legible(model.WithoutAddress(err).Error()))
	}
	answer := minio.ToErrorResponse(err)
	switch {
	case answer.Code == minio.NoSuchBucket:
		return model.Errorf(model.NotFound, "the S3 server %s has no bucket %s", s.host, s.bucket)
	case answer.Code == minio.NoSuchKey, answer.StatusCode == http.StatusNotFound:
		return model.Errorf(model.NotFound, "the object is not in the bucket %s", s.bucket)
	case answer.Code == minio.PreconditionFailed, answer.StatusCode == http.StatusPreconditionFailed:
		return model.Errorf(model.Conflict, "the object already exists in the bucket %s", s.bucket)
	case answer.StatusCode == http.StatusInsufficientStorage, strings.Contains(answer.Code, "StorageFull"), strings.Contains(answer.Code, "Quota"):
		return model.Errorf(model.NoSpace, "the bucket %s is full", s.bucket)
	case answer.Code == "RequestTimeTooSkewed":
		return model.Errorf(model.Unavailable, "the clock of this node differs by more than 15 minutes from that of the S3 server %s", s.host)
	case answer.Code == "InvalidToken", answer.Code == "ExpiredToken":
		return model.Errorf(model.Denied, "the S3 server %s takes the access key for a temporary one; backups need a permanent key", s.host)
	case answer.StatusCode == http.StatusProxyAuthRequired:
		return refusedByProxy(answer.StatusCode)
	case answer.Code == "InvalidObjectState":
		return model.Errorf(model.Unavailable, "the S3 server %s has moved objects of the bucket %s to an archive, from which they cannot be read directly", s.host, s.bucket)
	case answer.StatusCode == http.StatusMovedPermanently:
		return model.Errorf(model.Unavailable, "the bucket %s is in another region of the S3 server %s", s.bucket, s.host)
	case answer.StatusCode == http.StatusForbidden, answer.StatusCode == http.StatusUnauthorized:
		return model.Errorf(model.Denied,
			"the S3 server %s refuses the access key, or the key has no access to the bucket %s", s.host, s.bucket)
	case answer.StatusCode != 0:
		return model.Errorf(model.Unavailable, "the S3 server %s answers with an error (%d)", s.host, answer.StatusCode)
	}
	return model.Errorf(model.Unavailable, "the S3 server %s cannot be reached: %w", s.host, model.WithoutAddress(err))
}
