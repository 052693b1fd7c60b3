package parquet

import (
	"fmt"
	"io"
	"math"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

func TestASummaryCoversAllRowGroups(t *testing.T) {
	schema, _ := columnar.ParseSchema("f: float64|null")
	w, _ := Fields{"f": {ID: 7, Name: "g", Width: 4}}.NewWriter(io.Discard, schema, "")
	for _, group := range [][]float64{{1, math.NaN(), 2}, {math.NaN()}, {-2}, {}, {1}} {
		values := columnar.NewBuffer(schema.Columns[0].Type, 0)
		values.AppendNull()
		for _, f := range group {
			values.AppendFloat64(f)
		}
		_ = w.Write(&columnar.Batch{Rows: values.Len(), Cols: []arrow.Array{values.Array()}})
		w.file.flush()
	}
	s, err := w.Close()
	c := s.Columns[0]
	got := fmt.Sprintf("%d rows in %d groups; field %d: %d nulls, %d NaNs, %x to %x", s.Rows, len(s.Groups), c.ID, c.Nulls, c.NaNs, c.Low, c.High)
	if err != nil || got != "11 rows in 5 groups; field 7: 5 nulls, 2 NaNs, 000000c0 to 00000040" {
		t.Error(got, err)
	}
}
