package infer

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/query/misdated"
)

const (
	// leastAhead is the smallest max_ahead to suggest. It also compares rows with the clock, and clocks differ.
	leastAhead = time.Hour
	// Up to one row in outlierShare can be misdated. If more are out of order, the data is not sorted.
	outlierShare = 50
)

// fitTimes sets First, Last, Disorder and maxAhead from the observed rows. A few misdated rows must not set them
// for all the others, so it leaves those out and names them.
func (s *Source) fitTimes(t *misdated.Sample) {
	all := t.Sorted()
	if len(all) == 0 {
		return
	}
	few := 0
	if len(all) >= 10 {
		few = max(1, len(all)/outlierShare)
	}
	low, high := all[few], all[len(all)-1-few]
	margin := max(10*(high-low), day.Microseconds())
	// A jump of a window or so is disorder, and so is one that out_of_order waits for.
	least := max(leastAhead, rounded(2*s.usualStep(all[few:len(all)-few]))) // twice, since days and months differ in length
	limit := max(least, rounded(micros((high-low)/24)))
	f := t.Fit(limit, low-margin, high+margin)
	for f.Ahead.Rows <= few && micros(f.Disorder) > limit {
		limit = rounded(micros(f.Disorder))
		f = t.Fit(limit, low-margin, high+margin)
	}
	if s.Key != nil || f.Ahead.Rows > few { // a table's rows are in no order of time
		f, limit = t.Fit(0, low-margin, high+margin), 0
		if wide := max(least, rounded(micros(f.Disorder))); s.Key == nil && t.Fit(wide, low-margin, high+margin).Ahead.Rows == 0 {
			limit = wide
		}
	}
	s.Time.First = time.UnixMicro(f.First)
	s.Time.Last = time.UnixMicro(f.Last)
	s.Time.Disorder = micros(f.Disorder)
	s.maxAhead = limit
	if o := f.Ahead; o.Rows > 0 {
		s.note(Finding{}, "%d of %d rows lie far ahead of those around them, such as %s; max_ahead makes them error rows", o.Rows, len(all), o.Example)
	}
	if o := f.Behind; o.Rows > 0 && s.Key == nil {
		s.note(Finding{}, "%d of %d rows are far older than the others, such as %s; they can be late", o.Rows, len(all), o.Example)
	}
}

// usualStep returns the median distance between the distinct ones of some sorted event times, and for dates at least
// a day. A max_ahead below it would take each next time for a jump.
func (s *Source) usualStep(sorted []int64) (step time.Duration) {
	var steps []int64
	for i, at := range sorted[1:] {
		if at > sorted[i] {
			steps = append(steps, at-sorted[i])
		}
	}
	slices.Sort(steps)
	if len(steps) > 0 {
		step = micros(steps[(len(steps)-1)/2])
	}
	if s.Time.clock == nil && slices.ContainsFunc(s.Columns, func(c *Column) bool { return s.InEventTime(c) && c.Type.Kind == dateType.Kind }) {
		return max(step, day)
	}
	return step
}

// micros converts microseconds, of at most a century.
func micros(n int64) time.Duration {
	return time.Duration(min(n, century.Microseconds())) * time.Microsecond
}
