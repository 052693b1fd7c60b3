package columnar

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// ValueBytes returns about how much memory a copy of one value takes. An operator that repeats rows
// bounds its batches with it.
func ValueBytes(a arrow.Array, row int) int { return rangeBytes(a, row, row+1) }

func rangeBytes(a arrow.Array, from, to int) int {
	size := 8 * (to - from)
	if size == 0 {
		return 0
	}
	switch a := a.(type) {
	case *array.String:
		size += a.ValueOffset(to-1) + a.ValueLen(to-1) - a.ValueOffset(from)
	case *array.Binary:
		size += a.ValueOffset(to-1) + a.ValueLen(to-1) - a.ValueOffset(from)
	case *array.List:
		first, _ := a.ValueOffsets(from)
		_, end := a.ValueOffsets(to - 1)
		size += rangeBytes(a.ListValues(), int(first), int(end))
	case *array.Struct:
		for i := range a.NumField() {
			size += rangeBytes(a.Field(i), from, to)
		}
	}
	return size
}

// BytesOf is the sum of ValueBytes over some rows of a buffer, which may repeat.
func (b *Buffer) BytesOf(rows []int32) int {
	size := 8 * len(rows)
	switch b.Type.Kind {
	case String, Bytes, JSON:
		for _, i := range rows {
			size += int(b.Off[i+1] - b.Off[i])
		}
	case List:
		lists := b.Array()
		for _, i := range rows {
			size += ValueBytes(lists, int(i)) - 8
		}
	}
	return size
}
