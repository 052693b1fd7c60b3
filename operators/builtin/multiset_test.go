package builtin

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestFunctionsOfTables replaces and deletes random rows of a table. Each function then has to
// give what it gives over a stream of the rows that are left.
func TestFunctionsOfTables(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	compute := operatortest.Map{
		{"least", "min(ad)"}, {"most", "max(ad)"}, {"low", "min(price)"}, {"high", "max(share)"}, {"any", "max(ok)"},
		{"ad_first", "min_by(ad, page)"}, {"ad_last", "max_by(ad, ok)"}, {"latest", "max_by(price, seen)"},
		{"kinds", "count_distinct(ad)"}, {"middle", "median(price)"}, {"p99", "p99(price)"}, {"shares", "p75(share)"},
		{"spread", "stddev(price)"}, {"variance", "variance(page)"}, {"some", "max(ad) where ok"},
	}
	for _, ids := range []int{10, 50, 160} { // percentiles keep values up to 100, and buckets beyond
		held, rows := map[int]event{}, []operatortest.Row{}
		for j, e := range randomEvents(rng, 3*ids) {
			id := rng.IntN(ids)
			e.at = e.at/1000*1000 + int64(j) // no two are equal
			if old, ok := held[id]; ok {
				row := old.row()
				row.Back, row.Split = true, int32(id%3)
				rows = append(rows, row)
				delete(held, id)
			}
			if rng.IntN(4) > 0 && (j < 2*ids || rng.IntN(3) == 0) { // it grows, then shrinks
				row := e.row()
				row.Split = int32(id % 3)
				held[id], rows = e, append(rows, row)
			}
		}
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema),
			Config: operatortest.Config{"by": []string{"page"}[:rng.IntN(2)], "compute": compute}}
		left := slices.SortedFunc(maps.Values(held), func(a, b event) int { return cmp.Compare(show(a.ad), show(b.ad)) })
		for at, e := range left { // of equal rows the one with the least value counts
			row := e.row()
			row.At = int64(at)
			c.Rows = append(c.Rows, row)
		}
		c.Want = operatortest.Run(t, c)
		c.Rows, c.Table, c.NoEventTime = rows, &operators.Table{Key: []string{"id"}}, true
		operatortest.Test(t, c)
	}
}

func TestFaultsOfTables(t *testing.T) {
	for call, want := range map[string]string{
		"last(n)":                  "compute.c:1:1: last needs event time, which table rows do not have; order by a column instead, for instance max_by(status, changed_at) [table-function]",
		"approx_count_distinct(n)": "approx_count_distinct cannot retract a row when a table replaces it; count_distinct can, and is exact [table-function]",
	} {
		_, err := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), Table: &operators.Table{}, NoEventTime: true,
			Config: operatortest.Config{"compute": operatortest.Map{{"c", call}}}}.TryPlan()
		checkFault(t, call, err, want)
	}
	rows := []operatortest.Row{{Values: []any{1e200}}, {Values: []any{2.0}}}
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "x: float64"), Table: &operators.Table{}, NoEventTime: true, Rows: rows,
		Config: operatortest.Config{"compute": operatortest.Map{{"m", "max(x)"}}}, Want: []string{fmt.Sprint(1e200)}}
	operatortest.Test(t, c)
	c.Config = operatortest.Config{"compute": operatortest.Map{{"m", "max(x)"}, {"v", "variance(x)"}}}
	c.Want = []string{"errors: 1e+200: an aggregate over a table cannot retract infinity, NaN or, for a variance, a value above 1e154", "2 null"}
	operatortest.Test(t, c)
}
