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
)

// Row is a row of a source with max_ahead.
type Row struct {
	EventTime    int64
	Timestamp    int64 // of its record
	HasTimestamp bool
	InStream     bool // it is a stream's row on a topic, so the following records can be read
	HasHeaders   bool // see Split.HasHeaders
}

// Following returns the event times of the rows after a row: misdated.Following of them, or all that the split has. If
// patience is not 0, it awaits more rows until the row's read is that old. Only a jump in event time causes a call.
type Following func(patience time.Duration) ([]int64, error)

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
	later, err := following(patience)
	if back, is := misdated.Judge(Sub(t, jump), later); is && err == nil {
		return tooFar(t, back, "that of a later row"), nil
	}
	return nil, err
}

func tooFar(t, other int64, what string) error {
	return fmt.Errorf("event time is %v after %s, more than max_ahead allows", time.UnixMicro(t).Sub(time.UnixMicro(other)), what)
}

// Reach returns the event time to which a row that has passed CheckAhead takes the split, or MinTime.
//
// No event happens after its record is written. So a row that is ahead of its record's timestamp comes from a fast
// clock. Within max_ahead it counts, but it must not make the rows of other clocks late:
//
//  1. No row takes its split further than its record's timestamp.
//  2. A row that is far ahead does not move the split. Even its timestamp could pass other rows, if those are delivered late.
//  3. Rule 2 ends once the split has had only such rows for aloneFor. Otherwise it would hold every window open.
//  4. A producer with a fast clock dates the record too. Such a timestamp jumps, and the rows that follow are far
//     behind it. While those rows have yet to be written, the present stands in for them.
//
// A table's change is exempt, since it can be dated ahead on purpose.
func (s *Split) Reach(r Row, now int64, following Following) (int64, error) {
	if s.settings.MaxAhead == 0 || !r.HasTimestamp || s.settings.Changes {
		return r.EventTime, nil
	}
	written, err := s.writtenAt(r, now, following)
	return s.fast.reach(r.EventTime, written), err
}

// writtenAt returns the timestamp of a row's record, or by rule 4 a better guess of when that record was written.
func (s *Split) writtenAt(r Row, now int64, following Following) (int64, error) {
	floor := Sub(min(r.EventTime, r.Timestamp), max(doubtedJump, s.outOfOrder))
	isOld := r.EventTime < r.Timestamp-doubtedJump
	if floor <= s.MaxEventTime() || isOld || r.HasHeaders { // an upstream pipeline has checked its rows, and shuffles them
		return r.Timestamp, nil
	}
	if now < floor {
		return now, nil
	}
	later, err := following(0)
	if back, is := misdated.Judge(floor, later); is {
		return back, err
	}
	return r.Timestamp, err
}

// fastRows is what a split remembers of the rows from fast clocks. It is committed with the position, so a replay agrees.
type fastRows sinkwatermark.Ahead

// reach applies rules 1 to 3 of Split.Reach. written is when the row's record was written.
func (f *fastRows) reach(t, written int64) int64 {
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
	case written-f.Since >= aloneFor:
		return written
	}
	return columnar.MinTime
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
