package builtin

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
)

// tableChanges batches a table's retractions and inserts. To add a row, call begin
// and append to each of cols.
type tableChanges struct {
	schema  *columnar.Schema
	cols    []*columnar.Buffer
	arrs    []arrow.Array
	retract []bool
	bytes   int // of the rows, counted by an operator that repeats values
	traces  columnar.Traces
	trace   []byte // the trace context of the rows that are added next
}

func newTableChanges(schema *columnar.Schema) tableChanges {
	return tableChanges{schema: schema, cols: verb.NewBuffers(schema.Columns), arrs: make([]arrow.Array, len(schema.Columns))}
}

// reserve flushes if needed, so that the next n rows end up in one batch.
func (c *tableChanges) reserve(n int, out operators.Output) error {
	if len(c.retract)+n <= verb.ResultBatch && c.bytes < verb.ResultBytes {
		return nil
	}
	return c.flush(out)
}

// begin starts a row.
func (c *tableChanges) begin(retract bool) {
	c.traces.Add(len(c.retract), c.trace)
	c.retract = append(c.retract, retract)
}

// flush emits the rows so far.
func (c *tableChanges) flush(out operators.Output) error {
	if len(c.retract) == 0 {
		return nil
	}
	for i, col := range c.cols {
		c.arrs[i] = col.Array()
	}
	b := &columnar.Batch{Schema: c.schema, Cols: c.arrs, Rows: len(c.retract), Back: c.retract, Traces: c.traces.OrNil()}
	err := out.Emit(b)
	c.retract, c.bytes = c.retract[:0], 0
	c.traces.Reset()
	for _, col := range c.cols {
		col.Reset(col.Type)
	}
	return err
}

// encoded holds columns of a batch as bytes, one string per row.
type encoded struct {
	encoder columnar.KeyEncoder
	columnar.Keys
}

func (e *encoded) of(b *columnar.Batch, cols []int) { e.encoder.Encode(b, cols, 1, &e.Keys) }
