package aggfunc

import (
	"math"
	"math/big"
	"math/bits"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var avgFunction = &Function{
	Name: "avg",
	Doc:  "the mean of the non-null values as a float64; null if there are none. The exact sum is divided and rounded once",
	plan: planAvg,
}

func planAvg(arg columnar.Type) (*Plan, error) {
	if err := numeric("avg", arg); err != nil {
		return nil, err
	}
	f := &Plan{Retractable: true, Result: columnar.Type{Kind: columnar.Float64, Nullable: arg.Nullable}}
	if arg.Kind == columnar.Float64 {
		f.Words = 1 + floatSumWords
		f.Blobs = 1
		f.MaxRetractable = math.MaxFloat64
		f.New = func(p Location) Accumulator { return avgFloats{sumFloats{tally{p.Word}, floatSum{p.Word + 1, p.Blob}}} }
	} else {
		f.Words = 1 + intSumWords
		f.New = func(p Location) Accumulator { return avgInts{sumInts{tally{p.Word}, intSum{p.Word + 1}}, arg.Scale} }
	}
	return f, nil
}

// avgInts is avg over int64 and decimals.
type avgInts struct {
	sumInts
	scale uint8
}

func (c avgInts) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	w := t.Words()
	for _, s := range slots {
		n := w[s+c.tally.word]
		if n == 0 {
			out.AppendNull()
			continue
		}
		out.AppendFloat64(mean([intSumWords]uint64{w[s+c.sum.word], w[s+c.sum.word+1]}, n, c.scale))
	}
}

// mean divides a sum in units of 10^-scale by n, rounding once.
func mean(sum [intSumWords]uint64, n uint64, scale uint8) float64 {
	negative := absolute(sum[:])
	// 10^scale is 2^scale, for the exponent, times 5^scale.
	high, divisor := bits.Mul64(n, uint64(columnar.PowersOfTen[scale])>>scale)
	if high == 0 {
		return nearest(negative, sum[:], -int(scale), divisor)
	}
	units := new(big.Int).SetUint64(sum[1])
	units.Add(units.Lsh(units, 64), new(big.Int).SetUint64(sum[0]))
	if negative {
		units.Neg(units)
	}
	whole := new(big.Int).Mul(new(big.Int).SetUint64(n), big.NewInt(columnar.PowersOfTen[scale]))
	f, _ := new(big.Rat).SetFrac(units, whole).Float64()
	return f
}

// avgFloats is avg over float64.
type avgFloats struct{ sumFloats }

func (c avgFloats) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		n := t.Words()[s+c.tally.word]
		if n == 0 {
			out.AppendNull()
			continue
		}
		out.AppendFloat64(c.sum.value(t, s, n))
	}
}
