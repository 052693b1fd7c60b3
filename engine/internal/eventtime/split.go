package eventtime

import (
	"time"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// Settings describes a source. A source without event_time has zero durations.
type Settings struct {
	Name       string
	OutOfOrder time.Duration
	Idle       time.Duration // 0 for never
	MaxAhead   time.Duration // 0 for no limit
	DatedAhead bool          // max_ahead: unlimited, which switches Split.Reach off
	Waits      bool          // on_silence: wait, stated or by default
	StatesWait bool
	Bounded    bool
	Column     sinkwatermark.Column // of the event time; 0 if that is an expression

	Changes bool // its rows are the changes of a table
	Joined  bool // a join reads those changes, so the rules of split_table.go apply
	History bool // the joined table has its history, and so no snapshot
	Awaited bool // a join by time waits for the table for as long as Idle and Waits say
}

// Start is where a split continues.
type Start struct {
	Watermark int64 // as committed; MinTime for a new split
	Hold      sinkwatermark.Hold
	Newest    *int64        // no row so far has a later event time; nil if unknown
	Quiet     time.Duration // how long earlier executions have found no rows

	FollowsUpstream bool     // its reader has watermark headers that concern it
	Writers         *Writers // nil if it cannot ask for the upstream pipelines' committed watermarks
}

// Split is the state machine of one split's watermark. Rows move the watermark to their highest event time, less
// out_of_order. The Split sees them before any filter does.
//
// An idle split would hold every window open. If it left the minimum, as in Flink, its next rows could be accepted for
// windows that have closed. Instead its watermark follows other splits. Epochs commit that advance with the position, so
// a retry after a crash starts from the same watermark.
type Split struct {
	watermarkState
	idleness
	settings Settings

	outOfOrder int64 // microseconds; 0 for a joined table
	disorder   int64 // how far the watermark trails the rows: outOfOrder, unless the split follows an upstream pipeline
	maxEvent   int64 // the highest event time of its rows, without the rows of fast clocks
	fast       fastRows

	lastRow       time.Time // when it has last read a row; before the first, when it became quiet
	lastWatermark int64     // the highest watermark that it had after a row
	hasRead       bool

	upstream *upstream // nil unless another pipeline may write the split
	table    *table    // nil for a stream
	progress *Progress // nil unless an operator needs the watermark
}

// NewSplit returns a split that continues from a commit.
func NewSplit(settings Settings, from Start, now time.Time) *Split {
	watermark := fromCommitted(from.Watermark)
	s := &Split{
		watermarkState: watermarkState{watermark: watermark, reason: Restored}, idleness: idleness{quiet: from.Quiet},
		settings: settings, maxEvent: columnar.MinTime, fast: fastRows(from.Hold.Ahead),
		lastRow: now.Add(-from.Quiet), lastWatermark: watermark,
	}
	if settings.Joined {
		s.table = newTable(settings, from.Watermark)
	} else {
		s.outOfOrder, s.idleAfter = settings.OutOfOrder.Microseconds(), settings.Idle
	}
	s.disorder = s.outOfOrder
	if from.FollowsUpstream {
		s.resumeUpstream(from)
	}
	if from.Newest != nil && s.idleAfter > 0 { // the committed watermark can be the result of an idle advance
		if byRows := Sub(*from.Newest, s.disorder); byRows < watermark {
			s.advance = IdleAdvance{byRows, watermark}
		}
	}
	return s
}

// Rows is some consecutive rows of a read.
type Rows struct {
	EventTime []int64
	// Reached is how far each row takes the split. It equals EventTime, unless Split.Reach says otherwise.
	Reached []int64
	// Before receives the watermark that precedes each row, which decides whether the row is late.
	Before []int64

	Headers []sinkwatermark.Batch // of the whole read
	Offsets []int64               // needed only with Headers
}

func (r Rows) slice(from, to int) Rows {
	return Rows{r.EventTime[from:to], r.Reached[from:to], r.Before[from:to], r.Headers, r.Offsets[from:to]}
}

// Observe moves the watermark over some rows.
func (s *Split) Observe(rows Rows) {
	if s.HasHeaders(rows.Headers) {
		s.observeWithHeaders(rows)
	} else {
		s.observeWithoutHeader(rows.Reached, rows.Before)
	}
}

// observe moves the watermark over event times in order, and stores the watermark that precedes each in before.
func (s *Split) observe(eventTimes, before []int64) {
	w, top := s.watermark, columnar.MinTime
	for i, t := range eventTimes {
		before[i] = w
		if t > top {
			top = t
			if m := Sub(t, s.disorder); m > w {
				w = m
			}
		}
	}
	s.raise(Target{w, OwnRows})
	s.maxEvent = max(s.maxEvent, top)
	if len(eventTimes) > 0 {
		s.Wake()
	}
}

// RecordRead records, for the status, that a read had rows. It follows Observe.
func (s *Split) RecordRead(now time.Time) {
	s.lastRow, s.hasRead = now, true
	s.lastWatermark = max(s.lastWatermark, s.watermark)
}

// Fresh returns a copy of the split that has no watermark. It shows what one row alone would make of the split.
func (s *Split) Fresh() *Split {
	fresh := &Split{settings: s.settings, outOfOrder: s.outOfOrder, disorder: s.disorder, maxEvent: columnar.MinTime, fast: s.fast}
	fresh.watermark = columnar.MinTime
	if s.upstream != nil {
		fresh.upstream = new(*s.upstream)
	}
	return fresh
}

// StartLike gives a new split the watermark of a Fresh copy that has observed its first row. The split can then wait for its
// turn without holding all windows open.
func (s *Split) StartLike(fresh *Split) { s.raise(Target{fresh.watermark, OwnRows}) }

// Scratch returns a copy for rows that are not the split's next, such as reprocessed dead letters.
func (s *Split) Scratch() *Split {
	scratch := *s
	scratch.upstream = nil
	return &scratch
}

// FollowArrival moves the watermark to a time of arrival, before which no later row is stamped.
func (s *Split) FollowArrival(t int64) { s.raise(Target{t, Arrival}) }

// End records that a bounded split has been read to its end. A backfill passes the watermark that the pipeline had
// there, and any other caller MinTime. End reports whether the split has moved to that watermark.
func (s *Split) End(committed int64) bool {
	if s.table != nil {
		s.endSnapshot()
	}
	return s.Follow(Target{committed, EndOfBackfill})
}

// Follow moves the watermark to a target, and reports whether that is higher.
func (s *Split) Follow(to Target) bool {
	moves := to.above(s.watermark)
	s.raise(to)
	return moves
}

// Output returns the watermark to send to the operators, if there is one yet.
func (s *Split) Output() (watermark int64, ok bool) {
	switch {
	case s.table != nil && s.table.streamsEnded:
		return columnar.MaxTime, true
	case s.InSnapshot():
		return columnar.MinTime, false
	}
	return s.watermark, s.watermark != columnar.MinTime
}

// Committed returns what an epoch commits with the split's position, for the next Start.
func (s *Split) Committed() (watermark int64, hold sinkwatermark.Hold) {
	if s.Writer() != "" {
		hold = s.upstream.Hold
		hold.Newest = s.maxEvent
	}
	if s.fast.Since != 0 || s.HasFastRows() {
		hold.Ahead = sinkwatermark.Ahead(s.fast)
	}
	return s.committedWatermark(), hold
}

// MaxEventTime returns the highest event time of the split's rows, or the one that its watermark implies, or MinTime.
func (s *Split) MaxEventTime() int64 {
	if s.watermark == columnar.MinTime || s.WaitsForUpstream() {
		return s.maxEvent
	}
	return Add(s.watermark, s.disorder)
}

// NewestRow returns the highest event time of the split's rows, including the rows of fast clocks, or MinTime.
func (s *Split) NewestRow() int64 { return max(s.maxEvent, s.NewestFastRow()) }

// Disorder returns how far the watermark trails the rows, in microseconds.
func (s *Split) Disorder() int64 { return s.disorder }

// Progress returns the split as other splits see it, or nil if no operator needs its watermark.
func (s *Split) Progress() *Progress { return s.progress }

// Untrack makes the split ignore all others, as in the test of a pipeline, where nothing waits or becomes idle.
func (s *Split) Untrack() { s.progress = nil }
