package txn

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// maxRounds limits concurrent calls to MarkerWriter.WriteMarkers.
const maxRounds = 4

// writer batches marker writes.
//
//  1. A round takes the queued markers of all transactions, so under load they share one
//     append per partition and one request per broker.
//  2. Each transactional ID has at most one job in flight. A reloaded core resends its
//     markers while a round of the old core may still be running, and a late marker from
//     that round could end the producer's next transaction.
type writer struct {
	markers coord.MarkerWriter
	guards  *guards
	logger  *slog.Logger
	ctx     context.Context // cancelled by Close
	wg      *sync.WaitGroup

	mu     sync.Mutex
	jobs   []writeJob
	busy   map[string][]writeJob // transactional ID in flight -> its queued jobs
	rounds int
}

func newWriter(ctx context.Context, markers coord.MarkerWriter, g *guards, wg *sync.WaitGroup, logger *slog.Logger) *writer {
	return &writer{markers: markers, guards: g, logger: logger, ctx: ctx, wg: wg, busy: map[string][]writeJob{}}
}

type writeJob struct {
	Markers
	answer func(core.Input)
}

// put queues one transaction's markers. It does not block.
func (w *writer) put(m Markers, answer func(core.Input)) {
	job := writeJob{m, answer}
	if m.Version >= 2 {
		w.enqueue(job)
		return
	}
	w.wg.Go(func() {
		for _, p := range m.Partitions {
			if w.guards.wait(w.ctx, guardKey{m.ProducerID, p}) != nil {
				return
			}
		}
		w.enqueue(job)
	})
}

func (w *writer) enqueue(job writeJob) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if queued, ok := w.busy[job.TransactionalID]; ok {
		w.busy[job.TransactionalID] = append(queued, job)
		return
	}
	w.busy[job.TransactionalID] = nil
	w.jobs = append(w.jobs, job)
	if w.rounds < maxRounds {
		w.rounds++
		w.wg.Go(w.round)
	}
}

// round writes markers until the queue is empty.
func (w *writer) round() {
	for {
		w.mu.Lock()
		jobs := w.jobs
		w.jobs = nil
		if len(jobs) == 0 || w.ctx.Err() != nil {
			w.rounds--
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
		w.write(jobs)
		w.finished(jobs)
	}
}

// finished queues the next job of each transactional ID in jobs.
func (w *writer) finished(jobs []writeJob) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, j := range jobs {
		queued := w.busy[j.TransactionalID]
		if len(queued) == 0 {
			delete(w.busy, j.TransactionalID)
			continue
		}
		w.jobs = append(w.jobs, queued[0])
		w.busy[j.TransactionalID] = queued[1:]
	}
}

func (w *writer) write(jobs []writeJob) {
	var all []coord.Marker
	for _, j := range jobs {
		for _, p := range j.Partitions {
			all = append(all, coord.Marker{Topic: p.Topic, Partition: p.Partition,
				ProducerID: j.ProducerID, ProducerEpoch: j.ProducerEpoch,
				CoordinatorEpoch: j.CoordinatorEpoch, Commit: j.Commit, Version: j.Version})
		}
	}
	outcomes := w.markers.WriteMarkers(w.ctx, all)
	for _, j := range jobs {
		n := len(j.Partitions)
		j.answer(MarkersWritten{TransactionalID: j.TransactionalID, ProducerID: j.ProducerID,
			ProducerEpoch: j.ProducerEpoch, Missing: w.missing(j, outcomes[:n])})
		outcomes = outcomes[n:]
	}
}

// missing returns the partitions to retry.
func (w *writer) missing(j writeJob, outcomes []error) []TopicPartition {
	var missing []TopicPartition
	for i, err := range outcomes {
		p := j.Partitions[i]
		switch {
		case err == nil, errors.Is(err, coord.ErrNoPartition):
		case w.ctx.Err() != nil:
			missing = append(missing, p) // shutting down; replay resumes the transaction
		case errors.Is(err, coord.ErrMarkerFenced):
			w.logger.Warn("transaction marker fenced by a newer epoch",
				"transactional_id", j.TransactionalID, "topic", p.Topic, "partition", p.Partition)
		default:
			missing = append(missing, p)
			w.logger.Warn("cannot write transaction marker; retrying", "error", err,
				"transactional_id", j.TransactionalID, "topic", p.Topic, "partition", p.Partition)
		}
	}
	return missing
}
