// Package coord is the runtime shared by the group and transaction coordinators. Each
// keeps its state in a compacted internal topic and runs one pure core per partition, on
// the partition's leader.
//
// Host runs those cores on a core.Driver: it replays a partition, executes the core's
// appends, and reloads the core when an append fails. The cores also share Request,
// Record, Batch and PartitionFor.
//
// The protocols themselves are in packages group and txn.
package coord

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/core"
)

// Meta identifies the client that sent a request.
type Meta struct {
	// ClientID is the client.id of the request's header.
	ClientID string
	// ClientHost is the address the client came from, as groups show it.
	ClientHost string
	// Visible reports whether the client may see a topic that the coordinator found for it;
	// nil allows all. Any goroutine may call it while the request is handled.
	Visible func(topic string) bool
}

// Request is the input of a core that carries a client's request. The core answers
// it with one core.Reply that names ID and carries the matching kmsg.Response.
type Request struct {
	ID   uint64
	Meta Meta
	Body kmsg.Request
	// Topics is the metadata at request time; nil accepts every name and no ID.
	Topics Topics
}

// Topics is an immutable view of the topics of the cluster.
type Topics interface {
	// Name returns the name for a topic ID.
	Name(id [16]byte) (name string, ok bool)
	// Topic returns a topic's ID and partition count.
	Topic(name string) (id [16]byte, partitions int32, ok bool)
}

// Catalog is a view of the topics that can be listed and compared with another.
type Catalog interface {
	Topics
	// Names yields all topic names, unordered.
	Names() iter.Seq[string]
	// Version increases with every metadata change and is never 0.
	Version() uint64
}

// Log is one partition of an internal topic on the node that leads it. It may be
// used concurrently.
type Log interface {
	// Append adds a record batch without offsets, in call order. It calls committed exactly
	// once, possibly inline or from another goroutine: with the base offset once the high
	// watermark passes the batch, or with an error if the outcome is unknown. It does not
	// block, and it retains batch.
	Append(batch []byte, committed func(baseOffset int64, err error))
	// Resume ends the state in which a Log that has refused an append refuses the next ones,
	// which may build on it. It is called while no append is in flight.
	Resume()
	// Writable reports whether the partition has enough in-sync replicas to take appends.
	Writable() bool
	// Confirm brings the node's metadata up to date and checks that the leader epoch is still
	// current. The error is ErrNotLeader, ErrUnavailable or ctx's error.
	Confirm(ctx context.Context) error
	// Start and End return the log start offset and the log end offset.
	Start() int64
	End() int64
	// WaitCommitted returns when the high watermark has reached offset.
	WaitCommitted(ctx context.Context, offset int64) error
	// Read returns about maxBytes of whole batches starting at offset: at least one, except
	// at the log end. The first may begin before offset; offsets may have gaps.
	Read(ctx context.Context, offset int64, maxBytes int) ([]byte, error)
}

// Clock tells whether the cluster agrees with a time of day. A coordinator whose own is wrong
// must not expire anything by it.
type Clock interface{ Trusted(now time.Time) bool }

// MayExpire reports whether state may be expired at a Unix time. A nil clock trusts any.
func MayExpire(clock Clock, nowMs int64) bool {
	return clock == nil || clock.Trusted(time.UnixMilli(nowMs))
}

// KafkaError maps a Host.Call error to the client's error, or a context error to nil.
//
// After a reset the request's outcome is unknown. NOT_COORDINATOR makes the client
// rediscover the coordinator and retry, which is safe for every coordinator request.
func KafkaError(err error) *kerr.Error {
	switch {
	case errors.Is(err, ErrLoading), errors.Is(err, core.ErrBusy):
		return kerr.CoordinatorLoadInProgress
	case errors.Is(err, ErrUnavailable), errors.Is(err, kerr.NotEnoughReplicas), errors.Is(err, kerr.NotEnoughReplicasAfterAppend):
		return kerr.CoordinatorNotAvailable
	case errors.Is(err, ErrNotLeader), errors.Is(err, core.ErrReset), errors.Is(err, core.ErrClosed):
		return kerr.NotCoordinator
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return nil
	}
	return kerr.UnknownServerError
}

// deposed reports whether a Log failed because its leader epoch ended, which is routine.
func deposed(err error) bool {
	return errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.FencedLeaderEpoch)
}
