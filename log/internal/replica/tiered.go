package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

const (
	// methodProducers takes a producersRequest and returns storage.Log.ProducersBelow.
	methodProducers = "producers"
	// storeTimeout bounds the wait for the store while the node, or a partition, does not serve.
	storeTimeout = 3 * time.Second
)

func newTier(m *Manager) *tier.Tier {
	return tier.New(tier.Options{
		Store: m.o.Tier, ReadOnly: m.o.TierReadOnly, NodeID: m.o.NodeID, Image: m.o.Meta.Image, Ask: m.askAndSync, Uploaders: m.uploaders,
		Cluster: backupCluster{m}, ScrubInterval: m.o.ScrubInterval, CacheBytes: m.TierCacheBytes(),
		Alone: m.o.Peers == nil, Broker: m.Broker, CatchUp: m.catchUp,
		Controls: func() bool { return m.o.Peers == nil || m.o.Meta.Quorum().LeaderNode == m.o.NodeID },
		Interval: m.o.RetentionInterval, RetentionTime: m.retentionTime, CatchUpRate: m.rate(meta.LeaderThrottle), Logger: m.o.Logger,
	})
}

// startTier first checks the store, so that a tiered topic can be created as soon as the node is open.
func (m *Manager) startTier(ctx context.Context) {
	checking, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	m.tier.Check(checking)
	m.work.Go(func() { m.tier.Run(ctx) })
}

// askAndSync sends a request to the controller, and waits until the replicas reflect it.
func (m *Manager) askAndSync(ctx context.Context, request meta.RequestBody) error {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	if _, err := host.Ask[any](ctx, m.o.Meta, request); err != nil {
		return err
	}
	return m.Sync(ctx, m.o.Meta.Image().Index())
}

func (m *Manager) uploaders() (all []*tier.Uploader) {
	for _, r := range m.all() {
		if u := r.uploader(); u != nil {
			all = append(all, u)
		}
	}
	return all
}

// uploader returns nil unless the replica leads a tiered partition.
func (r *local) uploader() *tier.Uploader {
	if r.leader == nil || r.leader.ended() {
		return nil
	}
	return r.leader.uploader.Load()
}

// TierCacheBytes returns the memory for records from the tier.
func (m *Manager) TierCacheBytes() int { return cmp.Or(m.o.TierCacheBytes, tier.DefaultCacheBytes) }

// TierStats returns the node's use of the tier.
func (m *Manager) TierStats() tier.Stats { return m.tier.Stats() }

// TierWaiting reports whether uploads wait until it is certain that the cluster owns the tier; see tier.Tier.Waiting.
func (m *Manager) TierWaiting() (waits bool, reason string) { return m.tier.Waiting() }

// TierFaults returns what is wrong with the node's partitions in the tier, and with the whole store. The latter
// hides failed uploads, which it explains, but not failed reads: a node also reads a store that it cannot write.
func (m *Manager) TierFaults() (partitions []error, store error) {
	store = m.tier.Fault()
	if m.o.Meta.Image().Tier() == nil {
		return nil, store
	}
	for _, r := range m.sorted() {
		if r.tiered == nil {
			continue
		}
		err := r.tiered.Fault()
		if u := r.uploader(); u != nil && store == nil {
			err = cmp.Or(u.Fault(), err)
		}
		if err != nil {
			partitions = append(partitions, TierFault{r.topic.Name, err})
		}
	}
	return partitions, store
}

// TierStatus returns the partition's figures in the tier, or nil if it is not tiered.
func (p *Partition) TierStatus() *tier.Status {
	if u := p.uploader.Load(); u != nil {
		return new(u.Status())
	}
	return nil
}

// setTier starts, changes or, if tiered is nil, ends the leader's work on the tier.
func (p *Partition) setTier(t *meta.Topic, tiered *tier.Partition) {
	var u *tier.Uploader
	if tiered != nil {
		u = tiered.Uploader(p.uploader.Load(), p.log, p, tier.Policy{SegmentBytes: t.Number("segment.bytes"), Local: retention(t.LocalNumber), Total: totalRetention(t)})
	}
	p.uploader.Store(u)
	p.tiered.Store(tiered)
}

// yieldToTier restarts the log of a new leader at the end of the tier, if it lacks records of the tier.
func (c change) yieldToTier() error {
	leads := c.leader != nil && c.leader.LeaderEpoch() == c.state.LeaderEpoch
	if c.tiered == nil || leads {
		return nil
	}
	s := c.tiered.State()
	if c.follower != nil {
		c.dropRole(errNewEpoch) // it may still be changing the log
	}
	if !tier.MustRestart(s, c.state.UncleanEpoch, replicatedLog{c.log}) {
		return nil
	}
	c.dropRole(errNewEpoch)
	logger := c.m.o.Logger.With("topic", c.topic.Name, "partition", c.ref.Index)
	logger.Warn("the leader lacks records that the tier has, and continues after them", "log_end", c.log.LogEnd(), "tier_end", s.End)
	producers, err := c.m.tieredProducers(c.tiered)
	if err != nil {
		logger.Warn("cannot read the state of producers from the tier: a batch that is sent again may be stored twice", "error", err)
	}
	return c.log.Replica().RestartWith(s.End, storage.Horizon{}, producers)
}

// tieredProducers reads the producer state at the end of the tier. Once the store has kept one
// partition waiting, the others go on without it.
func (m *Manager) tieredProducers(p *tier.Partition) ([]byte, error) {
	if time.Now().Unix() < m.skipStoreUntil.Load() {
		return nil, context.DeadlineExceeded
	}
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	producers, err := p.Producers(ctx)
	if ctx.Err() != nil {
		m.skipStoreUntil.Store(time.Now().Add(time.Minute).Unix())
	}
	return producers, err
}

type producersRequest struct {
	Partition   meta.PartitionRef
	LeaderEpoch int32
	Offset      int64
}

// leadersProducers returns the producer state with which the follower of a tiered partition restarts.
// It comes from the leader, so that the ISR can recover while the store is down.
func (f *follower) leadersProducers(offset int64) ([]byte, error) {
	if f.tiered.Load() == nil || offset == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), f.m.o.MaxLag)
	defer cancel()
	f.work.Go(func() {
		select {
		case <-f.resigned:
			cancel()
		case <-ctx.Done():
		}
	})
	request := producersRequest{meta.PartitionRef{Topic: f.topic, Index: f.index}, f.LeaderEpoch(), offset}
	producers, err := f.m.o.Peers.Call(ctx, f.leader, methodProducers, codec.Encode(request))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoProducers, err)
	}
	return producers, nil
}

var errNoProducers = errors.New("the leader has not sent the state of its producers")

func (m *Manager) serveProducers(_ context.Context, _ int32, body []byte) ([]byte, error) {
	var request producersRequest
	if err := codec.Decode(body, &request); err != nil {
		return nil, err
	}
	p, err := m.Partition(request.Partition.Topic, request.Partition.Index)
	if err != nil {
		return nil, err
	}
	producers := p.log.ProducersBelow(request.Offset)
	if p.ended() || p.LeaderEpoch() != request.LeaderEpoch {
		return nil, kerr.NotLeaderForPartition
	}
	return producers, nil
}
