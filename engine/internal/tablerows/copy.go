package tablerows

import (
	"context"
	"encoding/binary"
	"io"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// Copy holds the rows of a table in memory. It is filled as a sink, then read by Scan or as a source.
// It counts rows instead of replacing them by key, so the order of the changes does not matter.
type Copy struct {
	schema    *columnar.Schema
	open, net map[string]int // inserts less retractions, of the open epoch and of all before it
	encoder   Encoder
}

// NewCopy returns an empty copy.
func NewCopy(schema *columnar.Schema) *Copy {
	return &Copy{schema: schema, open: map[string]int{}, net: map[string]int{}}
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
		if c.net[row] += n; c.net[row] == 0 {
			delete(c.net, row)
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
	for _, row := range c.sorted() {
		if err := out.Set([]byte(row)); err != nil {
			return err
		}
	}
	return out.Flush()
}

func (c *Copy) sorted() []string { return slices.Sorted(maps.Keys(c.net)) }

// Splits implements connectors.Source.
func (*Copy) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: splitID}}, nil
}

const splitID = "state"

// Open implements connectors.Source. A position is the number of rows before it.
func (c *Copy) Open(_ context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	next, _ := binary.Uvarint(pos)
	return &reader{table: c, rows: c.sorted(), next: int(next)}, nil
}

type reader struct {
	table *Copy
	rows  []string
	next  int
}

// Read implements connectors.Reader.
func (r *reader) Read(context.Context) (*connectors.Read, error) {
	rows := r.rows[r.next:min(r.next+BatchRows, len(r.rows))]
	if len(rows) == 0 {
		return nil, io.EOF
	}
	cols := make([]*columnar.Buffer, len(r.table.schema.Columns))
	b := &columnar.Batch{Schema: r.table.schema, Rows: len(rows), Pos: &columnar.Positions{Split: splitID}}
	for i, c := range b.Schema.Columns {
		cols[i] = columnar.NewBuffer(c.Type, len(rows))
	}
	for i, row := range rows {
		if err := columnar.DecodeKey([]byte(row), cols); err != nil {
			return nil, err
		}
		b.Pos.Offset = append(b.Pos.Offset, int64(r.next+i))
	}
	for _, c := range cols {
		b.Cols = append(b.Cols, c.Array())
	}
	r.next += len(rows)
	return &connectors.Read{Batch: b, Next: binary.AppendUvarint(nil, uint64(r.next))}, nil
}

// Committed implements connectors.Reader.
func (*reader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (*reader) Close() error { return nil }
