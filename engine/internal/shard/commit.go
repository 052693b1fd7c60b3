package shard

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
)

// CommitIfNeeded commits the open epoch unless it is empty. It does not notify the tasks.
func (s *Shard) CommitIfNeeded(ctx context.Context, acks *dataflow.Acks) error {
	s.publishWatermark(acks)
	corrected, err := s.ledgers.write(ctx)
	if err != nil {
		return err
	}
	if s.open.afterEmpty = !corrected && !s.Distributed() && !s.Commits.HasChanges(acks) && !s.timeNeedsCommit(ctx, acks); s.open.afterEmpty {
		s.ledgers.finalize() // the ledgers may have been written to without a net change
		return nil
	}
	if err := s.confirmPartitions(ctx); err != nil {
		return err
	}
	if err := s.Commits.Commit(ctx, commit.Epoch{Acks: acks}); err != nil {
		return err
	}
	s.failures, s.lastCommit = 0, lastCommit{time.Now(), s.Progress.RowsOut()}
	s.budget.Spend(s.lastCommit.at)
	s.slowBudget.Spend(s.lastCommit.at)
	s.endIsolation()
	return nil
}

// endIsolation ends the search for failing rows, once they are committed. Tasks must be paused.
func (s *Shard) endIsolation() {
	s.isolation.End()
	s.txn.Rejected.Clear()
}

// lastCommit is what timeNeedsCommit knows of the last epoch that committed.
type lastCommit struct {
	at      time.Time
	rowsOut int64
}

// timeNeedsCommit reports whether an epoch must commit for its watermarks and clocks alone.
//
// Watermarks and clocks also move without rows, which could cost a transaction every second. As long as that has
// changed no state and emitted no row, nobody can tell if a crash undoes the move: windows only close that much later.
func (s *Shard) timeNeedsCommit(ctx context.Context, acks *dataflow.Acks) bool {
	due := s.stopped(ctx) || s.Progress.RowsOut() != s.lastCommit.rowsOut || time.Since(s.lastCommit.at) >= commit.IdleEvery
	if due && !maps.Equal(acks.Clocks, s.Last.Positions.Clocks()) {
		return true
	}
	return slices.ContainsFunc(acks.Splits, func(r dataflow.SplitReport) bool {
		at := s.Last.Positions.At(r.Node, r.Split.ID)
		return r.Watermark > at.WatermarkOrMin() && (due || r.Ended || r.Released)
	})
}

// visibleTimeout is how long the end of a run waits for its last results to be visible.
const visibleTimeout = 5 * time.Second

// AwaitVisible waits until read_committed consumers can see the last results.
func (s *Shard) AwaitVisible(ctx context.Context) {
	if s.txn.Log == nil || s.Progress.Commits.Load() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, visibleTimeout)
	defer cancel()
	if err := s.txn.Log.AwaitVisible(ctx); err != nil {
		s.Logger.Debug("readers may see the last results later", "error", err)
	}
}
