package builtin

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

func joinSchemas(t *testing.T) []*columnar.Schema {
	return []*columnar.Schema{operatortest.Schema(t, "id: string|null, worth: int64"), operatortest.Schema(t, "paid: int64, order_id: string|null")}
}

func TestJoin(t *testing.T) {
	rows := []operatortest.Row{
		{Values: []any{"a", 1}, At: 10},
		{Values: []any{"b", 2}, At: 20},
		{Values: []any{nil, 3}, At: 20},
		{Values: []any{100, "a"}, At: 30, Input: 1},
		{Values: []any{101, "a"}, At: 31, Input: 1}, // too long after
		{Values: []any{102, "a"}, At: 5, Input: 1, Split: 1},
		{Values: []any{103, "a"}, At: 4, Input: 1, Split: 2}, // too long before
		{Values: []any{104, nil}, At: 20, Input: 1, Split: 1},
		{Values: []any{105, "b"}, At: 20, Input: 1, Split: 2},
		{Values: []any{106, "b"}, At: 19, Input: 1, Split: 2}, // late
	}
	met := []string{"a 1 100 @30", "a 1 102 @10", "b 2 105 @20", "late: 106 b @19"}
	left, right := []string{"null 3 null @20"}, []string{"a null 101 @31", "a null 103 @4", "null null 104 @20"}
	for keep, want := range map[string][][]string{"inner": {met}, "left": {met, left}, "right": {met, right}, "full": {met, left, right}} {
		c := operatortest.Case{Spec: joinSpec, Schemas: joinSchemas(t), Rows: rows, Config: operatortest.Config{
			"on": operatortest.Config{"left": "id", "right": "order_id"}, "within": operatortest.Config{"before": "5us", "after": "20us"}, "keep": keep}}
		for _, w := range want {
			c.Want = append(c.Want, w...)
		}
		operatortest.Test(t, c)
	}
}

func TestJoinFaults(t *testing.T) {
	hour, ids := operatortest.Config{"apart": "1h"}, operatortest.Config{"left": "id", "right": "order_id"}
	for _, c := range []struct {
		config operatortest.Config
		want   string
	}{
		{operatortest.Config{"on": ids}, "a join of two streams needs a time bound, or it would keep all rows forever; add within: 1h, or regular: true if it should keep them [join-unbounded]"},
		{operatortest.Config{"on": operatortest.Config{"left": "id", "right": "paid"}, "within": hour}, "on compares id (string) with paid (int64); convert one, for instance set: {id: int(id)} [type-mismatch]"},
		{operatortest.Config{"on": operatortest.Config{"left": "id"}, "within": hour}, "on has 1 columns of the left input and 0 of the right one; for instance on: {left: id, right: order_id}, or on: id if both have the name [join-on]"},
		{operatortest.Config{"on": operatortest.Config{"columns": "id"}, "within": hour}, `unknown column "id"; expected one of paid, order_id [unknown-column]`},
		{operatortest.Config{"on": operatortest.Config{"left": "id", "right": "order_id"}, "within": hour, "prefix": "worth"}, ""},
	} {
		_, err := operatortest.Case{Spec: joinSpec, Config: c.config, Schemas: joinSchemas(t)}.TryPlan()
		if (err == nil) != (c.want == "") || err != nil && !operatortest.Contains(err, c.want) {
			t.Errorf("%v: %v, want %s", c.config, err, c.want)
		}
	}
	same := operatortest.Case{Spec: joinSpec, Config: operatortest.Config{"on": operatortest.Config{"columns": "id"}, "within": hour}, Schemas: []*columnar.Schema{joinSchemas(t)[0], joinSchemas(t)[0]}}
	if _, err := same.TryPlan(); err == nil || !operatortest.Contains(err, `both sides have a column "worth"; add a prefix for the right columns, for instance prefix: right_ [duplicate]`) {
		t.Errorf("two columns of one name: %v", err)
	}
}

func TestJoinPrefixRenamesObjects(t *testing.T) {
	number := columnar.Type{Kind: columnar.Int64}
	side, err := columnar.NewSchema(columnar.Member(number, "id"), columnar.Member(number, "user", "age"))
	if err != nil {
		t.Fatal(err)
	}
	config := operatortest.Config{"on": operatortest.Config{"columns": "id"}, "within": operatortest.Config{"apart": "1h"}, "prefix": "r_"}
	plan, err := operatortest.Case{Spec: joinSpec, Config: config, Schemas: []*columnar.Schema{side, side}}.TryPlan()
	if err != nil {
		t.Fatal(err)
	}
	if plan.Output.Lookup("user", "age") != 1 || plan.Output.Lookup("r_user", "age") != 2 {
		t.Errorf("the columns are %+v", plan.Output.Columns)
	}
}

// TestJoinAgainstNaiveModel compares joins with a loop over all pairs of accepted rows.
func TestJoinAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	spans := []int64{0, 1000, 700_000, 2_000_000, 9_000_000}
	for range testseed.Size(4, 20) {
		outOfOrder, lateness := []int64{0, 500_000}[rng.IntN(2)], []int64{0, 0, 700_000, 3_000_000}[rng.IntN(4)]
		before, after := spans[rng.IntN(len(spans))], spans[rng.IntN(len(spans))]
		keep := []string{"inner", "left", "right", "full"}[rng.IntN(4)]
		rows, accepted, want := randomSales(rng, outOfOrder, lateness)
		for i := range rows { // even splits are of the left input
			rows[i].Input = int(rows[i].Split % 2)
		}
		met := map[int]bool{}
		for _, l := range accepted {
			for _, r := range accepted {
				if l.Split%2 == 0 && r.Split%2 == 1 && l.Values[0] != nil && l.Values[0] == r.Values[0] && r.At >= l.At-before && r.At <= l.At+after {
					met[l.index], met[r.index] = true, true
					want = append(want, fmt.Sprintf("%s %d %d %d %d @%d", l.Values[0], l.Values[1], l.Values[2], r.Values[1], r.Values[2], max(l.At, r.At)))
				}
			}
		}
		for _, r := range accepted {
			switch left := r.Split%2 == 0; {
			case met[r.index]:
			case left && (keep == "left" || keep == "full"):
				want = append(want, fmt.Sprintf("%s %d %d null null @%d", show(r.Values[0]), r.Values[1], r.Values[2], r.At))
			case !left && (keep == "right" || keep == "full"):
				want = append(want, fmt.Sprintf("%s null null %d %d @%d", show(r.Values[0]), r.Values[1], r.Values[2], r.At))
			}
		}
		schema := operatortest.Schema(t, saleSchema)
		operatortest.Test(t, operatortest.Case{
			Spec: joinSpec, Schemas: []*columnar.Schema{schema, schema}, Rows: rows, OutOfOrder: outOfOrder, Want: want,
			Config: operatortest.Config{"on": operatortest.Config{"columns": "shop"}, "keep": keep, "prefix": "right_", "lateness": fmt.Sprintf("%dus", lateness),
				"within": operatortest.Config{"before": fmt.Sprintf("%dus", before), "after": fmt.Sprintf("%dus", after)}},
		})
	}
}
