package preview

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// Size estimates the bytes of a batch's values without visiting its rows: it assumes that the
// selected rows are of average size. Pruned columns count nothing.
func Size(b *columnar.Batch) int {
	if b.Rows == 0 {
		return 0
	}
	total := 0
	for _, col := range b.Cols {
		if col != nil && col.NullN() < b.Rows {
			total += size(col, 0, b.Rows)
		}
	}
	return int(int64(total) * int64(b.Len()) / int64(b.Rows))
}

// size returns the bytes of the values [from, to) of a column.
func size(col arrow.Array, from, to int) int {
	if from == to {
		return 0
	}
	switch a := col.(type) {
	case *array.Boolean:
		return to - from
	case *array.String:
		return span(a.ValueOffsets(), from, to)
	case *array.Binary:
		return span(a.ValueOffsets(), from, to)
	case *array.List:
		first, _ := a.ValueOffsets(from)
		_, end := a.ValueOffsets(to - 1)
		return max(int(end-first), size(a.ListValues(), int(first), int(end))) // empty strings are not free
	case *array.Struct:
		total := 0
		for i := range a.NumField() {
			total += size(a.Field(i), from, to)
		}
		return total
	}
	return 8 * (to - from)
}

func span(offsets []int32, from, to int) int { return int(offsets[to] - offsets[from]) }
