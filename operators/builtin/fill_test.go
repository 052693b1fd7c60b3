package builtin

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestFillAgainstNaiveModel fills the windows of random rows and compares with the
// definition: a key has a result for each window that ends within the time after its last
// window with rows, and counts are 0 there.
func TestFillAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for round := range testseed.Size(4, 8) {
		size := 100_000 + rng.Int64N(500_000)
		span := size + rng.Int64N(6*size)
		with := []string{"zero", "null", "previous"}[min(round%4, 2)]
		fill, previousSum := operatortest.Config{"with": with, "for": fmt.Sprintf("%dus", span)}, round%4 == 3
		if previousSum {
			fill["sums"] = "previous"
		}
		events := randomEvents(rng, 20+rng.IntN(100))
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), OutOfOrder: 1 << 40,
			Config: operatortest.Config{"by": "page", "window": operatortest.Config{"tumbling": fmt.Sprintf("%dus", size)},
				"fill":    fill,
				"compute": operatortest.Map{{"n", "count()"}, {"kinds", "count_distinct(ad)"}, {"ad", "min(ad)"}, {"sum", "sum(1)"}}}}
		type window struct {
			page any
			end  int64
		}
		rows := map[window][]event{}
		for _, e := range events {
			c.Rows = append(c.Rows, e.row())
			w := window{e.page, (floorDiv(e.at, size) + 1) * size}
			rows[w] = append(rows[w], e)
		}
		var repeated func(w window) string // the last result that is not null
		repeated = func(w window) string {
			ad := firstAd(rows[w])
			for end := w.end - size; ad == "null" && end >= w.end-span; end -= size {
				if _, has := rows[window{w.page, end}]; has {
					return repeated(window{w.page, end})
				}
			}
			return ad
		}
		for w, in := range rows {
			values := []string{fmt.Sprint(len(in)), fmt.Sprint(distinctOf(valuesOf(in))), firstAd(in), fmt.Sprint(len(in))}
			for end := w.end; end <= w.end+span; end += size {
				if _, more := rows[window{w.page, end}]; more && end > w.end {
					break
				}
				line := values
				if end > w.end {
					line = map[string][]string{"zero": {"0", "0", "null", "0"}, "null": {"0", "0", "null", "null"}, "previous": {"0", "0", repeated(w), "0"}}[with]
				}
				if previousSum {
					line[3] = values[3]
				}
				c.Want = append(c.Want, fmt.Sprintf("%s %d %d %s @%d", show(w.page), end-size, end, strings.Join(line, " "), end-1))
			}
		}
		operatortest.Test(t, c)
	}
}

func valuesOf(rows []event) []string { return values[string](rows, func(e event) any { return e.ad }) }

func TestFillFaults(t *testing.T) {
	for want, config := range map[string]operatortest.Config{
		"fill:1:1: fill needs for: how long to keep emitting rows for an idle key [fill-for]":  {"window": operatortest.Config{"tumbling": "1m"}, "fill": operatortest.Config{"with": "zero"}},
		"fill.for:1:1: for is shorter than a window, 1m0s, so nothing would be filled [range]": {"window": operatortest.Config{"tumbling": "1m"}, "fill": operatortest.Config{"for": "59s"}},
		"fill.for:1:1: an idle key would get 10000 rows; the limit is 8640 [range]":            {"window": operatortest.Config{"tumbling": "1ms"}, "fill": operatortest.Config{"for": "10s"}},
		"fill:1:1: fill requires a tumbling window [window]":                                   {"window": operatortest.Config{"session": "1m"}, "fill": operatortest.Config{"for": "1h"}},
	} {
		config["compute"] = operatortest.Map{{"n", "count()"}}
		_, err := operatortest.Case{Spec: aggregateSpec, Config: config, Schema: operatortest.Schema(t, "n: int64")}.TryPlan()
		checkFault(t, want, err, want)
	}
}

// Candles with gaps had a volume of 14.7 million for 10.3 million traded, since fill repeated the sum. A zero would
// fail the candles' average price instead, so such a pipeline must choose.
func TestFillAsksAboutSumsThatDivide(t *testing.T) {
	for _, c := range []struct{ with, sums, formula, want string }{
		{"previous", "", "sum(n * n) / sum(n)", "x may divide by a sum, which is 0 in a filled row"},
		{"previous", "", "try(max(n) / (1.0 * sum(n)))", "x may divide by a sum"},
		{"previous", "", "idiv(count(), sum(n))", "x may divide by a sum"},
		{"zero", "previous", "sum(n)", "sums applies only to with: previous"},
		{"previous", "", "sum(n) / 100", ""},
		{"previous", "", "count() == 0 ? 0 : sum(n)", ""},
		{"previous", "previous", "sum(n * n) / sum(n)", ""},
		{"previous", "zero", "try(sum(n * n) / sum(n))", ""},
	} {
		fill := operatortest.Config{"with": c.with, "for": "1h"}
		if c.sums != "" {
			fill["sums"] = c.sums
		}
		_, err := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), Config: operatortest.Config{
			"window": operatortest.Config{"tumbling": "1m"}, "fill": fill, "compute": operatortest.Map{{"x", c.formula}}}}.TryPlan()
		got := fmt.Sprint(err)
		if accepted := strings.Contains(got, "only a pipeline runs"); c.want == "" && !accepted || !strings.Contains(got, c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
}

// TestFillWithZero: lint doubts zeros that are no amounts.
func TestFillWithZero(t *testing.T) {
	plan := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "n: int64"), Config: operatortest.Config{
		"window": operatortest.Config{"tumbling": "1m"}, "fill": operatortest.Config{"for": "1h"},
		"compute": operatortest.Map{{"rows", "count()"}, {"sum", "sum(n)"}, {"mean", "avg(n)"}}}}.Plan(t)
	want := "compute.mean:1:1: mean is 0 in empty windows, which looks like a real result; use with: null or with: previous in fill [fill-zero]"
	if got := plan.Warnings.Error(); got != want {
		t.Errorf("lint says %q, want %q", got, want)
	}
}
