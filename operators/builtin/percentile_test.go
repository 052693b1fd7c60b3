package builtin

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

var percents = []float64{0, 10, 50, 99, 100}

func percentileCase(t *testing.T, values []float64) operatortest.Case {
	var compute operatortest.Map
	for i, p := range percents {
		compute = append(compute, [2]string{fmt.Sprint("p", i), fmt.Sprintf("percentile(x, %v)", p)})
	}
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "x: float64"), Config: operatortest.Config{"compute": compute}}
	for i, x := range values {
		c.Rows = append(c.Rows, operatortest.Row{At: int64(i), Values: []any{x}})
	}
	return c
}

// TestPercentilesFollowTheData: the median of 200 sales at 19.99 was 19.875, and that of the
// years 2019 to 2026 was 2016. Each value is merged from one of several panes.
func TestPercentilesFollowTheData(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for name, test := range map[string]struct {
		value     func() float64
		tolerance float64
	}{
		"one price":  {func() float64 { return 19.99 }, 0},
		"years":      {func() float64 { return float64(2019 + rng.IntN(8)) }, 0},
		"500 values": {func() float64 { return float64(rng.IntN(500)-250) * 1.37 }, 0},
		"times":      {func() float64 { return 1.8e12 + float64(rng.IntN(3_600_000)) }, 3_600_000 / 200},
		"frost":      {func() float64 { return -40 - rng.Float64() }, 1.0 / 200},
	} {
		values := make([]float64, 3000)
		for i := range values {
			values[i] = test.value()
		}
		c := percentileCase(t, values)
		c.Config["window"] = operatortest.Config{"hopping": operatortest.Config{"size": "3000us", "slide": "300us"}}
		lines := operatortest.Run(t, c)
		whole := lines[slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "0 3000 ") })]
		slices.Sort(values)
		for i, p := range percents {
			rank := p * float64(len(values)-1) / 100
			want := values[int(rank)]
			want += (values[int(math.Ceil(rank))] - want) * (rank - math.Floor(rank))
			var got float64
			if _, err := fmt.Sscan(strings.Fields(whole)[2+i], &got); err != nil {
				t.Fatal(err)
			}
			if got > want+1e-9 || got < want-test.tolerance-1e-9 || (p == 0 || p == 100) && got != want {
				t.Errorf("%s: percentile %v is %v, want %v", name, p, got, want)
			}
		}
	}
}

// TestPercentilesOverATable: a table that has grown past the exact values and shrunk again has
// the results of a stream of the rows that are left.
func TestPercentilesOverATable(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, left := range []int{450, 540} {
		values := make([]float64, 640)
		for i := range values {
			values[i] = 1000 + rng.Float64()
			if i >= left {
				values[i] = 999 + 4*rng.Float64()
			}
		}
		c := percentileCase(t, values)
		for _, row := range slices.Clone(c.Rows[left:]) {
			row.Back = true
			c.Rows = append(c.Rows, row)
		}
		c.Want = operatortest.Run(t, percentileCase(t, values[:left]))
		c.Table, c.NoEventTime = &operators.Table{Key: []string{"id"}}, true
		operatortest.Test(t, c)
	}
}
