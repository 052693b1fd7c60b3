package bind

import (
	"math"
	"reflect"
	"unsafe"
)

// integer is the representation of one of Go's integer types.
type integer struct {
	size   uintptr
	signed bool
}

func integerOf(t reflect.Type) (integer, bool) {
	k := t.Kind()
	return integer{t.Size(), k <= reflect.Int64}, reflect.Int <= k && k <= reflect.Uint64
}

// bounds returns the values that both this type and int64 hold.
func (n integer) bounds() (least, greatest int64) {
	unused := 64 - 8*n.size
	if n.signed {
		return math.MinInt64 >> unused, math.MaxInt64 >> unused
	}
	return 0, int64(min(uint64(math.MaxUint64)>>unused, math.MaxInt64))
}

// load returns the integer at p. An unsigned one of 2^63 or more is negative.
func (n integer) load(p unsafe.Pointer) int64 {
	var v int64
	switch n.size {
	case 8:
		return *(*int64)(p)
	case 4:
		v = int64(*(*uint32)(p))
	case 2:
		v = int64(*(*uint16)(p))
	default:
		v = int64(*(*uint8)(p))
	}
	unused := 64 - 8*n.size
	if n.signed {
		return v << unused >> unused
	}
	return v
}

func (n integer) store(p unsafe.Pointer, v int64) {
	switch n.size {
	case 8:
		*(*int64)(p) = v
	case 4:
		*(*int32)(p) = int32(v)
	case 2:
		*(*int16)(p) = int16(v)
	default:
		*(*int8)(p) = int8(v)
	}
}

// slice is the memory of a slice of any type.
type slice struct {
	data     unsafe.Pointer
	len, cap int
}

// makeSlice returns n zero elements for a slice of type t.
func makeSlice(t reflect.Type, n int) slice {
	return slice{reflect.MakeSlice(t, n, n).UnsafePointer(), n, n}
}

func (s slice) at(i int, size uintptr) unsafe.Pointer { return unsafe.Add(s.data, uintptr(i)*size) }

// slab hands out what pointer fields point to, so that not each is an allocation. Nothing is handed out twice.
type slab struct {
	of   reflect.Type // a slice type
	size uintptr
	free slice
	made int // the length of the last slice, which doubles so that a reader of one row takes little
}

func newSlab(t reflect.Type) slab { return slab{of: reflect.SliceOf(t), size: t.Size()} }

func (s *slab) next() unsafe.Pointer {
	if s.free.len == 0 {
		s.made = min(2*s.made+1, 256)
		s.free = makeSlice(s.of, s.made)
	}
	s.free.len--
	return s.free.at(s.free.len, s.size)
}
