package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
)

// A request may take requestTimeout, and a second more for every slowestRate bytes.
const (
	requestTimeout = time.Minute
	slowestRate    = 256 << 10
)

func withTimeout(ctx context.Context, bytes int64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, requestTimeout+time.Duration(bytes/slowestRate)*time.Second)
}

// bucket is a lake.Store. It reads its credentials when it is first used.
type bucket struct {
	access
	dir    string
	health connectors.Health

	// weak is set once the store has answered with a weak ETag, as one behind a compressing proxy does. No
	// If-Match holds for those.
	weak atomic.Bool

	mu   sync.Mutex
	conn *connection // guarded by mu
}

type connection struct {
	minio.Core
	http        *http.Client
	silence     *silenceReporter
	credentials *credentials.Credentials
}

func newBucket(a access, env connectors.Env) *bucket {
	return &bucket{access: a, dir: env.Dir, health: env.Health()}
}

func (b *bucket) connect() (_ *connection, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn == nil {
		b.conn, err = b.newConnection()
	}
	return b.conn, err
}

func (b *bucket) newConnection() (*connection, error) {
	variable, address := firstVariable(endpointVariables...)
	address = cmp.Or(b.endpoint, address)
	endpoint, err := parseEndpoint(address)
	if err != nil {
		return nil, &connectors.SetupError{Problem: err.Error(), Fix: "correct " + variable}
	}
	_, region := firstVariable("AWS_REGION", "AWS_DEFAULT_REGION")
	if region = cmp.Or(b.region, region); region == "" && !strings.Contains(endpoint.Host, ".amazonaws.com") {
		region = "us-east-1"
	}
	c := &connection{}
	if c.credentials, err = b.findCredentials(); err != nil {
		return nil, err
	}
	if c.http, err = b.tls.HTTPClient(b.dir); err != nil {
		return nil, err
	}
	transport := c.http.Transport.(*http.Transport)
	transport.ResponseHeaderTimeout = requestTimeout
	transport.DisableCompression = true // a range counts the stored bytes
	c.silence = &silenceReporter{next: transport, health: b.health, limit: silenceLimit}
	c.Client, err = minio.New(endpoint.Host, &minio.Options{Creds: c.credentials, Secure: endpoint.Scheme == "https", Region: region,
		Transport: c.silence, MaxRetries: 2}) // the engine shows longer outages
	if err != nil {
		return nil, &connectors.SetupError{Problem: "the endpoint has no valid host", Fix: "correct it"}
	}
	c.SetS3EnableDualstack(false)
	return c, nil
}

// Name implements lake.Store.
func (b *bucket) Name(key string) string { return scheme + b.bucket + "/" + key }

// List implements lake.Store.
func (b *bucket) List(ctx context.Context, p *lake.Pattern, found func(lake.Object) bool) error {
	return b.list(ctx, minio.ListObjectsOptions{Prefix: p.Prefix, Recursive: p.Depth != 0}, found)
}

func (b *bucket) list(ctx context.Context, options minio.ListObjectsOptions, found func(lake.Object) bool) error {
	c, err := b.connect()
	if err != nil {
		return err
	}
	listing, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(2*requestTimeout, cancel)
	defer stalled.Stop()
	options.FetchOwner = new(false)
	for o := range c.ListObjectsIter(listing, b.bucket, options) {
		if o.Err != nil {
			return b.failure(ctx, c, o.Err, "s3:ListBucket")
		}
		if stalled.Reset(2 * requestTimeout); !found(lake.Object{Key: o.Key, Size: o.Size, Version: o.ETag, Modified: o.LastModified}) {
			return nil
		}
	}
	if listing.Err() != nil { // the library then ends the listing as if it were complete
		return b.failure(ctx, c, errors.New("the listing has stalled"), "")
	}
	return nil
}

// Open implements lake.Store.
func (b *bucket) Open(ctx context.Context, o lake.Object) (lake.Content, error) {
	c, err := b.connect()
	if err != nil {
		return nil, err
	}
	return content(func(p []byte, off int64) (int, error) {
		n := int(max(0, min(int64(len(p)), o.Size-off)))
		if n > 0 {
			if err := b.readRange(ctx, c, o, p[:n], off); err != nil {
				return 0, err
			}
		}
		if n < len(p) {
			return n, io.EOF
		}
		return n, nil
	}), nil
}

// content is the ReadAt of an object.
type content func(p []byte, off int64) (int, error)

func (c content) ReadAt(p []byte, off int64) (int, error) { return c(p, off) }

func (content) Close() error { return nil }

// readRange also checks the answer, since a store may ignore the condition or the range.
func (b *bucket) readRange(ctx context.Context, c *connection, o lake.Object, p []byte, off int64) error {
	if o.Version == "" {
		return &connectors.SetupError{Problem: "the store lists it without an ETag", Fix: "use a store that has them"}
	}
	request, cancel := withTimeout(ctx, int64(len(p)))
	defer cancel()
	get := func(conditional bool) (io.ReadCloser, minio.ObjectInfo, http.Header, error) {
		var options minio.GetObjectOptions
		if _ = options.SetRange(off, off+int64(len(p))-1); conditional { // p is not empty
			_ = options.SetMatchETag(opaqueTag(o.Version))
		}
		return c.GetObject(request, b.bucket, o.Key, options)
	}
	body, info, header, err := get(!b.weak.Load())
	if responseOf(err).StatusCode == http.StatusPreconditionFailed {
		body, info, header, err = get(false)
	}
	if r := responseOf(err); r.StatusCode == http.StatusRequestedRangeNotSatisfiable || r.Code == minio.NoSuchKey {
		return lake.ErrChanged
	} else if err != nil {
		return b.failure(ctx, c, err, "s3:GetObject")
	}
	defer body.Close()
	if strings.HasPrefix(info.ETag, "W/") {
		b.weak.Store(true)
	}
	switch {
	case opaqueTag(info.ETag) != opaqueTag(o.Version):
		return lake.ErrChanged
	case off > 0 && !strings.HasPrefix(header.Get("Content-Range"), fmt.Sprintf("bytes %d-", off)):
		return &connectors.SetupError{Problem: "the store does not serve ranges of it", Fix: "use an endpoint that passes on the header Range"}
	}
	if _, err := io.ReadFull(body, p); err != nil {
		return b.failure(ctx, c, fmt.Errorf("read the answer: %v", err), "")
	}
	return nil
}

// opaqueTag returns an ETag without its quotes and its mark of weakness.
func opaqueTag(etag string) string { return strings.Trim(strings.TrimPrefix(etag, "W/"), `"`) }

// Close implements lake.Store.
func (b *bucket) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn != nil {
		b.conn.silence.report(nil)
		b.conn.http.CloseIdleConnections()
	}
	return nil
}
