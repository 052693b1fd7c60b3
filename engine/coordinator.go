package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// errSplitsChanged ends a generation when, for example, a topic gains partitions.
var errSplitsChanged = errors.New("a source has new splits")

// openEpoch is what the coordinator knows of the epoch that is not over yet.
type openEpoch struct {
	began       time.Time
	tentative   bool           // it changes no operator's state
	inDoubt     *pendingCommit // set if its commit has an unknown outcome
	unannounced bool           // it has committed, but the tasks have not been told
}

// run runs one generation: epochs until the input ends, the run is stopped, or the first failure.
// After a failure the caller must call afterFailure.
func (s *shard) run(ctx context.Context) error {
	splits, err := s.discover(ctx)
	if err != nil {
		return err
	}
	s.trackPositions(splits)
	looked := time.Now()
	g, err := s.build(ctx, splits)
	if err != nil {
		return err
	}
	s.progress.Life.Attempt(monitor.StatusRunning)
	g.run()
	for {
		done, err := s.runEpoch(ctx, g)
		if err != nil {
			defer s.traceFailure(g, err)
			return errors.Join(err, g.stop())
		}
		if done {
			defer g.measureState() // once the last epoch's changes are final
			return g.stop()
		}
		if time.Since(looked) < s.plan.DiscoverEvery() {
			continue
		}
		looked = time.Now()
		if err := s.lookAround(ctx, splits); err != nil {
			return errors.Join(err, g.stop())
		}
	}
}

// lookAround returns an error if the generation must end because the log or the splits have changed.
func (s *shard) lookAround(ctx context.Context, splits listedSplits) error {
	if err := s.log.watchChangelog(ctx, s.last); err != nil {
		return err
	}
	switch now, err := s.discover(ctx); {
	case errors.Is(err, client.ErrTopicRecreated):
		return err
	case err != nil: // not fatal: the readers report a lasting problem
		s.logger.Warn("could not look for new splits; trying again later", "error", err, "wait", s.plan.DiscoverEvery())
	case !maps.EqualFunc(splits, now, slices.Equal):
		return errSplitsChanged
	}
	return nil
}

// traceFailure ends the spans of a stopped generation's open epoch with an error.
func (s *shard) traceFailure(g *generation, err error) {
	g.endSpans()
	if row, ok := errors.AsType[*RowFailure](err); ok {
		err = fmt.Errorf("a row failed at %s", row.Node) // the cause can quote the record
	}
	s.spans.EndEpoch(spans.Epoch{Number: s.last.number.Load() + 1, Began: s.open.began, Failure: s.plan.Graph.Hide(err.Error())})
}

// nextEpoch returns the epoch after the last committed one.
func (s *shard) nextEpoch() *epoch { return newEpoch(s.last.number.Load() + 1) }

// runEpoch runs and commits one epoch, and reports whether it was the last.
func (s *shard) runEpoch(ctx context.Context, g *generation) (done bool, err error) {
	s.open.began = time.Now()
	if err := s.awaitEpochEnd(ctx, g); err != nil {
		return false, err
	}
	stopping, ended, e := s.stopped(ctx), g.ended(), s.nextEpoch()
	acks, err := g.barrier(e)
	if err != nil {
		return false, err
	}
	s.advanceReleased(acks, ended || stopping || time.Since(s.releasedAdvanced) >= advanceReleasedEvery)
	if !s.plan.Graph.Bounded() { // no closing will correct what an earlier one has written
		if err := s.ledgers.expire(g, stopping); err != nil {
			return false, err
		}
	}
	if err := s.commitIfNeeded(ctx, acks); err != nil {
		return false, err
	}
	s.epochSucceeded(g, acks)
	s.backend.scheduleCheckpoint()
	if s.ledgers != nil {
		if err := s.backend.checkpoint(ledgerNode, s.ledgers.state, e.number); err != nil {
			return false, err
		}
	}
	s.announce(e)
	if ended && !stopping {
		return true, s.closingEpoch(ctx, g)
	}
	return stopping, nil
}

// awaitEpochEnd waits until the open epoch should close.
func (s *shard) awaitEpochEnd(ctx context.Context, g *generation) error {
	full := time.NewTimer(s.epochMax)
	defer full.Stop()
	quick := time.NewTimer(max(epochMin, epochMinCommits*s.times.median()))
	defer quick.Stop()
	early := false // the minimum epoch duration has passed
	for !s.stopped(ctx) && !g.ended() && !s.txn.full() && !(early && g.drained() && g.hasRows()) {
		select {
		case <-full.C:
			return nil
		case <-quick.C:
			early = true
		case <-s.txn.wakeup:
		case <-s.stop:
		case <-g.failed:
			return g.cause
		case <-s.member.lost:
			return memberLost{s.member.err}
		}
	}
	return nil
}

// announce lets the tasks continue after an epoch that has committed, or had nothing to commit.
func (s *shard) announce(e *epoch) {
	s.open.unannounced = false
	e.announce()
}

// publishWatermark updates the watermark that Stats reports.
func (s *shard) publishWatermark(acks *barrierAcks) {
	least := columnar.MaxTime
	for _, r := range acks.splits {
		if r.holds && !r.ended {
			least = min(least, r.watermark)
		}
	}
	if len(acks.splits) > 0 {
		s.progress.Watermark.Store(least)
	}
}

// epochSucceeded shows an epoch that has committed, or had nothing to commit. Tasks must be paused.
func (s *shard) epochSucceeded(g *generation, acks *barrierAcks) {
	s.progress.Track(func(n *dsl.Node) map[connectors.Split]lag.Progress {
		at := map[connectors.Split]lag.Progress{}
		for _, r := range acks.splits {
			if r.node == n {
				at[r.split] = lag.Progress{Position: r.position, Time: r.readUpTo}
			}
		}
		return at
	})
	s.progress.ShowResults()
	g.measureState()
	s.progress.Life.Set(monitor.StatusRunning, "")
}
