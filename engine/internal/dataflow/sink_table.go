package dataflow

import (
	"bytes"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// tableRows converts a table's inserts and retractions into upserts and deletes for a sink.
type tableRows struct {
	key    []int            // columns of the table's key
	order  []int            // all columns, with the key's columns last
	schema *columnar.Schema // with the column `change`; nil if the sink replaces rows itself

	versions bool // see plan.Plan.WritesVersions

	encode columnar.KeyEncoder
	keys   columnar.Keys
	sel    []int32
	pairs  []int32 // rows: a retraction, the insert that follows it, and so on
	differ []int32 // the other rows
	change *columnar.Buffer
	cols   []arrow.Array
}

// newTableRows returns nil if the sink reads a stream.
func newTableRows(p *plan.Plan, n *dsl.Node) *tableRows {
	if n.Table == nil {
		return nil
	}
	t := &tableRows{key: plan.KeyColumns(n), versions: p.WritesVersions(n)}
	for column := range n.Inputs[0][0].Schema().Columns {
		if !slices.Contains(t.key, column) {
			t.order = append(t.order, column)
		}
	}
	t.order = append(t.order, t.key...)
	if len(n.Schema.Columns) > len(n.Inputs[0][0].Schema().Columns) {
		t.schema, t.change = n.Schema, columnar.NewBuffer(n.Schema.Columns[0].Type, 0)
	}
	return t
}

// isUpdate reports whether two rows are a retraction and an insert with no time between them.
func (t *tableRows) isUpdate(b *columnar.Batch, old, now int32) bool {
	return b.Back[old] && !b.Back[now] && (!t.versions || b.EventTime == nil || b.EventTime[old] == b.EventTime[now])
}

// withoutUnchanged drops each update that leaves its row as it was, such as an update of a column that the sink does not get.
// It compares a column at a time, since most updates differ in the first column.
func (t *tableRows) withoutUnchanged(b *columnar.Batch) *columnar.Batch {
	if t == nil || b.Back == nil {
		return b
	}
	t.pairs = t.pairs[:0]
	last := int32(-1)
	for i := range b.Selected() {
		if last >= 0 && t.isUpdate(b, last, i) {
			t.pairs = append(t.pairs, last, i)
		}
		last = i
	}
	for c := 0; c < len(t.order) && len(t.pairs) > 0; c++ {
		t.encode.EncodeValues(b.Select(t.pairs), t.order[c:c+1], &t.keys)
		equal := t.pairs[:0]
		for p := 0; p < len(t.pairs); p += 2 {
			if old, now := t.pairs[p], t.pairs[p+1]; bytes.Equal(t.keys.Key(old), t.keys.Key(now)) {
				equal = append(equal, old, now)
			}
		}
		t.pairs = equal
	}
	if len(t.pairs) == 0 {
		return b
	}
	t.differ = t.differ[:0]
	unchanged := t.pairs
	for i := range b.Selected() {
		if len(unchanged) > 0 && unchanged[0] == i {
			unchanged = unchanged[1:]
		} else {
			t.differ = append(t.differ, i)
		}
	}
	return b.Select(t.differ)
}

// upserts drops a retraction if the next row replaces the same key.
func (t *tableRows) upserts(b *columnar.Batch) *columnar.Batch {
	if b.Back != nil {
		t.encode.Encode(b, t.key, 1, &t.keys)
		t.sel = t.sel[:0]
		for i := range b.Selected() {
			if n := len(t.sel) - 1; n >= 0 && t.isUpdate(b, t.sel[n], i) && bytes.Equal(t.keys.Key(t.sel[n]), t.keys.Key(i)) {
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
