package tablerows

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"math"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Copy holds the rows of a table of any size. It is filled as a sink, then read by Scan or as a source.
// It counts rows instead of replacing them by key, so the order of the changes does not matter.
type Copy struct {
	schema  *columnar.Schema
	open    map[string]int64 // inserts less retractions of the open epoch
	net     *statestore.Bag  // those of all epochs before it
	encoder Encoder
}

// NewCopy returns an empty copy that keeps its rows in an empty bag, which the caller closes.
func NewCopy(schema *columnar.Schema, rows *statestore.Bag) *Copy {
	return &Copy{schema: schema, open: map[string]int64{}, net: rows}
}

// Write implements connectors.AfterCommitSink.
func (c *Copy) Write(b *columnar.Batch, _ func(int32, error)) error {
	whole := *b
	whole.Cols = slices.Clone(b.Cols)
	for i, col := range whole.Cols {
		if col == nil { // pruned: nothing reads it
			nulls := columnar.NewBuffer(c.schema.Columns[i].Type, b.Rows)
			for range b.Rows {
				nulls.AppendNull()
			}
			whole.Cols[i] = nulls.Array()
		}
	}
	c.encoder.Rows(&whole)
	for i := range b.Selected() {
		if b.Back != nil && b.Back[i] {
			c.open[string(c.encoder.Key(i))]--
		} else {
			c.open[string(c.encoder.Key(i))]++
		}
	}
	return nil
}

// Committed implements connectors.AfterCommitSink.
func (c *Copy) Committed(context.Context) error {
	for row, n := range c.open {
		if err := c.net.Add([]byte(row), n); err != nil {
			return err
		}
	}
	clear(c.open)
	return nil
}

// Aborted implements connectors.AfterCommitSink.
func (c *Copy) Aborted() { clear(c.open) }

// Close implements connectors.AfterCommitSink and connectors.Source. The rows stay.
func (*Copy) Close() error { return nil }

// Scan emits all rows.
func (c *Copy) Scan(emit func(*columnar.Batch) error) error {
	out := NewBuilder(c.schema, nil, emit)
	if err := c.each(nil, math.MaxInt, out.Set); err != nil {
		return err
	}
	return out.Flush()
}

// each calls do for at most limit rows from a row on, until it fails.
func (c *Copy) each(from []byte, limit int, do func(row []byte) error) error {
	var failed error
	err := c.net.Each(from, func(row []byte) bool {
		failed, limit = do(row), limit-1
		return failed == nil && limit > 0
	})
	return cmp.Or(failed, err)
}

// Splits implements connectors.Source.
func (*Copy) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: splitID}}, nil
}

const splitID = "state"

// Open implements connectors.Source. A position is the number of rows before it, as a uvarint, and the
// least encoding that the next row can have.
func (c *Copy) Open(_ context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	offset, size := binary.Uvarint(pos)
	return &reader{table: c, offset: int64(offset), from: slices.Clone(pos[size:])}, nil
}

type reader struct {
	table  *Copy
	offset int64
	from   []byte
}

// Read implements connectors.Reader.
func (r *reader) Read(context.Context) (*connectors.Read, error) {
	cols := make([]*columnar.Buffer, len(r.table.schema.Columns))
	b := &columnar.Batch{Schema: r.table.schema, Pos: &columnar.Positions{Split: splitID}}
	for i, c := range b.Schema.Columns {
		cols[i] = columnar.NewBuffer(c.Type, 0)
	}
	var next []byte
	err := r.table.each(r.from, BatchRows, func(row []byte) error {
		b.Pos.Offset = append(b.Pos.Offset, r.offset+int64(b.Rows))
		b.Rows++
		next = append(append(next[:0], row...), 0)
		return columnar.DecodeKey(row, cols)
	})
	if err != nil || b.Rows == 0 {
		return nil, cmp.Or(err, io.EOF)
	}
	for _, c := range cols {
		b.Cols = append(b.Cols, c.Array())
	}
	r.offset, r.from = r.offset+int64(b.Rows), next
	return &connectors.Read{Batch: b, Next: append(binary.AppendUvarint(nil, uint64(r.offset)), next...)}, nil
}

// Committed implements connectors.Reader.
func (*reader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (*reader) Close() error { return nil }
