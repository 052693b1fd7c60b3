package table

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// Changes batches a table's retractions and inserts. To add a row, call Begin
// and append to each of Cols.
type Changes struct {
	Cols    []*columnar.Buffer
	Bytes   int    // the size of the rows so far; an operator whose rows can be large must add to it
	Trace   []byte // the trace context of the rows that are added next
	schema  *columnar.Schema
	arrs    []arrow.Array
	omitted map[int]*columnar.Constant // by column
	retract []bool
	times   []int64 // the event time of each row, or empty; see Latest.EmitVersions
	traces  columnar.Traces
}

// NewChanges returns an empty batch of changes.
func NewChanges(schema *columnar.Schema) Changes {
	return Changes{schema: schema, Cols: verb.NewBuffers(schema.Columns), arrs: make([]arrow.Array, len(schema.Columns))}
}

// Omit makes a column null in all rows. Nothing may be appended to it.
func (c *Changes) Omit(column int) {
	if c.omitted == nil {
		c.omitted = map[int]*columnar.Constant{}
	}
	c.omitted[column] = columnar.NewConstant(c.Cols[column].Type, (*columnar.Buffer).AppendNull)
}

// Reserve flushes if needed, so that the next n rows end up in one batch.
func (c *Changes) Reserve(n int, out operators.Output) error {
	if len(c.retract)+n <= verb.ResultBatch && c.Bytes < verb.ResultBytes {
		return nil
	}
	return c.Flush(out)
}

// Begin starts a row.
func (c *Changes) Begin(retract bool) {
	c.traces.Add(len(c.retract), c.Trace)
	c.retract = append(c.retract, retract)
}

// Flush emits the rows so far.
func (c *Changes) Flush(out operators.Output) error {
	if len(c.retract) == 0 {
		return nil
	}
	for i, col := range c.Cols {
		if nulls := c.omitted[i]; nulls != nil {
			c.arrs[i] = nulls.Array(len(c.retract))
		} else {
			c.arrs[i] = col.Array()
		}
	}
	b := &columnar.Batch{Schema: c.schema, Cols: c.arrs, Rows: len(c.retract), Back: c.retract, Traces: c.traces.OrNil()}
	if len(c.times) > 0 {
		b.EventTime, c.times = c.times, c.times[:0]
	}
	err := out.Emit(b)
	c.retract, c.Bytes = c.retract[:0], 0
	c.traces.Reset()
	for _, col := range c.Cols {
		col.Reset(col.Type)
	}
	return err
}

// Encoded holds columns of a batch as bytes, one string per row.
type Encoded struct {
	encoder columnar.KeyEncoder
	columnar.Keys
}

// Of encodes the given columns of b's selected rows, without hashes.
func (e *Encoded) Of(b *columnar.Batch, cols []int) { e.encoder.EncodeValues(b, cols, &e.Keys) }

// KeysOf is like Of, and returns keys that can be looked up, in the partitions of b.Keys.
func (e *Encoded) KeysOf(b *columnar.Batch, cols []int) columnar.Keys {
	e.encoder.Encode(b, cols, 1, &e.Keys)
	keys := e.Keys
	keys.Partition = b.Keys.Partition
	return keys
}
