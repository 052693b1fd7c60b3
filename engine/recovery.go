package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/log/client"
)

// errStopped ends a run that was asked to end.
var errStopped = errors.New("stopped")

// afterTakeOver handles the failure of a take-over. It returns nil if the caller should try again.
func (s *shard) afterTakeOver(ctx context.Context, err error) error {
	s.failures++
	return s.take(ctx, nextStep(err, situation{takingOver: true, stopping: s.stopped(ctx), committed: s.progress.Commits.Load() > 0}), err, 0)
}

// afterFailure ends the epoch of a failed generation. It returns nil if the caller should try again:
// with a new generation if the shard is still owned, or else with a take-over.
func (s *shard) afterFailure(ctx context.Context, err error) error {
	s.progress.Aborts.Add(1)
	s.failures++
	written, tenure := s.txn.uncommitted.Load()-s.txn.log.Unacknowledged(), s.member
	resolved, unresolvable := s.resolveEpoch(ctx)
	if unresolvable != nil {
		return errors.Join(err, unresolvable)
	}
	s.owned = s.owned && resolved
	return s.take(ctx, nextStep(err, situation{
		stopping: s.stopped(ctx), committed: s.progress.Commits.Load() > 0,
		alone: s.group == nil, tenureEnded: tenure.ended(), owned: s.owned,
		timedOut: time.Since(s.open.began) >= s.txn.limits.timeout, wasOutOfRange: s.outOfRange == s.last.number.Load()+1,
	}), err, written)
}

// take takes a step after err. written is how many of the epoch's bytes the log has acknowledged.
func (s *shard) take(ctx context.Context, next step, err error, written int64) error {
	switch name := s.plan.Graph.Name; next {
	case giveUp:
		return err
	case giveUpTakeOver:
		if s.replacedMeanwhile(ctx) {
			return s.backOff(ctx, err)
		}
		return fmt.Errorf("take over: %w", err)
	case stopQuietly:
		return errStopped
	case stopUncommitted:
		return fmt.Errorf("the last epoch could not be committed: %w", err)
	case reportDuplicate:
		return fmt.Errorf("another process runs worker %s of pipeline %s now, so this one has ended; give each process its own worker name: %w", s.worker, name, err)
	case reportDenial:
		return s.explainDenial(ctx, err)
	case reportLostInput:
		at := as[*client.OffsetOutOfRangeError](err).Partition
		return fmt.Errorf("%w; the partition has lost records that were read: to continue at its end, run `millrace group seek %s --topic %s:%d --to end`, and then the pipeline with --moved-offsets accept",
			err, name, at.Topic, at.Partition)

	case retry:
	case backOff:
		return s.backOff(ctx, err)
	case awaitRights:
		return s.backOff(ctx, s.explainDenial(ctx, err))
	case readNewSplits:
		s.logger.Info("a source has new splits; reading them too")
	case rejoin:
		s.owned = false
	case yield:
		s.logger.Warn("an epoch failed after this worker had lost the pipeline", "error", err)
	case reviewInput:
		s.outOfRange, s.owned = s.last.number.Load()+1, false
	case shrinkEpoch:
		s.owned = false
		s.txn.limits.timedOut(written)
		return s.backOff(ctx, err)
	case rewriteState:
		if err := s.rewriteChangelog(ctx, as[*changelogLoss](err)); err != nil {
			s.owned = false
			return s.backOff(ctx, err)
		}
	case findRefusedRows:
		refused := as[*client.RefusedRecords](err)
		if !s.txn.rejected.add(refused) {
			return err // their writer is not a sink, or ignores the rejection
		}
		s.logger.Info("the log refused records; the epoch runs again to find their rows", "partition", refused.Partition.String(), "records", len(refused.Records), "error", refused.Cause)
	case findFailingRow:
		f := as[*nodeFailure](err)
		if !s.isolation.singleRows(f) {
			return f
		}
		s.logger.Warn("operator failed; the epoch runs again row by row", "node", f.node.Name, "error", f.cause, "stack", string(f.stack))
	case skipFailingRow:
		if row := as[*poisonRow](err); !s.isolation.skipRow(row) {
			return row
		}
	default:
		panic("unknown step: " + next)
	}
	return nil
}

// replacedMeanwhile reports whether the worker has lost the pipeline during a take-over. What looked
// inconsistent was then perhaps its successor's progress.
func (s *shard) replacedMeanwhile(ctx context.Context) bool {
	if s.group == nil {
		return false
	}
	ctx, cancel := s.untilStopped(ctx)
	defer cancel()
	tenure, err := s.group.acquire(ctx, nil)
	return errors.Is(err, errReplaced) || err == nil && tenure != s.member
}

// explainDenial adds the missing ACLs to an authorization error.
func (s *shard) explainDenial(ctx context.Context, cause error) error {
	if is[*RightsMissing](cause) {
		return cause
	}
	needs := s.needs()
	have, err := s.client.TopicRights(ctx, needs.topicNames()...)
	if err != nil {
		s.logger.Warn("cannot determine which ACLs are missing", "error", err)
	}
	return needs.explain(cause, have, s.member != nil && s.txn.log != nil)
}

// retrying reports a failure and returns the time until the retry: 20 ms, doubling up to 10 s.
func (s *shard) retrying(cause error, failures int) time.Duration {
	pause := min(10*time.Millisecond<<min(failures, 12), 10*time.Second)
	s.logger.Warn("the pipeline failed; retrying", "error", cause, "wait", pause)
	s.progress.Life.Set(monitor.StatusRetrying, s.plan.Graph.Hide(cause.Error()))
	return pause
}

// backOff waits before a retry.
func (s *shard) backOff(ctx context.Context, cause error) error {
	t := time.NewTimer(s.retrying(cause, s.failures))
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-s.stop:
		return errStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
