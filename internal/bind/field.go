package bind

import (
	"math"
	"unsafe"

	"github.com/millrace/millrace/operators/columnar"
)

// Readers, writers and cells share these, so that they agree on what a field holds.

// storeNull makes the field at p nil, and reports whether it can be. A []byte cannot: it would be written back
// as an empty value, like a string.
func (f *field) storeNull(p unsafe.Pointer) bool {
	switch t := &f.column.Type; {
	case f.pointer, t.Map != nil:
		*(*unsafe.Pointer)(p) = nil
	case t.Kind == columnar.List, t.Kind == columnar.JSON:
		*(*slice)(p) = slice{}
	default:
		return false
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
