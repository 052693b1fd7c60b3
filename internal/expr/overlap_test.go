package expr

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// randomPairs returns rows whose even columns belong to side 0, and whose odd columns belong to side 1.
func randomPairs(t *testing.T, rng *rand.Rand) *columnar.Batch {
	b := &columnar.Batch{Rows: 500}
	var columns []columnar.Column
	for _, name := range strings.Fields("i0 i1 f0 f1 d0 d1 s0 s1") {
		typ := columnar.Type{Kind: map[byte]columnar.Kind{'i': columnar.Int64, 'f': columnar.Float64, 'd': columnar.Decimal, 's': columnar.String}[name[0]], Nullable: true}
		if typ.Kind == columnar.Decimal {
			typ.Scale = 1 + name[1] - '0'
		}
		col := columnar.NewBuffer(typ, 0)
		for range b.Rows {
			switch n := rng.IntN(9); {
			case n == 8:
				col.AppendNull()
			case typ.Kind == columnar.String:
				col.AppendString([]string{"", "1", "2", "-1", "12345678", "123456789", "123456780", "é"}[n])
			case typ.Kind == columnar.Float64:
				col.AppendFloat64([]float64{math.NaN(), math.Inf(-1), math.Copysign(0, -1), 0, 0.1, 1, 1 << 53, 1 << 63}[n])
			case typ.Kind == columnar.Decimal:
				col.AppendInt64([]int64{-100, -10, 0, 1, 10, 100, 101, 1<<53 + 1}[n])
			default:
				col.AppendInt64([]int64{math.MinInt64, -1, 0, 1, 2, 10, 1<<53 + 1, math.MaxInt64}[n])
			}
		}
		columns, b.Cols = append(columns, columnar.Column{Name: name, Type: typ}), append(b.Cols, col.Array())
	}
	var err error
	if b.Schema, err = columnar.NewSchema(columns...); err != nil {
		t.Fatal(err)
	}
	return b
}

func randomComparison(rng *rand.Rand) string {
	operands := []string{"i#", "f#", "d#", "i# + 1", "d# * 1.5", "-f#", "int(s#)", "(i# ?? 3)", "i0 - i1", "1"}
	if rng.IntN(5) == 0 {
		operands = []string{"s#", "s# + 'x'", "string(i#)"}
	}
	operand := func(side int) string {
		return strings.ReplaceAll(operands[rng.IntN(len(operands))], "#", "01"[side:][:1])
	}
	side := rng.IntN(2)
	return operand(side) + []string{" < ", " <= ", " > ", " >= ", " == ", " != "}[rng.IntN(6)] + operand(1-side)
}

func TestOverlapRulesOutOnlyPairsThatNeitherMatchNorFail(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	b, ruledOut := randomPairs(t, rng), 0
	for range 2000 {
		text := randomComparison(rng)
		for range rng.IntN(4) {
			text += []string{" and ", " and ", " and ", " or "}[rng.IntN(4)] + randomComparison(rng)
		}
		p, err := Compile(text, b.Schema, Options{})
		if err != nil {
			t.Fatal(text, err)
		}
		overlap := p.Overlap(func(column int) int { return column % 2 })
		if overlap == nil {
			continue
		}
		l, r := overlap.Intervals(0), overlap.Intervals(1)
		needed, failed, err := p.New().Filter(b, nil)
		if err != nil || l.Of(b) != nil || r.Of(b) != nil {
			t.Fatal(text, err)
		}
		for i := range failed.Len() {
			needed = append(needed, failed.List[i].Row)
		}
		apart := func(row int32) bool { return l.Low[row] > r.High[row] || r.Low[row] > l.High[row] }
		for _, row := range needed {
			if apart(row) {
				t.Fatalf("%s: row %d matches or fails, but is ruled out", text, row)
			}
		}
		for row := range b.Selected() {
			ruledOut += b2i(apart(row))
		}
	}
	if ruledOut < 100*b.Rows {
		t.Errorf("only %d rows were ruled out", ruledOut)
	}
}
