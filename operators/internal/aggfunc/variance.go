package aggfunc

import (
	"math"
	"math/big"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var varianceFunction = &Function{
	Name: "variance",
	Doc:  "the sample variance (divisor n - 1) of the non-null values; null if there are fewer than two",
	plan: func(arg columnar.Type) (*Plan, error) {
		return planVariance("variance", arg, func(v float64) float64 { return v })
	},
}

var stddevFunction = &Function{
	Name: "stddev",
	Doc:  "the standard deviation, the square root of `variance(x)`",
	plan: func(arg columnar.Type) (*Plan, error) { return planVariance("stddev", arg, math.Sqrt) },
}

func planVariance(name string, arg columnar.Type, of func(variance float64) float64) (*Plan, error) {
	if err := numeric(name, arg); err != nil {
		return nil, err
	}
	unit := float64(columnar.PowersOfTen[arg.Scale]) // decimals are summed unscaled
	return &Plan{
		Result: columnar.Type{Kind: columnar.Float64, Nullable: true},
		Words:  1 + 2*floatSumWords,
		Blobs:  2, Retractable: true, MaxRetractable: math.Sqrt(math.MaxFloat64),
		Shared: "squares",
		New: func(p Location) Accumulator {
			return &variance{tally: tally{p.Word}, sum: floatSum{p.Word + 1, p.Blob}, squares: floatSum{p.Word + 1 + floatSumWords, p.Blob + 1},
				of: func(v float64) float64 { return of(v / unit / unit) }}
		},
	}, nil
}

// variance keeps exact sums of the values and their squares, so the textbook formula loses
// nothing to cancellation and row order does not matter. Welford's algorithm needs less
// state but depends on order.
type variance struct {
	tally        tally
	sum, squares floatSum
	of           func(variance float64) float64

	// Scratch, reused because a closing window has many results.
	sums, squared, count, word big.Int
	dividend, divisor, result  big.Float
}

func (c *variance) Add(p *Input, arg arrow.Array) error {
	c.tally.add(p, arg)
	nulls := arg.NullN() > 0
	floats, isFloat := arg.(*array.Float64)
	var ints []int64
	if !isFloat {
		ints = columnar.Int64s(arg)
	}
	sign := 1.0
	if p.Retract {
		sign = -1
	}
	for j, s := range p.Slots {
		row := int(p.Rows[j])
		if nulls && arg.IsNull(row) {
			continue
		}
		var err error
		if isFloat {
			err = c.addValue(p.Table, s, floats.Value(row), sign)
		} else {
			err = c.addInt(p.Table, s, ints[row], sign)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addValue adds a value, or retracts it if sign is -1.
func (c *variance) addValue(t *statestore.Table, s statestore.Slot, v, sign float64) error {
	if err := c.sum.addValue(t, s, sign*v); err != nil {
		return err
	}
	square := v * v
	if err := c.squares.addValue(t, s, sign*square); err != nil {
		return err
	}
	if rest := math.FMA(v, v, -square); rest != 0 && !math.IsInf(square, 0) {
		return c.squares.addValue(t, s, sign*rest)
	}
	return nil
}

// addInt is like addValue, and exact even for integers that float64 cannot represent.
func (c *variance) addInt(t *statestore.Table, s statestore.Slot, v int64, sign float64) error {
	if v >= -1<<53 && v <= 1<<53 {
		return c.addValue(t, s, float64(v), sign)
	}
	high := v >> 32 << 32
	magnitude := uint64(v)
	if v < 0 {
		magnitude = -magnitude
	}
	top, bottom := bits.Mul64(magnitude, magnitude)
	for _, part := range []struct {
		to floatSum
		v  float64
	}{
		{c.sum, float64(high)}, {c.sum, float64(v - high)},
		{c.squares, math.Ldexp(float64(top>>32), 96)}, {c.squares, math.Ldexp(float64(top&math.MaxUint32), 64)},
		{c.squares, math.Ldexp(float64(bottom>>32), 32)}, {c.squares, float64(bottom & math.MaxUint32)},
	} {
		if err := part.to.addValue(t, s, sign*part.v); err != nil {
			return err
		}
	}
	return nil
}

func (c *variance) Merge(m *Merge) error {
	c.tally.merge(m)
	if err := c.sum.merge(m); err != nil {
		return err
	}
	return c.squares.merge(m)
}

func (c *variance) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		n := t.Words()[s+c.tally.word]
		if n < 2 {
			out.AppendNull()
			continue
		}
		out.AppendFloat64(c.of(c.value(t, s, n)))
	}
}

// value returns (n*squares - sum*sum) / (n*(n-1)).
func (c *variance) value(t *statestore.Table, s statestore.Slot, n uint64) float64 {
	exponent, finite := c.sum.exact(t, s, &c.sums, &c.word)
	squaresExponent, finiteToo := c.squares.exact(t, s, &c.squared, &c.word)
	if !finite {
		return math.NaN()
	}
	if !finiteToo {
		return math.Inf(1)
	}
	c.squared.Mul(&c.squared, c.count.SetUint64(n))
	c.sums.Mul(&c.sums, &c.sums)
	exponent *= 2
	if squaresExponent > exponent {
		c.squared.Lsh(&c.squared, uint(squaresExponent-exponent))
	} else {
		c.sums.Lsh(&c.sums, uint(exponent-squaresExponent))
		exponent = squaresExponent
	}
	c.squared.Sub(&c.squared, &c.sums)
	c.divisor.SetPrec(0).SetInt(c.count.Mul(&c.count, c.word.SetUint64(n-1)))
	c.dividend.SetPrec(0).SetInt(&c.squared)
	c.dividend.SetMantExp(&c.dividend, exponent)
	v, _ := c.result.SetPrec(128).Quo(&c.dividend, &c.divisor).Float64()
	return max(v, 0) // squares of the smallest floats are lost
}
