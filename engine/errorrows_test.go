package engine

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// TestErrorRowOfPrunedColumns: a row that fails downstream of an exchange lacks the columns
// that nobody reads.
func TestErrorRowOfPrunedColumns(t *testing.T) {
	c := columnar.NewBuffer(memSchema.Columns[1].Type, 1)
	c.AppendInt64(7)
	b := &columnar.Batch{Schema: memSchema, Rows: 1, Cols: []arrow.Array{nil, c.Array(), nil}}
	if got := string(rowJSON(b, 0)); got != `{"value":7}` {
		t.Error(got)
	}
}
