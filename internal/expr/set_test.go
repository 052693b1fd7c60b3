package expr_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// The quick searches read eight bytes at a time, so the texts have all lengths around that, and differ at either end.
func TestSearchesAmongConstants(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	texts := func() string {
		return strings.Repeat("a", random.IntN(2)) + strings.Repeat("b", random.IntN(18)) + strings.Repeat("c", random.IntN(2))
	}
	numbers := func() string { return strconv.Itoa(random.IntN(200) - 100) }
	for range 200 {
		kind, draw := columnar.String, texts
		quote := strconv.Quote
		if random.IntN(3) == 0 {
			kind, draw = columnar.Int64, numbers
			quote = func(s string) string { return s }
		}
		var members, items []string
		for range []int{1, 20}[random.IntN(2)] {
			members = append(members, draw())
			items = append(items, quote(members[len(members)-1]))
		}
		column := columnar.NewBuffer(columnar.Type{Kind: kind, Nullable: true}, 0)
		sel, want := []int32{}, []int32{}
		for row := range random.Int32N(100) + 1 {
			value, null := draw(), random.IntN(10) == 0
			switch n, _ := strconv.Atoi(value); {
			case null:
				column.AppendNull()
			case kind == columnar.Int64:
				column.AppendInt64(int64(n))
			default:
				column.AppendString(value)
			}
			if random.IntN(5) > 0 {
				sel = append(sel, row)
				if !null && slices.Contains(members, value) {
					want = append(want, row)
				}
			}
		}
		schema, _ := columnar.NewSchema(columnar.Column{Name: "x", Type: column.Type})
		b := &columnar.Batch{Schema: schema, Cols: []arrow.Array{column.Array()}, Rows: column.Len(), Sel: sel}
		text := "x in [" + strings.Join(items, ", ") + "]"
		p, err := expr.Compile(text, schema, expr.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got, _, err := p.New().Filter(b, nil); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s selects %v (%v) of %v, want %v", text, got, err, b.Cols[0], want)
		}
		values, _, err := p.New().Run(b)
		for _, row := range sel {
			null := column.IsNull(int(row))
			if err != nil || values.IsNull(int(row)) != null || !null && values.(*array.Boolean).Value(int(row)) != slices.Contains(want, row) {
				t.Fatalf("%s is wrong in row %d of %v (%v)", text, row, b.Cols[0], err)
			}
		}
	}
}
