package shard

import (
	"time"

	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/exchange"
)

// Shards without input would commit empty epochs for ever, each for the sake of the others. But nobody waits for a
// shard's barrier before committing its own, and a shard hears of that at once. So after an empty epoch a shard
// rests: the next stays open until the shard has something to commit or to say, or another has committed it.
//
// It still looks at its splits every epoch_max, as one process does, and a row ends the epoch as early as ever.

// rest is what a shard knows after an empty epoch.
type rest struct {
	said, heard exchange.Flags
	slack       time.Duration // see dataflow.Link.Slack
}

// passing are the flags that ask for further epochs.
const passing = exchange.Unfinished | exchange.Draining

// longestRest is how long shards rest at most. Watermarks that have moved meanwhile take an epoch for each keyed
// operator, so together that is less than a commit in commitTimeEvery.
func (s *Shard) longestRest() time.Duration {
	return commitTimeEvery * time.Duration(2+len(s.Plan.Stages))
}

// restAfter returns the rest that may follow the open epoch, or nil unless that is empty. Its barrier is not sent yet.
func (s *Shard) restAfter(g *dataflow.Generation, acks *dataflow.Acks, said, heard exchange.Flags) *rest {
	if s.Commits.HasChanges(acks) || (said|heard)&passing != 0 || acks.Sweeping || s.pause.settling() {
		return nil
	}
	return &rest{said, heard, g.Link.Slack(acks, s.longestRest())}
}

// rests reports whether the open epoch, whose barrier has begun, stays open. Its splits then continue.
func (s *Shard) rests(g *dataflow.Generation, e *dataflow.Epoch, heard *dataflow.Heard) (bool, error) {
	r, since := s.lockstep.rest, time.Since(s.lastCommit.at)
	switch {
	case r == nil || s.lockstep.draining || s.pause.settling() || since >= s.longestRest():
		return false, nil
	case heard.Any&exchange.Ticking != 0 && since >= r.slack:
		return false, nil
	case (heard.Any^r.heard)&^exchange.Ticking != 0 || (s.Outboxes.Full() || s.pause.on) != (r.said&exchange.Throttled != 0):
		return false, nil
	}
	acks, err := g.AwaitSplits()
	if err != nil || s.Commits.HasChanges(acks) || g.Link.HasNews() {
		return false, err
	}
	s.publishWatermark(acks)
	s.trackSplits(acks)
	s.firstAttempt.begin(s.Last.Number.Load())
	s.open.afterEmpty = true
	s.txn.StartDeadline(s.EpochMax)
	s.Commits.Announce(e)
	return true, nil
}
