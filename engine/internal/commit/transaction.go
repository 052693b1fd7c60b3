package commit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// Transaction is the log's side of the open epoch: what has been written, and how much may be.
type Transaction struct {
	Log         Writer // nil before the first take-over; replaced only while no task runs
	changelog   string // the name of the changelog topic
	limits      epochLimits
	codeStep    time.Duration             // how long a step may take if the pipeline calls a program's Go code; otherwise 0
	deadline    atomic.Pointer[time.Time] // for the operators' step; nil if there is none
	throttle    atomic.Pointer[time.Time] // the end of the producer's latest throttle; nil before the first
	Rejected    *Rejections
	uncommitted atomic.Int64 // see Written
	Wakeup      wait.Signal  // tells the coordinator that the epoch may be ready to end

	mu     sync.Mutex
	topics map[string]int32 // guarded by mu; see Topics
}

// NewTransaction returns a transaction without a Log.
func NewTransaction(p *plan.Plan, epochMax time.Duration) *Transaction {
	limits := newEpochLimits(epochMax, cmp.Or(max(p.Graph.Options.UncommittedMaxBytes, 0), 64<<20))
	return &Transaction{changelog: p.ChangelogTopic(), limits: limits, codeStep: p.CodePacedTo(epochMax), Rejected: newRejections(), topics: map[string]int32{}, Wakeup: wait.NewSignal()}
}

// Written returns about how many bytes the epoch has written. It is 0 only if there are none.
func (t *Transaction) Written() int64 { return t.uncommitted.Load() }

// Topics returns the topics that sinks have written in any epoch, with their numbers of partitions.
func (t *Transaction) Topics() map[string]int32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.topics)
}

func (t *Transaction) addTopic(topic string, partitions int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.topics[topic] = partitions
}

// MaxBytes returns the size at which the epoch is full.
func (t *Transaction) MaxBytes() int64 { return t.limits.bytes }

// Timeout returns the transaction timeout to ask of the log.
func (t *Transaction) Timeout() time.Duration { return t.limits.timeout }

// Shrink makes epochs smaller and their timeout longer, after one has timed out with that many bytes acknowledged.
func (t *Transaction) Shrink(written int64) { t.limits.timedOut(written, t.throttledUntil()) }

// MaxInput returns what the splits may read in an epoch.
func (t *Transaction) MaxInput() dataflow.Input { return t.limits.input }

// Throttled records that a quota delays the producer until some time. Any goroutine can call it.
func (t *Transaction) Throttled(until time.Time) {
	for {
		last := t.throttle.Load()
		if last != nil && last.After(until) || t.throttle.CompareAndSwap(last, &until) {
			break
		}
	}
	t.Wakeup.Notify()
}

func (t *Transaction) throttledUntil() time.Time {
	if until := t.throttle.Load(); until != nil {
		return *until
	}
	return time.Time{}
}

// StartDeadline sets the deadline at which operators must end their step, which is their work in this epoch.
func (t *Transaction) StartDeadline(epochMax time.Duration) {
	step := t.limits.stepTime(epochMax)
	t.deadline.Store(new(time.Now().Add(min(step, cmp.Or(t.codeStep, step)))))
}

// Full reports whether the epoch has reached its size, or has met a quota that its size does not allow for.
func (t *Transaction) Full() bool {
	written := t.uncommitted.Load()
	return written >= t.limits.bytes || written >= MinEpochBytes && t.throttle.Load() != nil && t.limits.repaid.IsZero()
}

// Exhausted reports whether the epoch has reached its size or its time, so that a step must end.
func (t *Transaction) Exhausted() bool {
	deadline := t.deadline.Load()
	return t.Full() || deadline != nil && time.Until(*deadline) <= 0
}

// Reset begins the next epoch. Tasks must be paused.
func (t *Transaction) Reset() { t.uncommitted.Store(0) }

// Close discards what is not committed.
func (t *Transaction) Close() (err error) {
	if t.Log != nil {
		err, t.Log = t.Log.Close(), nil
	}
	return err
}

// NewWriter returns a *TaskWriter.
func (t *Transaction) NewWriter(ctx context.Context) dataflow.Writer {
	return &TaskWriter{ctx: ctx, txn: t, limit: t.limits.bytes, partitions: map[string]int32{}}
}

// TaskWriter counts the bytes that one goroutine writes, and wakes the coordinator at limit.
type TaskWriter struct {
	ctx       context.Context
	txn       *Transaction
	limit     int64
	appended  int64 // bytes of keys, values and headers
	uncounted int64 // bytes that are not in txn.uncommitted yet

	partitions map[string]int32 // the entries that this writer has added to txn.topics

	one     [1]client.Message // saves Append an allocation
	changes changeChunk
}

// countSteps is the number of increments in which writers count up to the limit. The counter is shared, so adding each
// record would move its cache line from core to core.
const countSteps = 4096

// Partitions implements connectors.LogWriter.
func (w *TaskWriter) Partitions(topic string) (int32, error) {
	partitions, err := w.txn.Log.Partitions(w.ctx, topic)
	if err == nil && w.partitions[topic] != partitions {
		w.partitions[topic] = partitions
		w.txn.addTopic(topic, partitions)
	}
	return partitions, err
}

// Append implements connectors.LogWriter.
func (w *TaskWriter) Append(topic string, partition int32, timestampMs int64, key, value []byte) error {
	return w.AppendWithHeaders(topic, partition, timestampMs, key, value, nil)
}

// AppendWithHeaders implements connector.HeaderWriter.
func (w *TaskWriter) AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error {
	w.one[0] = client.Message{Partition: partition, TimestampMs: timestampMs, Key: key, Value: value, Headers: headers}
	_, err := w.AppendAll(topic, w.one[:])
	return err
}

// AppendAll implements connector.BatchWriter.
func (w *TaskWriter) AppendAll(topic string, messages []client.Message) (int, error) {
	acceptable, rejected := w.txn.Rejected.first(topic, messages)
	n, err := w.txn.Log.AppendAll(topic, messages[:acceptable])
	w.count(messages[:n])
	switch {
	case err == nil && rejected == nil:
		return n, nil
	case err == nil:
		return n, rejectedRecord{rejected}
	case errors.Is(err, client.ErrRecordRefused) && !errors.As(err, new(*client.RefusedRecords)):
		return n, rejectedRecord{err}
	}
	return n, fmt.Errorf("write to %s/%d: %w", topic, messages[n].Partition, err)
}

func (w *TaskWriter) count(messages []client.Message) {
	const overhead = 16 // bytes per record besides key, value and headers
	t, size := w.txn, 0
	for i := range messages {
		m := &messages[i]
		size += len(m.Key) + len(m.Value)
		for _, h := range m.Headers {
			size += len(h.Key) + len(h.Value)
		}
	}
	w.appended += int64(size)
	if w.uncounted += int64(size + overhead*len(messages)); w.uncounted >= w.limit/countSteps || t.uncommitted.Load() == 0 {
		if t.uncommitted.Add(w.uncounted) >= w.limit {
			t.Wakeup.Notify()
		}
		w.uncounted = 0
	}
}

// Flush sends the records that wait, so that the next records begin new batches.
func (w *TaskWriter) Flush() error { return w.txn.Log.Flush(w.ctx) }

func (w *TaskWriter) TakeAppended() (n int64) {
	n, w.appended = w.appended, 0
	return n
}

func (*TaskWriter) TooLarge(err error) bool { return errors.Is(err, client.ErrRecordTooLarge) }

var (
	_ connector.BatchWriter  = (*TaskWriter)(nil)
	_ connector.HeaderWriter = (*TaskWriter)(nil)
)
