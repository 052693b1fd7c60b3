package shard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// errSplitsChanged ends a generation when, for example, a topic gains partitions.
var errSplitsChanged = errors.New("a source has new splits")

// openEpoch is what the coordinator knows of the epoch that is not over yet.
type openEpoch struct {
	waited     time.Duration // for other shards
	sweeping   bool          // it has tombstones or corrections to write, even without input
	afterEmpty bool          // the epoch before it had nothing to commit
}

// Run runs one generation: epochs until the input ends, the run is stopped, or the first failure.
// After ErrCut the caller must call AfterCut, and after another failure AfterFailure.
func (s *Shard) Run(ctx context.Context) error {
	if err := s.beginTerm(ctx); err != nil {
		return err
	}
	if err := s.finishSteps(ctx); err != nil {
		return err
	}
	looked := time.Now()
	defer s.peers.Stop()
	g, splits, err := s.newGeneration(ctx)
	if err != nil {
		return err
	}
	s.Reads.Open(s.Index, g.Readers(), s.Last.Number.Load, s.tenure.Doubtful)
	defer s.Reads.Close(s.Index)
	g.Run()
	for {
		if done, err := s.runEpoch(ctx, g); done || err != nil {
			return s.endGeneration(g, err)
		}
		if next, _ := s.NextLayout(ctx); next != nil { // after an error it tries again with the next epoch
			return s.endGeneration(g, ErrCut)
		}
		if !s.Spread() && !s.Unfinished() && s.redrive.requested() {
			return errors.Join(errReplayAsked, g.Stop())
		}
		if s.Unfinished() || time.Since(looked) < s.Plan.DiscoverEvery() {
			continue
		}
		looked = time.Now()
		switch err := s.lookAround(ctx, splits); {
		case s.Spread() && (errors.Is(err, errSplitsChanged) || errors.Is(err, errTargetRecreated)):
			s.cuts.needed = true
		case err != nil:
			return errors.Join(err, g.Stop())
		}
	}
}

// newGeneration builds a generation for the splits that the sources have now.
func (s *Shard) newGeneration(ctx context.Context) (*dataflow.Generation, Splits, error) {
	splits, err := s.Discover(ctx)
	if err != nil {
		return nil, nil, err
	}
	own := s.share(splits)
	s.trackPositions(own)
	starts, err := s.starts(ctx, own)
	if err == nil {
		var needsCut bool
		needsCut, err = s.redrive.addEntries(ctx, splits, starts)
		s.cuts.needed = s.cuts.needed || needsCut
	}
	if err != nil {
		return nil, nil, err
	}
	s.counters.rowsOutBefore = s.Progress.RowsOut()
	g, err := s.build(ctx, starts)
	if err != nil {
		return nil, nil, err
	}
	if s.peers.Draining() {
		g.StopReading()
	}
	g.Throttle(s.Outboxes.Full())
	s.txn.StartDeadline(s.EpochMax)
	s.pause = pausing{}
	if s.followPause(g); !s.pause.on {
		s.Progress.Life.Attempt(monitor.StatusRunning)
	}
	return g, splits, nil
}

// endGeneration stops a generation that is done, or has failed with cause.
func (s *Shard) endGeneration(g *dataflow.Generation, cause error) error {
	err := errors.Join(cause, g.Stop())
	if cause != nil && !errors.Is(cause, ErrCut) && !errors.Is(cause, ErrStopped) {
		s.traceFailure(g, cause)
	}
	if s.closing.forked {
		return errors.Join(err, s.endFork())
	}
	if cause == nil {
		g.MeasureState() // now that the last epoch's changes are final
	}
	return err
}

// lookAround returns an error if the generation must end because the log or the splits have changed.
func (s *Shard) lookAround(ctx context.Context, splits Splits) error {
	if err := s.Log.WatchChangelog(ctx, s.Last); err != nil || s.Index != 0 {
		return err
	}
	if err := s.checkTargets(ctx); err != nil {
		return err
	}
	switch now, err := s.Discover(ctx); {
	case errors.Is(err, client.ErrTopicRecreated):
		return err
	case err != nil: // not fatal: the readers report a lasting problem
		s.Logger.Warn("could not look for new splits; trying again later", "error", err, "wait", s.Plan.DiscoverEvery())
	case !maps.EqualFunc(splits, now, slices.Equal):
		return errSplitsChanged
	}
	return nil
}

// traceFailure ends the spans of a stopped generation's open epoch with an error.
func (s *Shard) traceFailure(g *dataflow.Generation, err error) {
	g.EndSpans()
	if row, ok := errors.AsType[*dataflow.RowFailure](err); ok {
		err = fmt.Errorf("a row failed at %s", row.Node) // the cause can quote the record
	}
	s.Spans.EndEpoch(spans.Epoch{Number: s.Last.Number.Load() + 1, Began: s.Commits.Began(), Failure: s.Plan.Graph.Hide(err.Error())})
}

// NextEpoch returns the epoch after the last committed one.
func (s *Shard) NextEpoch() *dataflow.Epoch { return dataflow.NewEpoch(s.Last.Number.Load() + 1) }

// runEpoch runs and commits one epoch, and reports whether it was the last.
func (s *Shard) runEpoch(ctx context.Context, g *dataflow.Generation) (done bool, err error) {
	s.Commits.Begin()
	if s.open.waited = 0; s.peers.Draining() {
		g.StopReading()
	}
	if err := s.awaitEpochEnd(ctx, g); err != nil {
		return false, err
	}
	s.followPause(g)
	alone := !s.peers.Active() // among others, a shard ends only at a cut
	stopping, ended, e := alone && s.stopped(ctx), alone && g.Ended(), s.NextEpoch()
	if stopping {
		g.StopReading()
	}
	acks, err := s.barrier(ctx, g, e)
	if err != nil || acks == nil {
		return false, err
	}
	s.released.advance(acks, ended || stopping || s.peers.Draining() || len(acks.Unfinished) > 0 || s.released.overdue())
	settled := true
	if !s.Plan.Graph.Bounded() { // no closing will correct what an earlier one has written
		if settled, err = s.ledgers.expire(g, stopping); err != nil {
			return false, err
		}
	}
	if err := s.Outboxes.Complete(g.Reject); err != nil {
		return false, err
	}
	if err := s.peers.SendBarrier(ctx, g.Link, acks, s.condition(), s.Commits.HasChanges); err != nil {
		return false, err
	}
	if err := s.CommitIfNeeded(ctx, acks); err != nil {
		return false, err
	}
	s.open.sweeping = acks.Sweeping || !settled || s.ledgers.sweeping()
	s.epochSucceeded(g, acks)
	if ended && !stopping && !s.Unfinished() && !s.open.sweeping {
		return true, s.endInput(ctx, g, e)
	}
	if done = stopping && (!s.Unfinished() && settled || s.outOfGrace(ctx)); done {
		if err := s.Deliveries.deliverAll(ctx, g); err != nil {
			return false, err
		}
	}
	throttled := s.peers.EndEpoch(ctx) || s.Outboxes.Full()
	g.Throttle(throttled && !stopping && !s.peers.Draining())
	return done, s.resumeTasks(e)
}

// awaitEpochEnd waits until the open epoch should close.
func (s *Shard) awaitEpochEnd(ctx context.Context, g *dataflow.Generation) error {
	longest := time.NewTimer(s.EpochMax)
	defer longest.Stop()
	quick := time.NewTimer(max(s.Commits.ShortestEpoch(s.Plan.Graph.Options.EpochMin), s.peers.ShortestEpoch()))
	defer quick.Stop()
	if s.open.afterEmpty {
		longest.Reset(wait.ToTick(s.EpochMax))
	}
	early := false // the minimum epoch duration has passed
	var memory commit.EpochMemory
	var leaving <-chan struct{}
	if s.peers.Active() {
		leaving = s.team.Leaving()
	}
	full := func() bool {
		return s.txn.Full() || s.peers.Full() || memory.Full(s.State.Memory()) && g.HasRows()
	}
	idle := func() bool { return early && g.Drained() && (g.HasRows() || s.open.sweeping) }
	resting := s.pause.settled() && !s.peers.Draining()
	noInput := func() bool { return g.Ended() || s.Unfinished() || g.Paused() && !resting }
	for !s.stopped(ctx) && (g.Throttled() || !noInput()) && !full() && !idle() && !(early && s.commitUrgent(g)) && s.Outboxes.Err() == nil {
		paused, ordered := s.Paused()
		if paused != s.pause.on || s.pause.settling() && early {
			break
		}
		select {
		case <-ordered:
		case <-longest.C:
			return nil
		case <-quick.C:
			early = true
		case <-s.txn.Wakeup:
		case <-s.stop:
		case <-leaving:
			return nil
		case <-g.Failed:
			return g.Cause
		case <-s.tenure.Lost:
			return memberLost{s.tenure.Err}
		}
	}
	return s.Outboxes.Err()
}

// resumeTasks lets the stores checkpoint and evict after an epoch, and announces it.
func (s *Shard) resumeTasks(e *dataflow.Epoch) error {
	s.State.ScheduleCheckpoint()
	if s.ledgers.book != nil {
		if err := s.State.Checkpoint(state.LedgerNode, s.ledgers.state, e.Number); err != nil {
			return err
		}
	}
	s.txn.StartDeadline(s.EpochMax)
	s.Commits.Announce(e)
	return nil
}

// publishWatermark updates the watermark that Stats reports.
func (s *Shard) publishWatermark(acks *dataflow.Acks) {
	least := columnar.MaxTime
	for _, r := range acks.Splits {
		if r.Holds && !r.Ended {
			least = min(least, r.Watermark)
		}
	}
	if len(acks.Splits) > 0 {
		s.Progress.Watermark.Store(least)
	}
}

// epochSucceeded shows an epoch that has committed, or had nothing to commit. Tasks must be paused.
func (s *Shard) epochSucceeded(g *dataflow.Generation, acks *dataflow.Acks) {
	s.trackSplits(acks)
	s.Progress.ShowResults()
	s.Progress.SettleLosses(s.Commits.Tentative)
	s.firstAttempt.begin(s.Last.Number.Load())
	if !s.Commits.Tentative {
		g.MeasureState()
	}
	s.Progress.Life.Set(s.settlePause(acks), "")
}

// trackSplits tells the lag meters how far the splits have come.
func (s *Shard) trackSplits(acks *dataflow.Acks) {
	s.Progress.Track(func(n *dsl.Node) map[connectors.Split]lag.Progress {
		at := map[connectors.Split]lag.Progress{}
		for _, r := range acks.Splits {
			if r.Node == n {
				at[r.Split] = lag.Progress{Position: r.Position, Time: r.ReadUpTo}
			}
		}
		return at
	})
}

// commitUrgent reports whether the open epoch should end for a delivery or a connector. Deliveries that keep up let it run
// its course, since many small epochs would slow down a pipeline that is behind.
func (s *Shard) commitUrgent(g *dataflow.Generation) bool {
	return s.Owner.Wanted() || s.Outboxes.Urgent() || s.Outboxes.Due() && g.Drained()
}
