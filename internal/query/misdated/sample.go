package misdated

import (
	"fmt"
	"slices"
	"time"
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

// Sample holds the event times of some rows, in microseconds, to find a max_ahead that suits them.
type Sample struct{ lines []*timeline }

// find returns the timeline of a partition or file, or nil.
func (t *Sample) find(partition int32, place string) *timeline {
	for _, l := range slices.Backward(t.lines) {
		if l.partition == partition && l.place == place {
			return l
		}
	}
	return nil
}

// Observe notes a row's event time. written is 0 unless the row is of a record.
func (t *Sample) Observe(partition int32, place string, offset, at, written int64) {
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

// Highest returns the latest time so far of a partition or file, or else none.
func (t *Sample) Highest(partition int32, place string, none int64) int64 {
	if l := t.find(partition, place); l != nil {
		return l.highest
	}
	return none
}

// Sorted returns all times.
func (t *Sample) Sorted() (all []int64) {
	for _, l := range t.lines {
		all = append(all, l.times...)
	}
	slices.Sort(all)
	return all
}

// Fit is how the rows of a sample fare with one max_ahead.
type Fit struct {
	First, Last, Disorder int64 // of the rows that are neither ahead nor behind
	Ahead, Behind         Outliers
}

// Outliers counts misdated rows, and names the first.
type Outliers struct {
	Rows    int
	Example string
}

func (o *Outliers) add(l *timeline, i int) {
	if o.Rows++; o.Rows == 1 {
		o.Example = fmt.Sprintf("%s %d, dated %s", l.place, l.offsets[i], time.UnixMicro(l.times[i]).UTC().Format(time.RFC3339))
	}
}

// Fit applies a max_ahead, or with 0 none, as a run will. Rows before oldest or after newest set no span.
func (t *Sample) Fit(maxAhead time.Duration, oldest, newest int64) (f Fit) {
	limit, now := maxAhead.Microseconds(), time.Now().UnixMicro()
	f.First, f.Last = newest, oldest
	for _, l := range t.lines {
		top, begun := int64(0), false
		for i, at := range l.times {
			ahead := limit > 0 && len(l.written) == len(l.times) && at > l.written[i]+limit
			if limit > 0 && !ahead && (!begun || at > top+limit) {
				_, ahead = Judge(at-limit, l.times[i+1:])
				ahead = ahead || at > now+limit
			}
			switch {
			case ahead:
				f.Ahead.add(l, i)
				continue
			case at < oldest:
				f.Behind.add(l, i)
			case begun:
				f.Disorder = max(f.Disorder, top-at)
			}
			if at >= oldest && at <= newest {
				f.First, f.Last = min(f.First, at), max(f.Last, at)
			}
			if !begun || at > top {
				top, begun = at, true
			}
		}
	}
	return f
}
