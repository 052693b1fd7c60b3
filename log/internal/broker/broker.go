package broker

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/quota"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/route"
	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/share"
	"github.com/millrace/millrace/log/internal/txn"
)

// Options configures a Broker. The fields up to Logger are required.
type Options struct {
	// NodeID identifies this node.
	NodeID int32
	// Meta is the cluster's metadata.
	Meta *host.Meta
	// Replicas are the partitions that this node holds.
	Replicas *replica.Manager
	// Groups and Transactions are the coordinators of this node.
	Groups       *group.Coordinator
	Transactions *txn.Coordinator
	// ShareStore keeps the states of share groups.
	ShareStore share.Store
	// LogRanges asks the leaders of the topics' partitions, on whichever node.
	LogRanges func(ctx context.Context, topics map[string]bool) LogRanges
	// Operator serves the cluster commands.
	Operator Operator
	// Gate admits transactional writes.
	Gate   *route.Gate
	Logger *slog.Logger

	// View tells how current Meta is; nil on a lone node.
	View *route.View
	// FetchOffsets is route.Requests.FetchOffsets; nil asks only this node's coordinator.
	FetchOffsets func(context.Context, route.OffsetQuery) (kmsg.Response, error)
	// Authorizer checks ACLs; nil allows everything.
	Authorizer *acl.Authorizer
	// AutoCreate lets a Metadata request create the topics that it names.
	AutoCreate bool
	// DefaultPartitions is Kafka's num.partitions.
	DefaultPartitions int32
	// CompactionMemory is reported to clients as log.cleaner.dedupe.buffer.size.
	CompactionMemory int64
	// CompactionInterval and RetentionInterval are reported as log.cleaner.backoff.ms and
	// log.retention.check.interval.ms.
	CompactionInterval, RetentionInterval time.Duration
	// Limits bounds the resources of connections.
	Limits server.Limits
	// Strict, for tests, panics on nulls that clients cannot read and overwrites released
	// buffers.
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
	shares        *share.Manager
	firstBatches  firstBatches
	stats         *stats
	errorLog      errorLog
	denialLog     server.LogLimiter
}

// New returns a Broker without listeners.
func New(o Options) *Broker {
	o.Limits.SetDefaults()
	if o.View == nil {
		o.View = route.NewView(route.ViewOptions{NodeID: o.NodeID, Meta: o.Meta})
	}
	b := &Broker{opts: o, handlers: maps.Clone(registered), stats: newStats(registered)}
	b.shares = share.NewManager(o.ShareStore, o.Logger)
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

// Authenticate checks a password; see server.Server.Authenticate.
func (b *Broker) Authenticate(ctx context.Context, user, password, host string) (exists func() bool, err error) {
	return b.server.Authenticate(ctx, user, password, host)
}

// Drain shuts the broker down; see server.Server.Drain.
func (b *Broker) Drain(ctx context.Context) {
	b.server.Drain(ctx)
	b.shares.Close()
}

// ShareStats describes the share groups in the partitions that this node leads.
func (b *Broker) ShareStats() share.Stats { return b.shares.Stats() }

// MaxVersion returns the highest client version of a key, or -1 if it is not served.
func (b *Broker) MaxVersion(key int16) int16 { return maxVersion(b.level(), key) }

// level returns the finalized feature level, or 1 before the cluster is bootstrapped.
func (b *Broker) level() int16 { return max(b.image().Feature(meta.FeatureVersion), 1) }

func (b *Broker) image() *meta.Image { return b.opts.Meta.Image() }

// watchUsers closes the connections of deleted users until stop, which waits for it.
//
// The server also checks the user at each request. But a pending Fetch would still deliver
// records to a deleted user, and an idle connection would stay for ten minutes.
func (b *Broker) watchUsers() (stop func()) {
	changed, stopWatching := b.opts.Meta.Watch()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		defer stopWatching()
		seen := b.image()
		for {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
			if im := b.image(); !im.SameUsers(seen) {
				seen = im
				b.server.EvictDeleted(im)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// credential finds a user's credential in the metadata.
func (b *Broker) credential(user string, m sasl.Mechanism) (sasl.Credential, bool) {
	r := b.image().ScramCredential(user, m)
	if r == nil {
		return sasl.Credential{}, false
	}
	return r.Credential, true
}

// decoySecret returns the secret from which the salts of nonexistent users are derived.
func (b *Broker) decoySecret() []byte {
	if secret := b.image().DecoySecret(); secret != nil {
		return secret
	}
	secret := make([]byte, 16)
	_, _ = rand.Read(secret)
	return secret
}
