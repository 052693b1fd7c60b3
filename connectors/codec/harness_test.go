package codec

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// schemaOf reads a schema as a pipeline writes it: "ad: string, at: timestamp(ms)".
func schemaOf(t testing.TB, text string) *columnar.Schema {
	t.Helper()
	s, err := columnar.ParseSchema(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// cell is a value of a column as text, times in microseconds.
func cell(a arrow.Array, row int) string {
	if a.IsNull(row) {
		return "null"
	}
	switch a := a.(type) {
	case *array.Int64:
		return fmt.Sprint(a.Value(row))
	case *array.Timestamp:
		return fmt.Sprint(int64(a.Value(row)))
	case *array.Decimal64:
		return string(columnar.AppendDecimal(nil, int64(a.Value(row)), columnar.ScaleOf(a)))
	case *array.Float64:
		return fmt.Sprint(a.Value(row))
	case *array.Boolean:
		return fmt.Sprint(a.Value(row))
	case *array.String:
		return fmt.Sprintf("%q", a.Value(row))
	case *array.Binary:
		return fmt.Sprintf("%x", a.Value(row))
	}
	return "?"
}

func rowsOf(b *columnar.Batch) []string {
	var rows []string
	for row := range b.Rows {
		var cells []string
		for _, c := range b.Cols {
			cells = append(cells, cell(c, row))
		}
		rows = append(rows, strings.Join(cells, " "))
	}
	return rows
}

// random is a generator whose seed is in the log of a failing test.
func random(t *testing.T) *rand.Rand { return rand.New(rand.NewPCG(testseed.Get(t), 0)) }
