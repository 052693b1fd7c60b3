package dataflow

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/misdated"
	"github.com/millrace/millrace/internal/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// No event happens after its record is written. So a row that is ahead of its record's timestamp comes from a fast
// clock. Within max_ahead it counts, but it must not make the rows of other clocks late:
//
//  1. No row takes its split further than its record's timestamp.
//  2. A row that is far ahead takes it nowhere. Even the timestamp could pass other rows, if those are delivered late.
//  3. Unless the split has had only such rows for a while. Otherwise it would hold every window open.
//  4. A producer with a fast clock dates the record too. Such a timestamp jumps, and the rows that follow are far
//     behind it; see package misdated. While they have yet to be written, the present stands in for them.
//
// What the split remembers is committed with its position. So a replay agrees.

const (
	// timestampStep is the precision of a record's timestamp.
	timestampStep = int64(time.Millisecond / time.Microsecond)
	// farAhead is more than clocks differ that are kept in time.
	farAhead = int64(time.Second / time.Microsecond)
	// aloneFor is the while of rule 3, by the records' timestamps.
	aloneFor = 10 * farAhead
	// doubtedJump is the least jump of rule 4. A smaller one looks like a pause and a few delayed rows.
	doubtedJump = 60 * farAhead
)

// reach returns how far the row timed[n] takes its split. A table's change can be dated ahead on purpose.
func (e *eventTime) reach(ctx context.Context, n int, rd *connectors.Read, clock *splitClock) (int64, error) {
	t := e.times[e.timed[n]]
	if e.maxAhead == 0 || rd.Timestamps == nil || e.node.Table != nil {
		return t, nil
	}
	written, err := e.writtenAt(ctx, n, rd, clock)
	return clock.ahead.reach(t, written), err
}

// writtenAt returns the timestamp of a row's record, or by rule 4 a better guess of when that was written.
func (e *eventTime) writtenAt(ctx context.Context, n int, rd *connectors.Read, clock *splitClock) (int64, error) {
	t, written := e.times[e.timed[n]], rd.Timestamps[e.timed[n]]
	floor := eventtime.Sub(min(t, written), max(doubtedJump, clock.outOfOrder))
	isOld := t < written-doubtedJump
	if floor <= clock.maxEventTime() || isOld || len(clock.hold.tagged()) > 0 { // a pipeline has judged its rows, and shuffles them
		return written, nil
	}
	if now := time.Now().UnixMicro(); now < floor {
		return now, nil
	}
	following, err := e.rowsAfter(ctx, n, rd, 0)
	if back, is := misdated.Judge(floor, following); is {
		return back, err
	}
	return written, err
}

// aheadRows is what a split remembers of such rows.
type aheadRows sinkwatermark.Ahead

// reach returns the event time to which a row takes its split, or MinTime. written is its record's timestamp.
func (a *aheadRows) reach(t, written int64) int64 {
	if t < written+timestampStep {
		a.Since = 0
		return t
	}
	a.Newest = max(a.Newest, t)
	switch {
	case t <= written+farAhead:
		a.Since = 0
		return written
	case a.Since == 0:
		a.Since = written
	case written-a.Since >= aloneFor:
		return written
	}
	return columnar.MinTime
}

// highest returns the highest event time of such a row, or MinTime.
func (a aheadRows) highest() int64 {
	if a.Newest == 0 {
		return columnar.MinTime
	}
	return a.Newest
}

// hasRowsAhead reports whether such a row is later than the watermark suggests.
func (c *splitClock) hasRowsAhead() bool {
	return eventtime.Sub(c.ahead.highest(), c.disorder) > c.watermark
}

// committedAhead returns what a later execution must know of such rows.
func (c *splitClock) committedAhead() sinkwatermark.Ahead {
	if c.ahead.Since == 0 && !c.hasRowsAhead() {
		return sinkwatermark.Ahead{}
	}
	return sinkwatermark.Ahead(c.ahead)
}

// startAfterFastClock gives an idle split a watermark if its source has had only rows that are far ahead. Without one,
// the clock of on_silence: advance would never start.
func (s *splitTask) startAfterFastClock(now time.Time) {
	if c := s.clock; c.ahead.Since != 0 && c.watermark == columnar.MinTime && s.splitProgress.highestBefore(now) == columnar.MinTime {
		c.raise(eventtime.Sub(c.ahead.Since, c.disorder))
	}
}
