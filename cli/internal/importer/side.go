package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

const (
	// fetchBytes bounds a fetch, unless its first batch is larger.
	fetchBytes  = 2 << 20
	fetchWaitMs = 500
	// changeTimeoutMs is how long the target may take to confirm a change.
	changeTimeoutMs = 15_000
)

// The timestamps by which ListOffsets asks for a log's bounds.
const (
	logEnd   = -1
	logStart = -2
)

// side is the source or the target: a client.Cluster whose errors name it. It is safe for concurrent use.
type side struct {
	name    string
	cluster client.Cluster
	layout  atomic.Pointer[layout]
}

// layout is a cluster's metadata.
type layout struct {
	clusterID string
	topics    map[string]*topicLayout
	names     map[[16]byte]string
	addresses []string // of the brokers, sorted
}

type topicLayout struct {
	id       [16]byte // zero before Kafka 2.8
	internal bool
	leaders  []int32
}

// Request implements client.Cluster.
func (s *side) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return requestor{s.name, s.cluster}.Request(ctx, req)
}

// Broker implements client.Cluster.
func (s *side) Broker(id int32) kmsg.Requestor { return requestor{s.name, s.cluster.Broker(id)} }

// requestor names a side in its errors, and marks those of the network as retriable.
type requestor struct {
	name string
	to   kmsg.Requestor
}

func (r requestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := r.to.Request(ctx, req)
	if err == nil {
		return resp, nil
	}
	if _, answered := errors.AsType[*kerr.Error](err); !answered && !transient(err) && !errors.Is(err, client.ErrUnsupported) {
		err = fmt.Errorf("%w (%w)", err, client.ErrRetriable)
	}
	return nil, fmt.Errorf("%s at the %s: %w", kmsg.NameForKey(req.Key()), r.name, err)
}

// failure returns the error for a response's code, or nil. The format describes the operation.
func (s *side) failure(code int16, message *string, format string, args ...any) error {
	if code == 0 {
		return nil
	}
	return fmt.Errorf("%s at the %s: %w", fmt.Sprintf(format, args...), s.name, clusterctl.WithMessage(kerr.ErrorForCode(code), *cmp.Or(message, new(""))))
}

// refresh reads the metadata. It names no topic, so no broker creates one.
func (s *side) refresh(ctx context.Context) (*layout, error) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	if err := s.failure(resp.ErrorCode, nil, "list topics"); err != nil {
		return nil, err
	}
	l := &layout{clusterID: *cmp.Or(resp.ClusterID, new("")), topics: map[string]*topicLayout{}, names: map[[16]byte]string{}}
	for _, b := range resp.Brokers {
		l.addresses = append(l.addresses, fmt.Sprint(b.Host, ":", b.Port))
	}
	slices.Sort(l.addresses)
	for _, t := range resp.Topics {
		name := *cmp.Or(t.Topic, new(""))
		if err := s.failure(t.ErrorCode, nil, "describe topic %s", name); err != nil {
			return nil, err
		}
		leaders := make([]int32, len(t.Partitions))
		for _, p := range t.Partitions {
			if p.Partition >= 0 && int(p.Partition) < len(leaders) {
				leaders[p.Partition] = p.Leader
			}
		}
		l.names[t.TopicID] = name
		l.topics[name] = &topicLayout{t.TopicID, t.IsInternal || name == "__remote_log_metadata", leaders}
	}
	s.layout.Store(l)
	return l, nil
}

// replica is a partition on one side, and its bounds when they were last listed.
type replica struct {
	client.TopicPartition
	topicID [16]byte
	// stable is the last stable offset, and end the high watermark.
	start, stable, end int64
	err                error // why the bounds are unknown
}

// leader returns the partition's leader as of the last refresh, or -1.
func (s *side) leader(r *replica) int32 {
	if t := s.layout.Load().topics[r.Topic]; t != nil && int(r.Partition) < len(t.leaders) {
		return t.leaders[r.Partition]
	}
	return -1
}

// listBounds sets the bounds or the error of each replica. Those of a topic must be adjacent.
func (s *side) listBounds(ctx context.Context, replicas ...*replica) {
	byLeader := map[int32][]*replica{}
	for _, r := range replicas {
		r.err = nil
		if leader := s.leader(r); leader >= 0 {
			byLeader[leader] = append(byLeader[leader], r)
		} else {
			r.err = s.failure(kerr.LeaderNotAvailable.Code, nil, "find %s", r)
		}
	}
	inParallel(slices.Collect(maps.Keys(byLeader)), func(leader int32) {
		to, led := s.Broker(leader), byLeader[leader]
		// Offsets only grow, so in this order none is above the next.
		s.listOffsets(ctx, to, led, logStart, client.ReadUncommitted, func(r *replica) *int64 { return &r.start })
		s.listOffsets(ctx, to, led, logEnd, client.ReadCommitted, func(r *replica) *int64 { return &r.stable })
		s.listOffsets(ctx, to, led, logEnd, client.ReadUncommitted, func(r *replica) *int64 { return &r.end })
	})
}

// listOffsets sets one field of the replicas that have no error yet.
func (s *side) listOffsets(ctx context.Context, to kmsg.Requestor, replicas []*replica, timestamp int64, level client.Isolation, field func(*replica) *int64) {
	req := kmsg.NewPtrListOffsetsRequest()
	level.Apply(&req.IsolationLevel, &req.UnknownTags)
	unanswered := map[client.TopicPartition]*replica{}
	for _, r := range replicas {
		if r.err != nil {
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != r.Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: r.Topic})
		}
		t, p := &req.Topics[len(req.Topics)-1], kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = r.Partition, timestamp
		t.Partitions = append(t.Partitions, p)
		unanswered[r.TopicPartition] = r
	}
	if len(unanswered) == 0 {
		return
	}
	resp, err := req.RequestWith(ctx, to)
	for i := 0; err == nil && i < len(resp.Topics); i++ {
		for _, p := range resp.Topics[i].Partitions {
			if r := unanswered[client.TopicPartition{Topic: resp.Topics[i].Topic, Partition: p.Partition}]; r != nil {
				*field(r) = p.Offset
				r.err = s.failure(p.ErrorCode, nil, "list the offsets of %s", r)
				delete(unanswered, r.TopicPartition)
			}
		}
	}
	for _, r := range unanswered {
		r.err = cmp.Or(err, s.failure(kerr.OffsetNotAvailable.Code, nil, "list the offsets of %s", r))
	}
}

// read is one partition of a fetch.
type read struct {
	*replica
	offset int64
	// answer is nil if the broker has left the partition out, as it does for a client over its quota.
	answer *kmsg.FetchResponseTopicPartition
}

// fetch sets the answers of reads, which have one leader. Those of a topic must be adjacent.
func (s *side) fetch(ctx context.Context, level client.Isolation, reads ...*read) error {
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes = 1, fetchBytes
	req.MaxWaitMillis = fetchWaitMs
	req.IsolationLevel = int8(level)
	clusterapi.Put(&req.UnknownTags, clusterapi.ExactIsolation{}) // aborted batches are copied and compared too
	for _, r := range reads {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != r.Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: r.Topic, TopicID: r.topicID})
		}
		t, p := &req.Topics[len(req.Topics)-1], kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset = r.Partition, r.offset
		p.PartitionMaxBytes = fetchBytes
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := req.RequestWith(ctx, s.Broker(s.leader(reads[0].replica)))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			at := slices.IndexFunc(reads, func(r *read) bool { return r.is(t.Topic, t.TopicID, p.Partition) })
			if at >= 0 && (resp.ThrottleMillis == 0 || len(p.RecordBatches) > 0) {
				reads[at].answer = &t.Partitions[i]
			}
		}
	}
	return s.failure(resp.ErrorCode, nil, "fetch")
}

// is reports whether a response means r. It has a topic's name or its ID, by its version.
func (r *replica) is(topic string, id [16]byte, partition int32) bool {
	return partition == r.Partition && (topic == r.Topic || topic == "" && id == r.topicID)
}
