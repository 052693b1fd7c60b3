package columnar

// Traces holds the W3C trace context of each row that has one: the 55 bytes of a version 00
// traceparent, directly followed by the tracestate, if any. A row with baggage has a newline and the
// baggage after that, or nothing else.
//
// Rows after the last traced one take no memory, so untraced input costs nothing. The zero
// value is empty, and a nil *Traces can be read.
type Traces struct {
	ends []int // by row: where its context ends in data
	data []byte
}

// At returns the context of a row without copying it, or nil if the row has none.
func (t *Traces) At(row int32) []byte {
	if t == nil || int(row) >= len(t.ends) {
		return nil
	}
	from, to := 0, t.ends[row]
	if row > 0 {
		from = t.ends[row-1]
	}
	if from == to {
		return nil
	}
	return t.data[from:to:to]
}

// Add copies the context of a row, which may be empty. Rows must be added in ascending order.
func (t *Traces) Add(row int, context []byte) {
	if len(context) == 0 {
		return
	}
	for len(t.ends) < row {
		t.ends = append(t.ends, len(t.data))
	}
	t.data = append(t.data, context...)
	t.ends = append(t.ends, len(t.data))
}

// Gather replaces t with the contexts of the given rows of src, and returns t.OrNil().
func (t *Traces) Gather(src *Traces, rows []int32) *Traces {
	t.Reset()
	if src.OrNil() == nil {
		return nil
	}
	for i, row := range rows {
		t.Add(i, src.At(row))
	}
	return t.OrNil()
}

// OrNil returns t as a value for Batch.Traces: nil if no row has a context.
func (t *Traces) OrNil() *Traces {
	if t == nil || len(t.ends) == 0 {
		return nil
	}
	return t
}

// Reset removes all contexts and keeps the memory.
func (t *Traces) Reset() { t.ends, t.data = t.ends[:0], t.data[:0] }

// Bytes returns the size of the contexts.
func (t *Traces) Bytes() int { return 8*len(t.ends) + len(t.data) }

// Memory returns the allocated size, including spare capacity.
func (t *Traces) Memory() int { return 8*cap(t.ends) + cap(t.data) }
