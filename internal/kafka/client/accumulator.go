package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/wait"
)

// accumulator collects records into one open batch per partition, while its sender delivers
// full batches in the background. Producer and TxnProducer are thin wrappers around it.
//
// One lock around everything would be taken once per record by every task of the
// engine. Instead each partition has its own lock, which covers only the open
// batch; the lock of the accumulator is taken once per batch.
//
//  1. Lock order: queue.mu, then accumulator.mu.
//  2. Sequence numbers are assigned under queue.mu when a batch is closed, so a
//     partition's batches are numbered consecutively in append order.
//  3. A partition's batches are sent in order (see outgoing); a batch leaves the
//     queue when it is acknowledged or when everything is discarded.
//  4. The bytes of a batch are reused only when no request refers to them.
//  5. After an error nothing more is sent until reset.
type accumulator struct {
	c     *Client
	o     ProducerOptions
	txnID *string      // nil: idempotent only
	codec record.Codec // from the options; see codecFor

	optionsErr error // invalid options; permanent

	// topics is copy-on-write, so Append finds its queue without a lock. A pipeline
	// writes to only a few topics, so a scan beats a map.
	topics atomic.Pointer[[]*topicQueues]
	failed atomic.Bool // err is set

	lifetime context.Context // canceled on close
	end      context.CancelFunc
	wake     wait.Signal // wakes the sender
	wg       sync.WaitGroup

	mu sync.Mutex
	// The rest is guarded by mu.
	producer    identity
	implicitAdd bool // transaction version 2, or not transactional
	err         error
	closed      bool
	begun       bool  // something was appended since the last reset
	unacked     int64 // bytes of closed batches; see sizeOf
	pending     int   // closed batches
	changed     chan struct{}
	free        []*record.Builder
	compressors []*record.Compressor // idle; one in each builder would take megabytes per partition
	sending     sending
}

// identity is a producer id and epoch. The id is -1 until one is assigned.
type identity struct {
	id    int64
	epoch int16
}

func newAccumulator(c *Client, o ProducerOptions, txnID *string) *accumulator {
	o.defaults(c)
	a := &accumulator{c: c, o: o, txnID: txnID, wake: wait.NewSignal(), changed: make(chan struct{}), implicitAdd: true}
	a.producer = identity{-1, -1}
	a.topics.Store(&[]*topicQueues{})
	codec, err := record.ParseCodec(cmp.Or(o.Compression, "none"))
	if err != nil {
		a.optionsErr = err
		a.fail(err)
	}
	a.codec = codec
	a.lifetime, a.end = context.WithCancel(context.Background())
	a.sending.init(a.lifetime)
	a.wg.Go(a.runSender)
	return a
}

// maxRecordBytes keeps a single-record batch within the 2 GiB range of its length
// field. Brokers have much lower limits.
const maxRecordBytes = 1<<30 - 1

// append is appendAll for one record.
func (a *accumulator) append(topic string, partition int32, timestampMs int64, key, value []byte, headers []Header) error {
	_, err := a.appendRun(topic, []Message{{Partition: partition, TimestampMs: timestampMs, Key: key, Value: value, Headers: headers}})
	return err
}

// appendAll implements Producer.AppendAll.
func (a *accumulator) appendAll(topic string, messages []Message) (n int, err error) {
	for run := 0; n < len(messages) && err == nil; n += run {
		run, err = a.appendRun(topic, messages[n:])
	}
	return n, err
}

// appendRun appends the first message, and under the same lock those that follow it into its partition.
func (a *accumulator) appendRun(topic string, messages []Message) (n int, err error) {
	if a.failed.Load() {
		return 0, a.failure()
	}
	q, err := a.queue(topic, messages[0].Partition)
	if err != nil {
		return 0, err
	}
	first := &messages[0]
	if err := a.admit(q, first.TimestampMs, first.Key); err != nil {
		return 0, err
	}
	rules, limit := q.limits.rules.Load(), int(q.limits.bytes.Load())
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range messages {
		m := &messages[i]
		admitted := m.TimestampMs == first.TimestampMs && (m.Key == nil) == (first.Key == nil)
		if m.Partition != first.Partition || !admitted && rules != nil && rules.check(m.TimestampMs, m.Key) != nil {
			return i, nil // admit may send a request, so it judges that message outside the lock
		}
		if q.open == nil || q.open.Len() == 0 || !q.open.AppendWithin(limit, m.TimestampMs, m.Key, m.Value, m.Headers) {
			if err := a.appendToNewBatch(q, m); err != nil {
				return i, err
			}
		}
	}
	return len(messages), nil
}

// appendToNewBatch closes the open batch, if it has records, and begins the next with m; q.mu is held.
func (a *accumulator) appendToNewBatch(q *queue, m *Message) error {
	err := a.close(q)
	if err == nil && q.open == nil {
		q.open, err = a.builder()
	}
	if err != nil {
		return err
	}
	if m.BatchHeader != nil {
		err := a.appendFirst(q, m, append(slices.Clip(m.Headers), m.BatchHeader()))
		if !errors.Is(err, ErrRecordTooLarge) || a.failed.Load() {
			return err
		}
	}
	return a.appendFirst(q, m, m.Headers)
}

// appendFirst appends m with the given headers to an empty batch; q.mu is held.
func (a *accumulator) appendFirst(q *queue, m *Message, headers []Header) error {
	q.headed = len(headers) > len(m.Headers)
	if q.open.AppendWithin(int(q.limits.bytes.Load()), m.TimestampMs, m.Key, m.Value, headers) {
		return nil
	}
	return a.appendAlone(q, m.TimestampMs, m.Key, m.Value, headers)
}

// builder returns an empty builder, blocking while too many bytes are unacknowledged.
func (a *accumulator) builder() (*record.Builder, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.err == nil && a.unacked >= a.o.BufferBytes {
		a.wake.Notify() // a flush may have filled the buffer, and now wait for this queue
		if err := a.await(a.lifetime); err != nil {
			break
		}
	}
	if a.closed {
		return nil, ErrClosed
	}
	if a.err != nil {
		return nil, a.err
	}
	if a.producer.id < 0 {
		if err := a.identify(); err != nil {
			return nil, err
		}
	}
	a.begun = true
	return takeLast(&a.free), nil
}

// takeLast removes and returns the last element of a free list, or a new one.
func takeLast[T any](free *[]*T) *T {
	n := len(*free)
	if n == 0 {
		return new(T)
	}
	last := (*free)[n-1]
	*free = (*free)[:n-1]
	return last
}

// identify requests a producer id. a.mu is held, and released during the request.
func (a *accumulator) identify() error {
	if a.txnID != nil {
		return errNotInitialised
	}
	a.mu.Unlock()
	got, err := a.c.initProducerID(a.lifetime, nil, 0)
	a.mu.Lock()
	if err == nil && a.producer.id < 0 {
		a.producer = got
	}
	return err
}

// flush closes all open batches and waits for every acknowledgement. It wakes the sender only
// for a full request and at the end, so that small batches share a request.
func (a *accumulator) flush(ctx context.Context) error {
	size := 0
	for _, t := range *a.topics.Load() {
		for _, q := range t.queues {
			q.mu.Lock()
			if q.open != nil {
				size += q.open.Size()
			}
			err := a.enqueue(q)
			q.mu.Unlock()
			if err != nil {
				return err
			}
			if size >= maxRequestBytes {
				size = 0
				a.wake.Notify()
			}
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pending > 0 {
		a.wake.Notify()
	}
	for a.err == nil && a.pending > 0 {
		if err := a.await(ctx); err != nil {
			return fmt.Errorf("wait for %d batches to be acknowledged: %w", a.pending, err)
		}
	}
	return a.err
}

// await waits for a broadcast. a.mu is held, and released during the wait.
func (a *accumulator) await(ctx context.Context) error {
	changed := a.changed
	a.mu.Unlock()
	defer a.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// broadcast wakes all callers of await; a.mu is held.
func (a *accumulator) broadcast() {
	close(a.changed)
	a.changed = make(chan struct{})
}

// fail keeps the first error; a.mu is held.
func (a *accumulator) fail(err error) {
	if a.err == nil {
		a.err = err
		a.failed.Store(true)
		a.broadcast()
	}
}

func (a *accumulator) failure() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// ack removes the head of a queue; a.mu is held.
func (a *accumulator) ack(q *queue) {
	batch := q.ready[0]
	q.ready[0] = nil
	q.ready = q.ready[1:]
	q.retries = backoff{}
	a.pending--
	a.unacked -= a.sizeOf(batch)
	a.recycle(batch.builder)
	a.broadcast()
}

// maxFree bounds the pooled builders: one per partition of a typical pipeline.
const maxFree = 64

func (a *accumulator) recycle(b *record.Builder) {
	b.Reset()
	if len(a.free) < maxFree {
		a.free = append(a.free, b)
	}
}

func (a *accumulator) written(tp TopicPartition) int64 {
	t := a.queuesOf(tp.Topic)
	if t == nil || int(tp.Partition) >= len(t.queues) {
		return -1
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return t.queues[tp.Partition].end
}

func (a *accumulator) unacknowledged() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.unacked
}
