package shard

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/internal/wait"
)

// A commit costs the same for one row as for thousands. So the length of an epoch whose input has caught up depends on
// who is waiting for its commit:
//
//	further input, a connector or another shard   after the shortest epoch
//	a reader of its output                        after the shortest epoch, but within the budget of commit_interval
//	a reader of corrected windows                 likewise, within a budget of fewer commits
//	nobody                                        after Options.EpochWithoutOutput
//
// An epoch that has a backlog, or no rows at all, ends when it is full or after epoch_max; see also pacedTo. But an
// epoch without rows lasts like one without output while the shard rests, or has put off its next fetch round.

// correctionIntervals is how many commit intervals lie between the sustained commits of corrected windows. Each commit
// writes every changed window again, so fewer commits also save records.
const correctionIntervals = 8

// epochEnds holds the times at which the open epoch can end. The first four are the rows of the table above, and longest
// follows from epoch_max.
type epochEnds struct {
	shortest, budgeted, corrected, withoutOutput time.Time
	longest                                      time.Time
}

// awaitEpochEnd waits until the open epoch should close.
func (s *Shard) awaitEpochEnd(ctx context.Context, ex *dataflow.Execution) error {
	var memory commit.EpochMemory
	var leaving <-chan struct{}
	if s.peers.Active() {
		leaving = s.group.Leaving()
	}
	ends := s.newEpochEnds(ex)
	timer := time.NewTimer(s.EpochMax)
	defer timer.Stop()
	for !s.stopped(ctx) && !s.inputOver(ex) && !s.epochFull(ex, &memory) && s.Outboxes.Err() == nil {
		paused, ordered := s.Paused()
		left := time.Until(s.epochEnd(ex, &ends))
		if paused != s.pause.on || left <= 0 {
			break
		}
		if left > s.EpochMax { // a delivery becomes due without a wake-up
			left = wait.ToTick(s.EpochMax)
		}
		timer.Reset(left)
		select {
		case <-ordered:
		case <-timer.C:
		case <-s.txn.Wakeup:
		case <-s.stop:
		case <-leaving:
			return nil
		case <-ex.Failed:
			return ex.Cause
		case <-s.lease.Lost:
			return memberLost{s.lease.Err}
		}
	}
	return s.Outboxes.Err()
}

func (s *Shard) newEpochEnds(ex *dataflow.Execution) epochEnds {
	longest := s.EpochMax
	if s.open.afterEmpty {
		longest = wait.ToTick(s.EpochMax)
	}
	shortest := max(s.Commits.ShortestEpoch(s.Plan.Graph.Options.EpochMin), s.peers.ShortestEpoch())
	withoutOutput := min(s.EpochWithoutOutput, s.Plan.DiscoverEvery(), ex.UntilArrivalStep(), max(ex.UntilClockChange(), s.EpochMax))
	if s.pacer.Resting() {
		withoutOutput = wait.ToTick(withoutOutput)
	}
	now := time.Now()
	saved := s.budget.Wait(now)
	if _, ok := s.pacer.Holding(); ok && saved > 0 { // commit at the next periodic fetch round, rather than add a round
		saved = min(saved, wait.ToTick(s.budget.Interval))
	}
	budgeted := min(max(shortest, saved), longest)
	return epochEnds{
		shortest:      now.Add(min(shortest, longest)),
		budgeted:      now.Add(budgeted),
		corrected:     now.Add(max(min(s.slowBudget.Wait(now), withoutOutput), budgeted)),
		longest:       now.Add(longest),
		withoutOutput: now.Add(max(withoutOutput, budgeted)),
	}
}

// epochEnd returns when the open epoch ends if nothing else happens. Deliveries that keep up do not shorten the epoch,
// since many small epochs would slow down a pipeline that is behind.
func (s *Shard) epochEnd(ex *dataflow.Execution, ends *epochEnds) time.Time {
	if ex.Stirred() {
		s.setResting(ex, false)
	}
	switch round := s.pacer.UnderWay(); {
	case s.Owner.Wanted() || s.Outboxes.Urgent() || s.pause.underWay():
		return ends.shortest
	case round > 0:
		return time.Now().Add(min(round, time.Until(ends.longest)))
	case !ex.Drained():
		return ends.longest
	case s.open.sweeping || ex.SearchDue():
		return ends.shortest
	}
	putOff, urgency := s.putOffRound(ex, ends), ex.Urgency()
	lull := (putOff || s.pacer.Resting()) && !ex.Stirred() && urgency == dataflow.NobodyWaits
	if !lull && !ex.HasRows() && !s.Outboxes.Due() {
		s.fetchWhenDue(ex, ends)
		return ends.longest
	}
	end := ends.withoutOutput
	switch {
	case urgency == dataflow.InputWaits:
		return ends.shortest
	case urgency == dataflow.OutputWaits || s.Commits.Due() || s.Last.Sinks.HasLedgers: // ledgers are corrected at a barrier
		return s.afterRound(ends.budgeted)
	case urgency == dataflow.CorrectionsWait:
		end = s.afterRound(ends.corrected)
	}
	s.fetchWhenDue(ex, ends)
	ex.AdvanceTables()
	// A split can be behind for a moment with every row. Only a backlog that lasts should end the wait.
	ends.longest = time.Now().Add(min(s.EpochMax, time.Until(end)))
	if putOff { // the epoch should include the round that ends the lull
		ends.longest = ends.longest.Add(s.roundInterval())
	}
	return end
}

// inputOver reports whether the open epoch can get no further rows while the next epoch has work to do, so that waiting
// is pointless.
func (s *Shard) inputOver(ex *dataflow.Execution) bool {
	resting := s.pause.complete() && !s.peers.Draining()
	return !ex.Throttled() && (ex.Ended() || s.Unfinished() || ex.Paused() && !resting)
}

func (s *Shard) epochFull(ex *dataflow.Execution, memory *commit.EpochMemory) bool {
	return s.txn.Full() || s.peers.Full() || ex.InputFull() || memory.Full(s.State.Memory()) && ex.HasRows()
}

// pacedTo returns the time to which the input of an epoch is limited: epoch_max if the user has set it. Otherwise it
// returns 0 for no limit, since large epochs work off a backlog sooner.
func (s *Shard) pacedTo() time.Duration {
	if isSet := s.EpochWithoutOutput == s.EpochMax; isSet {
		return s.EpochMax
	}
	return 0
}
