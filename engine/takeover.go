package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/log/client"
)

// The steps of a take-over, in the order in which a worker takes them.

// checkCluster fails if the cluster lacks transactions, or the pipeline lacks ACLs.
func (s *shard) checkCluster(ctx context.Context) (err error) {
	if s.backend.cluster, err = s.client.ClusterID(ctx); err != nil {
		return err
	}
	if !s.atLeastOnce {
		if err := s.client.CheckTransactions(ctx); errors.Is(err, client.ErrUnsupported) {
			return fmt.Errorf("exactly-once results need transactions: %w; to do without, and have a failure repeat rows and count them twice, run with --at-least-once", err)
		} else if err != nil {
			return err
		}
	}
	needs := s.needs()
	have, err := s.client.TopicRights(ctx, needs.topicNames()...)
	if err != nil {
		return err
	}
	return needs.check(have)
}

func (s *shard) needs() accessNeeds {
	n := accessNeeds{pipeline: s.plan.Graph.Name, principal: s.principal, topics: s.plan.Topics()}
	if !s.atLeastOnce {
		n.transactionalID = s.transactionalID()
	}
	return n
}

// createTopics creates the missing topics, and opens the state directory.
func (s *shard) createTopics(ctx context.Context) error {
	if err := s.log.ensureTopics(ctx); err != nil {
		return err
	}
	return s.backend.attach(ctx)
}

// standBy lets go of what only the active worker needs.
func (s *shard) standBy(ctx context.Context) {
	s.progress.StandBy()
	if s.txn.log != nil {
		s.abandonTransaction(ctx) // of a rebuild that was cut short
	}
	s.backend.release()
}

// fence makes the holder of a tenure the only worker that can commit, and ends the last one's transaction.
func (s *shard) fence(ctx context.Context, group *membership, t *tenure) error {
	s.group, s.member, s.attempt = group, t, rand.Uint64()
	s.progress.Life.Attempt(monitor.StatusRestoring)
	s.progress.DiscardResults() // or the commit of a rebuild would show an abandoned epoch
	return s.openWriter(ctx)
}

// loadEpoch gives the nodes what the last committed epoch has recorded under their names.
func (s *shard) loadEpoch(recorded *splitsLog) error {
	renamed, err := s.last.load(recorded)
	if err != nil {
		return err
	}
	s.ledgers = nil
	return s.backend.follow(renamed)
}

// resume sets the positions to those of a survey, and lets staged sinks commit the last handle and
// discard the rest. If only this worker's checkpoints still have some state, it writes that again.
func (s *shard) resume(ctx context.Context, found *survey) error {
	found.resume.report(s.logger)
	if err := s.last.resumeAt(found, s.backend.changelogID); err != nil {
		return err
	}
	splits, err := s.discover(ctx)
	if err != nil {
		return err
	}
	s.last.loadOffsets(&found.resume)
	s.trackPositions(splits)
	s.txn.uncommitted.Store(0)
	if err := s.recoverSinks(ctx); err != nil || !found.changelog.covered {
		return err
	}
	if err := s.backend.loadStates(ctx); err != nil {
		return err
	}
	return s.rewriteChangelog(ctx, &found.changelog)
}

// restore loads the state, which completes the take-over.
func (s *shard) restore(ctx context.Context) error {
	err := s.backend.loadStates(ctx)
	s.owned = err == nil
	return err
}

// resign discards what is not committed, and forgets the group. Another run must take over again.
func (s *shard) resign() error {
	s.group, s.owned = nil, false
	return s.txn.close()
}
