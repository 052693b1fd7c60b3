package shard

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine/internal/dataflow"
)

// When bounded input ends, open windows must be emitted although no watermark closes them. But
// the files may grow, and the next run must continue as if this one had never stopped. Committing
// a MaxTime watermark would make all future rows late. So a run ends in two epochs:
//
//  1. The last regular epoch commits positions, state and watermarks as usual.
//  2. The closing epoch sends MaxTime through the graph and commits the output, but no operator
//     state. Its rows are provisional: the next run resumes the open windows and emits them again.
//
// Only the sinks are then ahead of the state, and each has a ledger of the difference, which the
// closing does commit (see package ledger).

// closingEpoch runs the closing epoch.
func (s *Shard) closingEpoch(ctx context.Context, g *dataflow.Generation) error {
	e := s.NextEpoch()
	e.Closing, s.open.tentative, s.open.began = true, true, time.Now()
	s.ledgers.beginClosing()
	written := s.Progress.RowsOut()
	acks, err := g.Barrier(e)
	if err != nil {
		return err
	}
	s.advanceReleased(acks, false)
	if err := s.ledgers.endClosing(g); err != nil {
		return err
	}
	changed, err := s.recordLedgers(ctx)
	if err != nil {
		return err
	}
	if changed || s.Progress.RowsOut() > written {
		if err := s.commit(ctx, acks); err != nil {
			return err
		}
		s.failures = 0
	}
	s.epochSucceeded(g, acks)
	s.Announce(e)
	s.Progress.Ended.Store(true)
	return nil
}
