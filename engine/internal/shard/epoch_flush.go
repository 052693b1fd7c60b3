package shard

import (
	"context"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
)

// When bounded input ends, open windows must be emitted although no watermark closes them. But
// the files may grow, and the next run must continue as if this one had never stopped. Committing
// a MaxTime watermark would make all future rows late. So a run ends in two parts:
//
//  1. The last regular epoch commits positions, state and watermarks as usual.
//  2. The end-of-input flush sends MaxTime through the graph and commits the output, but no operator state.
//     Its rows are provisional: the next run resumes the open windows and emits them again.
//
// The sink of a stream could not take such rows back, so it gets none. Only the sinks of tables are then ahead of the
// state. Each has a ledger that records the difference, and the flush does commit the ledgers (see package ledger).
//
// The state changes of a flush that fits into one epoch are rolled back in memory. A larger flush takes several epochs
// (steps), between which its changes must be evicted to disk, so the operators' stores are forked after the first step.
// If the flush fails, the fork is deleted and the flush restarts before any input is read; the ledgers skip the rows
// that it had written.
//
// Temporary state needs none of this; see temporaryFlush.

// endFlush is what the coordinator knows of the latest end-of-input flush.
type endFlush struct {
	number  uint64 // the number of the flush's first epoch
	forked  bool   // the operators' state is on a fork
	more    bool   // the flush has steps left after the open epoch
	rowsOut int64  // how many rows the sinks had received when the open epoch began
	ended   uint64 // the last committed epoch when the flush was complete
}

// endInput announces e, the last regular epoch, and runs the end-of-input flush.
func (s *Shard) endInput(ctx context.Context, ex *dataflow.Execution, e *dataflow.Epoch) error {
	if done := s.endFlush.ended; done > 0 && done == s.Last.Number.Load() { // finishSteps has flushed this very input
		s.Commits.Announce(e)
		s.Progress.Ended.Store(!s.Outboxes.Waiting())
		return nil
	}
	s.Reads.Close(s.Index) // what the end-of-input flush does to state is never committed
	s.State.Finalize(true)
	s.ledgers.finalize()
	if err := s.Deliveries.awaitOutboxSpace(ctx, ex); err != nil {
		return err
	}
	// After a fork, the state is reloaded from this checkpoint. The end of the run would write it anyway.
	if err := s.State.CheckpointAll(); err != nil {
		return err
	}
	ex.Throttle(false) // the end-of-input flush waits between its steps instead
	s.beginEndFlush()
	e.Number = s.endFlush.number // a checkpoint that the tasks begin now must bear the same number
	if err := s.resumeTasks(e); err != nil {
		return err
	}
	if err := s.runEndFlush(ctx, ex); err != nil {
		return err
	}
	s.Progress.Ended.Store(!s.endFlush.more && !s.Outboxes.Waiting())
	return nil
}

// beginEndFlush makes the rows that follow provisional. No task may be running.
func (s *Shard) beginEndFlush() {
	s.endFlush = endFlush{number: s.Last.Number.Load() + 1, more: true, rowsOut: s.Progress.RowsOut()}
	s.ledgers.beginEndFlush(s.endFlush.number)
}

// runEndFlush takes the steps of an end-of-input flush. If the run is stopped, it may leave Last.Operators.EndFlush set.
func (s *Shard) runEndFlush(ctx context.Context, ex *dataflow.Execution) error {
	s.Commits.Tentative = !s.Plan.Temporary
	for !s.outOfGrace(ctx) {
		e := s.NextEpoch()
		e.EndFlush, e.Scan = true, s.temporaryFlush.scan()
		if err := s.endFlushStep(ctx, ex, e); err != nil {
			return err
		}
		if e.Last {
			s.endFlush.ended = s.Last.Number.Load()
			s.ledgers.warnOfHeld()
			return nil
		}
	}
	return nil
}

// endFlushStep runs and commits one epoch of an end-of-input flush, and sets e.Last.
func (s *Shard) endFlushStep(ctx context.Context, ex *dataflow.Execution, e *dataflow.Epoch) error {
	s.Commits.Begin()
	acks, err := ex.Barrier(e)
	if err != nil {
		return err
	}
	s.released.advance(acks, false)
	if len(acks.Unfinished) == 0 && !s.temporaryFlush.scansFollow() {
		if e.Last, err = s.ledgers.finishEndFlush(ex); err != nil {
			return err
		}
	}
	s.endFlush.more = !e.Last
	changed, err := s.ledgers.write(ctx)
	if err != nil {
		return err
	}
	if changed || acks.ReleasesReaders || s.Plan.Temporary || s.Progress.RowsOut() > s.endFlush.rowsOut || s.Last.Operators.EndFlush == e.Last {
		if err := s.Commits.Commit(ctx, commit.Epoch{Acks: acks, Flushing: s.endFlush.more}); err != nil {
			return err
		}
		s.failures = 0
	} else {
		s.ledgers.finalize()
	}
	s.epochSucceeded(ex, acks)
	deliver := s.Deliveries.awaitOutboxSpace
	if e.Last {
		s.Outboxes.SetEnded()
		deliver = s.Deliveries.deliverAll
	}
	if err := deliver(ctx, ex); err != nil {
		return err
	}
	s.endFlush.rowsOut = s.Progress.RowsOut()
	if e.Last {
		s.Commits.Announce(e)
		return nil
	}
	if !s.endFlush.forked && !s.Plan.Temporary {
		s.endFlush.forked = true
		s.ledgers.keepTags()
		if err := s.State.Fork(); err != nil {
			return err
		}
	}
	return s.resumeTasks(e)
}

// endFork returns the operators' state to what it was before the end-of-input flush. If their checkpoints do not hold
// all of that state, it disowns the shard, so that the state is restored from the changelog.
func (s *Shard) endFork() error {
	loaded, err := s.State.EndFork(s.endFlush.number)
	s.endFlush.forked = false
	if !loaded {
		s.disown()
	}
	return err
}
