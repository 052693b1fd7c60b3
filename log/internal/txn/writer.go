package txn

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// MarkerWriter delivers markers to the leaders of their partitions. It is safe for
// concurrent use.
type MarkerWriter interface {
	// WriteMarkers makes one attempt and returns a result for each of m.Partitions: nil once
	// the marker is committed (even by an earlier attempt), coord.ErrNoPartition,
	// coord.ErrMarkerFenced or a retriable error.
	WriteMarkers(ctx context.Context, m Markers) []error
}

// warnInterval is the least time between two warnings about markers. One lost node fails
// those of every transaction.
const warnInterval = 10 * time.Second

// writer runs the attempts to write markers.
//
//  1. Transactions do not wait for each other, so a dead leader delays only its own.
//  2. Each transactional ID has at most one attempt in flight. A reloaded core resends its
//     markers while an attempt of the old core may still be running, and that one must not
//     look up its leaders after the producer's next transaction has begun.
type writer struct {
	markers MarkerWriter
	logger  *slog.Logger
	ctx     context.Context // cancelled by Close
	wg      *sync.WaitGroup

	mu     sync.Mutex
	busy   map[string][]writeJob // transactional ID in flight -> its queued jobs
	warned time.Time
}

func newWriter(ctx context.Context, markers MarkerWriter, wg *sync.WaitGroup, logger *slog.Logger) *writer {
	return &writer{markers: markers, logger: logger, ctx: ctx, wg: wg, busy: map[string][]writeJob{}}
}

type writeJob struct {
	Markers
	answer func(core.Input)
}

// put queues one transaction's markers. It does not block.
func (w *writer) put(m Markers, answer func(core.Input)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	queued, running := w.busy[m.TransactionalID]
	w.busy[m.TransactionalID] = append(queued, writeJob{m, answer})
	if !running {
		w.wg.Go(func() {
			for j, ok := w.next(m.TransactionalID); ok; j, ok = w.next(m.TransactionalID) {
				w.write(j)
			}
		})
	}
}

// next takes a transactional ID's oldest job.
func (w *writer) next(id string) (writeJob, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	queued := w.busy[id]
	if len(queued) == 0 {
		delete(w.busy, id)
		return writeJob{}, false
	}
	w.busy[id] = queued[1:]
	return queued[0], true
}

func (w *writer) write(j writeJob) {
	result := MarkersWritten{TransactionalID: j.TransactionalID, ProducerID: j.ProducerID, ProducerEpoch: j.ProducerEpoch}
	for i, err := range w.markers.WriteMarkers(w.ctx, j.Markers) {
		p := j.Partitions[i]
		switch {
		case err == nil, errors.Is(err, coord.ErrNoPartition):
		case errors.Is(err, coord.ErrMarkerFenced):
			w.warn("transaction marker fenced by a newer epoch", j, p, err)
		default:
			result.Missing = append(result.Missing, p)
			if j.Attempt >= quietAttempts {
				w.warn("cannot write transaction marker; retrying", j, p, err)
			}
		}
	}
	j.answer(result)
}

// quietAttempts may fail without a warning: every leader change costs a few.
const quietAttempts = 5

func (w *writer) warn(text string, j writeJob, p TopicPartition, err error) {
	w.mu.Lock()
	due := w.ctx.Err() == nil && time.Since(w.warned) >= warnInterval
	if due {
		w.warned = time.Now()
	}
	w.mu.Unlock()
	if due {
		w.logger.Warn(text, "transactional_id", j.TransactionalID, "topic", p.Topic, "partition", p.Partition, "error", err)
	}
}
