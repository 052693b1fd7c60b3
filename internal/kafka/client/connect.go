package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConnectOptions configures Connect.
type ConnectOptions struct {
	// ClientID is the client.id sent to brokers; "" means "millrace".
	ClientID string
	// Seeds are the bootstrap addresses as host:port; one reachable seed is enough.
	Seeds []string
	// Security applies to all connections; the zero value is plaintext.
	Security Security
	// Renew, if not nil, returns the TLS and the Password of each new connection, in place of those in Security.
	// It is called concurrently. Once Connect has returned, a broker that is not trusted is then ErrRetriable.
	Renew func() Security
	// RetryLogins makes a failed login ErrRetriable once Connect has returned. It suits credentials that get
	// renewed, since the brokers and the client never learn of that at the same moment.
	RetryLogins bool
}

// current returns the Security of a new connection.
func (o *ConnectOptions) current() Security {
	if o.Renew == nil {
		return o.Security
	}
	return o.Renew()
}

// Connection holds the network connections to a cluster, which it opens on demand. It
// is safe for concurrent use.
type Connection struct {
	kgo      *kgo.Client
	cluster  *kgoCluster
	security Security
	progress *progress
}

// Connect retries until a broker accepts this client or ctx ends. If a broker rejects
// the client, Connect fails immediately with an error that wraps the reason, such as
// ErrAuthentication. Close the connection when done.
func Connect(ctx context.Context, o ConnectOptions) (*Connection, error) {
	c, err := newConnection(o)
	if err != nil {
		return nil, err
	}
	if err := c.bootstrap(ctx); err != nil {
		c.Close()
		return nil, fmt.Errorf("brokers %s: %w", strings.Join(o.Seeds, ","), err)
	}
	return c, nil
}

// maxDisconnects consecutive disconnects are too many to be a broker restart.
const maxDisconnects = 3

// bootstrap tries the seeds until one answers. It does not retry a rejection.
func (c *Connection) bootstrap(ctx context.Context) error {
	var pause backoff
	var last error
	for hungUp := 0; ; {
		err := c.ping(ctx)
		if err == nil {
			return nil
		}
		explained, permanent := c.progress.explain(err, &c.security)
		if last != nil && interrupted(ctx, err) {
			return last // more informative than the context's error
		}
		last = explained
		if errors.Is(explained, ErrHungUp) {
			hungUp++
			permanent = hungUp == maxDisconnects
		}
		if permanent || pause.wait(ctx) != nil {
			return explained
		}
	}
}

// interrupted reports whether err is due to the end of ctx. A dial can notice the deadline
// before ctx does.
func interrupted(ctx context.Context, err error) bool {
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
	}
	return errors.Is(err, ctx.Err())
}

// ping checks that a broker answers. kgo ignores ctx for up to ten seconds during a
// connection's first request, so ping closes the client to interrupt it.
func (c *Connection) ping(ctx context.Context) error {
	answered := make(chan error, 1)
	go func() { answered <- c.kgo.Ping(ctx) }()
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		c.kgo.Close()
		<-answered
		return ctx.Err()
	}
}

// With kgo's defaults, a dial of 10 s and pauses of up to 5 s, a client would resume long
// after a fail-over is complete. The retries still span kgo's half a minute.
const (
	dialTimeout    = 4 * time.Second
	requestRetries = 60
)

func retryPause(tries int) time.Duration {
	return time.Duration(min(tries, 5)) * 100 * time.Millisecond
}

func newConnection(o ConnectOptions) (*Connection, error) {
	o.ClientID = cmp.Or(o.ClientID, "millrace")
	opts, err := o.Security.options(o.current)
	if err != nil {
		return nil, err
	}
	contact, d := &progress{}, &dialer{tls: func() *tls.Config { return o.current().TLS }}
	cl, err := kgo.NewClient(append(opts, kgo.WithHooks(contact),
		kgo.Dialer(d.dial), kgo.RequestRetries(requestRetries), kgo.RetryBackoffFn(retryPause),
		kgo.SeedBrokers(o.Seeds...), kgo.ClientID(o.ClientID), kgo.DisableIdempotentWrite())...)
	if err != nil {
		return nil, fmt.Errorf("brokers %s: %w", strings.Join(o.Seeds, ","), err)
	}
	cluster := newKgoCluster(cl, d)
	cluster.watchdog.renewal = renewal{trust: o.Renew != nil, login: o.RetryLogins}
	return &Connection{kgo: cl, cluster: cluster, security: o.Security, progress: contact}, nil
}

// Cluster returns the cluster, for New and for raw requests. It is invalid after Close.
func (c *Connection) Cluster() Cluster { return c.cluster }

// Seeds returns a requestor for each seed address, in the order given. They do not retry.
func (c *Connection) Seeds() []kmsg.Requestor {
	var seeds []kmsg.Requestor
	for _, b := range c.kgo.SeedBrokers() {
		seeds = append(seeds, b)
	}
	return seeds
}

// Admin returns an admin client that shares the connections and needs no closing.
func (c *Connection) Admin() *kadm.Client { return kadm.NewClient(c.kgo) }

// NewKgo returns a franz-go client with the same seeds and credentials, for what this package
// lacks, such as share groups. It has connections of its own, and the caller closes it.
func (c *Connection) NewKgo(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(c.kgo.Opts(), opts)...)
}

// AwaitsRenewal reports whether an error of a client from NewKgo is one that Renew or RetryLogins makes retriable.
func (c *Connection) AwaitsRenewal(err error) bool {
	return errors.Is(c.cluster.watchdog.renewal.classify(err), ErrRetriable)
}

// Close closes the connections and fails in-flight requests. It may be called more than once.
func (c *Connection) Close() { c.kgo.Close() }
