package log

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/broker"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

// coordinator is the group or transaction coordinator, as a receiver of leader changes.
type coordinator interface {
	Elected(partition int32, epoch int32, log coord.Log)
	Resigned(partition int32)
}

// leadership follows the metadata and tells the coordinators which partitions of
// their topics this node leads. It gives up those that are in doubt, so that their clients
// hear NOT_COORDINATOR instead of waiting for commits that never come.
//
// Images can be skipped, so it diffs each image against what it last reported.
type leadership struct {
	node   *Node
	topics []coordinatorTopic
	seen   *meta.Image
	// orphans signals that this node may have offsets of deleted topics. Its capacity is 1.
	orphans chan struct{}
}

// coordinatorTopic is an internal topic and its coordinator.
type coordinatorTopic struct {
	topic       string
	coordinator coordinator
	epochs      map[int32]int32 // last reported leader epoch, by partition
}

// retryPause is the time before leadership repeats what has failed.
const retryPause = time.Second

func newLeadership(n *Node) *leadership {
	return &leadership{node: n, orphans: make(chan struct{}, 1), topics: []coordinatorTopic{
		{topicname.ConsumerOffsets, n.groups, map[int32]int32{}},
		{topicname.TransactionState, n.txns, map[int32]int32{}},
	}}
}

// run follows the metadata until ctx ends. The caller has already called update once.
func (l *leadership) run(ctx context.Context) {
	changed, stop := l.node.meta.Watch()
	defer stop()
	for reported := false; ; {
		var retry <-chan time.Time
		err := l.update(ctx)
		if err != nil {
			retry = time.After(retryPause)
		}
		failed := errors.Is(err, kerr.KafkaStorageError) // otherwise the leader has changed again
		if failed && !reported {
			l.node.opts.Logger.Error("cannot start a coordinator", "error", err)
		}
		reported = failed
		select {
		case <-changed:
		case <-l.node.view.Changed():
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// update tells the coordinators what has changed since the last update.
func (l *leadership) update(ctx context.Context) error {
	im := l.node.meta.Image()
	for _, c := range l.topics {
		l.resign(im, c)
	}
	l.node.gate.Sweep()
	for _, is := range im.TopicsSince(l.seen) {
		if is == nil {
			l.suspectOrphans()
		}
	}
	l.seen = im
	if !l.node.view.Alone() { // a stuck disk must not delay the next resignation
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, retryPause)
		defer cancel()
	}
	errs := []error{l.node.replicas.Sync(ctx, im.Index())}
	for _, c := range l.topics {
		errs = append(errs, l.elect(im, c))
	}
	return errors.Join(errs...)
}

func (l *leadership) leads(p *meta.Partition) bool {
	return p.Leader == l.node.opts.NodeID && !l.node.view.InDoubt(p)
}

// resign unloads the partitions whose leader epoch has ended.
func (l *leadership) resign(im *meta.Image, c coordinatorTopic) {
	for index, epoch := range c.epochs {
		if p := im.TopicByName(c.topic).Partitions[index]; !l.leads(p) || p.LeaderEpoch != epoch {
			c.coordinator.Resigned(index)
			delete(c.epochs, index)
		}
	}
}

// elect loads the partitions that this node has come to lead.
func (l *leadership) elect(im *meta.Image, c coordinatorTopic) error {
	t := im.TopicByName(c.topic)
	if t == nil {
		return nil
	}
	var errs []error
	for _, p := range t.Partitions {
		if _, loaded := c.epochs[p.Index]; loaded || !l.leads(p) {
			continue
		}
		leader, err := l.node.replicas.Partition(t.ID, p.Index)
		if err != nil || leader.LeaderEpoch() != p.LeaderEpoch {
			errs = append(errs, cmp.Or(err, coord.ErrNotLeader))
			continue
		}
		c.coordinator.Elected(p.Index, p.LeaderEpoch, &coordinatorLog{node: l.node, partition: leader, epoch: p.LeaderEpoch})
		c.epochs[p.Index] = p.LeaderEpoch
		l.suspectOrphans()
	}
	return errors.Join(errs...)
}

func (l *leadership) suspectOrphans() { mailbox.Notify(l.orphans) }

// dropOrphans drops the committed offsets of deleted topics until ctx ends: after a deletion,
// and after an election, since the previous coordinator may not have got that far.
func (l *leadership) dropOrphans(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-l.orphans:
		case <-retry:
		case <-ctx.Done():
			return
		}
		if l.node.groups.DropDeletedTopics(ctx) != nil {
			retry = time.After(retryPause)
		}
	}
}

// coordinatorLog adapts a partition, in one leader epoch, to coord.Log.
type coordinatorLog struct {
	node      *Node
	partition *replica.Partition
	epoch     int32
	chain     replica.Chain
}

var _ coord.Log = (*coordinatorLog)(nil)

// Append fails once the leader epoch has changed.
func (l *coordinatorLog) Append(batch []byte, committed func(baseOffset int64, err error)) {
	l.partition.Enqueue(batch,
		replica.AppendOptions{Origin: replica.FromCoordinator, Acks: replica.AcksAll, LeaderEpoch: l.epoch, Chain: &l.chain},
		func(r replica.Result, err error) { committed(r.BaseOffset, err) })
}

// Resume starts the chain of a new core.
func (l *coordinatorLog) Resume() { l.chain = replica.Chain{} }

// Writable reports whether the leader epoch lasts and the ISR is large enough.
func (l *coordinatorLog) Writable() bool {
	t, p := l.state()
	return p.LeaderEpoch == l.epoch && len(p.ISR) >= t.MinInSync(p)
}

// Confirm checks the leader epoch against the controller's metadata.
func (l *coordinatorLog) Confirm(ctx context.Context) error {
	if l.node.view.Refresh(ctx) != nil {
		return cmp.Or(ctx.Err(), coord.ErrUnavailable)
	}
	if _, p := l.state(); p.LeaderEpoch != l.epoch {
		return coord.ErrNotLeader
	}
	return nil
}

// state returns the partition's current metadata. Internal topics are never deleted.
func (l *coordinatorLog) state() (*meta.Topic, *meta.Partition) {
	t := l.node.meta.Image().Topic(l.partition.TopicID())
	return t, t.Partitions[l.partition.Index()]
}

// Start returns the log start offset.
func (l *coordinatorLog) Start() int64 { return l.partition.LogStart() }

// End returns the log end offset.
func (l *coordinatorLog) End() int64 { return l.partition.LogEnd() }

// WaitCommitted returns when the high watermark has reached offset.
func (l *coordinatorLog) WaitCommitted(ctx context.Context, offset int64) error {
	return l.partition.WaitCommitted(ctx, offset)
}

// Read returns whole record batches, at least one.
func (l *coordinatorLog) Read(_ context.Context, offset int64, maxBytes int) ([]byte, error) {
	r, err := l.partition.Fetch(offset, maxBytes, replica.ReadUncommitted, true)
	return r.Batches, err
}

// topicsView is the metadata as coordinators see it.
type topicsView struct{ *meta.Image }

var (
	_ coord.Catalog  = topicsView{}
	_ group.Settings = topicsView{}
	_ group.Returns  = topicsView{}
	_ group.Formats  = topicsView{}
)

// TaggedExpiry is false while a program of feature level 1 may have to read the offsets.
func (v topicsView) TaggedExpiry() bool { return v.Feature(meta.FeatureVersion) >= meta.ClusterLevel }

// GroupTimes returns the session timeout and heartbeat interval configured for a group.
func (v topicsView) GroupTimes(id string) group.Times {
	return broker.TimesOf(func(key string) string {
		value, _ := v.Image.GroupConfig(id, key)
		return value
	})
}

// Name resolves a topic id.
func (v topicsView) Name(id [16]byte) (string, bool) {
	if t := v.Image.Topic(id); t != nil {
		return t.Name, true
	}
	return "", false
}

// Topic returns a topic's id and partition count.
func (v topicsView) Topic(name string) (id [16]byte, partitions int32, ok bool) {
	t := v.TopicByName(name)
	if t == nil {
		return id, 0, false
	}
	if v.Returning(t) {
		return t.ID, 0, true
	}
	return t.ID, int32(len(t.Partitions)), true
}

// ReturningPartitions implements group.Returns.
func (v topicsView) ReturningPartitions(id [16]byte) int32 {
	if t := v.Image.Topic(id); t != nil && v.Returning(t) {
		return int32(len(t.Partitions))
	}
	return 0
}

// Names iterates over all topic names.
func (v topicsView) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := range v.Topics() {
			if !yield(t.Name) {
				return
			}
		}
	}
}

// Version increases with every metadata change.
func (v topicsView) Version() uint64 { return v.Index() + 1 }
