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
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/engine/internal/state"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// This file has the coordinator's main loop. Run builds an execution, and runEpoch runs and commits its epochs.

// errSplitsChanged ends an execution when, for example, a topic gains partitions.
var errSplitsChanged = errors.New("a source has new splits")

// openEpoch is what the coordinator knows of the epoch that is not over yet.
type openEpoch struct {
	waited      time.Duration // the time spent waiting for other shards at the barrier
	sweeping    bool          // the epoch has tombstones, corrections or waiting rows to write, even without input
	awaitsWhole bool          // see dataflow.Execution.AwaitsWhole
	afterEmpty  bool          // the epoch before it had nothing to commit
	dueRounds   int           // the extra fetch rounds that fetchWhenDue has requested
}

// Run runs one execution: epochs until the input ends, the run is stopped, or the first failure.
// After ErrCut the caller must call AfterCut, and after another failure AfterFailure.
func (s *Shard) Run(ctx context.Context) error {
	if err := s.beginLeadership(ctx); err != nil {
		return err
	}
	if err := s.finishSteps(ctx); err != nil {
		return err
	}
	if s.temporaryFlush.begun { // finishSteps has completed the flush, so the run is over
		s.Progress.Ended.Store(true)
		return nil
	}
	if s.Suspended() && !s.Distributed() {
		return ErrCut
	}
	defer s.peers.Stop()
	ex, splits, err := s.newExecution(ctx)
	if err != nil {
		return err
	}
	s.discovery = newDiscovery(s.Plan, splits)
	defer func() { s.discovery = discovery{} }()
	s.Reads.Open(s.Index, ex.Readers(), s.Last.Number.Load, s.lease.Doubtful)
	defer s.Reads.Close(s.Index)
	ex.Run()
	for {
		if done, err := s.runEpoch(ctx, ex); done || err != nil {
			return s.endExecution(ex, err)
		}
		if next, _ := s.NextLayout(ctx); next != nil { // after an error, the next epoch tries again
			return s.endExecution(ex, ErrCut)
		}
		if !s.Distributed() && !s.Unfinished() && s.redriver.requested() {
			return errors.Join(errRedriveAsked, ex.Stop())
		}
		if s.Unfinished() || time.Since(s.discovery.listedAt) < s.Plan.DiscoverEvery() {
			continue
		}
		s.discovery.listedAt = time.Now()
		switch err := s.checkForChanges(ctx, splits); {
		case s.Distributed() && (errors.Is(err, errSplitsChanged) || errors.Is(err, errTargetRecreated)):
			s.cuts.needed = true
		case err != nil:
			return errors.Join(err, ex.Stop())
		}
	}
}

// newExecution builds an execution for the splits that the sources have now.
func (s *Shard) newExecution(ctx context.Context) (*dataflow.Execution, Splits, error) {
	splits, err := s.Discover(ctx)
	if err != nil {
		return nil, nil, err
	}
	s.forgetGoneSplits()
	own := s.ownSplits(splits)
	s.trackPositions(own)
	starts, err := s.splitStarts(ctx, own)
	if err == nil {
		var needsCut bool
		needsCut, err = s.redriver.addEntries(ctx, splits, starts)
		s.cuts.needed = s.cuts.needed || needsCut
	}
	if err != nil {
		return nil, nil, err
	}
	g, err := s.build(ctx, starts, s.Plan.Graph.Changefeeds(), s.Plan.CodePacedTo(s.EpochMax))
	if err != nil {
		return nil, nil, err
	}
	if s.peers.Draining() || s.Suspended() && s.Distributed() {
		g.StopReading()
	}
	g.Throttle(s.Outboxes.Full())
	s.limitInput(g)
	s.txn.StartDeadline(s.EpochMax)
	s.pacer.SetResting(false)
	s.pacer.PutOff(time.Time{})
	s.pause = pausing{}
	s.applyPause(g)
	if !s.pause.on {
		s.Progress.Life.Attempt(monitor.StatusRunning)
	}
	return g, splits, nil
}

// endExecution stops an execution that is done, or has failed with cause.
func (s *Shard) endExecution(ex *dataflow.Execution, cause error) error {
	err := errors.Join(cause, ex.Stop())
	if cause != nil && !errors.Is(cause, ErrCut) && !errors.Is(cause, ErrStopped) {
		s.traceFailure(ex, cause)
	}
	if s.endFlush.forked {
		return errors.Join(err, s.endFork())
	}
	if cause == nil {
		ex.MeasureState() // now that the last epoch's changes are final
	}
	return err
}

// checkForChanges returns an error if the execution must end: the changelog has lost records, a topic was recreated, or
// a source has other splits. Only shard 0 checks the sinks' topics and the splits.
func (s *Shard) checkForChanges(ctx context.Context, splits Splits) error {
	if err := s.Log.WatchChangelog(ctx, s.Last); err != nil || s.Index != 0 {
		return err
	}
	if err := s.checkTargets(ctx); err != nil {
		return err
	}
	switch now, err := s.Discover(ctx); {
	case errors.Is(err, client.ErrTopicRecreated), errors.Is(err, committed.ErrTopicsChanged):
		return err
	case err != nil: // not fatal: the readers report a lasting problem
		s.Logger.Warn("could not look for new splits; trying again later", "error", err, "wait", s.Plan.DiscoverEvery())
	case !maps.EqualFunc(splits, now, slices.Equal):
		return errSplitsChanged
	default:
		s.forgetGoneSplits()
	}
	return nil
}

// traceFailure ends the spans of a stopped execution's open epoch with an error.
func (s *Shard) traceFailure(ex *dataflow.Execution, err error) {
	ex.EndSpans()
	if row, ok := errors.AsType[*dataflow.RowFailure](err); ok {
		err = fmt.Errorf("a row failed at %s", row.Node) // the cause can quote the record
	}
	s.Spans.EndEpoch(spans.Epoch{Number: s.Last.Number.Load() + 1, Began: s.Commits.Began(), Failure: s.Plan.Graph.Hide(err.Error())})
}

// NextEpoch returns the epoch after the last committed one.
func (s *Shard) NextEpoch() *dataflow.Epoch { return dataflow.NewEpoch(s.Last.Number.Load() + 1) }

// runEpoch runs and commits one epoch, and reports whether it was the last.
func (s *Shard) runEpoch(ctx context.Context, ex *dataflow.Execution) (done bool, err error) {
	s.Commits.Begin()
	s.open.waited = 0
	s.open.dueRounds = 0
	if s.peers.Draining() {
		ex.StopReading()
	}
	if err := s.awaitEpochEnd(ctx, ex); err != nil {
		return false, err
	}
	s.applyPause(ex)
	alone := !s.peers.Active() // a shard with peers ends only at a cut
	stopping := alone && s.stopped(ctx)
	ended := alone && ex.Ended()
	s.Last.AllowDeltas(alone && !s.Plan.Graph.Bounded() && !s.AtLeastOnce)
	e := s.NextEpoch()
	if stopping {
		ex.StopReading()
	}
	acks, err := s.barrier(ctx, ex, e)
	if err != nil || acks == nil {
		return false, err
	}
	for _, r := range acks.Splits {
		if err := s.Log.CheckRewound(ctx, s.Last, r.Node, r.Split.ID, r.Position); err != nil {
			return false, err
		}
	}
	s.Progress.SetWatermarkStatus(ex.WatermarkStatus(acks))
	ex.Pace(acks, time.Since(s.Commits.Began()))
	s.released.advance(acks, ended || stopping || s.peers.Draining() || len(acks.Unfinished) > 0 || s.released.overdue())
	complete := true
	if !s.Plan.Graph.Bounded() { // no flush will come to correct what an earlier run's flush has written
		if complete, err = s.ledgers.expire(ex, stopping); err != nil {
			return false, err
		}
	}
	if err := s.Outboxes.Complete(ex.Reject); err != nil {
		return false, err
	}
	if err := s.redriveRows(ctx, acks); err != nil {
		return false, err
	}
	s.Outboxes.SetWhole(ex.WholeFor(acks))
	if !s.Plan.Graph.Bounded() { // otherwise the end-of-input flush has further results
		s.Outboxes.SetCaughtUp(func(sink *dsl.Node) bool { return ex.CaughtUp(sink, acks) })
	}
	s.open.awaitsWhole = ex.AwaitsWhole()
	if err := s.peers.SendBarrier(ctx, ex.Link, acks, s.condition(), s.Commits.HasChanges); err != nil {
		return false, err
	}
	if err := s.CommitIfNeeded(ctx, acks); err != nil {
		return false, err
	}
	s.limitInput(ex)
	s.open.sweeping = acks.Sweeping || acks.Waiting || !complete || s.ledgers.sweeping()
	s.epochSucceeded(ex, acks)
	s.setResting(ex, s.mayRest(ex, acks))
	if ended && !stopping && !s.Unfinished() && !s.open.sweeping {
		return true, s.endInput(ctx, ex, e)
	}
	if done = stopping && (!s.Unfinished() && complete || s.outOfGrace(ctx)); done {
		if err := s.Deliveries.deliverAll(ctx, ex); err != nil {
			return false, err
		}
	}
	throttled := s.peers.EndEpoch(ctx) || s.Outboxes.Full()
	ex.Throttle(throttled && !stopping && !s.peers.Draining())
	return done, s.resumeTasks(e)
}

// limitInput keeps the epochs within what a quota of the log lets through. A temporary log has no quotas.
func (s *Shard) limitInput(ex *dataflow.Execution) {
	if !s.Plan.TemporaryLog {
		ex.LimitInput(s.txn.MaxInput())
	}
}

// throttled is called when the log delays the shard's producer because of a quota.
func (s *Shard) throttled(until time.Time) {
	s.txn.Throttled(until)
	s.Progress.Throttled(until)
}

// resumeTasks ends the pause after an epoch: it schedules checkpoints, writes the ledgers' checkpoint, and tells the
// tasks to continue.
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

// epochSucceeded updates the statistics and the status after an epoch that has committed, or had nothing to commit.
// Tasks must be paused.
func (s *Shard) epochSucceeded(ex *dataflow.Execution, acks *dataflow.Acks) {
	s.trackSplits(acks)
	s.Progress.ShowResults()
	s.Progress.CommitLosses(s.Last.Number.Load(), s.Commits.Tentative)
	s.firstAttempt.begin(s.Last.Number.Load())
	if !s.Commits.Tentative {
		ex.MeasureState()
	}
	s.Progress.Life.Set(s.advancePause(acks), "")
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
