package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/log/client"
)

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
func (p *Pipeline) takeOver(ctx context.Context) error {
	p.Life.Attempt(StatusStarting)
	if err := p.prepare(ctx); err != nil {
		return err
	}
	if err := p.joinGroup(ctx); err != nil {
		return err
	}
	p.Life.Attempt(StatusRestoring)
	p.DiscardResults() // or the commit of a rebuild would show an abandoned epoch
	if err := p.openWriter(ctx); err != nil {
		return err
	}
	found, err := p.survey(ctx)
	if err != nil {
		return err
	}
	if err := p.loadPositions(ctx, found); err != nil {
		return err
	}
	p.uncommitted.Store(0)
	if err := p.recoverSinks(ctx); err != nil {
		return err
	}
	if found.changelog.covered {
		if err := p.backend.loadStates(ctx); err != nil {
			return err
		}
		if err := p.rewriteChangelog(ctx, &found.changelog); err != nil {
			return err
		}
	}
	if err := p.rebuild(ctx); err != nil {
		return err
	}
	p.backend.lastCheckpoint = time.Now()
	if len(p.plan.Stages) == 0 {
		return nil
	}
	return p.backend.loadStates(ctx)
}

// prepare checks the cluster, the ACLs and, before the worker first joins, its version of the
// pipeline. Joining would fence a running worker of the same name. It then creates missing topics.
func (p *Pipeline) prepare(ctx context.Context) (err error) {
	if p.backend.cluster, err = p.client.ClusterID(ctx); err != nil {
		return err
	}
	if !p.options.AtLeastOnce {
		if err := p.client.CheckTransactions(ctx); errors.Is(err, client.ErrUnsupported) {
			return fmt.Errorf("exactly-once results need transactions: %w; to do without, and have a failure repeat rows and count them twice, run with --at-least-once", err)
		} else if err != nil {
			return err
		}
	}
	if err := (aclChecker{p.job}).check(ctx); err != nil {
		return err
	}
	if p.group != nil {
		return p.ensureTopics(ctx)
	}
	if err := p.previewState(ctx); err != nil {
		return err
	}
	if err := p.ensureTopics(ctx); err != nil {
		return err
	}
	_, err = p.discover(ctx)
	return err
}

// joinGroup returns once the group has assigned the pipeline to this worker.
func (p *Pipeline) joinGroup(ctx context.Context) error {
	if p.group == nil {
		p.group = newMembership(p.job)
	}
	tenure, err := p.group.acquire(ctx, func() {
		p.logger.Info("another worker runs the pipeline; standing by")
		p.StandBy()
		if p.writer != nil {
			p.abandonTransaction(ctx) // of a rebuild that was cut short
		}
		for _, k := range p.backend.states {
			k.release()
		}
	})
	if err == nil {
		p.member, p.attempt = tenure, rand.Uint64()
	}
	return err
}

// loadPositions loads the last committed epoch, once the review has passed.
func (p *Pipeline) loadPositions(ctx context.Context, s *survey) error {
	p.rebuilding, p.reloading, p.refreshes, p.last.dropped = nil, nil, nil, nil // another version may have run meanwhile
	if err := p.loadEpoch(s.log); err != nil {
		return err
	}
	if err := p.reviewState(ctx, s); err != nil {
		return err
	}
	s.resume.report(p.job)
	p.last.number.Store(s.log.epoch.Epoch)
	p.last.mark, p.last.refreshed = s.offsets[splitsPartition(p.plan)].Metadata, time.Time{}
	p.last.changelog = s.log.epoch.Changelog
	if len(s.changelog.lost) > 0 && !s.changelog.covered {
		p.last.changelog.Ends = nil
		p.last.acceptChangelog(&s.changelog) // the review has dropped all state, or rebuilds it
	}
	clear(p.last.topicIDs)
	maps.Copy(p.last.topicIDs, s.log.epoch.TopicIDs)
	if len(p.plan.Stages) > 0 {
		if err := p.last.checkTopicID(p.plan.ChangelogTopic(), p.backend.changelogID); err != nil {
			return err
		}
	}
	splits, err := p.discover(ctx)
	if err != nil {
		return err
	}
	p.last.loadOffsets(&s.resume)
	p.trackPositions(splits)
	return nil
}

// loadEpoch loads the last committed epoch and reopens the stores if their names have changed.
func (p *Pipeline) loadEpoch(log *splitsLog) error {
	moved, err := p.last.load(log)
	if err != nil {
		return err
	}
	p.ledgers, p.backend.keepsLedgers = nil, p.last.hasLedgers || p.plan.Graph.Bounded()
	if !moved {
		return nil
	}
	// The stores were opened under guessed names, to detect early if another process holds them.
	if err := p.backend.closeStates(); err != nil {
		return err
	}
	return p.backend.openStates()
}
