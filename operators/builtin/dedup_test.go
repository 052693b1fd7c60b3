package builtin

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

const saleSchema = "shop: string|null, sold_at: int64, amount: int64|null"

func TestDedup(t *testing.T) {
	const us = 1_000_000
	rows := []operatortest.Row{
		{Values: []any{"a", 1, 10}, At: 5 * us, Split: 1},
		{Values: []any{"a", 1, 11}, At: 4 * us},           // earlier, so it is the one that passes
		{Values: []any{"a", 1, 12}, At: 13 * us},          // 9 s later
		{Values: []any{"a", 1, 13}, At: 14 * us},          // 10 s later
		{Values: []any{nil, 1, 14}, At: 14 * us},          // another shop
		{Values: []any{"a", 2, 15}, At: 4 * us, Split: 2}, // another time
		{Values: []any{"a", 1, 16}, At: 13 * us},          // late
	}
	for _, c := range []struct {
		config operatortest.Config
		want   []string
	}{
		{operatortest.Config{}, []string{"a 1 11 @4000000", "a 1 13 @14000000", "null 1 14 @14000000", "a 2 15 @4000000", "late: a 1 16 @13000000"}},
		{operatortest.Config{"lateness": "1s"}, []string{"a 1 11 @4000000", "a 1 13 @14000000", "null 1 14 @14000000", "a 2 15 @4000000"}},
		{operatortest.Config{"emit": "on_arrival"}, []string{"a 1 10 @5000000", "null 1 14 @14000000", "a 2 15 @4000000", "late: a 1 16 @13000000"}},
	} {
		c.config["by"], c.config["within"] = []string{"shop", "sold_at"}, "10s"
		operatortest.Test(t, operatortest.Case{Spec: dedupSpec, Config: c.config, Schema: operatortest.Schema(t, saleSchema), Rows: rows, Want: c.want})
	}
}

func TestDedupFaults(t *testing.T) {
	for _, c := range []struct {
		config operatortest.Config
		want   string
	}{
		{operatortest.Config{"by": "shops", "within": "1h"}, `unknown column "shops"; did you mean shop? [unknown-column]`},
		{operatortest.Config{"by": []string{}, "within": "1h"}, `dedup needs at least one column [empty]`},
		{operatortest.Config{"by": "shop", "within": "1500ns"}, `1.5µs is not a whole, non-negative number of microseconds [range]`},
	} {
		_, err := operatortest.Case{Spec: dedupSpec, Config: c.config, Schema: operatortest.Schema(t, saleSchema)}.TryPlan()
		if err == nil || !operatortest.Contains(err, c.want) {
			t.Errorf("%v: %v, want %s", c.config, err, c.want)
		}
	}
}

// sale is a row of the random tests of verbs that take rows in order.
type sale struct {
	operatortest.Row
	index int // in its case, which is its offset
}

// randomSales returns rows of up to four splits whose clocks run apart and jump, and those
// of them that are in time. Many have one key, and many one event time.
func randomSales(rng *rand.Rand, outOfOrder, lateness int64) (rows []operatortest.Row, accepted []sale, late []string) {
	splits := 1 + rng.IntN(4)
	clock, high := make([]int64, splits), map[int32]int64{}
	for i := range 20 + rng.IntN(150) {
		split := int32(rng.IntN(splits))
		clock[split] += []int64{0, 0, 1, 300, 400_000, 2_500_000}[rng.IntN(6)]
		at := clock[split] - []int64{0, 0, 0, 1, 300_000, 1_200_000, 4_000_000}[rng.IntN(7)]
		shop := []any{"x", "y", nil}[rng.IntN(3)]
		row := operatortest.Row{Values: []any{shop, rng.IntN(2), i}, At: at, Split: split}
		rows = append(rows, row)
		if before, ok := high[split]; ok && before-outOfOrder >= at+1+lateness {
			late = append(late, "late: "+saleText(row))
		} else {
			accepted = append(accepted, sale{row, i})
		}
		if before, ok := high[split]; !ok || at > before {
			high[split] = at
		}
	}
	slices.SortFunc(accepted, func(a, b sale) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Split, b.Split), cmp.Compare(a.index, b.index))
	})
	return rows, accepted, late
}

func saleText(r operatortest.Row) string {
	return fmt.Sprintf("%s %s %s @%d", show(r.Values[0]), show(r.Values[1]), show(r.Values[2]), r.At)
}

// TestDedupAgainstNaiveModel compares dedup with a walk over all accepted rows in order.
func TestDedupAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(4, 20) {
		outOfOrder, lateness := []int64{0, 500_000}[rng.IntN(2)], []int64{0, 0, 700_000, 3_000_000}[rng.IntN(4)]
		within := []int64{1000, 800_000, 3_000_000, 60_000_000}[rng.IntN(4)]
		rows, accepted, want := randomSales(rng, outOfOrder, lateness)
		last := map[string]int64{}
		for _, r := range accepted {
			key := strings.Join([]string{show(r.Values[0]), show(r.Values[1])}, " ")
			if at, ok := last[key]; !ok || r.At-at >= within {
				last[key] = r.At
				want = append(want, saleText(r.Row))
			}
		}
		operatortest.Test(t, operatortest.Case{
			Spec: dedupSpec, Schema: operatortest.Schema(t, saleSchema), Rows: rows, OutOfOrder: outOfOrder, Want: want,
			Config: operatortest.Config{"by": []string{"shop", "sold_at"}, "within": fmt.Sprintf("%dus", within), "lateness": fmt.Sprintf("%dus", lateness)},
		})
	}
}
