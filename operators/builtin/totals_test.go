package builtin

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestTotals: without a window every function gives a table.
func TestTotals(t *testing.T) {
	schema := operatortest.Schema(t, "k: string|null, v: int64, f: float64")
	var rows []operatortest.Row
	for i := range 300 {
		r := operatortest.Row{Values: []any{fmt.Sprint("k", i%7), i % 11, float64(i%13) / 3}, At: int64(i / 3), Split: int32(i % 3)}
		if i%7 == 0 {
			r.Values[0] = nil
		}
		rows = append(rows, r)
	}
	for _, compute := range []operatortest.Map{
		{{"n", "count()"}, {"s", "sum(v)"}, {"f", "sum(f)"}, {"a", "avg(v)"}},
		{{"n", "count() where v > 3"}, {"d", "count_distinct(v)"}, {"m", "min(f)"}, {"x", "max(k)"}},
		{{"p", "p90(v)"}, {"m", "median(f)"}, {"l", "last(v)"}, {"d", "stddev(f)"}},
	} {
		for _, by := range [][]string{{"k"}, {}} {
			operatortest.Test(t, operatortest.Case{Spec: aggregateSpec, Schema: schema, Rows: rows, Config: operatortest.Config{"by": by, "compute": compute}})
		}
	}
}

// TestTotalsOfTables inserts and retracts rows of a table, in any interleaving, and compares
// with a loop over the rows that hold.
func TestTotalsOfTables(t *testing.T) {
	schema := operatortest.Schema(t, "status: string|null, worth: int64|null, f: float64")
	seed := testseed.Get(t)
	for i := range uint64(testseed.Size(4, 20)) {
		rng := rand.New(rand.NewPCG(seed, i))
		held, rows := map[int][]any{}, []operatortest.Row{}
		for range 20 + rng.IntN(200) {
			id := rng.IntN(12) // each id is in one split, as a table's key is
			if old, ok := held[id]; ok {
				rows = append(rows, operatortest.Row{Values: old, Split: int32(id % 3), Back: true})
				delete(held, id)
			}
			if rng.IntN(4) == 0 {
				continue
			}
			held[id] = []any{fmt.Sprint("s", rng.IntN(4)), int64(rng.IntN(9) - 4), float64(rng.IntN(100)) / 7}
			if rng.IntN(5) == 0 {
				held[id][rng.IntN(2)] = nil
			}
			rows = append(rows, operatortest.Row{Values: held[id], Split: int32(id % 3)})
		}
		type total struct{ orders, worths, worth int64 }
		totals := map[any]total{}
		for _, row := range held {
			of := totals[row[0]]
			of.orders++
			if row[1] != nil {
				of.worths++
				of.worth += row[1].(int64)
			}
			totals[row[0]] = of
		}
		want := []string{}
		for status, of := range totals {
			if status == nil {
				status = "null"
			}
			worth, mean := "null", "null"
			if of.worths > 0 {
				worth, mean = fmt.Sprint(of.worth), fmt.Sprint(float64(of.worth)/float64(of.worths))
			}
			want = append(want, fmt.Sprint(status, " ", mean, " ", of.orders, " ", worth))
		}
		table := &operators.Table{Key: []string{"id"}}
		operatortest.Test(t, operatortest.Case{Spec: aggregateSpec, Schema: schema, Table: table, Rows: rows, NoEventTime: true, Want: want,
			Config: operatortest.Config{"by": []string{"status"}, "compute": operatortest.Map{{"mean", "avg(worth)"}, {"orders", "count()"}, {"worth", "sum(worth)"}}}})
		operatortest.Test(t, operatortest.Case{Spec: aggregateSpec, Schema: schema, Table: table, Rows: rows, NoEventTime: true,
			Config: operatortest.Config{"by": []string{}, "compute": operatortest.Map{{"f", "sum(f)"}, {"worth", "avg(f)"}}}})
		if t.Failed() {
			t.Fatalf("seed %d, run %d", seed, i)
		}
	}
}
