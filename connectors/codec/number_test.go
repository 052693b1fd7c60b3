package codec

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

func checkFloatText(t *testing.T, f float64) {
	format := byte('e')
	if a := math.Abs(f); a == 0 || a >= 1e-6 && a < 1e21 {
		format = 'f'
	}
	got, err := appendFloat([]byte("x"), f)
	if math.IsNaN(f) || math.IsInf(f, 0) {
		if err != errNaN || string(got) != "x" {
			t.Fatalf("%v is written as %s (%v)", f, got, err)
		}
	} else if want := "x" + strconv.FormatFloat(f, format, -1, 64); string(got) != want || err != nil {
		t.Fatalf("%s is written as %s (%v)", want, got, err)
	}
}

func checkIntegerText(t *testing.T, n int64, scale uint8) {
	if got, want := appendUnits([]byte("x"), n, scale), columnar.AppendDecimal([]byte("x"), n, scale); string(got) != string(want) {
		t.Fatalf("%s is written as %s", want, got)
	}
	w := newTimeWriter()
	for _, step := range []int64{0, 1, 999_999, -1_000_001, microsPerHour, microsPerDay} {
		n += step
		if got, err := w.append(nil, n); err == nil && string(got) != time.UnixMicro(n).UTC().Format(time.RFC3339Nano) {
			t.Fatalf("%v is written as %s", time.UnixMicro(n).UTC(), got)
		}
	}
}

// TestNumberText compares numbers and times of every length with the standard library's text.
func TestNumberText(t *testing.T) {
	rng := random(t)
	for _, f := range []float64{0, math.Copysign(0, -1), 0.5, 0.1, 1e15, 1e15 - 0.125, 1e21, 1e-7, math.NaN(), math.Inf(-1)} {
		checkFloatText(t, f)
	}
	for scale, n := range columnar.PowersOfTen {
		for _, n := range []int64{n, n - 1, -n, math.MinInt64, math.MaxInt64} {
			checkIntegerText(t, n, 0)
			checkIntegerText(t, n, uint8(scale))
		}
	}
	for range testseed.Size(2000, 200_000) {
		n, power := int64(rng.Uint64())>>rng.IntN(64), columnar.PowersOfTen[rng.IntN(19)]
		checkIntegerText(t, n, 0)
		checkIntegerText(t, n/power*power, uint8(rng.IntN(19)))
		short := float64(n) / float64(power)
		for _, f := range []float64{short, math.Nextafter(short, 0), short * 0.908, math.Ldexp(float64(n), -rng.IntN(70))} {
			checkFloatText(t, f)
		}
	}
}

func FuzzNumberText(f *testing.F) {
	f.Add(int64(1767225600123000), uint8(2))
	f.Add(int64(math.Float64bits(19.9)), uint8(0))
	f.Fuzz(func(t *testing.T, n int64, scale uint8) {
		checkIntegerText(t, n, scale%(columnar.DecimalDigits+1))
		checkFloatText(t, math.Float64frombits(uint64(n)))
	})
}
