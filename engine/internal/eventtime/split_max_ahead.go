package eventtime

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/query/misdated"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// liveJump is the least jump in event time that is doubted in a row whose record's timestamp agrees with it. On a live
	// topic a short pause and a few late rows look like a wrong clock.
	liveJump = int64(time.Hour / time.Microsecond)
	// followersWait is how long after old data was written its following rows are awaited. A producer that loads a file
	// may send the first rows alone.
	followersWait = time.Second

	// timestampStep is the precision of a record's timestamp.
	timestampStep = int64(time.Millisecond / time.Microsecond)
	// farAhead is more than the difference between clocks that are synchronized.
	farAhead = int64(time.Second / time.Microsecond)
	// aloneFor is the period of rule 3 of Reach, by the records' timestamps.
	aloneFor = 10 * farAhead
	// doubtedJump is the least jump of rule 4 of Reach. A smaller jump looks like a pause and a few delayed rows.
	doubtedJump = 60 * farAhead
	// strayJump is the least jump of rule 5 of Reach, and strayRows is how many following rows decide about it.
	strayJump = 12 * liveJump
	strayRows = 16
)

// Row is a row that is not ordinary; see Split.PassOrdinary.
type Row struct {
	EventTime    int64
	Timestamp    int64 // of its record
	HasTimestamp bool
	InStream     bool // it is a stream's row on a topic, so the following records can be read
	HasHeaders   bool // see Split.HasHeaders
}

// LaterRows is the rows that follow a row. Timestamps is empty if their records have none.
type LaterRows struct{ EventTimes, Timestamps []int64 }

// Following returns the rows after a row: at least count of them, or all that the split has. If
// patience is not 0, it awaits more rows until the row's read is that old. Only a jump in event time causes a call.
type Following func(count int, patience time.Duration) (LaterRows, error)

// PassOrdinary returns how many of the first rows are ordinary: neither ahead of their records or of the present, nor a jump.
// It stands for CheckAhead and Reach of those rows, which would accept them and return their event times. The caller must
// Observe them next. timestamps is nil if the records have none.
func (s *Split) PassOrdinary(eventTimes, timestamps []int64, hasHeaders bool, now int64) int {
	maxAhead := s.settings.MaxAhead.Microseconds()
	if maxAhead == 0 && s.trustsRows() {
		return len(eventTimes)
	}
	if maxAhead == 0 && hasHeaders {
		timestamps = nil
	}
	limits := ordinary{now: now, jump: strayJump, ahead: timestampStep - 1, unset: unsetUpTo(now)}
	if timestamps != nil {
		limits.jump = doubtedJump
	}
	if maxAhead > 0 {
		limits = ordinary{now: now, jump: min(limits.jump, maxAhead), ahead: min(limits.ahead, maxAhead), unset: columnar.MinTime}
	}
	n := limits.count(eventTimes, timestamps, min(s.MaxEventTime(), now))
	if n > 0 {
		s.fast.Since = 0
	}
	return n
}

// ordinary has the limits of an ordinary row's event time.
type ordinary struct {
	now   int64
	jump  int64 // beyond the earlier rows
	ahead int64 // of its record's timestamp
	unset int64 // up to this timestamp, ahead does not apply
}

// count returns the index of the first row that exceeds a limit. top is the highest earlier event time. It is at most now,
// so no sum overflows.
func (o ordinary) count(eventTimes, timestamps []int64, top int64) int {
	for i, t := range eventTimes {
		if t > top+o.jump || t > o.now || i < len(timestamps) && t > timestamps[i]+o.ahead && timestamps[i] > o.unset {
			return i
		}
		top = max(top, t)
	}
	return len(eventTimes)
}

// CheckAhead returns a cause if a row violates max_ahead. An error comes from following.
//
// One row from the future would close every window, so it fails. A row that is ahead of its record's timestamp is from the
// future. But a file has no such timestamps, and on a topic of old data they are later than any row. There a jump of a day can
// mean a wrong clock or a quiet day, and the following rows decide. Whether a row is a jump depends only on the
// committed watermark, so the verdict depends on neither batch sizes nor restarts.
func (s *Split) CheckAhead(r Row, now int64, following Following) (cause, err error) {
	maxAhead := s.settings.MaxAhead.Microseconds()
	if maxAhead == 0 {
		return nil, nil
	}
	t, patience := r.EventTime, time.Duration(0)
	jump := max(maxAhead, s.settings.OutOfOrder.Microseconds()) // rows within out_of_order are not late
	ahead := maxAhead
	if r.HasTimestamp {
		switch {
		case t > Add(r.Timestamp, maxAhead):
			return tooFar(t, r.Timestamp, "the record's own time"), nil
		case !r.InStream:
			return nil, nil
		case t >= Sub(r.Timestamp, max(jump, liveJump)):
			jump = max(jump, liveJump)
		default:
			patience = followersWait
		}
		ahead = jump
	}
	if top := s.MaxEventTime(); top != columnar.MinTime && t <= Add(top, ahead) {
		return nil, nil
	}
	if t > Add(now, ahead) {
		return tooFar(t, now, "the present"), nil
	}
	later, err := following(misdated.Following, patience)
	if back, is := misdated.Judge(Sub(t, jump), later.EventTimes); is && err == nil {
		return tooFar(t, back, "that of a later row"), nil
	}
	return nil, err
}

func tooFar(t, other int64, what string) error {
	return fmt.Errorf("event time is %v after %s, more than max_ahead allows", time.UnixMicro(t).Sub(time.UnixMicro(other)), what)
}

// Reach returns the event time to which a row that has passed CheckAhead takes the split, or MinTime.
//
// No event happens after its record is written. So a row that is ahead of its record's timestamp, or without one of the
// present, comes from a fast clock. It counts, but it must not make the rows of other clocks late:
//
//  1. No row takes its split further than its record's timestamp.
//  2. A row that is far ahead does not move the split. Even its timestamp could pass other rows, if those are delivered late.
//  3. Rule 2 ends once the split has had only such rows for aloneFor. Otherwise a clock that is slightly fast would hold every
//     window open. With on_silence: wait it never ends for a row that is ahead by over doubtedJump: the other clocks' rows may
//     only have paused.
//  4. A producer with a fast clock dates the record too. Such a timestamp is ahead of the present. In a backlog it jumps, and
//     the timestamps that follow are far behind it.
//  5. In old data a wrong date can lie in the past. So a row does not move the split if it jumps by strayJump, and most of
//     the next strayRows rows fall back.
func (s *Split) Reach(r Row, now int64, following Following) (int64, error) {
	if s.trustsRows() {
		return r.EventTime, nil
	}
	written, err := s.writtenAt(r, now, following)
	if err != nil {
		return columnar.MinTime, err
	}
	reached := s.fast.reach(r.EventTime, written, s.settings.Waits)
	if reached == columnar.MinTime || r.HasHeaders {
		return reached, nil
	}
	stray, err := s.isStray(reached, following)
	if stray {
		s.fast.Newest = max(s.fast.Newest, r.EventTime)
		return columnar.MinTime, nil
	}
	return reached, err
}

// trustsRows reports whether the split's rows can be dated ahead on purpose, as in a simulation or a table of future prices.
func (s *Split) trustsRows() bool { return s.settings.DatedAhead || s.settings.Changes }

// writtenAt returns the timestamp of a row's record, or by rule 4 a better guess of when that record was written.
func (s *Split) writtenAt(r Row, now int64, following Following) (int64, error) {
	dated := min(r.EventTime, r.Timestamp)
	switch {
	case !r.HasTimestamp || r.Timestamp <= unsetUpTo(now) || dated > now+farAhead:
		return now, nil
	case r.HasHeaders: // an upstream pipeline dates its records by event time, which can be another column. It also shuffles them.
		return max(r.Timestamp, now), nil
	case s.settings.Waits && r.EventTime > Add(r.Timestamp, doubtedJump): // it moves nothing, so spare the look ahead
		return r.Timestamp, nil
	}
	floor := Sub(dated, max(doubtedJump, s.outOfOrder))
	if isOld := r.EventTime < r.Timestamp-doubtedJump; isOld || floor <= s.MaxEventTime() {
		return r.Timestamp, nil
	}
	later, err := following(misdated.Following, 0)
	if back, is := misdated.Judge(floor, later.Timestamps); is {
		return back, err
	}
	return r.Timestamp, err
}

// unsetUpTo returns the highest timestamp that says nothing of when a record was written. Kafka has -1 for none, and some
// producers write 0, or seconds in place of milliseconds.
func unsetUpTo(now int64) int64 { return now / 500 }

// isStray applies rule 5 of Reach to an event time.
func (s *Split) isStray(t int64, following Following) (bool, error) {
	floor, top := Sub(t, strayJump), s.MaxEventTime()
	if floor <= top {
		return false, nil
	}
	count := strayRows
	if top == columnar.MinTime { // every small file would be opened twice
		count = 0
	}
	later, err := following(count, 0)
	back := 0
	for _, other := range later.EventTimes[:min(len(later.EventTimes), strayRows)] {
		if other < floor {
			back++
		}
	}
	return 2*back > strayRows, err
}

// fastRows is what a split remembers of the rows from fast clocks. A topic's is committed with the position, so a replay agrees.
type fastRows sinkwatermark.Ahead

// reach applies rules 1 to 3 of Split.Reach. written is when the row's record was written.
func (f *fastRows) reach(t, written int64, waits bool) int64 {
	if t < written+timestampStep {
		f.Since = 0
		return t
	}
	f.Newest = max(f.Newest, t)
	switch {
	case t <= written+farAhead:
		f.Since = 0
		return written
	case f.Since == 0:
		f.Since = written
	case written-f.Since >= aloneFor && (!waits || t <= written+doubtedJump):
		return written
	}
	return columnar.MinTime
}

func (f fastRows) status(id string, disorder int64) AheadStatus {
	if f.Since == 0 {
		return AheadStatus{}
	}
	return AheadStatus{id, Sub(f.Newest, disorder), Time(f.Since)}
}

// EndsAhead reports whether the split's last row was far ahead.
func (s *Split) EndsAhead() bool { return s.fast.Since != 0 }

// hasOnlyFastRows reports whether all rows that were written within event_time.idle are far ahead. The split must have caught up.
func (s *Split) hasOnlyFastRows(now time.Time) bool {
	return s.EndsAhead() && s.idleAfter > 0 && now.UnixMicro()-s.fast.Since >= s.idleAfter.Microseconds()
}

// NewestFastRow returns the highest event time of a row from a fast clock, or MinTime.
func (s *Split) NewestFastRow() int64 {
	if s.fast.Newest == 0 {
		return columnar.MinTime
	}
	return s.fast.Newest
}

// HasFastRows reports whether a row from a fast clock is later than the watermark suggests.
func (s *Split) HasFastRows() bool { return Sub(s.NewestFastRow(), s.disorder) > s.watermark }
