package expr

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// TestDecimalsAgainstRationals computes with decimals of all scales, and with big.Rat.
func TestDecimalsAgainstRationals(t *testing.T) {
	r := newRand(t)
	d := &data{r: r}
	most := new(big.Rat).SetInt64(columnar.MaxDecimal)
	for range testseed.Size(60, 300) {
		a, b, to := uint8(r.Intn(10)), uint8(r.Intn(9)), uint8(r.Intn(19))
		schema := mustSchema(t, fmt.Sprintf("x decimal(%d)", a), fmt.Sprintf("y decimal(%d)", b))
		batch := d.batch(schema, 20)
		batch.Sel = nil
		value := func(col, row int) *big.Rat {
			scale := columnar.PowersOfTen[schema.Columns[col].Type.Scale]
			return big.NewRat(columnar.Int64s(batch.Cols[col])[row], scale)
		}
		// Both sides of + and - get the digits of the result first.
		aligned := func(f func(z, x, y *big.Rat) *big.Rat) func(x, y *big.Rat) *big.Rat {
			limit := new(big.Rat).Quo(most, big.NewRat(columnar.PowersOfTen[max(a, b)], 1))
			return func(x, y *big.Rat) *big.Rat {
				if new(big.Rat).Abs(x).Cmp(limit) > 0 || new(big.Rat).Abs(y).Cmp(limit) > 0 {
					return new(big.Rat).Add(most, big.NewRat(1, 1))
				}
				return f(new(big.Rat), x, y)
			}
		}
		for _, test := range []struct {
			text string
			want func(x, y *big.Rat) *big.Rat
		}{
			{"x + y", aligned((*big.Rat).Add)}, {"x - y", aligned((*big.Rat).Sub)}, {"x * y", new(big.Rat).Mul},
			{fmt.Sprintf("decimal(x, %d)", to), func(x, _ *big.Rat) *big.Rat { return rounded(x, to) }},
			{fmt.Sprintf("round(y, %d)", to), func(_, y *big.Rat) *big.Rat { return rounded(y, to) }},
			{"decimal(string(x), 3)", func(x, _ *big.Rat) *big.Rat { return rounded(x, 3) }},
			{"if x < y {x} else {y}", func(x, y *big.Rat) *big.Rat {
				if x.Cmp(y) < 0 {
					return x
				}
				return y
			}},
		} {
			p, err := Compile(test.text, schema, Options{})
			if err != nil {
				t.Fatal(err)
			}
			out, errs, err := p.New().Run(batch)
			if err != nil {
				t.Fatal(err)
			}
			power := new(big.Rat).SetInt64(columnar.PowersOfTen[p.Type().Scale])
			for row := range batch.Rows {
				want := test.want(value(0, row), value(1, row))
				units := new(big.Rat).Mul(want, power)
				if fits := new(big.Rat).Abs(units).Cmp(most) <= 0; (errs.Get(int32(row)) == nil) != fits {
					t.Fatalf("%s of %s: %v, though the value is %s", test.text, rowText(batch, int32(row)), errs.Get(int32(row)), want.FloatString(20))
				} else if fits && units.Cmp(new(big.Rat).SetInt64(columnar.Int64s(out)[row])) != 0 {
					t.Fatalf("%s of %s is %s, want %s", test.text, rowText(batch, int32(row)), cellText(out, p.Type(), row), want.FloatString(20))
				}
			}
		}
	}
}

// rounded returns x with so many decimal places, halves away from zero.
func rounded(x *big.Rat, digits uint8) *big.Rat {
	r, _ := new(big.Rat).SetString(x.FloatString(int(digits))) // which rounds halves away from zero
	return r
}

// TestFloatToUnits compares the quick way with the text of the float, near halves above all.
func TestFloatToUnits(t *testing.T) {
	r := newRand(t)
	for range testseed.Size(40_000, 200_000) {
		scale := uint8(r.Intn(7))
		x := float64(r.Int63n(1e9)*10+5) / float64(columnar.PowersOfTen[scale+1])
		switch r.Intn(4) {
		case 0:
			x = math.Nextafter(x, math.Inf(1-2*r.Intn(2)))
		case 1:
			x = r.NormFloat64() * math.Exp(float64(r.Intn(40)))
		}
		n, _ := readNumeral(strconv.FormatFloat(x, 'e', -1, 64))
		want, wantErr := n.units(scale)
		if got, err := floatToUnits(x, scale); got != want || err != wantErr {
			t.Fatalf("%v with %d digits is %d, %v, want %d, %v", x, scale, got, err, want, wantErr)
		}
	}
}

func TestReadNumeral(t *testing.T) {
	for _, test := range []struct {
		text string
		want string // with 2 digits; empty: not a number
	}{
		{"12.30", "12.30"}, {"+7", "7.00"}, {"-.5", "-0.50"}, {"5.", "5.00"}, {"0012.345", "12.35"}, {"1.5e2", "150.00"}, {"15E-1", "1.50"},
		{"0.005", "0.01"}, {"0.0049999", "0.00"}, {"5e-3", "0.01"}, {"5e-4", "0.00"}, {"-0.005", "-0.01"}, {"0e999999999999999999999", "0.00"}, {"1e-999999999999999999999", "0.00"},
		{"", ""}, {".", ""}, {"-", ""}, {"1.2.3", ""}, {"1e", ""}, {"1e1.5", ""}, {"1,5", ""}, {" 1", ""}, {"0x10", ""}, {"NaN", ""}, {"1_000", ""},
	} {
		got := ""
		if n, ok := readNumeral(test.text); ok {
			units, err := n.units(2)
			if err != nil {
				t.Errorf("%q: %v", test.text, err)
			}
			got = string(columnar.AppendDecimal(nil, units, 2))
		}
		if got != test.want {
			t.Errorf("%q is %q, want %q", test.text, got, test.want)
		}
	}
}
