package keyed

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// resultRows is the number of results at which they are emitted.
const resultRows = 1024

// results holds the keys or rows, the times and trace contexts of a Handler's results.
type results struct {
	schema *columnar.Schema
	keys   []*columnar.Buffer
	kept   *keptRows // takes the place of keys if the operator has Config.Keep
	times  []int64
	traces columnar.Traces
	// noEventTime is set if the times are not event times.
	noEventTime bool

	key   []byte
	batch columnar.Batch
}

// extend records the key or row, the time and the trace context for the results of one call. n is the Handler's total
// number of results.
func (r *results) extend(n int, e entry, row int32, at int64, trace []byte) error {
	if r.kept != nil {
		r.kept.add(row, n-len(r.times))
	} else if err := r.addKey(e, n-len(r.times)); err != nil {
		return err
	}
	for len(r.times) < n {
		r.traces.Add(len(r.times), trace)
		r.times = append(r.times, at)
	}
	return nil
}

func (r *results) addKey(e entry, n int) error {
	r.key = e.table.Key(r.key[:0], e.slot)
	for range n {
		if err := columnar.DecodeKey(r.key, r.keys); err != nil {
			return err
		}
	}
	return nil
}

// exceed reports whether there are more than n results, or fewer that take much memory.
func (r *results) exceed(n int) bool {
	return len(r.times) > n || r.kept != nil && r.kept.repeated > repeatedBytes
}

func (r *results) flush(h Handler, out operators.Output) error {
	if len(r.times) == 0 {
		return nil
	}
	r.batch = columnar.Batch{Schema: r.schema, Cols: r.batch.Cols[:0], Rows: len(r.times), EventTime: r.times, Traces: r.traces.OrNil()}
	if r.noEventTime {
		r.batch.EventTime = nil
	}
	if r.kept != nil {
		r.batch.Cols = append(r.batch.Cols, r.kept.columns()...)
	} else {
		for _, c := range r.keys {
			r.batch.Cols = append(r.batch.Cols, c.Array())
		}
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
	if r.kept != nil {
		r.kept.drop()
	}
	r.times = r.times[:0]
	r.traces.Reset()
}

// failTimer reports a timer's failure as a result that has only its key and time.
func (o *operator) failTimer(e entry, at int64, cause error) error {
	schema := o.results.schema
	b, columns := &columnar.Batch{Schema: schema, Rows: 1, EventTime: []int64{at}}, verb.NewBuffers(schema.Columns)
	var keys []*columnar.Buffer
	for _, name := range o.config.Inputs[0].By.Names {
		keys = append(keys, columns[schema.Index(name)])
	}
	if err := columnar.DecodeKey(e.table.Key(nil, e.slot), keys); err != nil {
		return err
	}
	for _, c := range columns {
		if c.Len() == 0 {
			c.AppendNull()
		}
		b.Cols = append(b.Cols, c.Array())
	}
	o.out.RowError(b, 0, cause)
	return nil
}
