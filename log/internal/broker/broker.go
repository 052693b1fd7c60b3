// Package broker serves Kafka's wire protocol: it reads frames that may be
// hostile, checks size, version and rights, and hands requests to the rooms that
// keep the promises: replica (records), group, txn and meta.
//
// Every API key is one file, headed by the versions it serves and what each of
// them changed. It registers its handler; no central list knows it. A request is
// a kmsg.Request whether it came over TCP (Serve) or from the same process (Do),
// and no handler can tell.
//
// The package keeps no state of its own but for connections. It does not know
// disks, and it decides nothing that must survive.
package broker

import (
	"context"
	"log/slog"
	"maps"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/quota"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/txn"
)

// Options say what a Broker stands on. All fields down to Logger must be set.
type Options struct {
	// NodeID is this node.
	NodeID int32
	// Meta is the cluster's metadata.
	Meta *meta.Meta
	// Replicas are the partitions that this node holds.
	Replicas *replica.Manager
	// Groups and Transactions are the coordinators of this node.
	Groups       *group.Coordinator
	Transactions *txn.Coordinator
	Logger       *slog.Logger

	// Authorizer decides who may do what; nil lets everybody do everything.
	Authorizer *acl.Authorizer
	// AutoCreate lets a Metadata request create the topics that it names.
	AutoCreate bool
	// DefaultPartitions is the number of partitions of a topic that is created
	// without one.
	DefaultPartitions int32
	// CompactionMemory bounds the map of keys that compaction has; clients can ask for it.
	CompactionMemory int64
	// Limits bound what connections may hold.
	Limits server.Limits
	// Strict makes the broker panic where it would send a null that clients cannot
	// read, and overwrite the buffers of requests that were handled. For tests.
	Strict bool
}

// Broker handles Kafka requests from connections and from this process. It is safe for
// concurrent use.
type Broker struct {
	opts          Options
	server        *server.Server
	handlers      map[int16]*handler
	quotas        quota.Limiter
	fetchSessions fetchSessions
	stats         *stats
	errorLog      errorLog
	denialLog     server.LogLimiter
}

// New returns a Broker without listeners.
func New(o Options) *Broker {
	o.Limits.SetDefaults()
	b := &Broker{opts: o, handlers: maps.Clone(registered), stats: newStats(registered)}
	b.server = server.New(server.Options{
		Handler: b, Logger: o.Logger, Limits: o.Limits, Strict: o.Strict,
		SASL:    sasl.NewServer(b.credential, b.decoySecret()),
		Users:   func() server.Users { return b.image() },
		Quotas:  func() *quota.Table { return b.image().Quotas() },
		Limiter: &b.quotas,
	})
	return b
}

// Serve accepts connections on l until l is closed or the broker drains.
func (b *Broker) Serve(l net.Listener, listener *server.Listener) error {
	if len(listener.Mechanisms) > 0 {
		defer b.watchUsers()()
	}
	return b.server.Serve(l, listener)
}

// Do handles an in-process request; see server.Server.Do.
func (b *Broker) Do(ctx context.Context, caller *server.Caller, req kmsg.Request) (kmsg.Response, error) {
	return b.server.Do(ctx, caller, req)
}

// Drain shuts the broker down; see server.Server.Drain.
func (b *Broker) Drain(ctx context.Context) { b.server.Drain(ctx) }

// MaxVersion is the highest version of a key that a client would use now, or -1 if
// the key is not served.
func (b *Broker) MaxVersion(key int16) int16 { return maxVersion(b.level(), key) }

// level is the finalized feature level; before the cluster is made it is 1.
func (b *Broker) level() int16 { return max(b.image().Feature(meta.FeatureVersion), 1) }

func (b *Broker) image() *meta.Image { return b.opts.Meta.Image() }
