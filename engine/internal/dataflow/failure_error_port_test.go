package dataflow

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// TestErrorRowOfPrunedColumns: a row that fails downstream of an exchange lacks the columns
// that nobody reads.
func TestErrorRowOfPrunedColumns(t *testing.T) {
	schema := schemaOf(
		columnar.Column{Name: "key", Type: columnar.Type{Kind: columnar.String}},
		columnar.Column{Name: "value", Type: columnar.Type{Kind: columnar.Int64}},
		timesSchema.Columns[0],
	)
	c := columnar.NewBuffer(schema.Columns[1].Type, 1)
	c.AppendInt64(7)
	b := &columnar.Batch{Schema: schema, Rows: 1, Cols: []arrow.Array{nil, c.Array(), nil}}
	if got := string(rowJSON(b, 0)); got != `{"value":7}` {
		t.Error(got)
	}
}

// A redrive decodes an error row as a record, so the row has its undeclared members inline.
func TestErrorRowOfUndeclaredMembers(t *testing.T) {
	schema := schemaOf(
		columnar.Column{Name: "*", Type: columnar.Type{Kind: columnar.JSON, Undeclared: true}},
		columnar.Column{Name: "email", Type: columnar.Type{Kind: columnar.String}},
	)
	b := &columnar.Batch{Schema: schema, Rows: 1}
	for i, text := range []string{`{"email":"a@b","n":1.10}`, "***"} {
		c := columnar.NewBuffer(schema.Columns[i].Type, 1)
		c.AppendString(text)
		b.Cols = append(b.Cols, c.Array())
	}
	if got := string(rowJSON(b, 0)); got != `{"n":1.10,"email":"***"}` {
		t.Error(got)
	}
}
