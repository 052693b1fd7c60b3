package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/replica/transport"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

const (
	// catchUpRate is the default for Kafka's throttle rates, in bytes per second. It leaves
	// more than half of a gigabit link to clients.
	catchUpRate = 50_000_000
	// closeTimeout bounds the last request to the controller, which may be stopping too.
	closeTimeout = time.Second
)

// Options configures a Manager. Disk and Meta are required.
type Options struct {
	Disk *storage.Disk
	Meta *host.Meta
	// Peers connects the node to the others; it is nil on a lone node.
	Peers *peer.Network
	// Tier is the store for tiered topics, or nil. With TierReadOnly it only serves reads, and the
	// node neither expires nor compacts records.
	Tier         tier.Store
	TierReadOnly bool
	// MaxLag is how long a follower may be behind and stay in the ISR; 0 means 10 s.
	MaxLag time.Duration
	// ClockTrusted reports whether records may be deleted by their age at now; nil means always.
	ClockTrusted func(now time.Time) bool
	// NodeID defaults to the id stored on the disk.
	NodeID int32
	// Rack, Listeners and SyncPolicy (always, interval or os; "" is always) are what
	// the node registers with.
	Rack       string
	Listeners  []meta.Listener
	SyncPolicy string
	// RetentionInterval is how often retention runs; 0 means one minute.
	RetentionInterval time.Duration
	// ScrubRate, in bytes per second, and ScrubInterval pace the search for damage; 0 means
	// DefaultScrubRate and DefaultScrubInterval. A negative rate turns it off.
	ScrubRate     int64
	ScrubInterval time.Duration
	// TierCacheBytes is the memory for records from the tier; 0 means tier.DefaultCacheBytes.
	TierCacheBytes int
	// Logger reports opened, deleted, quarantined and damaged partitions; nil is slog.Default.
	Logger *slog.Logger
}

func (o *Options) setDefaults() error {
	if o.Disk == nil || o.Meta == nil {
		return errors.New("partitions need a disk and metadata")
	}
	o.NodeID = cmp.Or(o.NodeID, o.Disk.Identity().NodeID)
	o.SyncPolicy = cmp.Or(o.SyncPolicy, storage.Always.String())
	o.RetentionInterval = cmp.Or(o.RetentionInterval, time.Minute)
	o.MaxLag = cmp.Or(o.MaxLag, 10*time.Second)
	o.ScrubRate, o.ScrubInterval = cmp.Or(o.ScrubRate, DefaultScrubRate), cmp.Or(o.ScrubInterval, DefaultScrubInterval)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return nil
}

// Manager keeps open the replicas that the metadata assigns to this node, each as leader or
// follower. It is safe for concurrent use.
//
//  1. It first registers the node, which bumps the leader epoch of every partition that
//     the node leads. It opens no partition from an image older than that registration.
//  2. It removes a directory only if such an image lists the topic as deleted or the replica
//     as moved. Directories of unknown topics are quarantined, so lost or stale metadata
//     never destroys data; see FateOf.
//  3. A log stays open through changes of role, which cost no sync and no request of their own.
//  4. Damaged batches are fetched from another replica; see repairer. A replica that is missing,
//     or damaged otherwise, is out of service, returns the reason to callers, and affects no
//     other. It is copied again only after it has left the ISR and ELR. The last copy is never
//     recreated.
type Manager struct {
	o      Options
	broker *meta.Broker

	reconciler *reconciler
	deleter    *deleter
	reporter   *reporter
	repairer   *repairer
	tier       *tier.Tier
	transport  *transport.Transport // nil on a lone node
	rewriting  chan struct{}        // semaphore for follower.rewrite

	resumed atomic.Pointer[<-chan struct{}] // closed when the latest pause for a backup ends

	stop context.CancelFunc
	work sync.WaitGroup

	clock                                    atomic.Int64 // see now
	isrShrinks, isrExpands, failedISRUpdates atomic.Int64
	skipStoreUntil                           atomic.Int64 // Unix seconds; see tieredProducers
	copyErrors                               tally

	mu       sync.RWMutex
	replicas map[meta.PartitionRef]*local
	applied  uint64        // index of the image that replicas reflects
	advanced chan struct{} // closed and replaced when applied rises
	closed   bool
}

// Open registers this incarnation of the node and opens its replicas. It deletes or
// quarantines the others on the disk.
func Open(ctx context.Context, o Options) (*Manager, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	m := &Manager{o: o, rewriting: make(chan struct{}, rewriters), replicas: map[meta.PartitionRef]*local{}, advanced: make(chan struct{})}
	m.reconciler = newReconciler(m)
	m.deleter = newDeleter(m)
	m.reporter = newReporter(m)
	m.repairer, m.tier = &repairer{m: m}, newTier(m)
	o.Disk.Replicas().SetCompactionCheck(m.mayCompact)
	if err := m.createUnopened(o.Meta.Image()); err != nil {
		return nil, err
	}
	if err := m.register(ctx); err != nil {
		return nil, err
	}
	if o.Peers != nil {
		m.transport = transport.New(transport.Options{Peers: o.Peers, Source: m.source, Logger: o.Logger,
			SendRate: m.rate(meta.LeaderThrottle), ReceiveRate: m.rate(meta.FollowerThrottle)})
	}
	running, stop := context.WithCancel(context.Background())
	m.stop = stop
	if err := m.reconciler.start(ctx); err != nil {
		return nil, errors.Join(err, m.Close(ctx))
	}
	m.start(running)
	if o.Peers != nil {
		o.Peers.Handle(methodProducers, m.serveProducers)
		o.Peers.Handle(methodBackup, m.serveBackup)
		o.Peers.Handle(methodExcerpt, m.repairer.serveExcerpt)
		o.Peers.Handle(methodLogEdges, m.serveLogEdges)
		o.Peers.Handle(methodVerify, m.repairer.serveVerify)
		o.Peers.Handle(methodLogEnds, m.serveLogEnds) // last; see repairer.call
	}
	m.startTier(running)
	return m, nil
}

// start runs the background work until ctx ends.
func (m *Manager) start(ctx context.Context) {
	every := func(interval time.Duration, f func()) {
		m.work.Go(func() {
			for wait.For(ctx, interval) == nil {
				f()
			}
		})
	}
	m.work.Go(func() {
		defer close(m.deleter.stop)
		m.reconciler.run(ctx)
	})
	m.work.Go(m.deleter.run)
	m.work.Go(func() { m.repairer.run(ctx) })
	m.work.Go(func() { m.repairer.scrub(ctx) })
	m.reporter.start(ctx)
	every(m.o.RetentionInterval, func() { m.retain(ctx) })
	if m.transport != nil {
		m.work.Go(func() { m.reconciler.watchLeaders(ctx) })
		every(replication.TickInterval(m.o.MaxLag), m.tick)
		every(m.o.MaxLag, func() {
			m.copyErrors.log(m.o.Logger.Error, "cannot store what a leader sends: check the disks of both nodes")
		})
	}
}

// now is the leaders' clock. It counts ticks, so reading it is cheap, and a pause of this
// process is not blamed on the followers.
func (m *Manager) now() time.Duration { return time.Duration(m.clock.Load()) }

// tick advances the clock and looks for lagging followers and damaged logs.
func (m *Manager) tick() {
	m.clock.Add(int64(replication.TickInterval(m.o.MaxLag)))
	for _, r := range m.all() {
		if r.log == nil {
			continue
		}
		if err := r.log.Replica().Damage(); err != nil {
			m.reconciler.damaged(r.log, err)
		} else if r.leader != nil {
			r.leader.step(func(l *replication.Leader) { l.Tick(m.now()) })
		}
	}
}

// rate returns a function that reads one of the node's throttle rates.
func (m *Manager) rate(key string) func() int64 {
	return func() int64 {
		if rate, ok := meta.ThrottleRate(m.o.Meta.Image(), m.o.NodeID, key); ok {
			return rate
		}
		return catchUpRate
	}
}

// createUnopened creates the files of partitions that were assigned but never opened
// before the node last stopped. A registration that is not fenced marks them as opened.
func (m *Manager) createUnopened(im *meta.Image) error {
	if m.o.Peers != nil && im.Feature(meta.FeatureVersion) >= meta.ClusterLevel {
		return nil
	}
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if p.Leader != m.o.NodeID || p.Opened() {
				continue
			}
			if err := m.o.Disk.MakeLog(t.ID, p.Index); err != nil {
				return err
			}
		}
	}
	return nil
}

// register registers the node and obtains a new broker epoch.
func (m *Manager) register(ctx context.Context) error {
	held, err := m.o.Disk.Partitions()
	if err != nil {
		return fmt.Errorf("list partitions: %w", err)
	}
	if m.o.Meta.Fresh() && len(held) > 0 {
		return fmt.Errorf("%s has %d partitions but no metadata: restore its metadata directory, or start with an empty data directory",
			m.o.Disk.Dir(), len(held))
	}
	identity := m.o.Disk.Identity()
	previous, clean := m.o.Disk.CleanShutdown()
	if !clean {
		previous = -1
		if m.o.Disk.Replicas().SameBoot() {
			previous = meta.SameBoot
		}
	}
	m.broker, err = m.o.Meta.RegisterBroker(ctx, meta.Broker{
		NodeID: m.o.NodeID, Directory: identity.DirectoryID, Fenced: m.o.Peers != nil,
		PreviousEpoch: previous, Rack: m.o.Rack, Listeners: m.o.Listeners, Features: meta.SupportedFeatures(), SyncPolicy: m.o.SyncPolicy,
	})
	if err != nil {
		return fmt.Errorf("register node %d: %w", m.o.NodeID, err)
	}
	return m.o.Disk.Replicas().Registered()
}

// Broker returns this node's registration, with its epoch.
func (m *Manager) Broker() *meta.Broker { return m.broker }

// Partition returns a partition that this node leads. Otherwise it returns a *meta.Error:
// UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, or
// KAFKA_STORAGE_ERROR if it is out of service. A partition created at a metadata index is
// available after Sync of that index.
func (m *Manager) Partition(id meta.ID, index int32) (*Partition, error) {
	switch r := m.local(meta.PartitionRef{Topic: id, Index: index}); {
	case r == nil:
	case r.leader != nil && r.leader.ended():
		return nil, r.leader.closedError()
	case r.leader != nil:
		return r.leader, nil
	case r.err != nil && r.state.Leader == m.o.NodeID:
		return nil, r.outOfService(r.err)
	}
	return nil, m.notOpenError(id, index)
}

// Follower returns a partition of which this node is an in-sync follower, for consumers that
// read from the nearest replica (KIP-392). Its errors are those of Partition.
func (m *Manager) Follower(id meta.ID, index int32) (*View, error) {
	if r := m.local(meta.PartitionRef{Topic: id, Index: index}); r != nil && r.follower != nil && r.inSync(m.o.NodeID) {
		return r.follower.View, nil
	}
	return nil, m.notOpenError(id, index)
}

// notOpenError returns the reason why a partition is not open.
func (m *Manager) notOpenError(id meta.ID, index int32) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	t := m.o.Meta.Image().Topic(id)
	switch {
	case m.closed:
		return errClosing
	case t == nil:
		return meta.Errorf(kerr.UnknownTopicID, "no topic has the id %s", id)
	case index < 0 || int(index) >= len(t.Partitions):
		return meta.Errorf(kerr.UnknownTopicOrPartition, "topic %q has %d partitions, not number %d", t.Name, len(t.Partitions), index)
	}
	return meta.Errorf(kerr.NotLeaderForPartition, "%s/%d is led by node %d", t.Name, index, t.Partitions[index].Leader)
}

// PartitionByName is Partition with a topic name instead of an id.
func (m *Manager) PartitionByName(name string, index int32) (*Partition, error) {
	t := m.o.Meta.Image().TopicByName(name)
	if t == nil {
		return nil, meta.Errorf(kerr.UnknownTopicOrPartition, "no topic is named %q", name)
	}
	return m.Partition(t.ID, index)
}

// Sync blocks until the partitions reflect the image at index or a later one.
func (m *Manager) Sync(ctx context.Context, index uint64) error {
	for {
		m.mu.RLock()
		applied := m.applied
		moved := m.advanced
		closed := m.closed
		m.mu.RUnlock()
		if applied >= index {
			return nil
		}
		if closed {
			return errClosing
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("wait for the partitions of metadata %d: %w", index, ctx.Err())
		}
	}
}

// Close resigns from all partitions and closes their logs, in this order:
//
//  1. Stop applying metadata and retention, and finish deletions.
//  2. Disconnect from other replicas, and record newly opened partitions in the metadata.
//  3. Fail each partition's pending requests and reject new ones.
//  4. Sync and close every log.
//
// Close may be called twice. It finishes even if ctx has ended.
func (m *Manager) Close(ctx context.Context) error {
	m.stop()
	m.work.Wait()
	ctx = context.WithoutCancel(ctx)
	if m.transport != nil {
		m.transport.Close()
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, closeTimeout)
		defer cancel()
	}
	if err := m.reporter.markOpened(ctx); err != nil {
		m.o.Logger.Warn("cannot record newly opened partitions in the metadata", "error", err)
	}
	m.mu.Lock()
	replicas := m.replicas
	m.replicas, m.closed = nil, true
	close(m.advanced)
	m.advanced = make(chan struct{})
	m.mu.Unlock()
	for _, r := range replicas {
		r.resign(errClosing)
	}
	var errs []error
	for _, r := range replicas {
		r.wait()
		if r.log == nil {
			continue
		}
		if err := r.log.Close(); err != nil {
			errs = append(errs, fmt.Errorf("%s/%d: %w", r.topic.Name, r.ref.Index, err))
		}
	}
	return errors.Join(errs...)
}

// Fail takes all open partitions out of service after a disk failure. Pending and future
// requests fail immediately with KAFKA_STORAGE_ERROR. Do not call it from a goroutine
// that an append or a sync is waiting for.
func (m *Manager) Fail(cause error) {
	for _, r := range m.all() {
		r.resign(r.outOfService(cause))
	}
}

// source returns a partition for its followers, or nil unless this node leads it.
func (m *Manager) source(key transport.Key) transport.Source {
	if r := m.local(meta.PartitionRef{Topic: key.Topic, Index: key.Index}); r != nil && r.leader != nil {
		return r.leader
	}
	return nil
}

// local returns the node's replica of a partition, or nil.
func (m *Manager) local(ref meta.PartitionRef) *local {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.replicas[ref]
}

func (m *Manager) all() []*local {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.AppendSeq(make([]*local, 0, len(m.replicas)), maps.Values(m.replicas))
}

// store publishes a replica's new version, or forgets the replica once it has no files.
func (m *Manager) store(r *local) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.onDisk {
		m.replicas[r.ref] = r
	} else {
		delete(m.replicas, r.ref)
	}
}

// advance wakes the callers of Sync.
func (m *Manager) advance(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = index
	close(m.advanced)
	m.advanced = make(chan struct{})
}
