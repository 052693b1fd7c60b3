package columnar

import "testing"

func TestAReusedBufferAllocatesOnlyItsArray(t *testing.T) {
	for _, kind := range []Kind{Int64, Float64, Timestamp, String} {
		b := NewBuffer(Type{Kind: kind}, 1)
		allocations := testing.AllocsPerRun(100, func() {
			b.Reset(b.Type)
			b.AppendZero()
			b.Array()
		})
		if allocations > 1 {
			t.Errorf("%s: %v allocations", kind, allocations)
		}
	}
}

func TestAReusedArrayKeepsNothing(t *testing.T) {
	var b Buffer
	for kind := Bool; kind <= Decimal; kind++ {
		column := Type{Kind: kind, Nullable: true}
		b.Reset(column)
		b.AppendNull()
		old := b.Array()
		old.Release() // as Arrow's users do

		b.Reset(column)
		b.AppendZero()
		first := b.Array()
		b.AppendNull()
		second := b.Array()
		if first == old || first.DataType().ID() != column.Arrow().ID() || first.Len() != 1 || first.IsNull(0) || second.Len() != 2 {
			t.Errorf("%s: the arrays are %v and %v", kind, first, second)
		}
	}
}
