package eventtime

import (
	"cmp"
	"iter"
	"math"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// table has the rules for a split that a temporal join reads as table changes. The join needs the table up to each
// stream row's time, but a table can be quiet for months. Hence:
//
//  1. While changes arrive, the watermark is the time of the last change.
//  2. After event_time.idle without changes, it follows the lowest watermark of the joined streams. It ignores other
//     tables, since two quiet tables would wait for each other. With on_silence: wait it follows only the other splits
//     of its source, as a stream does. A table that cannot be behind states neither, and follows once it has caught up.
//  3. A change older than the watermark takes effect at the watermark. So no change is late, and no emitted row has to
//     be retracted.
//  4. Unless the table has its history, no watermark is sent before the initial snapshot is read. Snapshot rows are
//     valid from the beginning of time: their times, and the watermarks committed meanwhile, are shifted below
//     operator.SinceEver. The join may still tell their versions apart; see operators.Plan.Dated.
//  5. When it ends in a bounded pipeline it keeps its watermark, because its file may grow. Later stream rows wait for
//     the end-of-input flush, so their results are provisional.
type table struct {
	snapshot     bool          // the initial snapshot is being read
	idleAfter    time.Duration // see rule 2; math.MaxInt64 for never
	waits        bool          // on_silence: wait
	streamsEnded bool          // no later change is needed
}

func newTable(settings Settings, committed int64) *table {
	t := &table{snapshot: !settings.History && committed < operator.SinceEver}
	switch {
	case settings.Awaited:
		t.idleAfter, t.waits = cmp.Or(settings.Idle, math.MaxInt64), settings.Waits
	case settings.Bounded: // see rule 5
		t.idleAfter = math.MaxInt64
	}
	return t
}

// IsTable reports whether a join reads the split as table changes.
func (s *Split) IsTable() bool { return s.table != nil }

// InSnapshot reports whether the split is a table whose initial snapshot is being read.
func (s *Split) InSnapshot() bool { return s.table != nil && s.table.snapshot }

// committedWatermark returns the watermark, shifted by rule 4.
func (s *Split) committedWatermark() int64 {
	if !s.InSnapshot() || s.watermark == columnar.MinTime {
		return s.watermark
	}
	return s.watermark - operator.Ever
}

// fromCommitted undoes the shift of committedWatermark.
func fromCommitted(watermark int64) int64 {
	if watermark == columnar.MinTime || watermark >= operator.SinceEver {
		return watermark
	}
	return watermark + operator.Ever
}

// LeastOfStreams returns the watermark that a quiet table follows, given the watermarks of the joined streams' splits.
// It ignores the splits without a watermark. It is MinTime if no split has one, or if only some have and those have ended.
func LeastOfStreams(watermarks iter.Seq[int64]) int64 {
	least := columnar.MaxTime
	began, waits := false, false
	for w := range watermarks {
		if w == columnar.MinTime {
			waits = true
		} else {
			least, began = min(least, w), true
		}
	}
	if !began || waits && least == columnar.MaxTime {
		return columnar.MinTime
	}
	return least
}

// FollowStreams applies rule 2 to the split of a table. streams is a result of LeastOfStreams.
func (s *Split) FollowStreams(streams int64, now time.Time) {
	if s.atEndSince.IsZero() {
		return
	}
	s.endSnapshot()
	switch {
	case s.table.waits || !s.isIdleTable(now) || streams == columnar.MinTime:
	case streams == columnar.MaxTime:
		s.table.streamsEnded = true
	default:
		s.raise(Target{Add(streams, 1), JoinedStreams})
	}
}

// SkipTableWait makes the split of a table follow its streams from now on, as in the test of a pipeline, where no time passes.
func (s *Split) SkipTableWait() {
	s.table.idleAfter, s.table.waits = 0, false
	s.atEndSince = time.Unix(0, 0)
}

func (s *Split) isIdleTable(now time.Time) bool {
	return !s.atEndSince.IsZero() && now.Sub(s.atEndSince) >= s.table.idleAfter
}

func (s *Split) endSnapshot() {
	s.table.snapshot = false
	s.raise(Target{operator.SinceEver, TableEvent})
}

// Truncation is the emptying of a table, which can take several epochs.
type Truncation struct {
	// At is the event time at which the operators empty the table.
	At int64

	after int64 // the split's watermark once they have
}

// BeginTruncation dates a truncation that the source has reported with a time. By rule 3 it takes effect after the watermark.
func (s *Split) BeginTruncation(reported int64) Truncation {
	s.Wake()
	at := max(reported, Add(s.watermark, 1))
	if s.InSnapshot() {
		return Truncation{at - operator.Ever, at}
	}
	return Truncation{at, at}
}

// EndTruncation moves the watermark of a joined table to a finished truncation, so that later changes take effect after it.
func (s *Split) EndTruncation(t Truncation) {
	if s.table != nil {
		s.raise(Target{t.after, TableEvent})
	}
}
