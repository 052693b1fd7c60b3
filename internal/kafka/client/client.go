package client

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicPartition names one partition of a topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Options configures a Client. The zero value is useful.
type Options struct {
	// Logger logs prolonged retries; nil means slog.Default().
	Logger *slog.Logger
}

// Client talks to one cluster and holds the metadata cache that its fetchers and producers
// share. It starts no goroutines, needs no closing and is safe for concurrent use.
type Client struct {
	cluster Cluster
	logger  *slog.Logger
	meta    *metadata

	warnedAt atomic.Pointer[time.Time] // of ErrUnreadable
	millrace atomic.Pointer[bool]      // the answer of IsMillrace

	mu      sync.Mutex
	closest map[string]string // the accepted value for each rejected key=value; see closestValue
}

// New returns a client of a cluster.
func New(cluster Cluster, o Options) *Client {
	return &Client{cluster: cluster, logger: cmp.Or(o.Logger, slog.Default()), meta: newMetadata(), closest: map[string]string{}}
}

// Cluster returns the cluster passed to New.
func (c *Client) Cluster() Cluster { return c.cluster }

// Cluster is a set of brokers that answer requests. It may be used concurrently.
//
// A call borrows the request's bytes and never modifies them. Even after ctx is done,
// it returns only once nothing refers to them. Response bytes may be retained; they are
// immutable and possibly shared, and reused only after Fetched.Release. The implementation picks
// the highest request version that both sides support, so callers set both topic names and ids.
type Cluster interface {
	// Request routes req to the controller, a coordinator or any broker, depending on its
	// type, and may retry it. Produce and Fetch use Broker instead.
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// Broker returns a requestor for one broker. It does not retry.
	Broker(id int32) kmsg.Requestor
}
