package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
)

// topicQueues is immutable; it is replaced when the topic gains partitions.
type topicQueues struct {
	name   string
	queues []*queue // by partition
	limits *topicLimits
}

// queue is one partition's batches.
type queue struct {
	tp     TopicPartition
	limits *topicLimits // shared by the topic

	mu   sync.Mutex
	open *record.Builder // guarded by mu; nil if nothing is open
	seq  int32           // next base sequence; guarded by mu
	used time.Time       // see noteUse; guarded by mu

	// The rest is guarded by accumulator.mu.
	ready    []*closedBatch // in order of sequence
	inFlight []*outgoing    // oldest first
	ackedAt  time.Time      // of the last batch; zero after a failure, and when a transaction begins
	added    bool           // added to the transaction (version 1 only)
	stale    *Topic         // metadata that proved wrong
	retries  backoff
	retryAt  time.Time
	end      int64 // offset after the last acknowledged record, or -1

	headed bool // see closedBatch, for open; guarded by mu
}

// closedBatch is a finished, unacknowledged batch. data aliases builder's memory.
type closedBatch struct {
	builder *record.Builder
	data    []byte
	count   int32

	headed bool // the last header of its first record is a Message.BatchHeader
}

// queue returns a partition's queue, looking the partition up if it may be new.
func (a *accumulator) queue(topic string, partition int32) (*queue, error) {
	t := a.queuesOf(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.queues) {
		_, found, err := a.c.findPartition(a.lifetime, TopicPartition{topic, partition})
		if err != nil {
			return nil, fmt.Errorf("write to topic %s: %w", topic, err)
		}
		t = a.addQueues(a.lifetime, found)
	}
	return t.queues[partition], nil
}

// queuesOf returns a topic's queues, or nil if nothing was written to it yet.
func (a *accumulator) queuesOf(topic string) *topicQueues {
	for _, t := range *a.topics.Load() {
		if t.name == topic {
			return t
		}
	}
	return nil
}

// partitions returns a topic's partition count, which is refreshed every metadataAge.
func (a *accumulator) partitions(ctx context.Context, topic string) (int32, error) {
	known := a.queuesOf(topic)
	t := a.c.meta.get(topic)
	if known != nil && t != nil && time.Since(t.fetchedAt) >= metadataAge {
		a.renew(t, known.limits)
	}
	if known != nil && (t == nil || len(t.Partitions) <= len(known.queues)) {
		return int32(len(known.queues)), nil
	}
	t, err := a.c.findTopic(ctx, topic)
	if err != nil {
		return 0, fmt.Errorf("write to topic %s: %w", topic, err)
	}
	return int32(len(a.addQueues(ctx, t).queues)), nil
}

// addQueues creates a topic's missing queues.
func (a *accumulator) addQueues(ctx context.Context, t *Topic) *topicQueues {
	var limits *topicLimits
	if known := a.queuesOf(t.Name); known != nil {
		limits = known.limits
	} else {
		limits = &topicLimits{renewedAt: time.Now()}
		limits.bytes.Store(int64(a.o.BatchBytes))
		a.learnRules(ctx, t.Name, limits)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	grown := &topicQueues{name: t.Name, limits: limits}
	all := slices.Clone(*a.topics.Load())
	at := slices.IndexFunc(all, func(have *topicQueues) bool { return have.name == t.Name })
	if at < 0 {
		all, at = append(all, nil), len(all)
	} else if len(all[at].queues) >= len(t.Partitions) {
		return all[at]
	} else {
		grown.queues, grown.limits = slices.Clone(all[at].queues), all[at].limits
	}
	for p := len(grown.queues); p < len(t.Partitions); p++ {
		grown.queues = append(grown.queues, &queue{tp: TopicPartition{t.Name, int32(p)}, limits: grown.limits, end: -1})
	}
	all[at] = grown
	a.topics.Store(&all)
	return grown
}

// renew refreshes a topic's metadata and rules in the background.
func (a *accumulator) renew(t *Topic, limits *topicLimits) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil || a.sending.refreshing[t.Name] {
		return
	}
	a.sending.refreshing[t.Name] = true
	a.start(func(ctx context.Context) {
		limits.rejected.Store(0)
		limits.bytes.Store(int64(a.o.BatchBytes))
		_, _ = a.c.refresh(ctx, t.Name, t) // on failure, keep the cached metadata
		a.learnRules(ctx, t.Name, limits)
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.sending.refreshing, t.Name)
	})
}

// close finishes the open batch, if it has records, and wakes the sender; q.mu is held.
func (a *accumulator) close(q *queue) error {
	if q.open != nil && q.open.Len() > 0 {
		defer a.wake.Notify()
	}
	return a.enqueue(q)
}

// enqueue is close, but leaves it to the caller to wake the sender.
func (a *accumulator) enqueue(q *queue) error {
	b := q.open
	if b == nil || b.Len() == 0 {
		return nil
	}
	q.open = nil
	a.mu.Lock()
	id := a.producer
	compressor := takeLast(&a.compressors)
	a.mu.Unlock()
	attributes := int16(a.codecFor(q.limits))
	if a.txnID != nil {
		attributes |= record.AttrTransactional
	}
	data := b.FinishWith(compressor, record.Header{LeaderEpoch: -1, Attributes: attributes, ProducerID: id.id, ProducerEpoch: id.epoch, BaseSequence: q.seq})
	batch := &closedBatch{builder: b, data: data, count: int32(b.Len()), headed: q.headed}
	q.seq = record.NextSequence(q.seq, batch.count)

	a.mu.Lock()
	defer a.mu.Unlock()
	a.compressors = append(a.compressors, compressor)
	if a.err != nil {
		return a.err
	}
	q.ready = append(q.ready, batch)
	a.pending++
	a.unacked += a.sizeOf(batch)
	return nil
}

// sizeOf returns what a batch counts towards BufferBytes. Only the caller's own choice of a codec lowers that:
// the builder keeps the uncompressed bytes, and a topic's config must not raise a program's memory.
func (a *accumulator) sizeOf(b *closedBatch) int64 {
	if a.codec != record.None {
		return int64(len(b.data))
	}
	return int64(b.builder.Size())
}
