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
	rejected    *rejections
	uncommitted atomic.Int64 // bytes written
	wakeup      wait.Signal  // tells the coordinator that the epoch may be ready to end
}

func newTransaction(p *plan.Plan, epochMax time.Duration) *transaction {
	limits := newEpochLimits(epochMax, cmp.Or(max(p.Graph.Options.UncommittedMaxBytes, 0), 64<<20))
	return &transaction{changelog: p.ChangelogTopic(), limits: limits, rejected: newRejections(), wakeup: wait.NewSignal()}
}

// full reports whether the epoch has reached its size.
func (t *transaction) full() bool { return t.uncommitted.Load() >= t.limits.bytes }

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
	ctx      context.Context
	txn      *transaction
	limit    int64
	appended int64 // bytes of keys, values and headers
}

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
	if t.uncommitted.Add(size+overhead) >= w.limit {
		t.wakeup.Notify()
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
	return w.AppendWithHeaders(w.txn.changelog, partition, time.Now().UnixMilli(), key, value, nil)
}

func (w *epochWriter) TakeAppended() (n int64) {
	n, w.appended = w.appended, 0
	return n
}

func (*epochWriter) TooLarge(err error) bool { return errors.Is(err, client.ErrRecordTooLarge) }
