package shard

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/reentry"
)

// NewReplay returns a shard that runs g under the names of s, with state in a temporary directory. It
// discards what it writes to the log. The caller must give it sources, and close its state.
func (s *Shard) NewReplay(g *dsl.Graph, sinks dataflow.Sinks) *Shard {
	o := s.Options
	o.Plan, o.Progress, o.Spans, o.StateDir = plan.New(g), s.Progress.NewReplay(g), nil, s.State.TemporaryDir()
	o.Stores = nil
	r := New(o)
	r.becomePrivate(&commit.DiscardLog{}, s.tenure)
	r.Last.Names, r.sinks.All, r.failedRows = s.Last.Names, sinks, reentry.NewFailures()
	return r
}

// Reached returns how far the operators of a replay have come.
func (s *Shard) Reached() map[*dsl.Node]dataflow.Reached { return s.reached }

// FailedRows returns the rows that have failed in a replay.
func (s *Shard) FailedRows() *reentry.Failures { return s.failedRows }

// Replay reads the splits to their ends, without a closing. It retries after failures that need no
// take-over. prepare is called before each generation runs.
func (s *Shard) Replay(ctx context.Context, splits Splits, prepare func(*dataflow.Generation)) error {
	for {
		err := s.ReplayOnce(ctx, splits, prepare)
		s.failedRows.EndEpoch(false)
		if err == nil {
			s.Progress.EndReplay()
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		if failed := s.AfterFailure(ctx, err); failed != nil || !s.owned {
			return cmp.Or(failed, err)
		}
	}
}

// ReplayOnce is one attempt of Replay. It reports no losses.
func (s *Shard) ReplayOnce(ctx context.Context, splits Splits, prepare func(*dataflow.Generation)) (err error) {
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
