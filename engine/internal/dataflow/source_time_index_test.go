package dataflow

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/operators/columnar"
)

func TestTimeIndexDoesNotDependOnBatches(t *testing.T) {
	const m = eventtime.Minute
	times := []int64{-m - 1, -m, -1, 5, -3 * m, m - 1, 3 * m, m, 3*m + 7}
	want := []eventtime.IndexEntry{
		{Offset: 0, Before: columnar.MinTime, Time: -m - 1}, {Offset: 2, Before: -m - 1, Time: -m},
		{Offset: 6, Before: -1, Time: 5}, {Offset: 12, Before: m - 1, Time: 3 * m},
	}
	for size := 1; size <= len(times); size++ {
		f, newest := newTimeIndexBuilder(), columnar.MinTime
		var got []eventtime.IndexEntry
		var offset int64
		for part := range slices.Chunk(times, size) {
			b := &columnar.Batch{Rows: len(part), EventTime: part, Pos: &columnar.Positions{}}
			for range part {
				b.Pos.Offset, offset = append(b.Pos.Offset, offset), offset+2
			}
			newest = max(newest, slices.Max(part))
			f.add(b, newest)
			got = append(got, f.flush().Rows...)
		}
		if highest := f.flush().Highest; !slices.Equal(got, want) || highest != 3*m+7 {
			t.Errorf("in batches of %d: %v up to %d, want %v", size, got, highest, want)
		}
	}
}
