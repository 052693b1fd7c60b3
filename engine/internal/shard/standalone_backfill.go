package shard

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
)

// A backfill computes state again from a replay of the input, for a rebuild or a rewind. Package upgrade drives it.

// NewBackfill returns a shard that runs g with the stable names of s, and keeps its state in a temporary directory. The
// new shard discards what it writes to the log. The caller must give it sources, and close its state.
func (s *Shard) NewBackfill(g *dsl.Graph, sinks dataflow.Sinks) *Shard {
	o := s.Options
	o.Plan = plan.New(g)
	o.Plan.Pipeline = s.Plan
	o.Progress = s.Progress.NewBackfill(g)
	o.Spans = nil
	o.StateDir = s.State.TemporaryDir()
	o.Stores = nil
	r := New(o)
	r.State.Budget = s.State.TemporaryBudget()
	r.becomePrivate(&commit.DiscardLog{}, s.lease)
	r.Last.Names.StableNames = s.Last.Names.StableNames
	r.sinks.All = sinks
	r.failedRows = redrive.NewFailures()
	return r
}

// Reached returns the watermarks that a backfill's operators had reached at its last commit.
func (s *Shard) Reached() map[*dsl.Node]dataflow.Reached { return s.reached }

// FailedRows returns the rows that have failed in a backfill.
func (s *Shard) FailedRows() *redrive.Failures { return s.failedRows }

// Backfill reads the splits to their ends, without an end-of-input flush. It retries after failures that need no
// take-over. It calls prepare on each execution before running it.
func (s *Shard) Backfill(ctx context.Context, splits Splits, prepare func(*dataflow.Execution)) error {
	for {
		err := s.BackfillOnce(ctx, splits, prepare)
		s.failedRows.EndEpoch(false)
		if err == nil {
			s.Progress.EndBackfill()
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		if failed := s.AfterFailure(ctx, err); failed != nil || !s.owned {
			return cmp.Or(failed, err)
		}
	}
}

// BackfillOnce is one attempt of Backfill. It reports no losses.
func (s *Shard) BackfillOnce(ctx context.Context, splits Splits, prepare func(*dataflow.Execution)) (err error) {
	s.stop = ctx.Done()
	if _, err := s.Discover(ctx); err != nil {
		return err
	}
	g, err := s.Build(ctx, splits)
	if err != nil {
		return err
	}
	prepare(g)
	g.Run()
	defer func() { err = errors.Join(err, g.Stop()) }()
	for ended := false; !ended || s.Unfinished(); {
		if err := s.awaitEpochEnd(ctx, g); err != nil {
			return err
		}
		if s.stopped(ctx) {
			return ErrStopped
		}
		ended = g.Ended()
		e := s.NextEpoch()
		acks, err := g.Barrier(e)
		if err == nil {
			err = s.CommitIfNeeded(ctx, acks)
		}
		if err != nil {
			return err
		}
		s.failedRows.EndEpoch(true)
		s.reached = acks.Reached
		s.Commits.Announce(e)
	}
	return nil
}
