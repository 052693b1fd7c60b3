package builtin

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestAggregateDecimals compares the functions over decimals with rational arithmetic,
// under everything that operatortest does.
func TestAggregateDecimals(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 6 {
		scale := uint8(rng.IntN(columnar.DecimalDigits + 1))
		typ := fmt.Sprintf("decimal(%d)", scale)
		c := operatortest.Case{
			Spec:   aggregateSpec,
			Schema: operatortest.Schema(t, "shop: "+typ+"|null, price: "+typ+"|null"),
			Config: operatortest.Config{"by": "shop", "window": operatortest.Config{"tumbling": "1h"}, "compute": operatortest.Map{
				{"n", "count(price)"}, {"total", "sum(price)"}, {"mean", "avg(price)"}, {"low", "min(price)"}, {"high", "max(price)"}, {"kinds", "count_distinct(price)"},
			}},
		}
		groups := map[any][]int64{}
		for at := range int64(100) {
			var shop, price any
			if n := rng.Int64N(4); n > 0 {
				shop = n - 2
			}
			if groups[shop] == nil {
				groups[shop] = []int64{}
			}
			if rng.IntN(5) > 0 {
				units := (rng.Int64N(2*columnar.MaxDecimal) - columnar.MaxDecimal) >> (rng.IntN(4) * 15)
				price, groups[shop] = units, append(groups[shop], units)
			}
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{shop, price}, At: at})
		}
		for shop, prices := range groups {
			c.Want = append(c.Want, decimalsWanted(shop, prices, scale))
		}
		operatortest.Test(t, c)
	}
}

func decimalsWanted(shop any, prices []int64, scale uint8) string {
	text := func(units any) string {
		if units == nil {
			return "null"
		}
		return string(columnar.AppendDecimal(nil, units.(int64), scale))
	}
	line := text(shop) + " 0 3600000000 " + fmt.Sprint(len(prices))
	if len(prices) == 0 {
		return line + " null null null null 0 @3599999999"
	}
	sum := new(big.Int)
	for _, p := range prices {
		sum.Add(sum, big.NewInt(p))
	}
	count := big.NewInt(int64(len(prices)))
	mean, _ := new(big.Rat).SetFrac(sum, count.Mul(count, big.NewInt(columnar.PowersOfTen[scale]))).Float64()
	total, port, cause := "null", "errors: ", failure("shop "+text(shop)+", window_start 1970-01-01T00:00:00Z", "total: "+aggfunc.ErrDecimalOverflow.Error())
	if sum.IsInt64() && columnar.IsDecimal(sum.Int64()) {
		total, port, cause = text(sum.Int64()), "", ""
	}
	slices.Sort(prices)
	low, high := text(prices[0]), text(prices[len(prices)-1])
	return fmt.Sprint(port, line, " ", total, " ", mean, " ", low, " ", high, " ", len(slices.Compact(prices)), " @3599999999", cause)
}
