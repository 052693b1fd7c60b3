package bind

import (
	"math"
	"unsafe"

	"github.com/millrace/millrace/operators/columnar"
)

// Readers, writers and cells share these, so that they agree on what a field holds.

// holdsNull reports whether nil stands for null in the field. In a []byte it does not: that would be written back
// as an empty value, like a string. But generated code has no other type for optional bytes.
func (f *field) holdsNull() bool {
	k := f.column.Type.Kind
	return f.pointer || k == columnar.List || k == columnar.JSON || k == columnar.Bytes && f.where.generated
}

// storeNull makes the field at p nil, and reports whether it can be.
func (f *field) storeNull(p unsafe.Pointer) bool {
	switch {
	case !f.holdsNull():
		return false
	case f.pointer, f.column.Type.Map != nil:
		*(*unsafe.Pointer)(p) = nil
	default:
		*(*slice)(p) = slice{}
	}
	return true
}

// storeFloat reports whether v is within the range of the float at p.
func (f *field) storeFloat(p unsafe.Pointer, v float64) bool {
	if f.integer.size == 8 {
		*(*float64)(p) = v
		return true
	}
	narrow := float32(v)
	*(*float32)(p) = narrow
	return !math.IsInf(float64(narrow), 0) || math.IsInf(v, 0)
}

// storeList sets the slice or the map at p to elements of the type f.list.
func (f *field) storeList(p unsafe.Pointer, s slice) {
	if f.column.Type.Map != nil {
		*(*unsafe.Pointer)(p) = f.mapOf(s)
	} else {
		*(*slice)(p) = s
	}
}

// loadList reverses storeList.
func (f *field) loadList(p unsafe.Pointer) slice {
	if f.column.Type.Map != nil {
		return f.entriesOf(p)
	}
	return *(*slice)(p)
}
