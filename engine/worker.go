package engine

import (
	"context"
	"errors"
	"time"
)

// loop takes the pipeline over and runs generations, until it ends, is stopped, or fails permanently.
func (p *Pipeline) loop(ctx context.Context) error {
	s := p.shard
	for {
		for !s.owned {
			if err := p.takeOver(ctx); err != nil {
				if err := s.afterTakeOver(ctx, err); err != nil {
					return err
				}
			}
		}
		err := p.work.refreshSinks(ctx, s)
		if err == nil {
			err = s.run(ctx)
		}
		if err == nil || errors.Is(err, errStopped) {
			return nil
		}
		if err := s.afterFailure(ctx, err); err != nil {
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
	ctx, cancel := s.untilStopped(ctx)
	defer cancel()
	s.progress.Life.Attempt(StatusStarting)
	if err := p.prepare(ctx); err != nil {
		return err
	}
	tenure, err := p.group.acquire(ctx, func() {
		s.logger.Info("another worker runs the pipeline; standing by")
		s.standBy(ctx)
	})
	if err != nil {
		return err
	}
	if err := s.fence(ctx, p.group, tenure); err != nil {
		return err
	}
	found, work, err := reviewUpgrade(ctx, s, p.options.State)
	if err != nil {
		return err
	}
	p.work = work
	if err := s.resume(ctx, found); err != nil {
		return err
	}
	if err := work.rebuild(ctx, s); err != nil {
		return err
	}
	return s.restore(ctx)
}

// prepare checks the cluster, the ACLs and, before the worker first joins, its version of the
// pipeline. Joining would fence a running worker of the same name. It then creates missing topics.
func (p *Pipeline) prepare(ctx context.Context) error {
	s := p.shard
	if err := s.checkCluster(ctx); err != nil {
		return err
	}
	if p.group != nil {
		return s.createTopics(ctx)
	}
	if err := checkUpgrade(ctx, s, p.options.State); err != nil {
		return err
	}
	if err := s.createTopics(ctx); err != nil {
		return err
	}
	if _, err := s.discover(ctx); err != nil {
		return err
	}
	p.group = newMembership(groupOptions{
		client: s.client, name: s.plan.Graph.Name, instance: s.workerID(), topic: s.plan.SplitsTopic(), session: p.options.SessionTimeout, logger: s.logger,
	})
	return nil
}

// leaveTimeout is how long the end of a run tries to leave the group.
const leaveTimeout = 2 * time.Second

// release closes the writer, leaves the group, and only then closes the stores, which can be slow.
func (p *Pipeline) release() error {
	err := p.shard.resign()
	if p.group != nil {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		if err := p.group.leave(ctx); err != nil {
			p.shard.logger.Debug("could not leave the group; a standby waits for the session to expire", "error", err)
		}
		p.group = nil
	}
	return errors.Join(err, p.shard.backend.closeStates())
}
