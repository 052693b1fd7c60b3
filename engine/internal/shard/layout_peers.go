package shard

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/lockstep"
	"github.com/millrace/millrace/engine/internal/shuffle"
)

// Distributed reports whether the last epoch is of a layout whose shards commit in lockstep.
func (s *Shard) Distributed() bool { return s.Last.Layout.Distributed() }

// barrier ends the open epoch in all tasks. Among other shards it first waits for their last epoch. It then returns
// ErrCut if that was quiet in all of them, and no acks if the shard rests and leaves the epoch open.
func (s *Shard) barrier(ctx context.Context, ex *dataflow.Execution, e *dataflow.Epoch) (*dataflow.Acks, error) {
	if !s.peers.Active() {
		return ex.Barrier(e)
	}
	if s.peers.Draining() || s.cutDue() {
		s.peers.Drain()
		ex.StopReading()
	}
	ex.BeginBarrier(e)
	if err := s.awaitPeers(ctx, ex); err != nil {
		return nil, err
	}
	if s.peers.Heard.All&exchange.Quiet != 0 {
		return nil, ErrCut
	}
	if rests, err := s.skipIdleCommit(ex, e); rests || err != nil {
		return nil, err
	}
	acks, err := ex.EndBarrier()
	if err == nil {
		acks.Elsewhere = s.peers.Heard.Seen
	}
	return acks, err
}

// awaitPeers waits until every shard has committed the last epoch, and the tasks have been sent its rows.
func (s *Shard) awaitPeers(ctx context.Context, ex *dataflow.Execution) error {
	began := time.Now()
	defer func() { s.open.waited = time.Since(began) }()
	if s.stopped(ctx) {
		return ErrStopped
	}
	if s.peers.Heard != nil { // it has rested
		if s.layoutSuperseded() {
			return ErrCut
		}
		return s.Stores.Err()
	}
	look := time.NewTicker(layoutCheckEvery)
	defer look.Stop()
	for {
		select {
		case s.peers.Heard = <-ex.Link.Heard:
			ex.Link.Accept(s.peers.Heard)
			return nil
		case <-look.C:
			if s.layoutSuperseded() {
				return ErrCut
			}
		case <-s.stop:
			return ErrStopped
		case <-ex.Failed:
			return ex.Cause
		case <-s.Stores.Broken():
			return s.Stores.Err()
		case <-s.lease.Lost:
			return memberLost{s.lease.Err}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// skipIdleCommit reports whether the open epoch, whose barrier has begun, stays open. Its splits then continue.
func (s *Shard) skipIdleCommit(ex *dataflow.Execution, e *dataflow.Epoch) (bool, error) {
	if !s.peers.MayRest(s.condition(), time.Since(s.lastCommit.at)) || ex.UntilClockChange() == 0 || ex.SearchDue() {
		return false, nil
	}
	acks, err := ex.AwaitSplits()
	if err != nil || s.Commits.HasChanges(acks) || ex.Link.HasNews() || ex.AwaitsWhole() || s.Outboxes.CatchingUp() {
		return false, err
	}
	if !s.pause.on && s.Progress.HasOtherCauses(acks.WatermarkStatus) { // only a commit reports them
		return false, nil
	}
	s.publishWatermark(acks)
	s.trackSplits(acks)
	s.firstAttempt.begin(s.Last.Number.Load())
	s.open.afterEmpty = true
	s.txn.StartDeadline(s.EpochMax)
	s.Commits.Announce(e)
	return true, nil
}

// condition calls an epoch crowded if its input has overdrawn the memory, or taken half the time that it may.
func (s *Shard) condition() lockstep.Condition {
	used, limit := s.State.Memory()
	return lockstep.Condition{
		Backlogged: s.Outboxes.Full(), Paused: s.pause.on, Pausing: s.pause.underWay(),
		Crowded: used > limit+limit/4 || time.Since(s.Commits.Began())-s.open.waited > s.txn.Timeout()/2,
	}
}

// trim deletes what a shard has read, without delaying any epoch.
func (s *Shard) trim(ctx context.Context, shard int, read shuffle.Offsets) {
	needs := s.Rights.distributedNeeds(0)
	go func() {
		if err := shuffle.Trim(ctx, s.Client, s.Plan.ExchangeTopic(), shard, read); err != nil && ctx.Err() == nil {
			s.Logger.Warn("could not delete the shuffle records that were read; they take disk space until that succeeds", "error", s.Rights.explain(ctx, needs, err))
		}
	}()
}
