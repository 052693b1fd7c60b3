package builtin

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestTopOfTables compares top without a window, over random streams and changes of tables, with
// sorting all rows that there are.
func TestTopOfTables(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range 16 {
		c := operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, saleSchema), NoEventTime: true, Want: []string{}}
		if i%2 == 0 {
			c.Table = &operators.Table{Key: []string{"id"}}
		}
		held := map[int][]any{}
		for n := range 20 + rng.IntN(150) {
			id := n
			if c.Table != nil {
				id = rng.IntN(15)
			}
			if old, ok := held[id]; ok {
				c.Rows = append(c.Rows, operatortest.Row{Values: old, Split: int32(id % 3), Back: true})
				if delete(held, id); rng.IntN(2) == 0 {
					continue
				}
			}
			held[id] = []any{[]any{"x", "y", nil}[rng.IntN(3)], rng.IntN(2), rng.IntN(20)}
			c.Rows = append(c.Rows, operatortest.Row{Values: held[id], Split: int32(id % 3)})
		}
		groups := map[any][][]any{}
		for _, row := range held {
			groups[row[0]] = append(groups[row[0]], row)
		}
		limit, turn := 1+rng.IntN(6), 1+rng.IntN(9)
		if i >= 10 { // a stream's single row has its own code
			limit = 1
		}
		for _, rows := range groups {
			slices.SortFunc(rows, func(a, b []any) int {
				return cmp.Or(b[2].(int)%turn-a[2].(int)%turn, a[1].(int)-b[1].(int), a[2].(int)-b[2].(int))
			})
			for rank, row := range rows[:min(limit, len(rows))] {
				c.Want = append(c.Want, fmt.Sprint(show(row[0]), " ", row[1], " ", row[2], " ", rank+1))
			}
		}
		c.Config = operatortest.Config{"rows": limit, "by": "shop", "order": fmt.Sprintf("amount %% %d desc", turn)}
		operatortest.Test(t, c)
	}
}

func TestTopWithNullsFirst(t *testing.T) {
	for order, want := range map[string][]string{
		"n nulls first":      {"null 1", "4 2"},
		"n desc nulls first": {"null 1", "5 2"},
		"n desc nulls last":  {"5 1", "4 2"},
	} {
		operatortest.Test(t, operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, "n: int64|null"), Config: operatortest.Config{"rows": 2, "order": order},
			Rows: []operatortest.Row{{Values: []any{4}}, {Values: []any{nil}}, {Values: []any{5}}}, Want: want})
	}
}
