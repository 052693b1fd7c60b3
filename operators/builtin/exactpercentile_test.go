package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// interpolated is SQL's percentile_cont.
func interpolated(values []int, percent int) float64 {
	sorted := slices.Sorted(slices.Values(values))
	rank := percent * (len(values) - 1)
	low, high := sorted[rank/100], sorted[(rank+99)/100]
	return float64(low) + float64((high-low)*(rank%100))/100
}

var exactPercentiles = operatortest.Map{{"a", "exact_percentile(v, 0)"}, {"b", "exact_percentile(v, 25)"}, {"d", "count_distinct(k)"}, {"c", "exact_percentile(v, 100)"},
	{"e", "percentile_disc(v, 0.25)"}, {"f", "percentile_disc(v, -0.5)"}}

func showPercentiles(values []int) string {
	sorted, n := slices.Sorted(slices.Values(values)), len(values)
	return showAll(interpolated(values, 0), interpolated(values, 25), 1, interpolated(values, 100), sorted[(n+3)/4-1], sorted[n/2])
}

// The result is right after every epoch, of a stream and of a table, with few and with many distinct values.
func TestExactPercentileWithoutWindow(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range 8 {
		input, spread := []*operators.Table{nil, {}}[i%2], []int{6, 100_000}[i/2%2]
		r := newTableRig(t, operatortest.Case{Spec: aggregateSpec, Table: input, Config: operatortest.Config{"by": "k", "compute": exactPercentiles}}, int64(i/4)*rigUnlimited)
		var held []int
		for range 30 {
			var epoch []rigRow
			for n := rng.IntN(len(held) + 1); input != nil && n > 0; n-- {
				epoch, held = append(epoch, rigRow{v: int64(held[0]), back: true}), held[1:]
			}
			shift := rng.IntN(spread)
			for range 1 + rng.IntN(60) {
				v := rng.IntN(spread) - shift
				epoch, held = append(epoch, rigRow{v: int64(v)}), append(held, v)
			}
			r.send(0, 0, epoch[:1])
			r.open()
			r.send(0, 0, epoch)
			r.commit()
			checkRigRows(t, "the result", r.out, rigOutput{"0 " + showPercentiles(held) + " ": 1})
		}
	}
}

// An update of the value just above the percentile's rank left the result as it was, since no count had changed.
func TestExactPercentileAfterUpdates(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, budget := range []int64{0, rigUnlimited} {
		config := operatortest.Config{"by": "k", "compute": exactPercentiles}
		r := newTableRig(t, operatortest.Case{Spec: aggregateSpec, Table: &operators.Table{}, Config: config}, budget)
		held := []int{0, 0, 0, 0}
		r.send(0, 0, make([]rigRow, len(held)))
		r.commit()
		for range 100 {
			i, v := rng.IntN(len(held)), rng.IntN(20)
			r.send(0, 0, []rigRow{{v: int64(held[i]), back: true}, {v: int64(v)}})
			r.commit()
			held[i] = v
			checkRigRows(t, "the result", r.out, rigOutput{"0 " + showPercentiles(held) + " ": 1})
		}
	}
}

func TestExactPercentileInWindows(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "k: int64, v: int64"), Config: operatortest.Config{
		"window": operatortest.Config{"hopping": operatortest.Config{"size": "900us", "slide": "300us"}}, "compute": exactPercentiles}}
	var values []int
	for at := range int64(1200) {
		values = append(values, rng.IntN(100_000))
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{0, values[at]}, At: at})
	}
	for end := 300; end < 2100; end += 300 {
		c.Want = append(c.Want, fmt.Sprintf("%d %d %s @%d", end-900, end, showPercentiles(values[max(0, end-900):min(end, 1200)]), end-1))
	}
	operatortest.Test(t, c)
}

// A query that ends keeps values in blocks. The groups have less than one, exactly one, and too many to sort.
func TestExactPercentileOfBoundedInput(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	final := *aggregateSpec
	final.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
		p, err := aggregateSpec.Plan(in)
		if err == nil {
			p.Final(p, nil)
		}
		return p, err
	}
	for _, budget := range []int64{0, rigUnlimited} {
		r := newTableRig(t, operatortest.Case{Spec: &final, Config: operatortest.Config{"by": "k", "compute": exactPercentiles}}, budget)
		want := rigOutput{}
		for _, n := range []int64{1, 128, 1000, 70_002} {
			var rows []rigRow
			var values []int
			for i := range n {
				values = append(values, rng.IntN(2_000_000)-700_000)
				rows = append(rows, rigRow{k: n, v: int64(values[i])})
			}
			r.send(0, 0, rows[:min(n, 200)])
			r.open()
			r.op.(interface{ Silence() }).Silence()
			for epoch := range slices.Chunk(rows, 30_000) {
				r.send(0, 0, epoch)
				r.commit()
			}
			want[showAll(n, showPercentiles(values))+" "] = 1
		}
		checkRigRows(t, "the result", r.scan(), want)
	}
}

func TestExactPercentileAfterExpiry(t *testing.T) {
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "k: int64, v: int64"),
		Config: operatortest.Config{"by": "k", "expire": "1s", "compute": exactPercentiles}, Want: []string{"0 " + showPercentiles([]int{5, 6, 7, 8, 9})}}
	for v := range 10 {
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{0, v}, At: int64(v + v/5*3e6)})
	}
	operatortest.Test(t, c)
}

func TestExactPercentileOfTheLargestWindow(t *testing.T) {
	testseed.Slow(t)
	for more, want := range []string{" 7 :1", "takes at most 2000000 values"} {
		r := newTableRig(t, operatortest.Case{Spec: aggregateSpec, Config: operatortest.Config{
			"window": operatortest.Config{"tumbling": "1s"}, "compute": exactPercentiles[:1]}}, 32<<20)
		rows := slices.Repeat([]rigRow{{v: 7}}, 4000)
		for range 500 {
			r.send(0, 0, rows)
		}
		r.commit()
		r.send(0, 0, rows[:more])
		r.advance(2e6, 2e6)
		if got := fmt.Sprint(r.out); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
