package columnar

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestDecimalToFloatRoundsOnce(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	values := []int64{1<<53 + 1, 1<<54 + 2, 1<<54 + 6, 10<<53 + 10, 10<<53 + 11, MaxDecimal, math.MaxInt64, math.MinInt64}
	for range 20_000 {
		values = append(values, int64(rng.Uint64())>>rng.IntN(12))
	}
	for _, units := range values {
		for scale := range uint8(DecimalDigits + 1) {
			text := string(AppendDecimal(nil, units, scale))
			if want, err := strconv.ParseFloat(text, 64); err != nil || DecimalToFloat(units, scale) != want {
				t.Fatalf("%s is %v, want %v (%v)", text, DecimalToFloat(units, scale), want, err)
			}
		}
	}
}

func TestAppendDecimal(t *testing.T) {
	for _, test := range []struct {
		units int64
		scale uint8
		want  string
	}{
		{1230, 2, "12.30"}, {5, 2, "0.05"}, {-5, 2, "-0.05"}, {-1230, 2, "-12.30"}, {0, 2, "0.00"}, {100, 2, "1.00"}, {7, 0, "7"},
		{MaxDecimal, 18, "0.999999999999999999"}, {-MaxDecimal, 2, "-9999999999999999.99"}, {MaxDecimal, 0, "999999999999999999"},
	} {
		if got := string(AppendDecimal([]byte("x"), test.units, test.scale)); got != "x"+test.want {
			t.Errorf("%d as decimal(%d) is %s, want %s", test.units, test.scale, got, test.want)
		}
	}
}
