package join

import (
	"math"
	"slices"
	"testing"
)

func TestPackedIntegersKeepTheirValues(t *testing.T) {
	all := [][]int64{{0}, {7, 7, 7}, {math.MaxInt64, math.MinInt64, 0, -1}}
	for shift := range 63 {
		all = append(all, []int64{1 << shift, 0, 1}, []int64{-1, -1 << shift})
	}
	for _, values := range all {
		block := append(appendPacked([]byte("a"), values), "rest"...)
		got, rest := unpack([]int64{5}, block[1:], len(values))
		if !slices.Equal(got, append([]int64{5}, values...)) || string(rest) != "rest" {
			t.Errorf("%v became %v, followed by %q", values, got, rest)
		}
	}
}
