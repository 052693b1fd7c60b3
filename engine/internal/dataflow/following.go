package dataflow

import (
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// This file moves the watermark of a split that has no rows, and sends it.

// idle advances an idle split's watermark, which the epoch commits with the position.
func (s *splitTask) idle(atEnd bool) {
	now := time.Now()
	if atEnd {
		s.readUpTo = now
	}
	s.clock.tick(now, atEnd)
	s.followWriter(now)
	if s.table != nil {
		s.followWithTable(now)
		return
	}
	if !s.clock.isIdle || s.splitProgress == nil || s.shared.hasWaiting() {
		return
	}
	target := func() int64 {
		s.splitProgress.update(splitIdle, s.clock.watermark)
		if s.splitProgress == s.splitProgress.source.tracked[0] {
			s.wakeup.Notify() // see Execution.SearchDue
		}
		return s.splitProgress.idleTarget(now)
	}
	from := s.clock.watermark
	switch {
	case s.clock.held(): // a time column unlike the writer's may never be released
		s.clock.followAtOnce(now, func() int64 { return s.splitProgress.highestBefore(now) })
	case s.node.EventTime.Waits:
		s.clock.followAtOnce(now, target)
	default:
		s.startAfterFastClock(now)
		if to := s.clock.follow(now, target); to > from {
			s.clock.raise(s.splitProgress.take(to, now))
		}
	}
	s.noteAdvance(from)
}

// followWithTable is idle for the split of a table.
func (s *splitTask) followWithTable(now time.Time) {
	s.table.followStreams(s.clock, now)
	if s.table.waits && s.table.isIdle(s.clock, now) && s.splitProgress != nil {
		s.clock.followAtOnce(now, func() int64 { return s.splitProgress.highestBefore(now) })
	}
}

// joinAdvance goes where another split has taken their silent source. A file that shares its task may not have been
// checked for rows then.
func (s *splitTask) joinAdvance() {
	if s.splitProgress == nil || s.shared != nil {
		return
	}
	from := s.clock.watermark
	s.clock.raise(s.splitProgress.source.taken.Load())
	s.noteAdvance(from)
}

// endIdleness makes the split wait for event_time.idle anew, which stops its source's clock.
func (s *splitTask) endIdleness() {
	if s.clock.isIdle && (s.shared == nil || s.shared.current != nil) {
		s.splitProgress.update(splitQuiet, s.heldAt())
	}
	s.clock.wake()
}

// followStreams advances a table that is quiet; see tableSplit.
func (s *splitTask) followStreams() error {
	if s.table == nil || s.ended.Load() {
		return nil
	}
	s.table.followStreams(s.clock, time.Now())
	return s.sendWatermark()
}

// followIfEnded advances a split that has ended if it must give up its hold.
func (s *splitTask) followIfEnded() error {
	if !s.ended.Load() {
		return nil
	}
	target := s.splitProgress.endedTarget()
	if target <= s.clock.watermark {
		return nil
	}
	s.clock.raise(target)
	s.splitProgress.update(splitEnded, target)
	return s.chain.watermark(target)
}

func (s *splitTask) sendWatermark() error {
	if s.shared != nil {
		return s.shared.sendLeast()
	}
	if s.released {
		return nil
	}
	if s.table != nil {
		if w, ok := s.table.outputWatermark(s.clock.watermark); ok {
			return s.chain.watermark(w)
		}
		return nil
	}
	if s.clock.watermark == columnar.MinTime {
		return nil
	}
	s.seen.Store(s.clock.watermark)
	return s.chain.watermark(s.clock.watermark)
}
