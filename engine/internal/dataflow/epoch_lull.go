package dataflow

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// A fetch and a barrier each wake every split. This file tells the coordinator for how long neither can bring a result.

// settledFor is how far ahead Execution.Settled looks: three seconds. That covers a second since the last read of a
// resting split, and a second until the next barrier.
const settledFor = 3 * time.Second

// Stirred reports whether a split's position or watermark has moved in the open epoch, or its reader has not been at
// its end. The coordinator is woken when that happens.
func (ex *Execution) Stirred() bool { return ex.build.stirred.on.Load() }

// WakeSplits ends the reads of the splits whose watermarks can follow others.
func (ex *Execution) WakeSplits() {
	for _, s := range ex.splits {
		if s.time.Progress() != nil {
			s.loop.interruptRead()
		}
	}
}

// reportSettled tells a barrier if time alone can soon move the split's watermark.
func (s *splitTask) reportSettled(acks *Acks) {
	settled := s.time.shared.lock().Settled(s.time.Split, settledFor)
	s.time.shared.unlock()
	if !settled {
		acks.unsettled.Store(true)
	}
}

// Settled reports, after a barrier, whether the next seconds can bring no change without new rows.
func (ex *Execution) Settled(acks *Acks) bool {
	return !acks.unsettled.Load() && !slices.ContainsFunc(ex.tasks, func(t *task) bool {
		w := t.waiting
		return t.awaitsRequest() || w != nil && w.next != columnar.MaxTime && eventtime.Add(w.readClock(), settledFor.Microseconds()) >= w.next
	})
}

// UntilWindowEnds returns how long after the last fetch the first window of the given operators can close. It goes by the
// windows' bounds, since rows that have not been fetched can open a window.
func (ex *Execution) UntilWindowEnds(operators []*dsl.Node, fetched time.Time) time.Duration {
	left := time.Duration(math.MaxInt64)
	for _, n := range operators {
		st, timing := ex.build.stages[n], n.Op.Timing
		passedOn := ex.WatermarkAt(n)
		if st.tasks[0].waiting == nil || passedOn == columnar.MinTime || passedOn == columnar.MaxTime {
			return 0
		}
		open := eventtime.Sub(eventtime.Add(passedOn, timing.Hold), timing.Lateness)
		_, foremost := st.tasks[0].waiting.sourcesAt()
		left = min(left, st.forecast.Until(eventtime.Add(timing.FirstEnd(open), timing.Lateness), foremost, fetched))
	}
	return left
}
