package shard

import (
	"context"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/operators/columnar"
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

// A split that has ended is released if the pipeline has unbounded sources: it sends MaxTime, so
// that it holds no window open, and commits the watermark of the other splits, up to which windows
// have closed. In a bounded pipeline it keeps its hold until the closing epoch, since a later run
// may resume there, or until memory is short.

// advanceReleasedEvery is how often released splits commit watermarks: each costs a record, and
// there may be thousands.
const advanceReleasedEvery = 10 * time.Second

// advanceReleased raises the watermarks of released splits to where windows have closed. This is
// due before the run ends, and periodically in case it crashes.
func (s *Shard) advanceReleased(acks *dataflow.Acks, due bool) {
	if due {
		s.releasedAdvanced = time.Now()
	}
	least := map[*dsl.Node]int64{}
	for _, r := range acks.Splits {
		group := s.Plan.Groups[r.Node]
		if to, ok := least[group]; r.Holds && (!ok || r.Watermark < to) {
			least[group] = r.Watermark
		}
	}
	for i := range acks.Splits {
		r := &acks.Splits[i]
		if !r.Released {
			continue
		}
		r.Watermark = max(r.Watermark, s.Last.Position(r.Node, r.Split.ID).WatermarkOrMin())
		if !due {
			continue
		}
		to, held := least[s.Plan.Groups[r.Node]]
		if !held {
			to = columnar.MinTime
			for node, closed := range acks.Closed {
				if s.Plan.Groups[node] == s.Plan.Groups[r.Node] {
					to = max(to, closed)
				}
			}
		}
		r.Watermark = max(r.Watermark, to)
	}
}
