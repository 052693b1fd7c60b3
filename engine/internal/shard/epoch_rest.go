package shard

import "github.com/millrace/millrace/engine/internal/dataflow"

// An empty epoch commits nothing, but its barrier wakes every split, and so does each poll of a reader. A shard
// rests while only new rows can change anything. It then has a barrier a second, and its readers wake only for the
// broker's responses. Rows still end a long poll at once, and with that the rest.

// mayRest reports whether the shard can rest after an epoch. Other sources than topics do part of their work at barriers.
func (s *Shard) mayRest(ex *dataflow.Execution, acks *dataflow.Acks) bool {
	return s.open.afterEmpty && s.mayWaitLong() && s.Plan.ReadsOnlyTopics() && ex.Settled(acks)
}

// mayWaitLong reports whether rounds and empty epochs can last longer than epoch_max.
func (s *Shard) mayWaitLong() bool {
	return s.EpochWithoutOutput > s.EpochMax && !s.Distributed() && !s.Last.Sinks.HasLedgers && !s.Plan.FollowsClock()
}

// setResting begins or ends a rest.
func (s *Shard) setResting(ex *dataflow.Execution, on bool) {
	if was := s.pacer.SetResting(on); was && !on {
		ex.WakeSplits()
	}
}
