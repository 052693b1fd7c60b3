package tablerows

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Copy holds the rows of a table of any size. It is filled as a sink, then read by Scan.
// It counts rows instead of replacing them by key, so the order of the changes does not matter.
type Copy struct {
	schema  *columnar.Schema
	open    map[string]int64 // by encoded row: inserts minus retractions in the open epoch
	net     *statestore.Bag  // the same counts for all committed epochs
	encoder Encoder
}

// NewCopy returns an empty copy that keeps its rows in an empty bag, which the caller closes.
func NewCopy(schema *columnar.Schema, rows *statestore.Bag) *Copy {
	return &Copy{schema: schema, open: map[string]int64{}, net: rows}
}

// Write implements connectors.AfterCommitSink.
func (c *Copy) Write(b *columnar.Batch, _ func(int32, error)) error {
	c.encoder.Rows(withNulls(b, c.schema))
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

// Close implements connectors.AfterCommitSink. The rows stay.
func (*Copy) Close() error { return nil }

// Scan emits all rows.
func (c *Copy) Scan(emit func(*columnar.Batch) error) (failed error) {
	out := NewBuilder(c.schema, nil, emit)
	err := c.net.Each(nil, func(row []byte) bool {
		failed = out.Set(row)
		return failed == nil
	})
	if err = cmp.Or(failed, err); err != nil {
		return err
	}
	return out.Flush()
}

// withNulls returns b with nulls in the columns that were pruned.
func withNulls(b *columnar.Batch, schema *columnar.Schema) *columnar.Batch {
	whole := *b
	whole.Cols = slices.Clone(b.Cols)
	for i, col := range whole.Cols {
		if col == nil {
			whole.Cols[i] = columnar.NewConstant(schema.Columns[i].Type, (*columnar.Buffer).AppendNull).Array(b.Rows)
		}
	}
	return &whole
}
