package shard

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/lockstep"
	"github.com/millrace/millrace/engine/internal/shuffle"
)

// The shards of a distributed layout commit in lockstep: a shard ends its epoch only after all its peers have committed
// the previous epoch. Package lockstep has the protocol, and this file connects it to the coordinator.

// Distributed reports whether the last epoch is of a layout whose shards commit in lockstep.
func (s *Shard) Distributed() bool { return s.Last.Layout.Distributed() }

// barrier ends the open epoch in all tasks. In a distributed layout it first waits until the peers have committed the
// previous epoch. It returns ErrCut if all shards had drained in that epoch (exchange.Quiet). It returns nil acks if
// the shard is idle and leaves the epoch open.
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
	if s.peers.Heard != nil { // the peers were heard in an earlier attempt, which left the idle epoch open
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

// skipIdleCommit leaves the epoch open, although its barrier has begun, if the shard has nothing to commit. It reports
// whether it has done so. The splits then continue to read.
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

// condition returns what the lockstep protocol must know of this shard. The epoch is Crowded if state exceeds its
// memory limit by a quarter, or if the epoch has used half the transaction timeout, not counting the wait for peers.
func (s *Shard) condition() lockstep.Condition {
	used, limit := s.State.Memory()
	return lockstep.Condition{
		Backlogged: s.Outboxes.Full(), Paused: s.pause.on, Pausing: s.pause.underWay(),
		Crowded: used > limit+limit/4 || time.Since(s.Commits.Began())-s.open.waited > s.txn.Timeout()/2,
	}
}

// trim deletes the exchange topic's records that a shard has read. It runs in the background, so as not to delay an
// epoch.
func (s *Shard) trim(ctx context.Context, shard int, read shuffle.Offsets) {
	needs := s.Rights.distributedNeeds(0)
	go func() {
		if err := shuffle.Trim(ctx, s.Client, s.Plan.ExchangeTopic(), shard, read); err != nil && ctx.Err() == nil {
			s.Logger.Warn("could not delete the shuffle records that were read; they take disk space until that succeeds", "error", s.Rights.explain(ctx, needs, err))
		}
	}()
}
