package aggfunc

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// nonFinite lists the floats that a sum cannot take back. A sumPicker has a bit in excerptRows for each.
var nonFinite = [...]float64{math.Inf(1), math.Inf(-1), math.NaN()}

// planSumPicker adds the state of a sum to the plan of an excerpt. It returns nil if the values are no numbers.
func planSumPicker(plan *Plan, values columnar.Type, isMean bool) func(*excerpted) picker {
	f := Sum
	if isMean {
		f = avgFunction
	}
	sum, err := f.plan(values)
	if err != nil {
		return nil
	}
	plan.Words += sum.Words
	plan.Blobs += sum.Blobs
	plan.Result = newListForm(sum.Result, false).result
	return func(k *excerpted) picker {
		at := Location{Word: k.location.Word + excerptWords, Blob: k.location.Blob + 1}
		return &sumPicker{excerpted: k, sum: sum.New(at), at: at, values: values, isMean: isMean}
	}
}

// sumPicker keeps the state of sum or avg for the distinct values.
type sumPicker struct {
	*excerpted
	sum    Accumulator // only emits
	at     Location    // of sum: its tally, and then an intSum or a floatSum
	values columnar.Type
	isMean bool
}

func (k *sumPicker) change(g *Groups, group statestore.Slot, value []byte, was, is int64) error {
	if (was > 0) == (is > 0) {
		return nil
	}
	sign, word := int64(1), binary.BigEndian.Uint64(value[1:])
	if was > 0 {
		sign = -1
	}
	w := g.Table.Words()[group:]
	w[k.at.Word] += uint64(sign)
	if k.values.Kind != columnar.Float64 {
		intSum{k.at.Word + 1}.addValue(w, columnar.FromOrderedInt64(word), sign < 0)
		return nil
	}
	for bit, special := range nonFinite {
		if word == columnar.OrderedFloat64(special) {
			k.words(g.Table, group)[excerptRows] ^= 1 << bit
			return nil
		}
	}
	return floatSum{k.at.Word + 1, k.at.Blob}.addValue(g.Table, group, float64(sign)*columnar.FromOrderedFloat64(word))
}

func (*sumPicker) settle(*Groups, []statestore.Slot) error { return nil }

// emit is Accumulator.Emit for one group.
func (k *sumPicker) emit(t *statestore.Table, one []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	s, element := one[0], out.Elems[0]
	switch specials := k.words(t, s)[excerptRows]; {
	case k.isWhole(t, s) && k.isMean && k.values.Kind != columnar.Float64 && k.picked(t, s) != nil:
		element.AppendFloat64(k.meanOfWhole(t, s))
	case k.isWhole(t, s):
		k.whole.Emit(t, one, out, fail)
		return
	case specials != 0:
		sum := 0.0
		for bit, special := range nonFinite {
			if specials&(1<<bit) != 0 {
				sum += special
			}
		}
		element.AppendFloat64(sum)
	case t.Words()[s+k.at.Word] != 0:
		k.sum.Emit(t, one, element, fail)
		if last := element.Len() - 1; element.IsNull(last) { // it has overflowed
			element.Truncate(last)
			out.AppendNull()
			return
		}
	}
	out.AppendList()
}

// meanOfWhole returns the mean of a whole list of integers or decimals, rounded as an expression rounds it.
func (k *sumPicker) meanOfWhole(t *statestore.Table, s statestore.Slot) float64 {
	values, sum := k.list.distinct(k.picked(t, s)[:k.words(t, s)[0]]), int64(0)
	for _, value := range values {
		sum += columnar.FromOrderedInt64(binary.BigEndian.Uint64(value[1:]))
	}
	if k.values.Kind == columnar.Int64 {
		return float64(sum) / float64(len(values))
	}
	return mean([intSumWords]uint64{uint64(sum), uint64(sum >> 63)}, uint64(len(values)), k.values.Scale)
}
