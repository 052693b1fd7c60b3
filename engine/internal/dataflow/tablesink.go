package dataflow

import (
	"bytes"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// tableRows converts a table's inserts and retractions into upserts and deletes for a sink.
type tableRows struct {
	key    []int            // columns of the table's key
	schema *columnar.Schema // with the column `change`; nil if the sink replaces rows itself

	encode columnar.KeyEncoder
	keys   columnar.Keys
	sel    []int32
	change *columnar.Buffer
	cols   []arrow.Array
}

// newTableRows returns nil if the sink reads a stream.
func newTableRows(n *dsl.Node) *tableRows {
	if n.Table == nil {
		return nil
	}
	t := &tableRows{key: plan.KeyColumns(n)}
	if len(n.Schema.Columns) > len(n.Inputs[0][0].Schema().Columns) {
		t.schema, t.change = n.Schema, columnar.NewBuffer(n.Schema.Columns[0].Type, 0)
	}
	return t
}

// upserts drops a retraction if the next row replaces the same key.
func (t *tableRows) upserts(b *columnar.Batch) *columnar.Batch {
	if b.Back != nil {
		t.encode.Encode(b, t.key, 1, &t.keys)
		t.sel = t.sel[:0]
		for i := range b.Selected() {
			if n := len(t.sel) - 1; n >= 0 && b.Back[t.sel[n]] && !b.Back[i] && bytes.Equal(t.keys.Key(t.sel[n]), t.keys.Key(i)) {
				t.sel[n] = i
				continue
			}
			t.sel = append(t.sel, i)
		}
		b = b.Select(t.sel)
	}
	return b
}

// withChangeColumn adds the column `change` if the sink needs it. t is nil for a stream.
func (t *tableRows) withChangeColumn(b *columnar.Batch) *columnar.Batch {
	if t == nil || t.schema == nil {
		return b
	}
	t.change.Reset(t.change.Type)
	for i := range b.Rows {
		if b.Back != nil && b.Back[i] {
			t.change.AppendString(connectors.ChangeDelete)
		} else {
			t.change.AppendString(connectors.ChangeSet)
		}
	}
	c := *b
	t.cols = append(append(t.cols[:0], t.change.Array()), b.Cols...)
	c.Schema = t.schema
	c.Cols = t.cols
	c.Back = nil
	return &c
}
