package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/statestore"
)

// loop takes the pipeline over and runs generations, until it ends, is stopped, or fails permanently.
func (p *Pipeline) loop(ctx context.Context) error {
	s := p.shard
	for {
		for !s.Owned {
			if err := p.takeOver(ctx); err != nil {
				if err := s.AfterTakeOver(ctx, err); err != nil {
					return err
				}
			}
		}
		err := p.work.Refresh(ctx, s)
		if err == nil {
			err = s.Run(ctx)
		}
		if err == nil || errors.Is(err, shard.ErrStopped) {
			return nil
		}
		if err := s.AfterFailure(ctx, err); err != nil {
			return err
		}
	}
}

// takeOver makes this worker the active one and loads the last committed epoch, in this order:
//
//  1. check all that can refuse the run, while a refusal still disturbs no running worker;
//  2. join the group, and stand by until it assigns the pipeline to this worker;
//  3. initialize the transactional ID, which fences the previous worker and ends its transaction;
//  4. fetch the group's offsets, waiting for pending transactional commits;
//  5. only then find the end of the splits topic, read up to it, and review the state;
//  6. recover staged sinks, which commit the last handle and discard the rest;
//  7. rebuild state that a changed operator cannot read, in a separate epoch;
//  8. replay the changelog to its end.
func (p *Pipeline) takeOver(ctx context.Context) (err error) {
	s := p.shard
	ctx, cancel := s.UntilStopped(ctx)
	defer cancel()
	s.Progress.Life.Attempt(StatusStarting)
	p.work.Close()
	if err := p.prepare(ctx); err != nil {
		return err
	}
	tenure, err := p.group.Seat(0).Acquire(ctx, func() {
		s.Logger.Info("another worker runs the pipeline; standing by")
		s.StandBy(ctx)
	})
	if err != nil {
		return err
	}
	if err := s.Fence(ctx, p.group.Seat(0), tenure); err != nil {
		return err
	}
	found, work, err := upgrade.Review(ctx, s, p.options.State)
	if err != nil {
		return err
	}
	p.work = work
	if err := s.Resume(ctx, found); err != nil {
		return err
	}
	if err := work.Rebuild(ctx, s); err != nil {
		return err
	}
	return s.Restore(ctx)
}

// prepare checks the cluster, the ACLs and, before the worker first joins, its version of the
// pipeline and the systems behind its connectors. Joining would fence a running worker of the same name. It then creates missing topics.
func (p *Pipeline) prepare(ctx context.Context) error {
	s := p.shard
	if err := s.CheckCluster(ctx); err != nil {
		return err
	}
	if p.group != nil {
		return s.CreateTopics(ctx)
	}
	if err := upgrade.Check(ctx, s, p.options.State); err != nil {
		return err
	}
	if err := p.checkSetup(ctx); err != nil {
		return err
	}
	if err := s.CreateTopics(ctx); err != nil {
		return err
	}
	if _, err := s.Discover(ctx); err != nil {
		return err
	}
	p.group = membership.New(membership.Options{
		Client: s.Client, Name: s.Plan.Graph.Name, Instance: s.WorkerID(), Topic: s.Plan.SplitsTopic(), Session: p.options.SessionTimeout, Logger: s.Logger,
	})
	return nil
}

// leaveTimeout is how long the end of a run tries to leave the group.
const leaveTimeout = 2 * time.Second

// release closes the writer, leaves the group, and only then closes the stores, which can be slow.
// It returns the result of a run that has ended with outcome.
func (p *Pipeline) release(outcome error) error {
	clean := outcome == nil && p.shard.Owned
	err := p.shard.Resign()
	if p.group != nil {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		if err := p.group.Leave(ctx); err != nil {
			p.shard.Logger.Debug("could not leave the group; a standby waits for the session to expire", "error", err)
		}
		p.group = nil
	}
	p.work.Close()
	if clean { // so that the next start replays nothing
		p.shard.State.Abort() // a refresh may have been stopped
		if outcome = p.shard.State.CheckpointAll(); errors.Is(outcome, statestore.ErrDamaged) {
			outcome = nil // Close reports it
		}
	}
	closing := errors.Join(p.shard.State.RemoveTemporary(), p.shard.State.Close())
	// A disk that fails does so in every store and step. Its first error says it all.
	if disk, ok := errors.AsType[*statestore.DiskError](cmp.Or(outcome, closing)); ok {
		return disk
	}
	return errors.Join(outcome, err, closing)
}
