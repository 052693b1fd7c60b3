// Package objectstore reaches Amazon S3 and stores with its API, for connectors and for the log's tier.
//
// A request lasts while it makes progress. An error is the context's, a *connectors.SetupError with a remedy, or
// connectors.ErrTransient, unless a method names another. It has no secret, and does not name the object.
package objectstore

import (
	"cmp"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/renew"
)

// connectTimeout bounds a connection's dial, and again its handshake.
const connectTimeout = 10 * time.Second

// Bucket is a bucket of a store. It is safe for concurrent use.
type Bucket struct {
	name   string
	access Access

	// weak is set once the store has answered with a weak ETag, as one behind a compressing proxy does. No
	// If-Match holds for those.
	weak atomic.Bool
	// unconditional is set once the store has refused If-None-Match.
	unconditional atomic.Bool

	mu   sync.Mutex
	conn *connection // guarded by mu
}

type connection struct {
	minio.Core
	transport *renew.Transport
	silence   *silenceWatcher
	signer    Signer
}

// RoundTrip notes that the store has taken the keys.
func (c *connection) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.silence.RoundTrip(r)
	if err == nil && response.StatusCode/100 == 2 {
		c.signer.Accepted()
	}
	return response, err
}

// NewBucket returns a bucket, which reads its credentials when it is first used.
func NewBucket(name string, a Access) *Bucket { return &Bucket{name: name, access: a} }

// Name returns the URL of a key.
func (b *Bucket) Name(key string) string { return "s3://" + b.name + "/" + key }

// Close closes the idle connections, and ends an outage that was reported.
func (b *Bucket) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn != nil {
		b.conn.silence.report(nil)
		b.conn.transport.CloseIdleConnections()
	}
	return nil
}

func (b *Bucket) connect() (_ *connection, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn == nil {
		b.conn, err = b.newConnection()
	}
	return b.conn, err
}

func (b *Bucket) newConnection() (*connection, error) {
	variable, address := EndpointVariable()
	address = cmp.Or(b.access.Endpoint, address)
	endpoint, err := ParseEndpoint(address)
	if err != nil {
		return nil, &connectors.SetupError{Problem: err.Error(), Fix: "correct " + variable}
	}
	region := b.access.KnownRegion()
	if region == "" && !strings.Contains(endpoint.Host, ".amazonaws.com") {
		region = "us-east-1"
	}
	lookup, err := b.access.lookup(endpoint)
	if err != nil {
		return nil, err
	}
	c := &connection{}
	if c.signer, err = b.access.Signer(); err != nil {
		return nil, err
	}
	c.transport = &renew.Transport{Template: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial,
		TLSHandshakeTimeout: connectTimeout, ForceAttemptHTTP2: true,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute,
		DisableCompression: true, // a range counts the stored bytes
	}}
	if b.access.TLS == nil { // SSL_CERT_FILE is then the only way to name an authority
		c.transport.TLS = &renew.TLS{Authorities: renew.SystemAuthorities()}
	} else if c.transport.TLS, err = b.access.TLS(); err != nil {
		return nil, err
	}
	c.silence = &silenceWatcher{next: c.transport, outage: b.access.Outage, limit: silenceLimit}
	c.Client, err = minio.New(endpoint.Host, &minio.Options{Creds: c.signer.credentials, Secure: endpoint.Scheme == "https", Region: region,
		BucketLookup: lookup, Transport: c, MaxRetries: 2}) // the caller shows longer outages
	if err != nil {
		return nil, &connectors.SetupError{Problem: "the endpoint has no valid host", Fix: "correct it"}
	}
	c.SetS3EnableDualstack(false)
	return c, nil
}
