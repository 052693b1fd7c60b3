package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

// transaction is the log's side of the open epoch: what has been written, and how much may be.
type transaction struct {
	log         writer // nil before the first take-over; replaced only while no task runs
	changelog   string // the topic
	limits      epochLimits
	deadline    atomic.Pointer[time.Time] // for the operators' step; nil if there is none
	rejected    *rejections
	uncommitted atomic.Int64 // bytes written, nearly; 0 only if there are none
	changedMs   atomic.Int64 // the timestamp of the epoch's changelog records; 0 before the first
	wakeup      wait.Signal  // tells the coordinator that the epoch may be ready to end
}

func newTransaction(p *plan.Plan, epochMax time.Duration) *transaction {
	limits := newEpochLimits(epochMax, cmp.Or(max(p.Graph.Options.UncommittedMaxBytes, 0), 64<<20))
	return &transaction{changelog: p.ChangelogTopic(), limits: limits, rejected: newRejections(), wakeup: wait.NewSignal()}
}

// full reports whether the epoch has reached its size.
func (t *transaction) full() bool { return t.uncommitted.Load() >= t.limits.bytes }

// exhausted reports whether the epoch has reached its size or its time, so that a step must end.
func (t *transaction) exhausted() bool {
	deadline := t.deadline.Load()
	return t.full() || deadline != nil && time.Until(*deadline) <= 0
}

// reset begins the next epoch. Tasks must be paused.
func (t *transaction) reset() {
	t.uncommitted.Store(0)
	t.changedMs.Store(0)
}

// close discards what is not committed.
func (t *transaction) close() (err error) {
	if t.log != nil {
		err, t.log = t.log.Close(), nil
	}
	return err
}

func (t *transaction) newWriter(ctx context.Context) dataflow.Writer {
	return &epochWriter{ctx: ctx, txn: t, limit: t.limits.bytes}
}

// epochWriter counts the bytes that one goroutine writes, and wakes the coordinator at limit.
type epochWriter struct {
	ctx       context.Context
	txn       *transaction
	limit     int64
	appended  int64 // bytes of keys, values and headers
	uncounted int64 // bytes that are not in txn.uncommitted yet
}

// countSteps is the number of steps in which writers count up to the limit. The counter is
// shared, so adding each record would move it from core to core.
const countSteps = 4096

// Partitions implements connectors.LogWriter.
func (w *epochWriter) Partitions(topic string) (int32, error) {
	return w.txn.log.Partitions(w.ctx, topic)
}

// Append implements connectors.LogWriter.
func (w *epochWriter) Append(topic string, partition int32, timestampMs int64, key, value []byte) error {
	return w.AppendWithHeaders(topic, partition, timestampMs, key, value, nil)
}

// AppendWithHeaders implements connectors.HeaderWriter.
func (w *epochWriter) AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error {
	t := w.txn
	if err := t.rejected.check(topic, key, value, len(headers)); err != nil {
		return rejectedRecord{err}
	}
	const overhead = 16 // bytes per record besides key, value and headers
	size := int64(len(key) + len(value))
	for _, h := range headers {
		size += int64(len(h.Key) + len(h.Value))
	}
	if w.uncounted += size + overhead; w.uncounted >= w.limit/countSteps || t.uncommitted.Load() == 0 {
		if t.uncommitted.Add(w.uncounted) >= w.limit {
			t.wakeup.Notify()
		}
		w.uncounted = 0
	}
	err := t.log.Append(topic, partition, timestampMs, key, value, headers...)
	switch {
	case err == nil:
		w.appended += size
		return nil
	case errors.Is(err, client.ErrRecordRefused) && !errors.As(err, new(*client.RefusedRecords)):
		return rejectedRecord{err}
	}
	return fmt.Errorf("write to %s/%d: %w", topic, partition, err)
}

func (w *epochWriter) AppendChange(partition int32, key, value []byte) error {
	t := w.txn
	if t.changedMs.Load() == 0 {
		t.changedMs.Store(time.Now().UnixMilli())
	}
	return w.AppendWithHeaders(t.changelog, partition, t.changedMs.Load(), key, value, nil)
}

func (w *epochWriter) TakeAppended() (n int64) {
	n, w.appended = w.appended, 0
	return n
}

func (*epochWriter) TooLarge(err error) bool { return errors.Is(err, client.ErrRecordTooLarge) }
