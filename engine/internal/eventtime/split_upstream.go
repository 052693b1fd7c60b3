package eventtime

import (
	"slices"
	"sort"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// stalledWriter is how long at least a source with on_silence: advance waits for a writer whose watermark stands still.
	// It exceeds the default of event_time.idle, for which the writer may wait itself.
	stalledWriter = time.Minute
	// askQuietEvery is how often a split asks for the writer's watermark while none of its rows waits. It is also for how
	// long the split must be quiet before it passes its own rows.
	askQuietEvery = time.Second
)

// upstream keeps a split's watermark at the watermark of the pipeline that writes its topic (ADR 5). That pipeline
// shuffles rows when it catches up, so their own times would make most of them late.
//
//  1. In a record batch with a watermark header, only the first row moves the watermark: to the writer's watermark, converted
//     to the reader's time column. The split subtracts only the part of its out_of_order that the writer has not waited for.
//  2. A split that has caught up follows the writer's committed watermark in the same way.
//  3. Neither takes the split further than its own rows would, since the writer may have dropped the rows that moved its
//     watermark. But with on_silence: wait nothing else would close results, so a quiet split goes on; see passOwnRows.
//  4. Until the split has reached its own rows, it waits for upstream, and is not idle. So no clock closes results
//     whose rows the writer still has.
//  5. Rows without a header, or still in the order of the writer's input, each move the watermark themselves.
//  6. With on_silence: advance, the split stops waiting for a writer whose watermark has stood still for a minute, or
//     for event_time.idle if that is longer. A writer that is gone holds nothing back; see Writers.
type upstream struct {
	sinkwatermark.Hold          // as committed, but the Split has Newest and Ahead
	writers            *Writers // nil in a backfill, or if the end of input ends the wait

	hadPlainRows bool      // the split has had a row without a header
	shuffled     bool      // the split has had a row to which rule 1 applies
	headerAt     time.Time // when the last header was read
	stall        stall
}

// stall is a period in which a writer's watermark has not moved.
type stall struct {
	since     time.Time
	watermark int64
	newest    int64 // the split's highest event time when the period began
}

func (s *Split) resumeUpstream(from Start) {
	s.upstream = &upstream{writers: from.Writers}
	if from.Hold.Pipeline != "" {
		s.upstream.Hold = from.Hold
		s.maxEvent, s.disorder = from.Hold.Newest, s.upstreamDisorder()
	}
}

// AssumeOtherProducers makes the split treat its topic as if others than the upstream pipeline wrote it too. That is the
// careful guess for a caller that has not read the earlier records.
func (s *Split) AssumeOtherProducers() {
	if s.upstream != nil {
		s.upstream.Mixed = true
	}
}

// Writer returns the name of the upstream pipeline whose header the split has read last, or "".
func (s *Split) Writer() string {
	if s.upstream == nil {
		return ""
	}
	return s.upstream.Pipeline
}

// WaitsForUpstream reports whether the split's own rows would have taken its watermark further.
func (s *Split) WaitsForUpstream() bool {
	return s.Writer() != "" && Sub(s.maxEvent, s.disorder) > s.watermark
}

// IsShuffled reports whether the split has had rows that an upstream pipeline has shuffled.
func (s *Split) IsShuffled() bool { return s.upstream != nil && s.upstream.shuffled }

// HasHeaders reports whether a read has watermark headers, and the split is one that follows such headers.
func (s *Split) HasHeaders(headers []sinkwatermark.Batch) bool {
	return s.upstream != nil && len(headers) > 0
}

// Heeds reports whether a watermark header concerns the split. A table needs the writer's own time column, because a
// delete may have no time from which to measure the difference between two columns.
func (s *Split) Heeds(header *sinkwatermark.HeaderValue) bool {
	switch {
	case s.upstream == nil:
		return false
	case s.settings.Joined:
		return s.settings.Column != 0 && header.Order.Time == s.settings.Column
	}
	return header.Order.Flags&sinkwatermark.Table == 0
}

// ReachedBy returns the event time to which the only row of a Fresh split has taken it.
func (s *Split) ReachedBy(eventTime int64) int64 {
	if !s.IsShuffled() {
		return eventTime
	}
	return Shift(s.watermark, s.disorder)
}

// upstreamDisorder returns how far the watermark trails the rows that have a header.
func (s *Split) upstreamDisorder() int64 {
	if s.settings.Joined {
		return 0
	}
	u := s.upstream
	return u.Order.Disorder + u.Order.Remaining(s.outOfOrder, !u.Mixed && u.Order.Covers(s.settings.Column))
}

// FindHeader returns the first record batch that does not end before an offset, or nil.
func FindHeader(headers []sinkwatermark.Batch, offset int64) *sinkwatermark.Batch {
	if i := sort.Search(len(headers), func(i int) bool { return headers[i].Last >= offset }); i < len(headers) {
		return &headers[i]
	}
	return nil
}

// observeWithHeaders divides rows into runs with and without a header.
func (s *Split) observeWithHeaders(rows Rows) {
	for len(rows.Reached) > 0 {
		header := FindHeader(rows.Headers, rows.Offsets[0])
		if header == nil {
			break
		}
		offsets := rows.Offsets[:len(rows.Reached)]
		first, _ := slices.BinarySearch(offsets, header.First)
		end, _ := slices.BinarySearch(offsets, header.Last+1)
		if !s.Heeds(&header.HeaderValue) {
			first = end
		}
		s.observeWithoutHeader(rows.Reached[:first], rows.Before[:first])
		if first < end {
			s.observeBatch(header, rows.slice(first, end))
		}
		rows = rows.slice(end, len(rows.Reached))
	}
	s.observeWithoutHeader(rows.Reached, rows.Before)
}

// observeWithoutHeader observes rows about which no upstream pipeline tells anything.
func (s *Split) observeWithoutHeader(reached, before []int64) {
	if u := s.upstream; u != nil && len(reached) > 0 {
		u.hadPlainRows, u.Mixed = true, u.Pipeline != ""
		s.disorder = s.outOfOrder
	}
	s.observe(reached, before)
}

// observeBatch observes rows of one record batch that has a header.
func (s *Split) observeBatch(header *sinkwatermark.Batch, rows Rows) {
	u := s.upstream
	u.Mixed = u.Mixed || u.hadPlainRows || u.Pipeline != "" && u.Writer != header.Writer
	u.Writer, u.Order = header.Writer, header.Order
	s.disorder = s.upstreamDisorder()
	begins := rows.Offsets[0] == header.First
	if begins && !s.settings.Joined {
		u.Shift = rows.EventTime[0] - header.Time
	}
	u.Behind = rows.EventTime[len(rows.EventTime)-1] < s.convertUpstream(header.Watermark)
	if header.Order.Flags&sinkwatermark.Unshuffled != 0 {
		s.observe(rows.Reached, rows.Before)
		return
	}
	u.shuffled = true
	rows.Before[0] = s.watermark
	if begins {
		s.followUpstreamTo(header.Watermark, rows.Reached[0])
	}
	for i := 1; i < len(rows.Before); i++ {
		rows.Before[i] = s.watermark
	}
	s.maxEvent = max(s.maxEvent, slices.Max(rows.Reached))
	s.Wake()
}

// Shift adds a signed shift to a watermark that passes from one pipeline to the next. A join whose table has had no change has a watermark
// near operator.SinceEver, before all real times. That counts as no watermark: such low values mark a table's snapshot
// in a commit, so after a restart fromCommitted would shift the value far ahead, and all rows would be late.
func Shift(watermark, shift int64) int64 {
	switch {
	case watermark < operator.SinceEver/2:
		return columnar.MinTime
	case shift < 0:
		return Sub(watermark, -shift)
	}
	return Add(watermark, shift)
}

// convertUpstream converts the watermark of a header or of a commit to the split's watermark.
func (s *Split) convertUpstream(watermark int64) int64 {
	u := s.upstream
	return Shift(watermark, u.Shift+u.Order.Disorder-u.Order.OutOfOrder-s.disorder)
}

// followUpstreamTo follows the watermark of a header or of a commit, as far as a row with an event time allows.
func (s *Split) followUpstreamTo(watermark, eventTime int64) {
	s.raise(Target{min(s.convertUpstream(watermark), Sub(eventTime, s.disorder)), Upstream})
}

// recordHeaders passes the watermark headers of a read to the Writers. It needs the position before the read, which it
// compares with a writer's end offsets to detect a rewind. It returns the name of a pipeline that was rewound, or "".
func (s *Split) recordHeaders(headers []sinkwatermark.Batch, at Read, now time.Time) (rewound string) {
	u := s.upstream
	if u == nil || u.writers == nil {
		return ""
	}
	for _, header := range headers {
		if !s.Heeds(&header.HeaderValue) {
			continue
		}
		u.headerAt = now
		highest := u.writers.recordHeader(header.HeaderValue, now)
		if highest.appliesTo(at) && max(header.Watermark, header.Time) < Sub(highest.watermark, max(s.outOfOrder, header.Order.OutOfOrder)) {
			rewound = header.Pipeline
		}
	}
	return rewound
}

// followUpstream applies rules 2, 3 and 6 after a read. It reports whether the split wants a newer answer about its writer.
func (s *Split) followUpstream(r Read, now time.Time) (asks bool) {
	u := s.upstream
	if u == nil || u.writers == nil {
		return false
	}
	if !s.WaitsForUpstream() {
		u.stall = stall{}
		return s.passOwnRows(r, now)
	}
	a, asks := u.writers.latest(u.Writer, 0, now)
	if !a.appliesTo(r) {
		return asks
	}
	if a.asked.After(u.headerAt) { // a writer's watermark falls when it is rewound, or gets new files
		s.followUpstreamTo(a.watermark, s.maxEvent)
	}
	switch {
	case s.idleAfter == 0 || s.settings.Waits:
	case u.stall.since.IsZero() || u.stall.watermark != a.watermark:
		u.stall = stall{now, a.watermark, s.maxEvent}
	case a.asked.Sub(u.stall.since) >= max(s.idleAfter, stalledWriter):
		s.raise(Target{Sub(u.stall.newest, s.disorder), StalledUpstream})
		u.stall = stall{}
	}
	return asks
}

// passOwnRows moves a split with on_silence: wait past its own rows, to the writer's committed watermark. Until the split has
// been quiet for askQuietEvery, it goes only as far as another split of its source has come. That spares each pipeline of a
// chain the wait for event_time.idle. It reports whether the split wants a newer answer.
func (s *Split) passOwnRows(r Read, now time.Time) (asks bool) {
	u := s.upstream
	if !s.settings.Waits || s.atEndSince.IsZero() || !s.mayPassOwnRows() {
		return false
	}
	limit, maxAge := columnar.MinTime, time.Duration(0)
	if s.progress != nil {
		limit = s.progress.source.highest
	}
	if limit <= s.watermark {
		maxAge = askQuietEvery
	}
	if s.quiet >= askQuietEvery {
		limit = columnar.MaxTime
	}
	if limit <= s.watermark {
		return false
	}
	a, asks := u.writers.latest(u.Writer, maxAge, now)
	if !a.appliesTo(r) || !a.asked.After(u.headerAt) || a.watermark == columnar.MaxTime {
		return asks
	}
	// A watermark in the future can come from a misdated row, which the writer has dropped for that very reason.
	if to := min(s.convertUpstream(a.watermark), limit); u.Order.Flags&sinkwatermark.NoneLate != 0 || to <= now.UnixMicro() {
		s.raise(Target{to, Upstream})
	}
	return asks
}

// mayPassOwnRows reports whether the split's next rows will be in time for the writer's watermark, as far as they would
// be in one pipeline. They will not if the writer selects a kind of rows that is always later than its other input.
// Such rows can be within the split's own out_of_order, so only a stated on_silence: wait takes that risk.
func (s *Split) mayPassOwnRows() bool {
	u := s.upstream
	if u.Mixed || !u.Order.Covers(s.settings.Column) {
		return false
	}
	return u.Order.Flags&sinkwatermark.NoneLate != 0 || s.settings.StatesWait && u.Order.Flags&sinkwatermark.ByRows != 0 && !u.Behind
}

// AwaitedWriter returns the writer that the split waits for, if the log can be asked about that writer.
func (s *Split) AwaitedWriter() (w sinkwatermark.Writer, waits bool) {
	if !s.WaitsForUpstream() || s.upstream.writers == nil {
		return w, false
	}
	return s.upstream.Writer, true
}

// FollowAnswer moves a split at the end of bounded input to a new answer about its AwaitedWriter. The answer can be nil.
func (s *Split) FollowAnswer(a *Answer, at Read) {
	if a.appliesTo(at) {
		s.followUpstreamTo(a.watermark, s.maxEvent)
	}
}
