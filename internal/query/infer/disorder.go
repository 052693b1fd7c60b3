package infer

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/misdated"
)

const (
	// leastAhead is the smallest max_ahead to suggest. It also compares rows with the clock, and clocks differ.
	leastAhead = time.Hour
	// Up to one row in outlierShare can be misdated. If more are out of order, the data is not sorted.
	outlierShare = 50
)

// timeline is the event times of a partition or a file, in the order of its rows.
type timeline struct {
	partition int32
	place     string // of its offsets, such as "in.csv, line"
	times     []int64
	offsets   []int64
	written   []int64 // the records' timestamps; nil for a file
	highest   int64
}

// timelines holds those of a sample.
type timelines struct{ lines []*timeline }

// find returns the timeline of a partition or file, or nil.
func (t *timelines) find(partition int32, place string) *timeline {
	for _, l := range slices.Backward(t.lines) {
		if l.partition == partition && l.place == place {
			return l
		}
	}
	return nil
}

// observe notes a row's event time. written is 0 unless the row is of a record.
func (t *timelines) observe(partition int32, place string, offset, at, written int64) {
	l := t.find(partition, place)
	if l == nil {
		l = &timeline{partition: partition, place: place, highest: at}
		t.lines = append(t.lines, l)
	}
	l.times = append(l.times, at)
	l.offsets = append(l.offsets, offset)
	l.highest = max(l.highest, at)
	if written != 0 {
		l.written = append(l.written, written)
	}
}

// fit is how the rows of a sample fare with one max_ahead.
type fit struct {
	first, last, disorder int64 // of the rows that are neither ahead nor behind
	ahead, behind         outliers
}

// outliers counts misdated rows, and names the first.
type outliers struct {
	rows    int
	example string
}

func (o *outliers) add(l *timeline, i int) {
	if o.rows++; o.rows == 1 {
		o.example = fmt.Sprintf("%s %d, dated %s", l.place, l.offsets[i], time.UnixMicro(l.times[i]).UTC().Format(time.RFC3339))
	}
}

// fitTimes sets First, Last, Disorder and maxAhead from the observed rows. A few misdated rows must not set them
// for all the others, so it leaves those out and names them.
func (s *Source) fitTimes(t *timelines) {
	var all []int64
	for _, l := range t.lines {
		all = append(all, l.times...)
	}
	if len(all) == 0 {
		return
	}
	slices.Sort(all)
	few := 0
	if len(all) >= 10 {
		few = max(1, len(all)/outlierShare)
	}
	low, high := all[few], all[len(all)-1-few]
	margin := max(10*(high-low), day.Microseconds())
	// A jump of a window or so is disorder, and so is one that out_of_order waits for.
	least := max(leastAhead, rounded(2*s.usualStep(all[few:len(all)-few]))) // twice, since days and months differ in length
	limit := max(least, rounded(micros((high-low)/24)))
	f := t.fit(limit, low-margin, high+margin)
	for f.ahead.rows <= few && micros(f.disorder) > limit {
		limit = rounded(micros(f.disorder))
		f = t.fit(limit, low-margin, high+margin)
	}
	if s.Key != nil || f.ahead.rows > few { // a table's rows are in no order of time
		f, limit = t.fit(0, low-margin, high+margin), 0
		if wide := max(least, rounded(micros(f.disorder))); s.Key == nil && t.fit(wide, low-margin, high+margin).ahead.rows == 0 {
			limit = wide
		}
	}
	s.Time.First = time.UnixMicro(f.first)
	s.Time.Last = time.UnixMicro(f.last)
	s.Time.Disorder = micros(f.disorder)
	s.maxAhead = limit
	if o := f.ahead; o.rows > 0 {
		s.note(Finding{}, "%d of %d rows lie far ahead of those around them, such as %s; max_ahead makes them error rows", o.rows, len(all), o.example)
	}
	if o := f.behind; o.rows > 0 && s.Key == nil {
		s.note(Finding{}, "%d of %d rows are far older than the others, such as %s; they can be late", o.rows, len(all), o.example)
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

// fit applies a max_ahead, or with 0 none, as a run will. Rows before oldest or after newest set no span.
func (t *timelines) fit(maxAhead time.Duration, oldest, newest int64) (f fit) {
	limit, now := maxAhead.Microseconds(), time.Now().UnixMicro()
	f.first, f.last = newest, oldest
	for _, l := range t.lines {
		top, begun := int64(0), false
		for i, at := range l.times {
			ahead := limit > 0 && len(l.written) == len(l.times) && at > l.written[i]+limit
			if limit > 0 && !ahead && (!begun || at > top+limit) {
				_, ahead = misdated.Judge(at-limit, l.times[i+1:])
				ahead = ahead || at > now+limit
			}
			switch {
			case ahead:
				f.ahead.add(l, i)
				continue
			case at < oldest:
				f.behind.add(l, i)
			case begun:
				f.disorder = max(f.disorder, top-at)
			}
			if at >= oldest && at <= newest {
				f.first, f.last = min(f.first, at), max(f.last, at)
			}
			if !begun || at > top {
				top, begun = at, true
			}
		}
	}
	return f
}

// micros converts microseconds, of at most a century.
func micros(n int64) time.Duration {
	return time.Duration(min(n, century.Microseconds())) * time.Microsecond
}
