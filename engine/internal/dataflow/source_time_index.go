package dataflow

import (
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// timeIndexBuilder finds what an epoch adds to a partition's event-time index. It knows only the rows of its
// execution; the commit relates them to earlier ones. A nil timeIndexBuilder finds nothing.
type timeIndexBuilder struct {
	found eventtime.IndexUpdate
}

func newTimeIndexBuilder() *timeIndexBuilder {
	return &timeIndexBuilder{eventtime.IndexUpdate{Highest: columnar.MinTime}}
}

// add notes a batch, after which the split has the highest event time newest. It looks at the rows only if they have reached another minute.
func (f *timeIndexBuilder) add(b *columnar.Batch, newest int64) {
	if f == nil {
		return
	}
	highest := f.found.Highest
	f.found.Highest = newest
	next := nextMinute(highest)
	if f.found.Highest < next || b.Pos == nil {
		return
	}
	for row := range b.Selected() {
		t := b.EventTime[row]
		if t >= next {
			f.found.Rows = append(f.found.Rows, eventtime.IndexEntry{Offset: b.Pos.Offset[row], Before: highest, Time: t})
			next = nextMinute(t)
		}
		highest = max(highest, t)
	}
}

// nextMinute returns the start of the minute after that of t.
func nextMinute(t int64) int64 {
	return (eventtime.Interval(t, eventtime.Minute) + 1) * eventtime.Minute
}

// addRedriven notes the rows of an earlier record. They may have had no event time when it was first read.
func (f *timeIndexBuilder) addRedriven(b *columnar.Batch, offset int64) {
	if f == nil {
		return
	}
	for row := range b.Selected() {
		f.found.Rows = append(f.found.Rows, eventtime.IndexEntry{Offset: offset, Before: columnar.MinTime, Time: b.EventTime[row]})
	}
}

// flush returns what was found since the last call.
func (f *timeIndexBuilder) flush() *eventtime.IndexUpdate {
	if f == nil {
		return nil
	}
	found := f.found
	f.found.Rows = nil
	return &found
}
