package shard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/ownership"
	"github.com/millrace/millrace/engine/internal/reentry"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/internal/wait"
)

// pendingCommit is an epoch whose records are written.
type pendingCommit struct {
	outcome                 *committed.Outcome
	staged                  map[*dsl.Node][]byte // the handles that staged sinks have prepared
	questions               ownership.Questions
	entered                 []*reentry.Entry
	rows, rowsOut           int64
	epochBegan, commitBegan time.Time
}

// CommitIfNeeded commits the open epoch unless it is empty. It does not notify the tasks.
func (s *Shard) CommitIfNeeded(ctx context.Context, acks *dataflow.Acks) error {
	s.publishWatermark(acks)
	corrected, err := s.recordLedgers(ctx)
	if err != nil {
		return err
	}
	if s.open.afterEmpty = !corrected && !s.Spread() && !s.hasChanges(acks) && !s.timeNeedsCommit(ctx, acks); s.open.afterEmpty {
		s.commitLedgers() // they may have been written without a change
		return nil
	}
	if err := s.commit(ctx, acks); err != nil {
		return err
	}
	s.failures, s.lastCommit = 0, lastCommit{time.Now(), s.Progress.RowsOut()}
	s.endIsolation()
	return nil
}

// endIsolation ends the search for failing rows, once they are committed. Tasks must be paused.
func (s *Shard) endIsolation() {
	s.isolation.End()
	s.txn.rejected.clear()
}

// hasChanges reports whether the epoch changed anything but watermarks, or the last one needs to be recorded anew.
func (s *Shard) hasChanges(acks *dataflow.Acks) bool {
	if s.Unfinished() || len(acks.Unfinished)+len(acks.Entered) > 0 || s.commitWanted() {
		return true
	}
	renews := s.Last.NeedsCommit() && (len(acks.Splits) > 0 || !s.Spread()) // a shard without splits has no offsets to renew
	return acks.Changed || s.txn.uncommitted.Load() > 0 || renews || slices.ContainsFunc(acks.Splits, func(r dataflow.SplitReport) bool {
		at := s.Last.Position(r.Node, r.Split.ID)
		return r.Rows > 0 || len(r.Marks) > 0 || !bytes.Equal(at.Position, r.Position) || at.Superseded != r.Superseded
	})
}

// commitTimeEvery is how often a shard commits watermarks that have moved without any effect.
const commitTimeEvery = time.Minute

// lastCommit is what timeNeedsCommit knows of the last epoch that committed.
type lastCommit struct {
	at      time.Time
	rowsOut int64
}

// timeNeedsCommit reports whether an epoch must commit for its watermarks alone.
//
// Those of idle splits follow the clock, which would cost a transaction every second for ever. As long as that has
// changed no state and emitted no row, nobody can tell if a crash takes it back: windows only close that much later.
func (s *Shard) timeNeedsCommit(ctx context.Context, acks *dataflow.Acks) bool {
	due := s.stopped(ctx) || s.Progress.RowsOut() != s.lastCommit.rowsOut || time.Since(s.lastCommit.at) >= commitTimeEvery
	return slices.ContainsFunc(acks.Splits, func(r dataflow.SplitReport) bool {
		at := s.Last.Position(r.Node, r.Split.ID)
		return r.Watermark > at.WatermarkOrMin() && (due || r.Ended || r.Released)
	})
}

// commit prepares staged sinks, writes positions and handles, adds the offsets, and commits the
// transaction. This order ensures that everything is durable before it becomes visible.
func (s *Shard) commit(ctx context.Context, acks *dataflow.Acks) error {
	w := s.txn.log
	c := &pendingCommit{outcome: s.Last.Next(w, s.attempt), staged: map[*dsl.Node][]byte{}, epochBegan: s.open.began, commitBegan: time.Now()}
	c.questions, c.entered = s.Owner.Questions(), acks.Entered
	c.rowsOut = s.Progress.RowsOut() - s.rowsOutBefore
	if err := s.record(ctx, c, acks); err != nil {
		return err
	}
	err := w.Flush(ctx)
	if err == nil {
		err = w.commit(ctx, s.groupMeta(), c.outcome.Seal())
	}
	if err != nil {
		if errors.As(err, new(inDoubtError)) {
			s.open.inDoubt = c
		}
		return fmt.Errorf("commit epoch %d: %w", c.outcome.Epoch, err)
	}
	s.open.unannounced = true
	s.txn.limits.committed(s.txn.uncommitted.Load(), time.Since(c.commitBegan))
	if err := s.apply(ctx, c); err != nil {
		return err
	}
	s.times.add(time.Since(c.commitBegan))
	s.Progress.CommitMedian.Store(int64(s.times.median()))
	return nil
}

// record writes the epoch's records to the splits topic.
func (s *Shard) record(ctx context.Context, c *pendingCommit, acks *dataflow.Acks) error {
	if s.AtLeastOnce || s.Outboxes.Written() {
		// Without a transaction a position could be in the log before its rows are. An outbox records
		// where its rows end.
		if err := s.txn.log.Flush(ctx); err != nil {
			return err
		}
	}
	if err := s.recordEntered(c.outcome.Epoch, c.entered); err != nil {
		return err
	}
	s.Outboxes.Record(c.outcome, s.txn.log)
	c.outcome.AddUIDs(c.questions.Users)
	if err := s.recordLockstep(c.outcome); err != nil {
		return err
	}
	for n, sink := range s.sinks {
		handle, err := sink.Prepare(ctx, c.outcome.Epoch)
		if err == nil && handle != nil {
			c.staged[n], err = handle, c.outcome.AddSink(n, handle)
		}
		if err != nil {
			return err
		}
	}
	for _, r := range acks.Splits {
		c.rows += r.Rows
		if err := c.outcome.AddSplit(r.Node, r.Split.ID, committed.SplitState{Known: true, Position: r.Position, Watermark: r.Watermark, Superseded: r.Superseded}); err != nil {
			return err
		}
		if err := c.outcome.AddMarks(r.Node, r.Split.ID, r.Marks); err != nil {
			return err
		}
	}
	return c.outcome.AddEpoch(s.recordSteps(c.outcome, acks))
}

// apply makes a committed epoch the shard's state, and staged rows visible.
func (s *Shard) apply(ctx context.Context, c *pendingCommit) error {
	s.Last.Advance(c.outcome)
	s.Outboxes.Committed(s.Last)
	s.Owner.Answer(c.questions, s.Last.UIDs)
	s.txn.reset()
	s.Progress.ShowResults()
	s.Progress.SettleLosses(s.open.tentative)
	for _, l := range s.Discards {
		s.Progress.Lose(l.Node, l.Kind, l.Rows, l.Text)
	}
	s.Discards = nil
	s.Progress.Commits.Add(1)
	s.rowsOutBefore += c.rowsOut
	s.Progress.RowsWritten.Add(c.rowsOut)
	s.Progress.RowsIn.Add(c.rows)
	s.enteredForGood(c.entered)
	s.commitLedgers()
	err := s.commitSinks(ctx, c.staged)
	s.Progress.Life.Committed(c.epochBegan, c.commitBegan)
	s.Spans.EndEpoch(spans.Epoch{Number: c.outcome.Epoch, Rows: c.rows, Began: c.epochBegan, CommitBegan: c.commitBegan})
	return err
}

// commitSinks makes a committed epoch's rows visible in all sinks. Only an after-commit sink has
// its rows now, so the pipeline waits while it fails transiently, until ctx ends.
func (s *Shard) commitSinks(ctx context.Context, handles map[*dsl.Node][]byte) error {
	var errs []error // one failing sink must not keep the others from delivering
	pending := slices.Collect(maps.Values(s.sinks))
	for failures := 1; ; failures++ {
		var transient error
		pending = slices.DeleteFunc(pending, func(sink *dataflow.Sink) bool {
			err := sink.Commit(ctx, handles[sink.Node])
			if sink.After != nil && retriable(err) {
				transient = errors.Join(transient, err)
				return false
			}
			errs = append(errs, err)
			return true
		})
		if len(pending) == 0 {
			return errors.Join(errs...)
		}
		if wait.For(ctx, s.retrying(transient, failures)) != nil {
			return errors.Join(append(errs, fmt.Errorf("the rows of the last epoch were not delivered: %w", transient))...)
		}
	}
}

// resolveEpoch determines the outcome of a failed generation's open epoch and resets state and
// sinks to the last commit. It returns false if a new takeover is needed.
func (s *Shard) resolveEpoch(ctx context.Context) (bool, error) {
	c := s.open.inDoubt
	if s.open.unannounced {
		// The epoch committed, but a later step, such as a sink's commit, failed.
		s.State.Finalize(!s.open.tentative)
	}
	s.open.inDoubt, s.open.unannounced = nil, false
	mark, err := s.endTransaction(ctx, c != nil)
	switch {
	case err != nil:
		s.Logger.Debug("could not end the transaction; taking over again", "error", err)
		return false, nil
	case c != nil && mark == c.outcome.Mark:
		s.State.Finalize(!s.open.tentative)
		return true, s.apply(ctx, c)
	case mark != s.Last.Mark:
		return false, nil // another worker has committed, so the state in memory is outdated
	}
	s.txn.reset()
	s.Outboxes.Aborted()
	s.State.Abort()
	return true, s.recoverSinks(ctx)
}

func (s *Shard) recoverSinks(ctx context.Context) error {
	for n, sink := range s.sinks {
		if err := sink.Recover(ctx, s.Last.Handles[n.Name]); err != nil {
			return err
		}
	}
	return nil
}

// visibleTimeout is how long the end of a run waits for its last results to be visible.
const visibleTimeout = 5 * time.Second

// AwaitVisible waits until read_committed consumers can see the last results.
func (s *Shard) AwaitVisible(ctx context.Context) {
	if s.txn.log == nil || s.Progress.Commits.Load() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, visibleTimeout)
	defer cancel()
	if err := s.txn.log.awaitVisible(ctx); err != nil {
		s.Logger.Debug("readers may see the last results later", "error", err)
	}
}
