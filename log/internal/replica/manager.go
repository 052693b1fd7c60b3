package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Options configures a Manager. Disk and Meta are required.
type Options struct {
	Disk *storage.Disk
	Meta *meta.Meta
	// NodeID defaults to the id stored on the disk.
	NodeID int32
	// Rack, Listeners and SyncPolicy (always, interval or os; "" is always) are what
	// the node registers with.
	Rack       string
	Listeners  []meta.Listener
	SyncPolicy string
	// RetentionInterval is how often retention runs; 0 means one minute.
	RetentionInterval time.Duration
	// Logger reports opened, deleted, quarantined and damaged partitions; nil is slog.Default.
	Logger *slog.Logger
}

func (o *Options) setDefaults() error {
	if o.Disk == nil || o.Meta == nil {
		return errors.New("partitions need a disk and metadata")
	}
	if o.NodeID == 0 {
		o.NodeID = o.Disk.Identity().NodeID
	}
	if o.SyncPolicy == "" {
		o.SyncPolicy = storage.Always.String()
	}
	if o.RetentionInterval == 0 {
		o.RetentionInterval = time.Minute
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return nil
}

// Manager keeps open the partitions that the metadata assigns to this node as leader. It
// is safe for concurrent use.
//
//  1. It first registers the node, which bumps the leader epoch of every partition that
//     the node leads. It opens no partition from an image older than that registration.
//  2. It removes a directory only if the image lists the topic as deleted. Directories of
//     unknown topics are quarantined, so lost or stale metadata never destroys data.
//  3. One goroutine applies images and alone opens and removes partitions. It may skip
//     images; its work is proportional to the delta from the last one applied. Another
//     goroutine removes the files of deleted topics, so new topics do not wait for that.
//  4. A partition that fails to open is out of service, returns the reason to callers,
//     and affects no other. This includes one whose files have disappeared: it is never
//     recreated.
type Manager struct {
	o      Options
	broker *meta.Broker

	stop    chan struct{}
	once    sync.Once
	work    sync.WaitGroup
	image   *meta.Image // last image applied; owned by follow
	deleter deleter

	mu       sync.RWMutex
	open     map[meta.ID]*topic
	unmarked []meta.PartitionRef            // newly opened, not yet recorded in the metadata
	waiting  map[meta.PartitionRef]struct{} // failed to open with a transient error
	applied  uint64                         // index of the image that open reflects
	advanced chan struct{}                  // closed and replaced when applied rises
	closed   bool
}

// topic holds a topic's local partitions.
type topic struct {
	image      *meta.Topic // last version applied
	partitions map[int32]*Partition
	failed     map[int32]error // why a partition is not open
}

// Open registers this incarnation of the node and opens its partitions. It deletes or
// quarantines the others on the disk.
func Open(ctx context.Context, o Options) (*Manager, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	m := &Manager{o: o, stop: make(chan struct{}), open: map[meta.ID]*topic{}, waiting: map[meta.PartitionRef]struct{}{}, advanced: make(chan struct{}), deleter: newDeleter(o)}
	if err := m.createUnopened(o.Meta.Image()); err != nil {
		return nil, err
	}
	if err := m.register(ctx); err != nil {
		return nil, err
	}
	changed, stop := o.Meta.Watch()
	im := o.Meta.Image()
	if err := m.removeOrphans(im); err != nil {
		stop()
		return nil, err
	}
	m.reconcile(im)
	m.work.Go(func() {
		defer m.deleter.close()
		defer stop()
		m.follow(changed)
	})
	m.work.Go(m.deleter.run)
	m.work.Go(m.retain)
	return m, nil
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
	}
	m.broker, err = m.o.Meta.RegisterBroker(ctx, meta.Broker{
		NodeID: m.o.NodeID, Directory: identity.DirectoryID,
		PreviousEpoch: previous, Rack: m.o.Rack, Listeners: m.o.Listeners, Features: meta.SupportedFeatures(), SyncPolicy: m.o.SyncPolicy,
	})
	if err != nil {
		return fmt.Errorf("register node %d: %w", m.o.NodeID, err)
	}
	return nil
}

// Broker returns this node's registration, with its epoch.
func (m *Manager) Broker() *meta.Broker { return m.broker }

// Partition returns a partition that this node leads. Otherwise it returns a *meta.Error:
// UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, or
// KAFKA_STORAGE_ERROR if it is out of service. A partition created at a metadata index is
// available after Sync of that index.
func (m *Manager) Partition(id meta.ID, index int32) (*Partition, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if t := m.open[id]; t != nil {
		if p := t.partitions[index]; p != nil {
			return p, nil
		}
		if err := t.failed[index]; err != nil {
			return nil, meta.Errorf(kerr.KafkaStorageError, "%s/%d is out of service: %v", t.image.Name, index, err)
		}
	}
	return nil, m.notOpenError(id, index)
}

// notOpenError returns the reason why a partition is not open. Requires mu.
func (m *Manager) notOpenError(id meta.ID, index int32) error {
	t := m.o.Meta.Image().Topic(id)
	switch {
	case m.closed:
		return meta.Errorf(kerr.NotLeaderForPartition, "the node is closing")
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
		applied, moved, closed := m.applied, m.advanced, m.closed
		m.mu.RUnlock()
		if applied >= index {
			return nil
		}
		if closed {
			return meta.Errorf(kerr.NotLeaderForPartition, "the node is closing")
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
//  1. Stop applying metadata and retention, finish topic deletions, and record newly
//     opened partitions in the metadata.
//  2. Fail each partition's pending requests and reject new ones.
//  3. Sync and close every log.
//
// Close may be called twice. The context is reserved for leadership handover in a cluster.
func (m *Manager) Close(context.Context) error {
	m.once.Do(func() { close(m.stop) })
	m.work.Wait()
	m.markOpened()
	m.mu.Lock()
	open := m.open
	m.open, m.closed = map[meta.ID]*topic{}, true
	close(m.advanced)
	m.advanced = make(chan struct{})
	m.mu.Unlock()
	var errs []error
	for _, t := range open {
		for _, p := range t.partitions {
			p.resign(meta.Errorf(kerr.NotLeaderForPartition, "the node is closing"))
			if err := p.log.Close(); err != nil {
				errs = append(errs, fmt.Errorf("%s/%d: %w", p.name, p.index, err))
			}
		}
	}
	return errors.Join(errs...)
}

// Fail takes all open partitions out of service after a disk failure. Pending and future
// requests fail immediately with KAFKA_STORAGE_ERROR. Do not call it from a goroutine
// that an append or a sync is waiting for.
func (m *Manager) Fail(cause error) {
	for _, p := range m.all() {
		p.resign(meta.Errorf(kerr.KafkaStorageError, "%s/%d is out of service: %v", p.name, p.index, cause))
	}
}
