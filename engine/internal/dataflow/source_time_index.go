package dataflow

import (
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// timeIndexBuilder finds what an epoch adds to a partition's event-time index: the offset of each row that takes the partition
// into a new minute; see eventtime's time_index.go. It knows only the rows of its execution, and the commit relates them to
// earlier rows. A nil timeIndexBuilder finds nothing.
type timeIndexBuilder struct {
	found eventtime.IndexUpdate
}

func newTimeIndexBuilder() *timeIndexBuilder {
	return &timeIndexBuilder{eventtime.IndexUpdate{Highest: columnar.MinTime}}
}

// add indexes a batch. newest is the split's highest event time after that batch. add scans the rows only if they have reached
// another minute.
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

// nextMinute returns the start of the minute after the minute that contains t.
func nextMinute(t int64) int64 {
	return (eventtime.Interval(t, eventtime.Minute) + 1) * eventtime.Minute
}

// addRedriven indexes the rows of a redriven record. They may have had no event time when the record was first read.
func (f *timeIndexBuilder) addRedriven(b *columnar.Batch, offset int64) {
	if f == nil {
		return
	}
	for row := range b.Selected() {
		f.found.Rows = append(f.found.Rows, eventtime.IndexEntry{Offset: offset, Before: columnar.MinTime, Time: b.EventTime[row]})
	}
}

// flush returns the entries that were found since the last call.
func (f *timeIndexBuilder) flush() *eventtime.IndexUpdate {
	if f == nil {
		return nil
	}
	found := f.found
	f.found.Rows = nil
	return &found
}
