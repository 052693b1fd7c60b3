package codec

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// columns is what every decoder appends to: a buffer per wanted column. A row
// counts once it is whole; until then rollback takes it back.
type columns struct {
	schema  *columnar.Schema
	cols    []*columnar.Buffer // by schema column; nil: not wanted
	rows    int
	flushed bool // the buffers' memory is in the hands of who called Flush

	batch columnar.Batch
	nulls []*columnar.Constant // of columns not wanted
}

// newColumns makes the columns that want names, all if it is nil.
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

// begin makes the buffers ours again.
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
