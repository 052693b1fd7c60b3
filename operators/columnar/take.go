package columnar

// Take appends the given rows of another buffer of the same type, in order. It is Gather without
// the array, whose allocations outweigh the copying of a few rows.
func (b *Buffer) Take(src *Buffer, rows []int32) {
	if len(rows) == 0 {
		return
	}
	switch b.Type.Kind {
	case Int64, Timestamp, Decimal:
		b.I64 = gather(b.I64, src.I64, rows)
	case Float64:
		b.F64 = gather(b.F64, src.F64, rows)
	case Bool, List:
		b.Gather(src.Array(), rows)
		return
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
