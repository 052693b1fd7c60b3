package aggfunc

import (
	"errors"
	"fmt"
	"math"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Sum is the sum function.
var Sum = &Function{
	Name: "sum",
	Doc: "the sum of the non-null values; null if there are none. Integers give an int64 and decimals a decimal, and " +
		"overflow sends the result to the `errors` side output. Floats are summed exactly and rounded once",
	plan: planSum,
}

// Errors of a sum that does not fit its result type.
var (
	ErrOverflow        = errors.New("the sum overflows int64")
	ErrDecimalOverflow = fmt.Errorf("the sum has more than the %d digits of a decimal", columnar.DecimalDigits)
)

func planSum(arg columnar.Type) (*Plan, error) {
	if err := numeric("sum", arg); err != nil {
		return nil, err
	}
	if arg.Kind == columnar.Float64 {
		return &Plan{
			Result: columnar.Type{Kind: columnar.Float64, Nullable: arg.Nullable},
			Words:  1 + floatSumWords,
			Blobs:  1, Retractable: true, MaxRetractable: math.MaxFloat64,
			New: func(p Location) Accumulator { return sumFloats{tally{p.Word}, floatSum{p.Word + 1, p.Blob}} },
		}, nil
	}
	return &Plan{
		Result:  arg,
		Words:   1 + intSumWords,
		MayFail: true, Retractable: true,
		New: func(p Location) Accumulator { return sumInts{tally{p.Word}, intSum{p.Word + 1}} },
	}, nil
}

// tally keeps one word: how many values were not null.
type tally struct{ word uint32 }

func (c tally) add(p *Input, arg arrow.Array) { _ = count(c).Add(p, arg) }
func (c tally) merge(m *Merge)                { _ = count(c).Merge(m) }

// intSum keeps two words: the sum as a 128-bit integer, low word first. It cannot
// overflow: that would take 2^64 rows.
type intSum struct{ word uint32 }

const intSumWords = 2

func (c intSum) add(p *Input, arg arrow.Array) {
	w := p.Table.Words()
	values := columnar.Int64s(arg)
	nulls := arg.NullN() > 0
	if p.Retract {
		for j, s := range p.Slots {
			if row := p.Rows[j]; !nulls || arg.IsValid(int(row)) {
				low, borrow := bits.Sub64(w[s+c.word], uint64(values[row]), 0)
				w[s+c.word] = low
				w[s+c.word+1] -= uint64(values[row]>>63) + borrow
			}
		}
		return
	}
	for j, s := range p.Slots {
		row := p.Rows[j]
		if nulls && arg.IsNull(int(row)) {
			continue
		}
		v := values[row]
		cell := w[s+c.word : s+c.word+intSumWords : s+c.word+intSumWords]
		low, carry := bits.Add64(cell[0], uint64(v), 0)
		cell[0] = low
		cell[1] += uint64(v>>63) + carry
	}
}

// addValue adds a value to the words of a group, or subtracts it.
func (c intSum) addValue(group []uint64, v int64, subtract bool) {
	op := bits.Add64
	if subtract {
		op = bits.Sub64
	}
	low, carry := op(group[c.word], uint64(v), 0)
	group[c.word] = low
	group[c.word+1], _ = op(group[c.word+1], uint64(v>>63), carry)
}

func (c intSum) merge(m *Merge) {
	into, from := m.Into.Table.Words()[c.word:], m.From.Table.Words()[c.word:]
	for i, s := range m.Src {
		d, carry := m.Dst[i], uint64(0)
		into[d], carry = bits.Add64(into[d], from[s], 0)
		into[d+1] += from[s+1] + carry
	}
}

// sumInts is sum over int64 and decimals.
type sumInts struct {
	tally tally
	sum   intSum
}

func (c sumInts) Add(p *Input, arg arrow.Array) error {
	c.tally.add(p, arg)
	c.sum.add(p, arg)
	return nil
}

func (c sumInts) Merge(m *Merge) error {
	c.tally.merge(m)
	c.sum.merge(m)
	return nil
}

func (c sumInts) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	w := t.Words()
	isDecimal, tooLarge := out.Type.Kind == columnar.Decimal, ErrOverflow
	if isDecimal {
		tooLarge = ErrDecimalOverflow
	}
	for j, s := range slots {
		low, high := w[s+c.sum.word], w[s+c.sum.word+1]
		switch {
		case w[s+c.tally.word] == 0:
			out.AppendNull()
		case high != uint64(int64(low)>>63), // the high word is more than a sign
			isDecimal && !columnar.IsDecimal(int64(low)):
			out.AppendNull()
			fail(j, tooLarge)
		default:
			out.AppendInt64(int64(low))
		}
	}
}

// sumFloats is sum over float64.
type sumFloats struct {
	tally tally
	sum   floatSum
}

func (c sumFloats) Add(p *Input, arg arrow.Array) error {
	c.tally.add(p, arg)
	return c.sum.add(p, arg)
}

func (c sumFloats) Merge(m *Merge) error {
	c.tally.merge(m)
	return c.sum.merge(m)
}

func (c sumFloats) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, _ func(int, error)) {
	for _, s := range slots {
		if t.Words()[s+c.tally.word] == 0 {
			out.AppendNull()
			continue
		}
		out.AppendFloat64(c.sum.value(t, s, 1))
	}
}
