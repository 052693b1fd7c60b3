package columnar

import (
	"github.com/apache/arrow-go/v18/arrow"
)

// Repeater builds batches that repeat rows of another batch. It reuses its memory.
type Repeater struct {
	cols      []*Buffer
	arrs      []arrow.Array
	eventTime []int64
	before    []int64
	back      []bool
	pos       Positions
	traces    Traces
	batch     Batch
}

// Repeat returns the given rows of b in that order, with all metadata except Keys. Columns
// for which with is false are nil. The result is valid until the next call.
func (r *Repeater) Repeat(b *Batch, rows []int32, with []bool) *Batch {
	for len(r.cols) < len(b.Cols) {
		r.cols = append(r.cols, &Buffer{})
	}
	r.arrs = append(r.arrs[:0], make([]arrow.Array, len(b.Cols))...)
	for i, c := range b.Cols {
		if !with[i] || c == nil {
			continue
		}
		r.cols[i].Reset(b.Schema.Columns[i].Type)
		r.cols[i].Gather(c, rows)
		r.arrs[i] = r.cols[i].Array()
	}
	r.batch = *b
	r.batch.Cols = r.arrs
	r.batch.Rows = len(rows)
	r.batch.Sel = nil
	r.batch.Keys = nil
	r.batch.EventTime = repeat(&r.eventTime, b.EventTime, rows)
	r.batch.Before = repeat(&r.before, b.Before, rows)
	r.batch.Back = repeat(&r.back, b.Back, rows)
	r.batch.Traces = r.traces.Gather(b.Traces, rows)
	r.batch.Pos = r.pos.Gather(b.Pos, rows)
	return &r.batch
}

// repeat gathers the values of rows into *into; it returns nil if values is nil.
func repeat[T any](into *[]T, values []T, rows []int32) []T {
	if values == nil {
		return nil
	}
	*into = gather((*into)[:0], values, rows)
	return *into
}
