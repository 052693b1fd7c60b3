package committed

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

// maxIndexEntries keeps the record of an index at a few KiB.
const maxIndexEntries = 256

// unknownTime is the bound of rows whose event times are unknown.
const unknownTime = columnar.MaxTime

// indexGrids are the distances in minutes to which an index is thinned. Each distance divides the next, so that what a
// coarser grid needs has been kept by the finer grids.
var indexGrids = []int64{1, 5, 15, 60, 6 * 60, day, 4 * day, 16 * day, 64 * day, 256 * day, 4096 * day, 1 << 20 * day}

const day = 24 * 60

// indexEntry means that no row before Offset has an event time above Highest.
type indexEntry struct {
	Offset  int64 `json:"offset"`
	Highest int64 `json:"highest"`
}

// timeIndex bounds the event times of the rows that a pipeline has read from a partition, even after the log has deleted
// these rows. The watermark would not do: it is only known for the present, and it advances without rows.
//
// The index has an entry at each offset where the highest event time has entered another minute. So it is exact
// at the border of any window of whole minutes, until it is thinned.
//
// Invariants:
//
//  1. Offsets and times never fall from one entry to the next, nor to the end.
//  2. The entries are never changed in place, since an epoch that aborts returns to the former entries.
type timeIndex struct {
	entries []indexEntry
	end     indexEntry // at the partition's position
}

func emptyIndex() timeIndex { return timeIndex{end: indexEntry{Highest: columnar.MinTime}} }

// highestBefore returns the bound of the rows before an offset.
func (x timeIndex) highestBefore(offset int64) int64 {
	if offset <= 0 {
		return columnar.MinTime
	}
	if i := x.firstAt(offset); i < len(x.entries) {
		return x.entries[i].Highest
	}
	return x.end.Highest
}

// firstAt returns the number of entries before an offset.
func (x timeIndex) firstAt(offset int64) int {
	i, _ := slices.BinarySearchFunc(x.entries, offset, func(e indexEntry, offset int64) int { return cmp.Compare(e.Offset, offset) })
	return i
}

// offsetBelow returns the highest offset whose bound is below t, or 0.
func (x timeIndex) offsetBelow(t int64) int64 {
	if x.end.Highest < t {
		return x.end.Offset
	}
	for _, e := range slices.Backward(x.entries) {
		if e.Highest < t {
			return e.Offset
		}
	}
	return 0
}

// movedTo returns the index after a change of position that has read nothing. Going back forgets the later entries.
func (x timeIndex) movedTo(offset int64) timeIndex {
	if offset < x.end.Offset {
		x.end.Highest = x.highestBefore(offset)
		x.entries = x.entries[:x.firstAt(offset+1)]
	}
	x.end.Offset = offset
	return x
}

// extended returns the index after an epoch has read rows. The caller must then call movedTo with the offset after these
// rows.
func (x timeIndex) extended(read *eventtime.IndexUpdate, zone *time.Location) timeIndex {
	if len(read.Rows) > 0 {
		x.entries = slices.Clone(x.entries)
	}
	for _, r := range read.Rows {
		before := max(x.end.Highest, r.Before)
		if r.Offset < x.end.Offset { // a redriven row, or a further row of the same record
			for i := x.firstAt(r.Offset + 1); i < len(x.entries); i++ {
				x.entries[i].Highest = max(x.entries[i].Highest, r.Time)
			}
		} else if eventtime.Interval(r.Time, eventtime.Minute) > eventtime.Interval(before, eventtime.Minute) {
			x.entries = append(x.entries, indexEntry{r.Offset, before})
		}
		x.end = indexEntry{max(x.end.Offset, r.Offset+1), max(before, r.Time)}
	}
	x.end.Highest = max(x.end.Highest, read.Highest)
	for cells := int64(maxIndexEntries); len(x.entries) > maxIndexEntries; cells = cells * 7 / 8 {
		x.entries = x.thinned(cells, zone)
	}
	return x
}

// thinned returns the entries at which the event time crosses a line of a grid. Each entry gets the finest of the
// indexGrids that reaches back to it from the index's end within the given number of cells. The grids follow the time
// zone, so that the borders of days are kept longest.
func (x timeIndex) thinned(cells int64, zone *time.Location) (kept []indexEntry) {
	minute := func(t int64) int64 {
		_, seconds := eventtime.Time(t).In(zone).Zone()
		return eventtime.Interval(t, eventtime.Minute) + int64(seconds/60)
	}
	now := minute(x.end.Highest)
	for i, e := range x.entries {
		from, to := minute(e.Highest), now
		if i+1 < len(x.entries) {
			to = minute(x.entries[i+1].Highest)
		}
		grid := indexGrids[len(indexGrids)-1]
		if level := slices.IndexFunc(indexGrids, func(grid int64) bool { return now-to <= cells*grid }); level >= 0 {
			grid = indexGrids[level]
		}
		if eventtime.Interval(from, grid) != eventtime.Interval(to, grid) {
			kept = append(kept, e)
		}
	}
	return kept
}
