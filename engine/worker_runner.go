package engine

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/statestore"
)

// runner runs one shard on this worker, whenever the group gives it the shard.
type runner struct {
	*shard.Shard
	group  *workerGroup
	policy *StatePolicy
	// rebuilding is set from the moment that a take-over finds a rebuild due until a rebuild succeeds, even across a
	// Hold. A commit does not prove success: a suspended shard commits on its way to the cut, and the new state can
	// take several commits.
	rebuilding *atomic.Bool
	// await returns once the worker holds the shard, and may take it over.
	await func(context.Context) (*membership.Lease, error)
	// leave makes the worker stop at the next cut. The run then returns failure, the error that has caused this.
	leave   func()
	failure error

	work       *upgrade.Work // the rebuilds and refreshes that the latest take-over has found necessary
	ended      uint64        // the epoch of the last layout that is known to be over
	takingOver bool
	// reporter is set for shard 0, whose worker describes the outputs.
	reporter *statuslog.Reporter
}

// run takes the shard over and runs executions, until the pipeline ends, is stopped, or fails permanently. A
// shard other than 0 also ends with membership.ErrReplaced.
func (r *runner) run(ctx context.Context) error {
	err := r.runExecutions(ctx)
	return cmp.Or(r.failure, err)
}

func (r *runner) runExecutions(ctx context.Context) error {
	for {
		for !r.Owned() {
			switch err := r.takeOver(ctx); {
			case errors.Is(err, membership.ErrReplaced) && r.Index != 0:
				return err
			case err != nil:
				if err := r.AfterTakeOver(ctx, err); err != nil {
					return err
				}
			}
		}
		err := r.work.Refresh(ctx, r.Shard)
		if err == nil {
			err = r.Run(ctx)
		}
		switch {
		case err == nil || errors.Is(err, shard.ErrStopped):
			return nil
		case errors.Is(err, shard.ErrCut):
			err = r.cut(ctx)
		default:
			err = r.AfterFailure(ctx, err)
		}
		if r.DrainAfter(err) {
			r.failure = err
			r.leave()
		} else if err != nil {
			return err
		}
	}
}

// history returns what queries must know of the last epoch.
func (r *runner) history() outputs.History {
	return outputs.History{Losses: r.Last.Provenance.SinkLosses(), Refreshes: r.Last.Sinks.Refreshes}
}

// afterCommit publishes the history and the losses, unless a take-over is still changing them.
func (r *runner) afterCommit(ctx context.Context) {
	if r.reporter != nil && !r.takingOver {
		r.reporter.Committed(ctx, r.history())
		_ = r.reporter.UpdateStanding(ctx, r.Last.Provenance.StandingLosses()) // the next commit tries again
	}
}

// takeOver makes this worker the shard's owner, and loads the last committed epoch, in this order:
//
//  1. check all that can refuse the run, while a refusal still disturbs no running worker;
//  2. join the group, and stand by until it assigns the shard to this worker;
//  3. initialize the transactional ID, which fences the previous worker and ends its transaction;
//  4. fetch the group's offsets, waiting for pending transactional commits;
//  5. only then find the end of the splits topic, read up to it, and review the state;
//  6. recover staged sinks, which commit the last handle and discard the rest;
//  7. rebuild state that a changed operator cannot read, in separate epochs, and delete unused state;
//  8. restore the state up to the changelog's end.
//
// It returns nil without owning the shard if it has found or committed another layout or format, or has waited for a
// pause or a rewind. The caller must then call it again.
func (r *runner) takeOver(ctx context.Context) (err error) {
	ctx, cancel := r.UntilStopped(ctx)
	defer cancel()
	r.takingOver = true
	defer func() { r.takingOver = false }()
	r.Progress.Life.Attempt(StatusStarting)
	r.work.Close()
	lease, err := r.await(ctx)
	if err != nil {
		return err
	}
	expected := r.group.Layout()
	if _, version := r.group.Wanted(); version != r.Version && !expected.Distributed() {
		return r.group.awaitChange(ctx) // the shard is about to go to that version
	}
	if err := r.Fence(ctx, r.group.member.Assignment(r.Index), lease); err != nil {
		return err
	}
	found, work, err := upgrade.Review(ctx, r.Shard, r.policy)
	r.group.observeLayout(r.Last.Layout)
	switch broken, layoutBroken := errors.AsType[*committed.BrokenLayout](err); {
	case layoutBroken:
		r.group.observeLayout(broken.Layout)
		now, err := r.AfterBrokenLayout(ctx, broken, upgrade.ResumePolicyOf(r.policy))
		r.group.observeLayout(now)
		return err
	case errors.Is(err, committed.ErrOldFormat) && r.Index == 0:
		return upgrade.Migrate(ctx, r.Shard, r.policy)
	case errors.Is(err, committed.ErrOldFormat):
		return r.group.awaitChange(ctx) // shard 0 is about to migrate the pipeline
	case errors.Is(err, committed.ErrNoShare):
		r.ended = expected.Epoch
		return nil
	case err != nil && r.Distributed() && r.Last.Layout.Version != r.Version && r.group.Has(r.Last.Layout.Version):
		return r.group.awaitChange(ctx) // the shard is about to go to the layout's version, now that the group knows it
	case err != nil:
		return err
	}
	r.work = work
	if r.Index == 0 {
		r.rebuilding.Store(r.Suspended() || !work.Empty())
	}
	if waited, err := r.skipOutdated(ctx, found, lease); waited || err != nil {
		return err
	}
	if err := r.Resume(ctx, found); err != nil {
		return err
	}
	if paused, changed := r.Paused(); paused && (!work.Empty() || r.Last.Operators.EndFlush) { // a rebuild and a flush would both write results
		r.Progress.Life.Set(StatusPaused, "")
		select {
		case <-changed:
		case <-lease.Lost:
		case <-ctx.Done():
		}
		return context.Cause(ctx)
	}
	if r.reporter == nil {
		return r.loadOrDistribute(ctx)
	}
	if err := r.reporter.PrepareOutputs(ctx, r.Last.Rewinds.Marks, r.history()); err != nil {
		return err
	}
	if err := r.loadOrDistribute(ctx); err != nil {
		return err
	}
	return errors.Join(r.reporter.TookOver(ctx, r.history()), r.reporter.UpdateStanding(ctx, r.Last.Provenance.StandingLosses()))
}

// loadOrDistribute loads the state of a shard that has been taken over, or distributes the pipeline instead.
func (r *runner) loadOrDistribute(ctx context.Context) error {
	if r.Distributed() {
		if !r.group.engage() {
			return shard.ErrStopped
		}
		return r.Restore(ctx)
	}
	r.group.disengage()
	if last := r.Last.Layout; last != nil && last.Cut && last.Version != r.Version {
		r.Logger.Warn("this worker's file replaces the version that ran last", "version", r.Version, "replaces", last.Version)
	}
	if r.work.Empty() {
		if err := upgrade.DeleteUnused(ctx, r.Shard); err != nil {
			return err
		}
		next, err := r.NextLayout(ctx)
		if err != nil {
			return err
		}
		if next != nil {
			if !r.group.engage() {
				return shard.ErrStopped
			}
			defer func() { r.group.observeLayout(r.Last.Layout) }()
			return r.CommitLayout(ctx, next)
		}
	}
	r.RecordSingleShard()
	if err := r.work.Rebuild(ctx, r.Shard); err != nil {
		return err
	}
	r.rebuilding.Store(r.Suspended())
	if err := upgrade.DeleteUnused(ctx, r.Shard); err != nil {
		return err
	}
	return r.Restore(ctx)
}

// cut handles an execution that has ended at a cut. A take-over follows.
func (r *runner) cut(ctx context.Context) error {
	if r.Distributed() {
		r.ended = r.Last.Layout.Epoch
	} else if !r.Suspended() { // the run has rebuilt what it was asked to
		policy := *r.policy
		policy.Rebuild, r.policy = nil, &policy
	}
	now, err := r.AfterCut(ctx)
	if err != nil {
		return r.AfterTakeOver(ctx, err)
	}
	r.group.observeLayout(now)
	if r.Index == 0 || !r.group.holds(0) {
		r.group.disengage()
	}
	return nil
}

// awaitShardInLayout is runner.await for a shard other than 0, which also needs a layout that has it.
func (r *runner) awaitShardInLayout(ctx context.Context) (*membership.Lease, error) {
	for {
		changed := r.group.changes()
		if !r.group.holds(r.Index) {
			return nil, membership.ErrReplaced
		}
		if l := r.group.Layout(); l.Distributed() && r.Index < l.Shards && l.Epoch > r.ended {
			break
		}
		r.AwaitLayout()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if err := r.Attach(ctx); err != nil {
		return nil, err
	}
	return r.group.member.Assignment(r.Index).Acquire(ctx, nil)
}

// finish writes a last checkpoint if the run has ended cleanly, and lets go of the state. The shard must have
// resigned. It returns the result of a run that has ended with outcome.
func (r *runner) finish(outcome error, owned bool) error {
	r.work.Close()
	if outcome == nil && owned { // so that the next start restores nothing
		r.State.Abort() // a refresh may have been stopped
		if outcome = r.State.CheckpointAll(); errors.Is(outcome, statestore.ErrDamaged) {
			outcome = nil // closing the stores reports it
		}
	}
	return errors.Join(outcome, r.State.RemoveTemporary(), r.State.Close())
}
