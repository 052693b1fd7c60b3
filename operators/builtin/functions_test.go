package builtin

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestFunctionsAgainstNaiveModel compares the functions that look at more than a value
// each with their definitions, under everything that operatortest does.
func TestFunctionsAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	price := func(e event) any { return e.price }
	ad := func(e event) any { return e.ad }
	share := func(e event) any { return e.share }
	time := func(e event) any { return e.at }
	functions := []struct {
		call string
		want func(rows []event) any
	}{
		{"first(price)", func(rows []event) any { return chosenOf(rows, price, time, 1) }},
		{"last(ad)", func(rows []event) any { slices.Reverse(rows); return chosenOf(rows, ad, time, -1) }},
		{"min_by(ad, share)", func(rows []event) any { return chosenOf(rows, ad, share, 1) }},
		{"max_by(price, share)", func(rows []event) any { return chosenOf(rows, price, share, -1) }},
		{"median(price)", func(rows []event) any { return percentileOf(rows, 50) }},
		{"percentile(price, 12.5)", func(rows []event) any { return percentileOf(rows, 12.5) }},
		{"p99(price)", func(rows []event) any { return percentileOf(rows, 99) }},
		{"variance(price)", func(rows []event) any { return varianceOf(values[int64](rows, price)) }},
		{"approx_count_distinct(ad)", func(rows []event) any { return distinctOf(values[string](rows, ad)) }},
		{"collect(ad)", func(rows []event) any { return listOf(rows, ad) }},
		{"collect(share) where ok", func(rows []event) any { return listOf(accepted(rows), share) }},
		{"count() where ok", func(rows []event) any { return len(accepted(rows)) }},
		{"first(ad) where ok", func(rows []event) any { return chosenOf(accepted(rows), ad, time, 1) }},
		{"sum(idiv(1, int(ok))) where ok", func(rows []event) any {
			if n := len(accepted(rows)); n > 0 {
				return n
			}
			return nil
		}},
	}
	for range 5 {
		events := randomEvents(rng, 20+rng.IntN(150))
		groups := map[any][]event{}
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), OutOfOrder: 1 << 40}
		for i := range events {
			e := &events[i]
			e.at = e.at / 300_001 * 300_001
			e.offset = i
			groups[e.page] = append(groups[e.page], *e)
			c.Rows = append(c.Rows, e.row())
		}
		var compute operatortest.Map
		for _, f := range functions {
			compute = append(compute, [2]string{fmt.Sprintf("c%d", len(compute)), f.call})
		}
		c.Config = operatortest.Config{"by": "page", "window": operatortest.Config{"tumbling": "10000h"}, "compute": compute}
		for page, rows := range groups {
			slices.SortFunc(rows, func(a, b event) int {
				return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.split, b.split), cmp.Compare(a.offset, b.offset))
			})
			for _, half := range []bool{true, false} { // before and after 1970
				part := slices.DeleteFunc(slices.Clone(rows), func(e event) bool { return (e.at < 0) != half })
				if len(part) == 0 {
					continue
				}
				const size = 10000 * 3600 * 1_000_000
				end := size
				if half {
					end = 0
				}
				line := []string{show(page), fmt.Sprint(end - size), fmt.Sprint(end)}
				for _, f := range functions {
					line = append(line, show(f.want(slices.Clone(part))))
				}
				c.Want = append(c.Want, strings.Join(line, " ")+fmt.Sprint(" @", end-1))
			}
		}
		operatortest.Test(t, c)
	}
}

func accepted(rows []event) []event {
	return slices.DeleteFunc(slices.Clone(rows), func(e event) bool { return e.at%2 != 0 })
}

func listOf(rows []event, value func(event) any) string {
	text := "["
	for _, e := range rows {
		if v := value(e); v == 0.0 {
			text += "0," // also of -0
		} else if v != nil {
			text += show(v) + ","
		}
	}
	return text + "]"
}

// chosenOf returns the value of the first of rows with the least `by`, or the greatest if
// sign is negative.
func chosenOf(rows []event, value, by func(event) any, sign int) any {
	var best *event
	for i, e := range rows {
		if value(e) == nil || by(e) == nil {
			continue
		}
		if best == nil || sign*compareNumbers(by(e), by(*best)) < 0 {
			best = &rows[i]
		}
	}
	if best == nil {
		return nil
	}
	return value(*best)
}

// compareNumbers has NaN above everything.
func compareNumbers(a, b any) int {
	if i, ok := a.(int64); ok {
		return cmp.Compare(i, b.(int64))
	}
	x, y := a.(float64), b.(float64)
	if math.IsNaN(x) || math.IsNaN(y) {
		return -cmp.Compare(x, y)
	}
	return cmp.Compare(x, y)
}

func percentileOf(rows []event, percent float64) any {
	sorted := []float64{}
	for _, v := range values[int64](rows, func(e event) any { return e.price }) {
		sorted = append(sorted, float64(v))
	}
	slices.Sort(sorted)
	if len(sorted) == 0 {
		return nil
	}
	rank := percent * float64(len(sorted)-1) / 100
	low := sorted[int(rank)]
	if part := rank - math.Floor(rank); part > 0 {
		low += (sorted[int(rank)+1] - low) * part
	}
	return low
}

func varianceOf(ints []int64) any {
	if len(ints) < 2 {
		return nil
	}
	n := new(big.Rat).SetInt64(int64(len(ints)))
	mean := new(big.Rat)
	for _, v := range ints {
		mean.Add(mean, new(big.Rat).SetInt64(v))
	}
	mean.Quo(mean, n)
	sum := new(big.Rat)
	for _, v := range ints {
		d := new(big.Rat).SetInt64(v)
		d.Sub(d, mean)
		sum.Add(sum, d.Mul(d, d))
	}
	f, _ := sum.Quo(sum, n.Sub(n, big.NewRat(1, 1))).Float64()
	return f
}

func distinctOf(texts []string) int {
	slices.Sort(texts)
	return len(slices.Compact(texts))
}

// TestCollectedListsEnd: a list over the size limit fails the result, whatever
// the order of rows, and the others of its window leave.
func TestCollectedListsEnd(t *testing.T) {
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "k: string, text: string"), OutOfOrder: 1 << 30,
		Config: operatortest.Config{"by": "k", "window": operatortest.Config{"session": "1s"}, "compute": operatortest.Map{{"n", "count()"}, {"texts", "collect(text)"}}},
		Want: []string{"errors: b 0 1000008 9 null @1000007" + failure(`k "b", window_start 1970-01-01T00:00:00Z`,
			"texts: the values take more than the 8 MiB that a list is limited to; add a condition or use smaller groups"),
			"a 0 1000001 2 [,b,] @1000000"}}
	for i := range int64(9) {
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{"b", strings.Repeat("x", 1<<20-28)}, At: i, Split: int32(i % 2)})
	}
	c.Rows = append(c.Rows, operatortest.Row{Values: []any{"a", "b"}, At: 1}, operatortest.Row{Values: []any{"a", ""}})
	plan := c.Plan(t)
	if got := operatortest.Run(t, c); !slices.Equal(got, c.Want) {
		t.Errorf("%.600q", got)
	}
	if plan.Output.Columns[4].Type.String() != "[string]" {
		t.Errorf("the type is %s", plan.Output.Columns[4].Type)
	}
}

// TestApproximations measures the functions that do not keep everything, over values of
// every size: percentiles are at most 1 % off, and numbers of values 6 %, more than three
// standard errors.
func TestApproximations(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{101, 5000, 60_000} {
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "x: float64"), Config: operatortest.Config{
			"window": operatortest.Config{"tumbling": "1s"}, "compute": operatortest.Map{{"d", "approx_count_distinct(x)"}, {"a", "percentile(x, 0)"}, {"b", "p50(x)"}, {"c", "percentile(x, 99.9)"}}}}
		sorted := make([]float64, n)
		for i := range sorted {
			sorted[i] = rng.NormFloat64() * math.Exp(rng.NormFloat64()*5)
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{sorted[i]}})
		}
		slices.Sort(sorted)
		var start, end int64
		var d float64
		var got [3]float64
		line := operatortest.Run(t, c)[0]
		if _, err := fmt.Sscan(line, &start, &end, &d, &got[0], &got[1], &got[2]); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if math.Abs(d/float64(n)-1) > 0.06 {
			t.Errorf("%d values are counted as %v", n, d)
		}
		for i, share := range []float64{0, 0.5, 0.999} {
			rank := share * float64(n-1)
			low := sorted[int(rank)]
			high := sorted[min(int(rank)+1, n-1)]
			want := low + (high-low)*(rank-math.Floor(rank))
			if math.Abs(got[i]-want) > 0.01*max(math.Abs(low), math.Abs(high)) {
				t.Errorf("of %d values the share %v is below %v, want %v", n, share, got[i], want)
			}
		}
	}
}
