package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// produceTimeoutMs is how long a broker may wait for its followers.
	produceTimeoutMs = 30_000
	// maxRequestBytes bounds one Produce. Azure Event Hubs closes the connection above
	// 1 046 528 bytes, and Java's client sends no more either. A larger batch is sent alone.
	maxRequestBytes = 1_040_000
	// batchOverhead exceeds what a Produce adds to a batch and its topic's name.
	batchOverhead = 32
	// maxRequests bounds the Produce requests that are sent to a broker at once.
	maxRequests = 16
	// unknownTopicTries bounds the lookups of an unknown topic, to about four seconds.
	unknownTopicTries = 12
	// warnInterval is the minimum time between warnings about retries.
	warnInterval = 10 * time.Second
)

// sending is the sender's state, guarded by accumulator.mu.
type sending struct {
	ctx         context.Context // for requests; canceled by discard
	cancel      context.CancelFunc
	inFlight    int           // requests and lookups
	busy        map[int32]int // Produce requests in flight, by broker
	refreshing  map[string]bool
	addingTxn   bool
	lastWarning time.Time
	// throttled has the end of each broker's throttle. Until then the broker reads nothing, and further
	// requests would only run into their timeouts.
	throttled map[int32]time.Time
}

func (s *sending) init(lifetime context.Context) {
	if s.cancel != nil {
		s.cancel()
	}
	s.ctx, s.cancel = context.WithCancel(lifetime)
	s.busy, s.refreshing = map[int32]int{}, map[string]bool{}
	s.addingTxn = false
	s.throttled = map[int32]time.Time{}
}

// hasRoom reports whether a broker can get another Produce.
func (s *sending) hasRoom(broker int32, now time.Time) bool {
	return s.busy[broker] == 0 || s.busy[broker] < maxRequests && !now.Before(s.throttled[broker])
}

// runSender sends ready batches until shutdown. It starts one goroutine per request,
// which wakes it when done.
func (a *accumulator) runSender() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		timer.Reset(a.dispatch())
		select {
		case <-a.wake:
		case <-timer.C:
		case <-a.lifetime.Done():
			return
		}
	}
}

// dispatch starts every request that can be started and returns how long until
// a retry is due.
func (a *accumulator) dispatch() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	pause := time.Hour
	if a.err != nil {
		return pause
	}
	now := time.Now()
	ready := map[int32][]*outgoing{}
	var add []*queue
	for _, t := range *a.topics.Load() {
		for _, q := range t.queues {
			if !q.maySend(now) {
				continue
			}
			if left := q.retryAt.Sub(now); left > 0 {
				pause = min(pause, left)
				continue
			}
			if !a.implicitAdd && !q.added {
				add = append(add, q)
				continue
			}
			leader, topic, ok := a.leader(q)
			behind := len(q.inFlight) > 0
			if !ok || behind && q.inFlight[0].leader != leader {
				continue
			}
			a.renewRules(t, now)
			ready[leader] = append(ready[leader], &outgoing{q: q, batch: q.ready[len(q.inFlight)], topic: topic, leader: leader, behind: behind})
		}
	}
	if len(add) > 0 && !a.sending.addingTxn {
		a.sending.addingTxn = true
		a.start(func(ctx context.Context) { a.addPartitions(ctx, add) })
	}
	for leader, rest := range ready {
		for len(rest) > 0 && a.sending.hasRoom(leader, now) {
			out := rest[:fitRequest(rest)]
			rest = rest[len(out):]
			a.sending.busy[leader]++
			for _, o := range out {
				o.q.inFlight = append(o.q.inFlight, o)
			}
			a.start(func(ctx context.Context) { a.send(ctx, leader, out) })
		}
	}
	return pause
}

// fitRequest returns how many of the batches go into the next Produce; at least one.
func fitRequest(out []*outgoing) int {
	size := 0
	for i, o := range out {
		if size += len(o.batch.data) + len(o.q.tp.Topic) + batchOverhead; size > maxRequestBytes && i > 0 {
			return i
		}
	}
	return len(out)
}

// start runs f in a goroutine that counts as in flight; a.mu is held.
func (a *accumulator) start(f func(context.Context)) {
	a.sending.inFlight++
	ctx := a.sending.ctx
	a.wg.Go(func() {
		f(ctx)
		a.mu.Lock()
		a.sending.inFlight--
		a.broadcast()
		a.mu.Unlock()
		a.wake.Notify()
	})
}

// leader returns the partition's leader if known, and otherwise starts a lookup; a.mu is held.
func (a *accumulator) leader(q *queue) (int32, *Topic, bool) {
	t := a.c.meta.get(q.tp.Topic)
	if t != nil && t != q.stale {
		if p, err := t.partition(q.tp.Partition); err == nil && p.Leader >= 0 {
			return p.Leader, t, true
		}
	}
	if !a.sending.refreshing[q.tp.Topic] {
		a.sending.refreshing[q.tp.Topic] = true
		a.start(func(ctx context.Context) { a.lookUp(ctx, q, t) })
	}
	return -1, nil, false
}

// lookUp refreshes a topic's leaders.
func (a *accumulator) lookUp(ctx context.Context, q *queue, stale *Topic) {
	t, err := a.c.refresh(ctx, q.tp.Topic, stale)
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.sending.refreshing, q.tp.Topic)
	switch {
	case ctx.Err() != nil:
		return
	case errors.Is(err, ErrUnknownTopic) && q.retries.n < unknownTopicTries:
		// A new topic may not have reached this broker yet.
	case err != nil && !transient(ctx, err):
		a.fail(fmt.Errorf("write to %s: %w", q.tp, err))
		return
	case err == nil:
		q.stale = nil
		if p, err := t.partition(q.tp.Partition); err == nil && p.Leader >= 0 {
			return
		}
	}
	a.backOff(q, err)
}

// backOff delays a queue's next attempt; a.mu is held.
func (a *accumulator) backOff(q *queue, cause error) {
	now := time.Now()
	q.retryAt = now.Add(q.retries.next())
	if q.retries.n >= warnAfter && cause != nil && now.Sub(a.sending.lastWarning) > warnInterval {
		a.sending.lastWarning = now
		a.o.Logger.Warn("cannot write, still trying", "partition", q.tp.String(), "attempts", q.retries.n, "error", cause)
	}
}

// send sends one Produce with one batch per partition.
func (a *accumulator) send(ctx context.Context, leader int32, out []*outgoing) {
	ctx = context.WithValue(ctx, onOrderedKey{}, func() { a.markOrdered(out) })
	resp, err := a.c.cluster.Broker(leader).Request(ctx, a.request(out))
	var throttledUntil time.Time
	if answer, ok := resp.(*kmsg.ProduceResponse); ok && err == nil && answer.ThrottleMillis > 0 {
		throttledUntil = time.Now().Add(time.Duration(answer.ThrottleMillis) * time.Millisecond)
		if a.o.Throttled != nil {
			a.o.Throttled(throttledUntil)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sending.busy[leader]--
	a.sending.throttled[leader] = throttledUntil
	if ctx.Err() != nil {
		return // discarded, regardless of the response
	}
	if errors.Is(err, ErrUnsupported) {
		a.fail(err)
		return
	}
	var answers map[TopicPartition]*kmsg.ProduceResponseTopicPartition
	if err == nil {
		answers = partitionResponses(resp.(*kmsg.ProduceResponse), out)
	}
	for _, o := range out {
		o.done = true
		o.answer, o.err = answers[o.q.tp], err
		a.completeInOrder(o.q)
	}
}

func (a *accumulator) request(out []*outgoing) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID = a.txnID
	req.Acks = -1
	req.TimeoutMillis = produceTimeoutMs
	for _, o := range out {
		n := len(req.Topics)
		if n == 0 || req.Topics[n-1].Topic != o.q.tp.Topic {
			t := kmsg.NewProduceRequestTopic()
			t.Topic, t.TopicID = o.q.tp.Topic, o.topic.ID
			req.Topics = append(req.Topics, t)
			n++
		}
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = o.q.tp.Partition, o.batch.data
		req.Topics[n-1].Partitions = append(req.Topics[n-1].Partitions, p)
	}
	return req
}

func partitionResponses(resp *kmsg.ProduceResponse, out []*outgoing) map[TopicPartition]*kmsg.ProduceResponseTopicPartition {
	names := map[[16]byte]string{}
	for _, o := range out {
		names[o.topic.ID] = o.q.tp.Topic
	}
	answers := map[TopicPartition]*kmsg.ProduceResponseTopicPartition{}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		name := cmp.Or(t.Topic, names[t.TopicID])
		for j := range t.Partitions {
			answers[TopicPartition{name, t.Partitions[j].Partition}] = &t.Partitions[j]
		}
	}
	return answers
}

// completeBatch handles the outcome for the head of a queue; a.mu is held.
func (a *accumulator) completeBatch(o *outgoing) {
	o.q.ackedAt = time.Time{}
	if o.err != nil {
		o.q.stale = o.topic
		a.backOff(o.q, o.err)
		return
	}
	p := o.answer
	if p == nil {
		a.backOff(o.q, fmt.Errorf("the response omits %s", o.q.tp))
		return
	}
	brokerErr := brokerError(p.ErrorCode, p.ErrorMessage, "write %d records (%d bytes) to %s", o.batch.count, len(o.batch.data), o.q.tp)
	switch k := classify(p.ErrorCode); {
	case k == kindOK, p.ErrorCode == kerr.DuplicateSequenceNumber.Code:
		if p.BaseOffset >= 0 {
			o.q.end = p.BaseOffset + int64(o.batch.count)
		}
		o.q.ackedAt = time.Now()
		a.ack(o.q)
	case k == kindRefresh, p.ErrorCode == kerr.RequestTimedOut.Code: // a deposed leader commits nothing
		o.q.stale = o.topic
		a.backOff(o.q, brokerErr)
	case k == kindRetriable:
		a.backOff(o.q, brokerErr)
	case o.behind && p.ErrorCode == kerr.OutOfOrderSequenceNumber.Code: // it may have overtaken on a new connection
		a.backOff(o.q, brokerErr)
	case rejectsRecords(p.ErrorCode):
		a.isolate(o, p, brokerErr)
	default:
		a.fail(brokerErr)
	}
}

// addPartitions adds partitions to a transaction of version 1.
func (a *accumulator) addPartitions(ctx context.Context, add []*queue) {
	a.mu.Lock()
	id := a.producer
	a.mu.Unlock()
	err := a.c.addPartitionsToTxn(ctx, *a.txnID, id, add)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sending.addingTxn = false
	switch {
	case ctx.Err() != nil:
	case err == nil:
		for _, q := range add {
			q.added = true
		}
	case transient(ctx, err):
		for _, q := range add {
			a.backOff(q, err)
		}
	default:
		a.fail(err)
	}
}
