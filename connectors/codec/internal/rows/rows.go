// Package rows collects the rows that a decoder appends, column by column, and views columns as nested objects.
package rows

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// Columns holds a decoder's output: one buffer per wanted column. A row counts only once it is
// complete; Rollback discards a partial one.
type Columns struct {
	Schema *columnar.Schema
	Cols   []*columnar.Buffer // by schema column; nil: not wanted
	N      int                // complete rows

	flushed bool // the caller of Flush is using the buffers

	batch columnar.Batch
	nulls []nulls // stand in for unwanted columns
}

// New allocates buffers for the columns in want, or for all if want is nil.
func New(schema *columnar.Schema, want []string) *Columns {
	c := &Columns{Schema: schema, Cols: make([]*columnar.Buffer, len(schema.Columns)), nulls: make([]nulls, len(schema.Columns))}
	if want == nil {
		want = schema.Names()
	}
	for _, name := range want {
		if i := schema.Index(name); i >= 0 {
			c.Cols[i] = columnar.NewBuffer(schema.Columns[i].Type, 0)
		}
	}
	for i, column := range schema.Columns {
		if c.Cols[i] == nil {
			c.nulls[i] = newNulls(column.Type)
		}
	}
	return c
}

// Empty returns new buffers for the same columns.
func (c *Columns) Empty() *Columns {
	want := []string{}
	for i, b := range c.Cols {
		if b != nil {
			want = append(want, c.Schema.Columns[i].Name)
		}
	}
	return New(c.Schema, want)
}

// Begin precedes each row. It reclaims the buffers after a Flush.
func (c *Columns) Begin() {
	if !c.flushed {
		return
	}
	c.flushed, c.N = false, 0
	for _, b := range c.Cols {
		if b != nil {
			b.Reset(b.Type)
		}
	}
}

// Flushed reports whether the next Begin starts a batch.
func (c *Columns) Flushed() bool { return c.flushed }

// End counts the row that was appended, or drops it if err is not nil. It returns err.
func (c *Columns) End(err error) error {
	if err != nil {
		c.Rollback()
		return err
	}
	c.N++
	return nil
}

// Rollback drops what was appended since the last whole row.
func (c *Columns) Rollback() {
	for _, b := range c.Cols {
		if b != nil {
			b.Truncate(c.N)
		}
	}
}

// DecodeNull implements codec.Nuller.
func (c *Columns) DecodeNull() {
	c.Begin()
	for _, b := range c.Cols {
		if b != nil {
			b.AppendNull()
		}
	}
	c.N++
}

// Rows implements codec.Decoder.
func (c *Columns) Rows() int {
	if c.flushed {
		return 0
	}
	return c.N
}

// Flush implements codec.Decoder.
func (c *Columns) Flush() *columnar.Batch {
	c.Begin()
	c.flushed = true
	arrays := make([]arrow.Array, len(c.Cols))
	for i, b := range c.Cols {
		if b != nil {
			arrays[i] = b.Array()
		} else {
			arrays[i] = c.nulls[i].array(c.N)
		}
	}
	c.batch = columnar.Batch{Schema: c.Schema, Cols: arrays, Rows: c.N}
	return &c.batch
}
