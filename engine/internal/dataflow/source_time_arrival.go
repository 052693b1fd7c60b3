package dataflow

import (
	"encoding/binary"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/operators/columnar"
)

// arrivalClock supplies the event times of sources that date a row by when it is read. The watermark of such a split is the
// last time that it got from this clock, so no row is late, and epochs commit that time. All goroutines of an execution share
// the clock.
//
// It follows the machine's clock, but never goes back. If the machine's clock is set back, standing still would keep windows
// open for that long, so arrivalClock runs a tenth slower until the machine has caught up.
type arrivalClock struct {
	progress *monitor.Progress // warns while this clock is ahead of the machine's

	mu   sync.Mutex
	last int64     // the latest reading
	at   time.Time // when last was read, on the monotonic clock
}

// newArrivalClock returns a clock that continues from the committed watermarks of the splits.
func newArrivalClock(splits map[*dsl.Node][]Split, tables map[*dsl.Node]bool, progress *monitor.Progress) *arrivalClock {
	c := &arrivalClock{progress: progress, at: time.Now()}
	for n, of := range splits {
		for _, s := range of {
			if byArrival(n) && !tables[n] && s.Watermark != columnar.MaxTime { // a table's watermark follows other sources
				c.last = max(c.last, s.Watermark)
			}
		}
	}
	return c
}

func byArrival(source *dsl.Node) bool { return source.EventTime != nil && source.EventTime.Arrival }

// now reads the clock, in microseconds. A nil clock stands at 1970, so that in a trial only the Script moves time.
func (c *arrivalClock) now() int64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	at := time.Now()
	elapsed := at.Sub(c.at)
	c.last, c.at = max(at.UnixMicro(), c.last+(elapsed-elapsed/10).Microseconds()), at
	return c.last
}

// firstArrival returns the time that the first row of b would get.
func (e *timeAssigner) firstArrival(b *columnar.Batch) int64 {
	if e.stamper.Repeats() {
		if t, recorded := e.stamper.Peek(b.Pos.Offset[0]); recorded {
			return t
		}
	}
	return e.arrival.now()
}

// assignArrival gives the rows of b the present time, or the times that they had when they were first read.
func (e *timeAssigner) assignArrival(b *columnar.Batch, split *eventtime.Split) *columnar.Batch {
	now := max(e.arrival.now(), split.Watermark())
	if e.stamper != nil {
		e.times = e.stamper.Stamp(e.times[:0], b.Pos.Offset[:b.Rows], split.Watermark(), now)
		return e.assignGiven(b, e.times, split)
	}
	e.times = e.times[:0]
	for range b.Rows {
		e.times = append(e.times, now)
	}
	return e.assignGiven(b, e.times, split)
}

// leaveJournal stops repeating the times of arrival that an earlier run has recorded (the journal), once the split's position
// has passed them. A backfill never leaves its journal, because its watermark must not follow the clock.
func (s *splitTask) leaveJournal() {
	if s.assigner != nil && s.assigner.stamper.Repeats() && !s.backfilling && len(s.position) == 8 {
		s.time.FollowArrival(s.assigner.stamper.Reach(int64(binary.BigEndian.Uint64(s.position))))
	}
}

// followArrival advances the watermark of a split that uses the time of arrival to the present. It moves in steps of half a
// second (eventtime.IdleStep), since each step costs a commit. The watermark stands still once the split has ended, and while
// splits are paused, so that a paused pipeline stops committing.
func (s *splitTask) followArrival() error {
	if !byArrival(s.node) || s.time.IsTable() {
		return nil
	}
	now := s.assigner.arrival.now()
	if c := s.assigner.arrival; c != nil {
		c.progress.WarnIfArrivalTimeAhead(s.node, time.UnixMicro(now))
	}
	if s.ended.Load() || s.paused() || s.assigner.stamper.Repeats() {
		return nil
	}
	s.time.FollowArrival(now - now%eventtime.IdleStep.Microseconds())
	return s.sendWatermark()
}
