package keyed

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// resultRows is the number of results at which they are emitted.
const resultRows = 1024

// results holds the keys, times and trace contexts of a Handler's results.
type results struct {
	schema *columnar.Schema
	keys   []*columnar.Buffer
	times  []int64
	traces columnar.Traces
	// noEventTime is set if the times are not event times.
	noEventTime bool

	key   []byte
	batch columnar.Batch
}

// extend records the key, time and trace context for the results of one call. n is the Handler's total number of
// results.
func (r *results) extend(n int, e entry, at int64, trace []byte) error {
	r.key = e.table.Key(r.key[:0], e.slot)
	for len(r.times) < n {
		if err := columnar.DecodeKey(r.key, r.keys); err != nil {
			return err
		}
		r.traces.Add(len(r.times), trace)
		r.times = append(r.times, at)
	}
	return nil
}

func (r *results) flush(h Handler, out operators.Output) error {
	if len(r.times) == 0 {
		return nil
	}
	r.batch = columnar.Batch{Schema: r.schema, Cols: r.batch.Cols[:0], Rows: len(r.times), EventTime: r.times, Traces: r.traces.OrNil()}
	if r.noEventTime {
		r.batch.EventTime = nil
	}
	for _, c := range r.keys {
		r.batch.Cols = append(r.batch.Cols, c.Array())
	}
	err := h.Emit(&r.batch, out)
	r.drop(h)
	return err
}

// drop forgets all results.
func (r *results) drop(h Handler) {
	h.Truncate(0)
	for _, c := range r.keys {
		c.Reset(c.Type)
	}
	r.times = r.times[:0]
	r.traces.Reset()
}

// failTimer reports a timer's failure as a result that has only its key and time.
func (r *results) failTimer(e entry, at int64, cause error, out operators.Output) error {
	b, columns := &columnar.Batch{Schema: r.schema, Rows: 1, EventTime: []int64{at}}, verb.NewBuffers(r.schema.Columns)
	if err := columnar.DecodeKey(e.table.Key(nil, e.slot), columns[:len(r.keys)]); err != nil {
		return err
	}
	for _, c := range columns {
		if c.Len() == 0 {
			c.AppendNull()
		}
		b.Cols = append(b.Cols, c.Array())
	}
	out.RowError(b, 0, cause)
	return nil
}
