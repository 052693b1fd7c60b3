package columnar

import "github.com/apache/arrow-go/v18/arrow/bitutil"

// Take appends the given rows of another buffer of the same type, in order. It is Gather without
// the array, whose allocations outweigh the copying of a few rows.
func (b *Buffer) Take(src *Buffer, rows []int32) {
	if len(rows) == 0 {
		return
	}
	switch b.Type.Kind {
	case Int64, Timestamp, Date, Decimal:
		b.I64 = gather(b.I64, src.I64, rows)
	case Float64:
		b.F64 = gather(b.F64, src.F64, rows)
	case Bool:
		b.takeBits(src, rows)
	case List:
		b.takeLists(src, rows)
	default:
		b.gatherBytes(src.Off, src.Data, rows)
	}
	if src.nulls == 0 {
		b.SetLen(b.n + len(rows))
		return
	}
	for _, i := range rows {
		if src.IsNull(int(i)) {
			b.null()
		} else {
			b.added()
		}
	}
}

func (b *Buffer) takeBits(src *Buffer, rows []int32) {
	for _, i := range rows {
		b.bit(bitutil.BitIsSet(src.Bits, int(i)))
		b.n++
	}
	b.n -= len(rows)
}

func (b *Buffer) takeLists(src *Buffer, rows []int32) {
	b.picked = b.picked[:0]
	had := b.Elems[0].Len()
	for _, i := range rows {
		for e := src.Off[i]; e < src.Off[i+1]; e++ {
			b.picked = append(b.picked, e)
		}
		b.Off = append(b.Off, int32(had+len(b.picked)))
	}
	for i, e := range b.Elems {
		e.Take(src.Elems[i], b.picked)
	}
}
