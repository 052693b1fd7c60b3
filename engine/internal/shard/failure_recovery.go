package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/statestore"
)

// AfterTakeOver handles the failure of a take-over. It returns nil if the caller should try again.
func (s *Shard) AfterTakeOver(ctx context.Context, err error) error {
	s.failures++
	return s.performAction(ctx, nextAction(err, situation{
		takingOver: true, stopping: s.stopped(ctx), committed: s.Progress.Commits.Load() > 0,
		topicLeft: s.Plan.HasPatterns() && errors.Is(err, client.ErrUnknownTopic),
	}), err, 0)
}

// AfterFailure ends the epoch of a failed execution. It returns nil if the caller should try again:
// with a new execution if the shard is still owned, or else with a take-over.
func (s *Shard) AfterFailure(ctx context.Context, err error) error {
	if f, ok := errors.AsType[*dataflow.NodeFailure](err); ok && f.Stack != nil { // first, since the state may be too broken to roll back
		s.Logger.Warn("operator panicked", "node", f.Node.Name, "error", f.Cause, "stack", string(f.Stack))
	}
	s.Progress.Aborts.Add(1)
	s.failures++
	written, lease := s.txn.Written()-s.txn.Log.Unacknowledged(), s.lease
	if lease.Ended() { // joining again can take long
		s.Progress.Life.Attempt(monitor.StatusStarting)
	}
	if lease.Ended() || s.Outboxes.Err() != nil { // at once: the log may be out of reach for long
		if failed := s.endLeadership(); failed != nil {
			return errors.Join(err, failed)
		}
	}
	resolved, unresolvable := s.Commits.Resolve(ctx, func(ctx context.Context, inDoubt bool) (string, bool) {
		id, err := s.endTransaction(ctx, inDoubt)
		if err != nil {
			s.Logger.Debug("could not end the transaction; taking over again", "error", err)
		}
		return id, err == nil
	})
	if unresolvable != nil {
		return errors.Join(err, unresolvable)
	}
	if !resolved {
		s.disown()
	}
	layoutBroken := s.layoutBroken(ctx)
	return s.performAction(ctx, nextAction(err, situation{
		stopping: s.stopped(ctx), committed: s.Progress.Commits.Load() > 0,
		privateLog: s.assignment == nil, distributed: s.Distributed(), leaseEnded: lease.Ended(), owned: s.owned, layoutBroken: layoutBroken,
		timedOut: s.Commits.TimedOut(), wasOutOfRange: s.outOfRange == s.Last.Number.Load()+1, lateTopicDeleted: s.lateTopicDeleted(ctx, err),
		topicLeft: s.topicHasLeft(ctx, err),
	}), err, written)
}

// performAction carries out the action that nextAction has chosen for err. It returns nil if the caller should try
// again. written is how many of the epoch's bytes the log has acknowledged.
func (s *Shard) performAction(ctx context.Context, next action, err error, written int64) error {
	joined := s.lease != nil && s.txn.Log != nil
	name := s.Plan.Graph.Name
	switch next {
	case giveUp:
		return err
	case giveUpTakeOver:
		if s.replacedMeanwhile(ctx) {
			return s.backOff(ctx, err)
		}
		if errors.As(err, new(*connectors.SetupError)) {
			return err
		}
		return fmt.Errorf("cannot start: %w", err)
	case stopQuietly:
		if is[*dataflow.Outage](err) {
			s.Logger.Warn("the last epoch still waits for a service; the next run repeats it", "error", err)
		} else if errors.Is(err, client.ErrFenced) {
			s.Logger.Warn("another worker has fenced the last epoch; the next run repeats it", "error", err)
		}
		return ErrStopped
	case stopUncommitted:
		return fmt.Errorf("the last epoch could not be committed: %w", err)
	case reportDuplicate:
		return s.ExplainDuplicate(err)
	case reportDenial:
		return s.Rights.explainDenial(ctx, err, joined)
	case reportBroken:
		return s.stopBroken(ctx, err)
	case reportLostInput:
		at := as[*client.OffsetOutOfRangeError](err).Partition
		return fmt.Errorf("%w; the partition has lost records that were read: to continue at its end, run `millrace group seek %s --topic %s:%d --to end`, and then the pipeline with --moved-offsets accept",
			err, name, at.Topic, at.Partition)

	case retry:
	case backOff:
		return s.backOff(ctx, err)
	case awaitRights:
		return s.backOff(ctx, s.Rights.explainDenial(ctx, err, joined))
	case readNewSplits:
		s.Logger.Info(err.Error() + "; reading them too")
	case repeatInParts:
		s.overrun = as[*dataflow.Overrun](err).Rows
		s.Logger.Info(err.Error() + "; repeating them in smaller epochs")
	case rejoin:
		s.disown()
	case yield:
		s.Logger.Warn("an epoch failed after this worker had lost the pipeline", "error", err)
	case reviewInput:
		s.outOfRange = s.Last.Number.Load() + 1
		s.disown()
	case shrinkEpoch:
		if s.open.waited < s.txn.Timeout()/2 { // after a long wait for peers, the timeout is not due to this epoch's size
			s.txn.Shrink(written)
		}
		if !s.Plan.Temporary || !s.owned || s.openWriter(ctx) != nil { // a take-over could not restore temporary state
			s.disown()
		}
		return s.backOff(ctx, err)
	case restoreState:
		s.disown()
		return s.State.SetDamagedAside(err)
	case rewriteState:
		if err := s.rewriteChangelog(ctx, as[*committed.ChangelogLoss](err)); err != nil {
			s.disown()
			if errors.Is(err, statestore.ErrDisk) {
				return s.performAction(ctx, afterDiskFault(err), err, 0)
			}
			return s.backOff(ctx, err)
		}
	case findRefusedRows:
		refused := as[*client.RefusedRecords](err)
		if !s.txn.Rejected.Add(refused) {
			return err // no sink wrote the records, or the sink ignores the rejection
		}
		s.Logger.Info("the log refused records; the epoch runs again to find their rows", "partition", refused.Partition.String(), "records", len(refused.Records), "error", refused.Cause)
	case findFailingRow:
		f := as[*dataflow.NodeFailure](err)
		if !s.isolation.SingleRows(f) {
			return f
		}
		s.Logger.Warn("operator failed; the epoch runs again row by row", "node", f.Node.Name, "error", f.Cause)
	case skipFailingRow:
		if row := as[*dataflow.PoisonRow](err); !s.isolation.SkipRow(row) {
			return row
		}
	default:
		panic("unknown step: " + next)
	}
	return nil
}

// replacedMeanwhile reports whether the worker has lost the pipeline during a take-over. What looked
// inconsistent was then perhaps its successor's progress.
func (s *Shard) replacedMeanwhile(ctx context.Context) bool {
	if s.assignment == nil {
		return false
	}
	ctx, cancel := s.UntilStopped(ctx)
	defer cancel()
	lease, err := s.assignment.Acquire(ctx, nil)
	return errors.Is(err, membership.ErrReplaced) || err == nil && lease != s.lease
}

// reportRetry reports a failure and returns the time until the retry: 20 ms, doubling up to 10 s.
func (s *Shard) reportRetry(cause error, failures int) time.Duration {
	pause := wait.Backoff{First: 10 * time.Millisecond, Max: 10 * time.Second}.Delay(failures)
	s.Logger.Warn("the pipeline failed; retrying", "error", oneLine.Replace(cause.Error()), "wait", pause)
	s.Progress.Life.Set(monitor.StatusRetrying, s.Plan.Graph.Hide(cause.Error()))
	return pause
}

// backOff waits before a retry.
func (s *Shard) backOff(ctx context.Context, cause error) error {
	t := time.NewTimer(s.reportRetry(cause, s.failures))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-s.stop:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// rewriteChangelog writes all state to the changelog again, after the changelog has lost records. It uses separate
// epochs, which change no value. Only the last of them records the loss as repaired. So after a crash the next run
// detects the loss again, and the checkpoint that was written first still has the state.
func (s *Shard) rewriteChangelog(ctx context.Context, loss *committed.ChangelogLoss) error {
	s.Logger.Warn(loss.Error()+"; writing this worker's state to it again", "topic", s.Plan.ChangelogTopic())
	if err := s.State.CheckpointAll(); err != nil {
		return err
	}
	if err := s.State.Entries(nil, s.Commits.StateWriter(ctx)); err != nil {
		return err
	}
	s.Last.AcceptChangelog(loss)
	if err := s.Commits.CommitState(ctx); err != nil {
		return err
	}
	return s.State.CheckpointAll() // the renewed changelog does not continue older checkpoints
}
