package shard

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/internal/fetchpace"
	"github.com/millrace/millrace/internal/wait"
)

// Under steady input the sources do not fetch continuously. Their fetches are held, and sent together in rounds; see
// package fetchpace. This file times the rounds so that no result waits longer than it would for its commit anyway.

const (
	// dueMargin is added to the time at which a result is expected, since a round that comes too early is wasted.
	dueMargin = 5 * time.Millisecond
	// dueEvery is the time between rounds while a result waits only for the next rows of sparse partitions.
	dueEvery = 25 * time.Millisecond
	// maxDueRounds bounds an epoch's extra rounds, in case the watermark stops just short of a result.
	maxDueRounds = 10
)

// roundInterval returns for how long a fetch may be held.
func (s *Shard) roundInterval() time.Duration {
	o := s.Plan.Graph.Options
	return max(min(cmp.Or(o.CommitInterval, o.EpochMin), s.EpochMax/2, connectors.Linger), time.Millisecond)
}

// withPacer lets the pacer hold a source's fetches, unless something other than a commit waits for the source: bounded
// input should end soon, rows wait for the table that they are joined with, and senders wait for room in an intake.
func (s *Shard) withPacer(env connectors.Env, n *dsl.Node) connectors.Env {
	if n.Source.Bounded || n.Source.Intake != nil || s.Plan.Tables[n] || s.Plan.IsLookedUp(n) {
		return env
	}
	return env.WithService(s.pacer)
}

// putOffRound skips the fetch rounds that can bring no result, and reports whether the next round is a later one.
func (s *Shard) putOffRound(ex *dataflow.Execution, ends *epochEnds) bool {
	last, ok := s.pacer.Holding()
	if !ok || s.windows == nil || !s.mayWaitLong() {
		return false
	}
	quiet := ex.UntilWindowEnds(s.windows.Final, last)
	if s.windows.Corrected {
		return s.pacer.PutOff(last.Add(min(quiet, ends.corrected.Sub(last))))
	}
	if !s.pacer.PutOff(last.Add(quiet)) {
		return false
	}
	if tick := time.Now().Add(wait.ToTick(fetchpace.LongInterval)); tick.Before(ends.withoutOutput) { // commit right after the round
		ends.withoutOutput = tick
	}
	return true
}

// afterRound returns when to end an epoch that should include all input that arrives until end. It requests a fetch
// round by that time, and extends the epoch while a round is in progress.
func (s *Shard) afterRound(end time.Time) time.Time {
	if last, ok := s.pacer.Holding(); ok && last.Before(end) {
		s.pacer.FetchBy(end)
	}
	if left := s.pacer.UnderWay(); left > 0 {
		return time.Now().Add(left)
	}
	return end
}

// fetchWhenDue requests a fetch round for the moment at which a window should close, assuming that event time advances
// as fast as the clock.
func (s *Shard) fetchWhenDue(ex *dataflow.Execution, ends *epochEnds) {
	last, ok := s.pacer.Holding()
	if !ok || s.open.dueRounds >= maxDueRounds {
		return
	}
	foremost, slowest, ok := ex.UntilDue(maxDueRounds * dueEvery)
	at := last.Add(min(foremost+dueEvery, slowest+dueMargin))
	if ok && at.After(ends.budgeted) && s.pacer.FetchBy(at) {
		s.open.dueRounds++
	}
}
