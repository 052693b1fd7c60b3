package arrivals

import "math"

// Stamper gives the rows of one split their times of arrival. It repeats the times of a journal as long as the split
// reads the journal's offsets, and then collects the present times for the next commit.
//
// No time lies before the split's watermark, so no row is late. If a recorded time does, as after a seek, the
// Stamper drops the journal.
type Stamper struct {
	journal *Journal // nil once the split has left it
	at      cursor
	span    Span
}

// NewStamper returns the Stamper of a split that begins at an offset of the journal. The journal can be nil.
func NewStamper(journal *Journal) *Stamper {
	s := &Stamper{journal: journal}
	if journal != nil {
		s.at = journal.cursor()
		s.span.From = journal.last.End
	}
	return s
}

// Repeats reports whether the split is still within its journal. Its watermark must not follow the clock then.
// It accepts nil.
func (s *Stamper) Repeats() bool { return s != nil && s.journal != nil }

// Peek returns the recorded time of the split's next row, if there is one. It accepts nil.
func (s *Stamper) Peek(offset int64) (t int64, recorded bool) {
	if !s.Repeats() || offset < s.journal.from || !s.at.seek(offset) {
		return 0, false
	}
	return s.at.Time, true
}

// Stamp appends the time of each offset to times. The offsets never fall.
func (s *Stamper) Stamp(times, offsets []int64, watermark, now int64) []int64 {
	for len(offsets) > 0 && s.Repeats() {
		t, recorded := s.Peek(offsets[0])
		if !recorded || t < watermark {
			s.span.From = min(s.span.From, offsets[0])
			s.journal = nil
			now = max(now, s.at.Time)
			break
		}
		times = append(times, t)
		offsets = offsets[1:]
	}
	if len(offsets) == 0 {
		return times
	}
	now = max(now, watermark)
	for range offsets {
		times = append(times, now)
	}
	s.span.add(Read{offsets[len(offsets)-1] + 1, now})
	return times
}

// Reach tells the Stamper the split's position. If that ends the journal, Reach returns the journal's last time, to which
// the watermark must rise. Otherwise it returns the least time.
func (s *Stamper) Reach(position int64) int64 {
	if !s.Repeats() || position < s.journal.last.End {
		return math.MinInt64
	}
	last := s.journal.last.Time
	s.journal = nil
	return last
}

// Take returns the reads since the last call. The span's From is only a lower bound; see Span.Between. It accepts nil.
func (s *Stamper) Take() *Span {
	if s == nil {
		return nil
	}
	span := s.span
	s.span.Reads = nil
	return &span
}

// Between returns the span that an epoch commits when it moves a split from one position to another. Records that gave no
// row get a time too, since an edit can make them readable.
func (s Span) Between(was, position, watermark int64) Span {
	s.From = max(s.From, was)
	if position > s.From && watermark != math.MinInt64 && watermark != math.MaxInt64 {
		s.add(Read{position, watermark})
	}
	return s
}

func (s *Span) add(r Read) {
	n := len(s.Reads)
	switch {
	case n > 0 && s.Reads[n-1].End >= r.End:
	case n > 0 && s.Reads[n-1].Time == r.Time:
		s.Reads[n-1].End = r.End
	default:
		s.Reads = append(s.Reads, r)
	}
}
