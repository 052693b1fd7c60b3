package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/wait"
)

// Topic is a topic as the cluster describes it. It is immutable.
type Topic struct {
	Name       string
	ID         [16]byte // zero if the cluster predates topic ids
	Internal   bool
	Partitions []Partition

	fetchedAt time.Time
}

// Partition is one partition of a Topic; its number is its index in Topic.Partitions.
type Partition struct {
	Leader      int32 // -1: none at the moment
	LeaderEpoch int32
	Replicas    []int32
	ISR         []int32
}

// String returns "topic/partition".
func (tp TopicPartition) String() string { return fmt.Sprintf("%s/%d", tp.Topic, tp.Partition) }

// metadataAge is how long a producer caches a partition count (Kafka's metadata.max.age.ms).
const metadataAge = 5 * time.Minute

// metadata caches topics. An entry is replaced only when a caller finds it stale. refresh takes
// the value that the caller saw, so many callers with one stale leader cause one request.
type metadata struct {
	asking wait.Lock // held while a request is in flight

	mu     sync.Mutex
	topics map[string]*Topic // guarded by mu
}

func newMetadata() *metadata {
	return &metadata{asking: wait.NewLock(), topics: map[string]*Topic{}}
}

func (m *metadata) get(name string) *Topic {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.topics[name]
}

func (m *metadata) put(t *Topic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.topics[t.Name] = t
}

func (m *metadata) forget(names ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range names {
		delete(m.topics, n)
	}
}

// topic returns a topic from the cache, making one request on a miss.
func (c *Client) topic(ctx context.Context, name string) (*Topic, error) {
	if t := c.meta.get(name); t != nil {
		return t, nil
	}
	return c.refresh(ctx, name, nil)
}

// findTopic is like topic but retries transient errors.
func (c *Client) findTopic(ctx context.Context, name string) (*Topic, error) {
	var t *Topic
	warn := func(err error) { c.logger.Warn("cannot find a topic, still trying", "topic", name, "error", err) }
	err := retry(ctx, warn, func() (err error) {
		t, err = c.topic(ctx, name)
		return err
	})
	return t, err
}

// findPartition looks up a partition, which may be newer than the cache. It retries a
// few times, because new partitions take time to reach every broker.
func (c *Client) findPartition(ctx context.Context, tp TopicPartition) (Partition, *Topic, error) {
	t, err := c.findTopic(ctx, tp.Topic)
	if err != nil {
		return Partition{}, nil, err
	}
	for b := (backoff{}); ; {
		p, missing := t.partition(tp.Partition)
		if missing == nil || tp.Partition < 0 || b.n == newPartitionTries {
			return p, t, missing
		}
		fresh, err := c.refresh(ctx, tp.Topic, t)
		switch {
		case err == nil:
			t = fresh
		case !transient(ctx, err):
			return p, t, err
		}
		if err := b.wait(ctx); err != nil {
			return p, t, err
		}
	}
}

// newPartitionTries bounds the lookups of an unknown partition, to about a third of a second.
const newPartitionTries = 6

// refresh reloads a topic, unless another caller has already replaced stale.
func (c *Client) refresh(ctx context.Context, name string, stale *Topic) (*Topic, error) {
	if !c.meta.asking.Acquire(ctx) {
		return nil, context.Cause(ctx)
	}
	defer c.meta.asking.Release()
	if t := c.meta.get(name); t != nil && t != stale {
		return t, nil
	}
	t, err := c.DescribeTopic(ctx, name)
	if err != nil {
		if errors.Is(err, ErrUnknownTopic) {
			c.meta.forget(name)
		}
		return nil, err
	}
	c.meta.put(t)
	return t, nil
}

// partition finds the partition in a topic.
func (t *Topic) partition(p int32) (Partition, error) {
	if p < 0 || int(p) >= len(t.Partitions) {
		return Partition{}, fmt.Errorf("%s/%d: the topic has %d partitions: %w", t.Name, p, len(t.Partitions), ErrUnknownTopic)
	}
	return t.Partitions[p], nil
}

// Partitions returns the number of a topic's partitions, from the cache if it is known.
func (c *Client) Partitions(ctx context.Context, topic string) (int32, error) {
	t, err := c.findTopic(ctx, topic)
	if err != nil {
		return 0, err
	}
	return int32(len(t.Partitions)), nil
}

// DescribeTopic fetches a topic's metadata, bypassing the cache, or returns
// ErrUnknownTopic. It makes one attempt.
func (c *Client) DescribeTopic(ctx context.Context, name string) (*Topic, error) {
	resp, err := c.fetchMetadata(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("describe topic %s: %w", name, err)
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil && *t.Topic == name {
			if cached := c.meta.get(name); cached != nil && cached.ID != t.TopicID {
				c.meta.forget(name) // or a new reader would fail on the topic that was deleted
			}
			return newTopic(t)
		}
	}
	return nil, fmt.Errorf("describe topic %s: %w", name, ErrUnknownTopic)
}

// ListTopics asks the cluster for all topics, in order of name.
func (c *Client) ListTopics(ctx context.Context) ([]*Topic, error) {
	resp, err := c.fetchMetadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	all := make([]*Topic, 0, len(resp.Topics))
	for i := range resp.Topics {
		t, err := newTopic(&resp.Topics[i])
		if errors.Is(err, ErrUnknownTopic) {
			continue // deleted concurrently
		}
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// SelectTopics asks the cluster for the named topics, or for all if names is nil. It returns those that exist and that keep
// accepts, in order of name. It also caches them, so that their readers need no request for each. It makes one attempt.
func (c *Client) SelectTopics(ctx context.Context, names []string, keep func(name string) bool) ([]*Topic, error) {
	resp, err := c.fetchMetadata(ctx, names...)
	if err != nil {
		return nil, fmt.Errorf("describe topics: %w", err)
	}
	var kept []*Topic
	for i := range resp.Topics {
		if name := resp.Topics[i].Topic; name == nil || !keep(*name) {
			continue
		}
		t, err := newTopic(&resp.Topics[i])
		if errors.Is(err, ErrUnknownTopic) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if cached := c.meta.get(t.Name); cached == nil || cached.ID != t.ID {
			c.meta.put(t)
		}
		kept = append(kept, t)
	}
	slices.SortFunc(kept, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	return kept, nil
}

// ClusterID asks the cluster for its id, "" if it has none. It makes one attempt.
func (c *Client) ClusterID(ctx context.Context) (string, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // none: nil would be all
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return "", fmt.Errorf("ask for the cluster's id: %w", err)
	}
	if resp.ClusterID == nil {
		return "", nil
	}
	return *resp.ClusterID, nil
}

// fetchMetadata asks for the named topics, or for all if none is named.
func (c *Client) fetchMetadata(ctx context.Context, names ...string) (*kmsg.MetadataResponse, error) {
	resp, err := topicsRequest(names).RequestWith(ctx, c.cluster)
	if err != nil {
		return nil, err
	}
	return resp, brokerError(resp.ErrorCode, nil, "ask for metadata")
}

// topicsRequest asks for the named topics, or for all if none is named, and creates
// none.
func topicsRequest(names []string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	for _, n := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(n)
		req.Topics = append(req.Topics, t)
	}
	return req
}

func newTopic(t *kmsg.MetadataResponseTopic) (*Topic, error) {
	name := "?"
	if t.Topic != nil {
		name = *t.Topic
	}
	switch err := kerr.TypedErrorForCode(t.ErrorCode); err {
	case nil:
	case kerr.LeaderNotAvailable:
		if len(t.Partitions) == 0 { // the broker cannot tell yet
			return nil, brokerError(t.ErrorCode, nil, "describe topic %s", name)
		}
	case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID:
		return nil, fmt.Errorf("topic %s: %w", name, ErrUnknownTopic)
	default:
		return nil, brokerError(t.ErrorCode, nil, "describe topic %s", name)
	}
	topic := &Topic{Name: name, ID: t.TopicID, Internal: t.IsInternal, Partitions: make([]Partition, len(t.Partitions)), fetchedAt: time.Now()}
	for i := range topic.Partitions {
		topic.Partitions[i] = Partition{Leader: -1, LeaderEpoch: -1}
	}
	for _, p := range t.Partitions {
		if p.Partition < 0 || int(p.Partition) >= len(topic.Partitions) {
			return nil, fmt.Errorf("describe topic %s: the answer names partition %d of %d", name, p.Partition, len(t.Partitions))
		}
		topic.Partitions[p.Partition] = Partition{Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR}
	}
	return topic, nil
}

// IsMillrace reports whether the brokers are Millrace's. It makes one attempt, and remembers the answer.
func (c *Client) IsMillrace(ctx context.Context) (bool, error) {
	if known := c.millrace.Load(); known != nil {
		return *known, nil
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "millrace", "unknown"
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return false, fmt.Errorf("ask for the brokers' features: %w", err)
	}
	ours := slices.ContainsFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == clusterapi.VersionFeature })
	c.millrace.Store(&ours)
	return ours, nil
}
