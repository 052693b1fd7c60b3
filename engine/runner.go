package engine

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/statestore"
)

// runner runs one shard on this worker, whenever the group gives it the seat.
type runner struct {
	*shard.Shard
	team   *team
	policy *StatePolicy
	// await returns once the worker holds the seat, and may take the shard over.
	await func(context.Context) (*membership.Tenure, error)

	work  *upgrade.Work // of the latest take-over
	ended uint64        // the epoch of the last layout that is known to be over
}

// run takes the shard over and runs generations, until the pipeline ends, is stopped, or fails permanently. A
// shard other than 0 also ends with membership.ErrReplaced.
func (r *runner) run(ctx context.Context) error {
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
		if err != nil {
			return err
		}
	}
}

// takeOver makes this worker the shard's and loads its last committed epoch, in this order:
//
//  1. check all that can refuse the run, while a refusal still disturbs no running worker;
//  2. join the group, and stand by until it assigns the shard to this worker;
//  3. initialize the transactional ID, which fences the previous worker and ends its transaction;
//  4. fetch the group's offsets, waiting for pending transactional commits;
//  5. only then find the end of the splits topic, read up to it, and review the state;
//  6. recover staged sinks, which commit the last handle and discard the rest;
//  7. rebuild state that a changed operator cannot read, in a separate epoch;
//  8. replay the changelog to its end.
//
// It returns nil without the shard if it has found or made another layout, or has waited for a pause, and must begin again.
func (r *runner) takeOver(ctx context.Context) (err error) {
	ctx, cancel := r.UntilStopped(ctx)
	defer cancel()
	r.Progress.Life.Attempt(StatusStarting)
	r.work.Close()
	tenure, err := r.await(ctx)
	if err != nil {
		return err
	}
	expected := r.team.Layout()
	if _, version := r.team.Wanted(); version != r.Version && !expected.Spread() {
		return r.team.awaitChange(ctx) // the seat is about to go to that version
	}
	if err := r.Fence(ctx, r.team.member.Seat(r.Index), tenure); err != nil {
		return err
	}
	found, work, err := upgrade.Review(ctx, r.Shard, r.policy)
	r.team.learn(r.Last.Layout)
	switch breach, breached := errors.AsType[*committed.Breach](err); {
	case breached:
		r.team.learn(breach.Layout)
		now, err := r.AfterBreach(ctx, breach, upgrade.Resumes(r.policy))
		r.team.learn(now)
		return err
	case errors.Is(err, committed.ErrNoShare):
		r.ended = expected.Epoch
		return nil
	case err != nil && r.Spread() && r.Last.Layout.Version != r.Version && r.team.has(r.Last.Layout.Version):
		return r.team.awaitChange(ctx) // likewise, now that the group knows the layout
	case err != nil:
		return err
	}
	r.work = work
	if err := r.Resume(ctx, found); err != nil {
		return err
	}
	if paused, changed := r.Paused(); paused && (!work.Empty() || r.Last.Closing) { // both would write results
		r.Progress.Life.Set(StatusPaused, "")
		select {
		case <-changed:
		case <-tenure.Lost:
		case <-ctx.Done():
		}
		return context.Cause(ctx)
	}
	return r.settle(ctx)
}

// settle loads the state of a shard that has been taken over, or spreads the pipeline instead.
func (r *runner) settle(ctx context.Context) error {
	if r.Spread() {
		if !r.team.engage() {
			return shard.ErrStopped
		}
		return r.Restore(ctx)
	}
	r.team.rest()
	if last := r.Last.Layout; last != nil && last.Cut && last.Version != r.Version {
		r.Logger.Warn("this worker's file replaces the version that ran last", "version", r.Version, "replaces", last.Version)
	}
	if r.work.Empty() {
		next, err := r.NextLayout(ctx)
		if err != nil {
			return err
		}
		if next != nil {
			if !r.team.engage() {
				return shard.ErrStopped
			}
			defer func() { r.team.learn(r.Last.Layout) }()
			return r.CommitLayout(ctx, next)
		}
	}
	r.StayAlone()
	if err := r.work.Rebuild(ctx, r.Shard); err != nil {
		return err
	}
	return r.Restore(ctx)
}

// cut does the shard's part of a cut.
func (r *runner) cut(ctx context.Context) error {
	if r.Spread() {
		r.ended = r.Last.Layout.Epoch
	} else { // the run has rebuilt what it was asked to
		policy := *r.policy
		policy.Rebuild, r.policy = nil, &policy
	}
	now, err := r.AfterCut(ctx)
	if err != nil {
		return r.AfterTakeOver(ctx, err)
	}
	if r.team.learn(now); r.Index == 0 || !r.team.holds(0) {
		r.team.rest()
	}
	return nil
}

// awaitShare is runner.await for a shard other than 0, which also needs a layout that has it.
func (r *runner) awaitShare(ctx context.Context) (*membership.Tenure, error) {
	for {
		changed := r.team.changes()
		if !r.team.holds(r.Index) {
			return nil, membership.ErrReplaced
		}
		if l := r.team.Layout(); l.Spread() && r.Index < l.Shards && l.Epoch > r.ended {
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
	return r.team.member.Seat(r.Index).Acquire(ctx, nil)
}

// finish writes a last checkpoint if the run has ended cleanly, and lets go of the state. The shard must have
// resigned. It returns the result of a run that has ended with outcome.
func (r *runner) finish(outcome error, owned bool) error {
	r.work.Close()
	if outcome == nil && owned { // so that the next start replays nothing
		r.State.Abort() // a refresh may have been stopped
		if outcome = r.State.CheckpointAll(); errors.Is(outcome, statestore.ErrDamaged) {
			outcome = nil // closing the stores reports it
		}
	}
	return errors.Join(outcome, r.State.RemoveTemporary(), r.State.Close())
}
