package builtin

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/operatortest"
)

func TestTop(t *testing.T) {
	rows := []operatortest.Row{
		{Values: []any{"a", 1, 10}, At: 1},
		{Values: []any{"a", 2, 30}, At: 9},
		{Values: []any{"a", 2, 20}, At: 2},
		{Values: []any{"a", 1, nil}, At: 3},
		{Values: []any{nil, 0, nil}, At: 4},
		{Values: []any{"a", 0, 10}, At: 10},
		{Values: []any{"a", 0, 99}, At: 5}, // late
	}
	for _, c := range []struct {
		rows  int
		by    []string
		order any
		want  []string
	}{
		{2, []string{"shop"}, "amount desc", []string{"a 2 30 1 @9", "a 2 20 2 @9", "null 0 null 1 @9", "a 0 10 1 @19"}},
		{9, []string{}, "amount", []string{"a 1 10 1 @9", "a 2 20 2 @9", "a 2 30 3 @9", "a 1 null 4 @9", "null 0 null 5 @9", "a 0 10 1 @19"}},
		{2, []string{"shop"}, []string{"sold_at asc", "-amount desc"}, []string{"a 1 10 1 @9", "a 1 null 2 @9", "null 0 null 1 @9", "a 0 10 1 @19"}},
	} {
		operatortest.Test(t, operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, saleSchema), Rows: rows, Want: append(c.want, "late: a 0 99 @5"),
			Config: operatortest.Config{"rows": c.rows, "by": c.by, "order": c.order, "window": operatortest.Config{"tumbling": "10us"}}})
	}
}

// Each row displaces the one before it, so that windows are written again many times.
func TestTopOfRisingValues(t *testing.T) {
	c := operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, saleSchema), Want: []string{"a 0 599 1 @999999", "a 0 598 2 @999999"},
		Config: operatortest.Config{"rows": 2, "order": "amount desc", "window": operatortest.Config{"tumbling": "1s"}}}
	for i := range 600 {
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{"a", 0, i}, At: int64(i)})
	}
	operatortest.Test(t, c)
}

// Rows of more than a few megabytes are written to state in the middle of an epoch, and the window is
// written again with them: a batch once lost the order of its other windows' rows.
func TestTopOfLargeRows(t *testing.T) {
	testseed.Slow(t)
	c := operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, "text: string, amount: int64"),
		Config: operatortest.Config{"rows": 1, "order": "amount desc", "window": operatortest.Config{"tumbling": "1s"}}}
	text := strings.Repeat("x", 100_000)
	for i := range 200 {
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{text, i}, At: int64(i)})
	}
	for i := range 20 {
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{"y", i * 7 % 20}, At: 1_000_000 + int64(i)})
	}
	if got := operatortest.Run(t, c); !slices.Equal(got, []string{text + " 199 1 @999999", "y 19 1 @1999999"}) {
		t.Errorf("%.20q, want the rows with 199 and 19", got)
	}
}

func TestTopFaults(t *testing.T) {
	window := operatortest.Config{"tumbling": "1h"}
	for _, c := range []struct {
		schema, order string
		window        operatortest.Config
		want          string
	}{
		{saleSchema, "amont desc", window, `unknown column "amont"; did you mean amount? [unknown-column]`},
		{saleSchema, "amount DESC", window, `end with one asc or desc, in lower case [syntax]`},
		{saleSchema, "amount nulls first desc", window, `in this order: x desc nulls first [syntax]`},
		{saleSchema, "amount NULLS LAST", window, `write the words in lower case, and in this order: x desc nulls first [syntax]`},
		{"rank: int64", "rank", window, `top adds a column "rank", which already exists; rename it first [duplicate]`},
		{"tags: [string]", "tags", window, `cannot order by a list; extract a value, for instance with len(...) [type-mismatch]`},
		{"doc: json", "doc", window, `cannot order by json; extract a value, for instance with float(...) [type-mismatch]`},
	} {
		_, err := operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, c.schema), Config: operatortest.Config{"rows": 1, "order": c.order, "window": c.window}}.TryPlan()
		if err == nil || !operatortest.Contains(err, c.want) {
			t.Errorf("order %s: %v, want %s", c.order, err, c.want)
		}
	}
}

// TestTopAgainstNaiveModel compares top with sorting all accepted rows of each window.
func TestTopAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(4, 20) {
		outOfOrder, size := []int64{0, 500_000}[rng.IntN(2)], []int64{1000, 3_000_000, 60_000_000}[rng.IntN(3)]
		limit, turn := 1+rng.IntN(6), 1+rng.IntN(50)
		rows, _, _ := randomSales(rng, outOfOrder, 0)
		end := func(at int64) int64 { return (calendar.FloorDiv(at, size) + 1) * size }
		high, windows, want := map[int32]int64{}, map[string][]sale{}, []string(nil)
		for i, r := range rows {
			if before, ok := high[r.Split]; ok && before-outOfOrder >= end(r.At) {
				want = append(want, "late: "+saleText(r))
			} else {
				name := fmt.Sprint(show(r.Values[0]), end(r.At))
				windows[name] = append(windows[name], sale{r, i})
			}
			if before, ok := high[r.Split]; !ok || r.At > before {
				high[r.Split] = r.At
			}
		}
		value := func(s sale) int { return s.Values[2].(int) % turn }
		for _, all := range windows {
			slices.SortFunc(all, func(a, b sale) int {
				return cmp.Or(cmp.Compare(value(b), value(a)), cmp.Compare(a.Split, b.Split), cmp.Compare(a.index, b.index))
			})
			for rank, s := range all[:min(limit, len(all))] {
				want = append(want, fmt.Sprintf("%s %d %d %d @%d", show(s.Values[0]), s.Values[1], s.Values[2], rank+1, end(s.At)-1))
			}
		}
		operatortest.Test(t, operatortest.Case{Spec: topSpec, Schema: operatortest.Schema(t, saleSchema), Rows: rows, OutOfOrder: outOfOrder, Want: want,
			Config: operatortest.Config{"rows": limit, "by": "shop", "order": fmt.Sprintf("amount %% %d desc", turn), "window": operatortest.Config{"tumbling": fmt.Sprintf("%dus", size)}}})
	}
}
