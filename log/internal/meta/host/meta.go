// Package host runs the metadata on a node: it connects the member of the quorum with its log,
// the other nodes and the controller, and publishes each new image.
//
//	m, err := host.Open(ctx, host.Options{FS: fs, Dir: dir, ...})
//	results, err := m.CreateTopics(ctx, meta.CreateTopics{Topics: ...})
//	topic := m.Image().TopicByName("clicks")
package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/peer"
)

// ErrClosed means that the metadata was closed or has failed. Options.Fatal receives
// the cause of a failure.
var ErrClosed = errors.New("metadata closed")

// Options configures Open. FS, Dir, ClusterID and Directory are required.
type Options struct {
	FS vfs.FS
	// Dir holds the raft log and its snapshots, inside the data directory. Open creates it.
	Dir string
	// Used means that the data directory already has partitions, so missing metadata was
	// lost and must not be recreated.
	Used bool
	// ClusterID is the data directory's cluster id. A new cluster adopts it; existing
	// metadata must match it.
	ClusterID meta.ID
	// Directory is the id of the data directory; its RaftID is this member.
	Directory meta.ID
	// Peers reaches the other nodes, and Open starts it. It is nil on a lone node.
	Peers *peer.Network
	// Joined means that the directory has joined an existing cluster. An empty log then waits
	// for the leader's snapshot instead of bootstrapping.
	Joined bool
	// Waiting, if set, is told why Open or RegisterBroker is still waiting for other nodes.
	Waiting func(reason string)
	// DefaultPartitions, DefaultReplicas, MaxPartitions and Timing are as in meta.ControllerOptions.
	DefaultPartitions int32
	DefaultReplicas   int
	MaxPartitions     int
	Timing            meta.Timing
	// Source generates ids; if nil, one is seeded by the operating system.
	Source *rand.Rand
	// Logger logs leadership changes and snapshots; nil means slog.Default.
	Logger *slog.Logger
	// Fatal is called at most once, when the log is unwritable or holds unsupported data.
	// No further change is accepted, and the node must stop.
	Fatal func(error)

	snapshotEvery uint64        // as in quorum.MemberOptions, for tests
	tick          time.Duration // TickInterval, except in tests
}

// Meta is a member of the metadata quorum and the image that it has applied. It may
// be used concurrently.
type Meta struct {
	opts   Options
	image  atomic.Pointer[meta.Image]
	driver *core.Driver
	duties controllerHost
	loop   *loop
	fresh  bool
	closed atomic.Bool

	mu       sync.Mutex
	watchers map[chan struct{}]struct{}
}

// Image returns the latest image, which reflects every completed call on m.
func (m *Meta) Image() *meta.Image { return m.image.Load() }

// DefaultReplicas returns the replication factor that this node, as the controller, wants for a
// topic that asks for none.
func (m *Meta) DefaultReplicas() int { return cmp.Or(m.opts.DefaultReplicas, meta.DefaultReplicas) }

// Fresh reports whether Open found no metadata and bootstrapped a new cluster.
func (m *Meta) Fresh() bool { return m.fresh }

// Watch returns a channel that is signaled after the image changes. Signals are
// coalesced; call Image after each. stop ends the watch.
func (m *Meta) Watch() (changed <-chan struct{}, stop func()) {
	ch := make(chan struct{}, 1)
	m.mu.Lock()
	m.watchers[ch] = struct{}{}
	m.mu.Unlock()
	return ch, func() {
		m.mu.Lock()
		delete(m.watchers, ch)
		m.mu.Unlock()
	}
}

// install publishes an image. It runs on the loop's goroutine.
func (m *Meta) install(im *meta.Image) {
	m.image.Store(im)
	m.mu.Lock()
	defer m.mu.Unlock()
	for ch := range m.watchers {
		mailbox.Notify(ch)
	}
}

// Barrier returns once m's image has every change that was committed before the call. A
// majority confirms the leader, so it fails on a node that is cut off. It writes nothing, and
// concurrent callers share a round trip.
func (m *Meta) Barrier(ctx context.Context) error {
	if v := m.loop.view.Load(); v.leading && v.soleVoter && !m.loop.stalled.Load() {
		return nil
	}
	ticket := m.loop.tickets.Add(1)
	m.loop.wake()
	return m.retry(ctx, func() bool { return m.loop.view.Load().confirmed >= ticket })
}

// Quorum returns this member's view of the quorum. It never blocks.
func (m *Meta) Quorum() quorum.Quorum { return m.loop.quorum() }

// DescribeQuorum returns the leader's view of the quorum, which has every member's progress,
// or m's own if no leader answers.
func (m *Meta) DescribeQuorum(ctx context.Context) quorum.Quorum {
	own := m.Quorum()
	if own.LeaderNode < 0 || own.Leader == m.opts.Directory.RaftID() {
		return own
	}
	ctx, cancel := context.WithTimeout(ctx, quorum.SilenceTicks*quorum.TickInterval)
	defer cancel()
	var q quorum.Quorum
	if b, err := m.opts.Peers.Call(ctx, own.LeaderNode, methodQuorum, nil); err != nil || plainCodec.Decode(b, &q) != nil {
		return own
	}
	return q
}

// CreateTopics creates topics. The results are in the order of the request.
func (m *Meta) CreateTopics(ctx context.Context, req meta.CreateTopics) ([]meta.TopicResult, error) {
	return Ask[[]meta.TopicResult](ctx, m, req)
}

// DeleteTopics deletes topics. The results are in the order of the request.
func (m *Meta) DeleteTopics(ctx context.Context, req meta.DeleteTopics) ([]meta.TopicResult, error) {
	return Ask[[]meta.TopicResult](ctx, m, req)
}

// CreatePartitions adds partitions to topics. The results are in the order of the request.
func (m *Meta) CreatePartitions(ctx context.Context, req meta.CreatePartitions) ([]meta.TopicResult, error) {
	return Ask[[]meta.TopicResult](ctx, m, req)
}

// AlterConfigs changes configs. The results are in the order of the request.
func (m *Meta) AlterConfigs(ctx context.Context, req meta.AlterConfigs) ([]meta.TopicResult, error) {
	return Ask[[]meta.TopicResult](ctx, m, req)
}

// RegisterBroker registers this incarnation of a node and returns the registration with
// its broker epoch. The node leads no partition before that; afterwards every partition
// it leads has a new leader epoch.
//
// A node leaves b.Incarnation zero, which stands for the one in its History. In a cluster the
// call waits for a majority until ctx ends.
func (m *Meta) RegisterBroker(ctx context.Context, b meta.Broker) (*meta.Broker, error) {
	if b.Incarnation.IsZero() {
		b.Incarnation = m.loop.history.Incarnation()
	}
	if err := m.persist(ctx, func() error {
		req := meta.RegisterBroker{Broker: b}
		if old := m.Image().Broker(b.NodeID); old != nil {
			req.KnownEpoch = old.Epoch
		}
		_, err := Ask[any](ctx, m, req)
		if errors.Is(err, kerr.StaleBrokerEpoch) && m.opts.Peers != nil {
			return inDoubtError{err} // a request of the previous incarnation came first
		}
		return err
	}); err != nil {
		return nil, err
	}
	registered := m.Image().Broker(b.NodeID)
	if registered == nil || registered.Incarnation != b.Incarnation {
		return nil, fmt.Errorf("node %d was registered concurrently by another process", b.NodeID)
	}
	return registered, nil
}

// Propose commits records and returns once they are in Image. Metadata changes only
// through it and Ask. An *Error means that nothing changed; after any
// other error the outcome is unknown.
func (m *Meta) Propose(ctx context.Context, records ...meta.Record) error {
	_, err := Ask[any](ctx, m, meta.ProposeRecords{Records: records})
	return err
}
