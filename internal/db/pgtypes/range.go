package pgtypes

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// InRange returns a test of whether the type can hold a row's value, or nil if the type holds every value.
// Columns hold all numbers in 64 bits, so a value must pass this test before an Appender writes it.
func (t Type) InRange(values arrow.Array) func(row int) bool {
	switch {
	case t.Base != Smallint && t.Base != Integer && t.Base != Real:
		return nil
	case t.Array:
		return t.elementsInRange(values.(*array.List))
	case t.Base == Real:
		a := values.(*array.Float64)
		return func(row int) bool {
			f := a.Value(row)
			rounded := float64(float32(f))
			return rounded == f || rounded != 0 && !math.IsInf(rounded, 0) || a.IsNull(row)
		}
	}
	numbers := columnar.Int64s(values)
	limit := int64(1) << (8*t.Size - 1)
	return func(row int) bool { return -limit <= numbers[row] && numbers[row] < limit || values.IsNull(row) }
}

func (t Type) elementsInRange(lists *array.List) func(row int) bool {
	inRange := t.element().InRange(columnar.Elements(lists)[0])
	return func(row int) bool {
		from, to := lists.ValueOffsets(row)
		for i := from; i < to; i++ {
			if !inRange(int(i)) {
				return lists.IsNull(row)
			}
		}
		return true
	}
}
