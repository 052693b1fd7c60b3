package expr

import (
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// Small operands are computed in int64 and large ones with big.Int. Neither way allocates for a row.
func TestRoundedProductsAgreeWithRationals(t *testing.T) {
	const rows = 500
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema, err := columnar.ParseSchema("a: decimal(2), b: decimal(2), c: decimal(1)")
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile("decimal(a * b * c - a, 3)", schema, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, most := range []int64{1000, 4_000_000} {
		batch, factors := &columnar.Batch{Schema: schema, Rows: rows}, [rows][]*big.Rat{}
		for _, c := range schema.Columns {
			column := columnar.NewBuffer(c.Type, rows)
			for i := range rows {
				units := rng.Int64N(2*most) - most
				column.AppendInt64(units)
				factors[i] = append(factors[i], big.NewRat(units, columnar.PowersOfTen[c.Type.Scale]))
			}
			batch.Cols = append(batch.Cols, column.Array())
		}
		var got arrow.Array
		e := p.New()
		if allocations := testing.AllocsPerRun(2, func() { got, _, err = e.Run(batch) }); err != nil || allocations > rows/10 {
			t.Fatalf("%v allocations, %v", allocations, err)
		}
		for i, f := range factors {
			exact := new(big.Rat).Mul(f[0], f[1])
			want, _ := new(big.Rat).SetString(exact.Sub(exact.Mul(exact, f[2]), f[0]).FloatString(3)) // halves go away from zero
			if have := big.NewRat(columnar.Int64s(got)[i], 1000); have.Cmp(want) != 0 {
				t.Fatalf("%v gives %v, want %v", f, have, want)
			}
		}
	}
}
