package codec

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// columns holds a decoder's output: one buffer per wanted column. A row counts only once it is
// complete; rollback discards a partial one.
type columns struct {
	schema  *columnar.Schema
	cols    []*columnar.Buffer // by schema column; nil: not wanted
	rows    int
	flushed bool // the caller of Flush is using the buffers

	batch columnar.Batch
	nulls []*columnar.Constant // stand in for unwanted columns
}

// newColumns allocates buffers for the columns in want, or for all if want is nil.
func newColumns(schema *columnar.Schema, want []string) *columns {
	c := &columns{schema: schema, cols: make([]*columnar.Buffer, len(schema.Columns)), nulls: make([]*columnar.Constant, len(schema.Columns))}
	if want == nil {
		want = schema.Names()
	}
	for _, name := range want {
		if i := schema.Index(name); i >= 0 {
			c.cols[i] = columnar.NewBuffer(schema.Columns[i].Type, 0)
		}
	}
	for i, column := range schema.Columns {
		if c.cols[i] == nil {
			c.nulls[i] = columnar.NewConstant(column.Type, (*columnar.Buffer).AppendNull)
		}
	}
	return c
}

// begin reclaims the buffers after a Flush.
func (c *columns) begin() {
	if !c.flushed {
		return
	}
	c.flushed, c.rows = false, 0
	for _, b := range c.cols {
		if b != nil {
			b.Reset(b.Type)
		}
	}
}

// rollback drops what was appended since the last whole row.
func (c *columns) rollback() {
	for _, b := range c.cols {
		if b != nil {
			b.Truncate(c.rows)
		}
	}
}

// DecodeNull implements Nuller.
func (c *columns) DecodeNull() {
	c.begin()
	for _, b := range c.cols {
		if b != nil {
			b.AppendNull()
		}
	}
	c.rows++
}

// Rows implements Decoder.
func (c *columns) Rows() int {
	if c.flushed {
		return 0
	}
	return c.rows
}

// Flush implements Decoder.
func (c *columns) Flush() *columnar.Batch {
	c.begin()
	c.flushed = true
	arrays := make([]arrow.Array, len(c.cols))
	for i, b := range c.cols {
		if b != nil {
			arrays[i] = b.Array()
		} else {
			arrays[i] = c.nulls[i].Array(c.rows)
		}
	}
	c.batch = columnar.Batch{Schema: c.schema, Cols: arrays, Rows: c.rows}
	return &c.batch
}
