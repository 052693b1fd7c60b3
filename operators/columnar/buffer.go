package columnar

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
)

// Buffer is a growable column. Values are appended directly to slices in Arrow's layout and wrapped
// as an array once per batch, because an Arrow builder call costs ten times the store itself.
//
// The slices are exported for bulk loops, which must call SetLen afterwards. An array from
// Array shares the memory and is valid until the next Reset or append.
type Buffer struct {
	Type Type

	I64   []int64   // Int64, Timestamp, Date and Decimal
	F64   []float64 // Float64
	Bits  []byte    // Bool, least significant bit first
	Off   []int32   // String, Bytes, JSON, List: one more than there are values
	Data  []byte    // String, Bytes and JSON
	Elems []*Buffer // List: the columns of the elements; see AppendList

	n     int
	valid []byte // bitmap of n bits, the rest 0; meaningless while there is no null
	nulls int

	picked []int32   // scratch: elements of lists
	moved  []*Buffer // scratch: the entries of a map that is being sorted

	header *arrayHeader // for the first Array after a Reset; nil until the buffer is reused
}

// NewBuffer returns an empty column with capacity for rows values.
func NewBuffer(t Type, rows int) *Buffer {
	b := &Buffer{}
	b.Reset(t)
	switch t.Kind {
	case Int64, Timestamp, Date, Decimal:
		b.I64 = make([]int64, 0, rows)
	case Float64:
		b.F64 = make([]float64, 0, rows)
	case Bool:
		b.Bits = make([]byte, 0, (rows+7)/8)
	default:
		b.Off = make([]int32, 1, rows+1)
		b.Data = make([]byte, 0, 16*rows)
	}
	return b
}

// Reset empties the column, which may change its type, and keeps its memory.
func (b *Buffer) Reset(t Type) {
	b.freeHeader()
	b.Type = t
	b.I64 = b.I64[:0]
	b.F64 = b.F64[:0]
	b.Bits = b.Bits[:0]
	b.Data = b.Data[:0]
	b.Off = append(b.Off[:0], 0)
	b.n = 0
	b.nulls = 0
	b.valid = b.valid[:0]
	if t.Kind == List {
		b.resetElems()
	}
}

// Len returns the number of values.
func (b *Buffer) Len() int { return b.n }

// IsNull reports whether the i-th value is null.
func (b *Buffer) IsNull(i int) bool { return b.nulls > 0 && !bitutil.BitIsSet(b.valid, i) }

// Bytes returns the size of the values in bytes.
func (b *Buffer) Bytes() int {
	size := 8*(len(b.I64)+len(b.F64)) + len(b.Bits) + 4*len(b.Off) + len(b.Data) + len(b.valid)
	for _, e := range b.Elems {
		size += e.Bytes()
	}
	return size
}

// Memory returns the allocated size in bytes, including spare capacity.
func (b *Buffer) Memory() int {
	size := 8*(cap(b.I64)+cap(b.F64)) + cap(b.Bits) + 4*cap(b.Off) + cap(b.Data) + cap(b.valid)
	for _, e := range b.Elems {
		size += e.Memory()
	}
	return size
}

// SetLen records that the caller filled the exported slices up to n values, none of the new
// ones null.
func (b *Buffer) SetLen(n int) {
	if b.nulls > 0 {
		b.markValid(min(b.n, n), n)
	}
	b.n = n
}

// AppendInt64 appends to a column of Int64, Timestamp, Date or Decimal.
func (b *Buffer) AppendInt64(v int64) {
	b.I64 = append(b.I64, v)
	b.added()
}

// AppendFloat64 appends to a column of Float64.
func (b *Buffer) AppendFloat64(v float64) {
	b.F64 = append(b.F64, v)
	b.added()
}

// AppendBool appends to a column of Bool.
func (b *Buffer) AppendBool(v bool) {
	b.bit(v)
	b.added()
}

// AppendBytes appends a copy of v to a column of String, Bytes or JSON.
func (b *Buffer) AppendBytes(v []byte) {
	b.Data = append(b.Data, v...)
	b.Off = append(b.Off, int32(len(b.Data)))
	b.added()
}

// AppendString is AppendBytes for a string.
func (b *Buffer) AppendString(v string) {
	b.Data = append(b.Data, v...)
	b.Off = append(b.Off, int32(len(b.Data)))
	b.added()
}

// AppendNull appends a null, even if the type is not nullable.
func (b *Buffer) AppendNull() {
	switch b.Type.Kind {
	case Int64, Timestamp, Date, Decimal:
		b.I64 = append(b.I64, 0)
	case Float64:
		b.F64 = append(b.F64, 0)
	case Bool:
		b.bit(false)
	case List:
		b.Off = append(b.Off, int32(b.Elems[0].Len()))
	default:
		b.Off = append(b.Off, int32(len(b.Data)))
	}
	b.null()
}

// appendNulls is AppendNull n times.
func (b *Buffer) appendNulls(n int) {
	if n == 0 {
		return
	}
	b.AppendNull()
	n--
	bitmapBytes := (b.n + n + 7) / 8
	switch b.Type.Kind {
	case Int64, Timestamp, Date, Decimal:
		b.I64 = append(b.I64, make([]int64, n)...)
	case Float64:
		b.F64 = append(b.F64, make([]float64, n)...)
	case Bool:
		b.Bits = append(b.Bits, make([]byte, bitmapBytes-len(b.Bits))...)
	default:
		end := b.Off[len(b.Off)-1]
		for range n {
			b.Off = append(b.Off, end)
		}
	}
	b.valid = append(b.valid, make([]byte, bitmapBytes-len(b.valid))...)
	b.nulls += n
	b.n += n
}

// AppendZero appends the type's zero value: 0, false, "", an empty list or JSON null.
func (b *Buffer) AppendZero() {
	switch b.Type.Kind {
	case Int64, Timestamp, Date, Decimal:
		b.AppendInt64(0)
	case Float64:
		b.AppendFloat64(0)
	case Bool:
		b.AppendBool(false)
	case JSON:
		b.AppendString("null")
	case List:
		b.AppendList()
	default:
		b.AppendString("")
	}
}

// Truncate drops the values from n on, such as those of a row that failed.
func (b *Buffer) Truncate(n int) {
	if n >= b.n {
		return
	}
	for i := n; b.nulls > 0 && i < b.n; i++ {
		if !bitutil.BitIsSet(b.valid, i) {
			b.nulls--
		}
	}
	if b.nulls > 0 {
		b.markValid(n, n)
	}
	b.n = n
	switch b.Type.Kind {
	case Int64, Timestamp, Date, Decimal:
		b.I64 = b.I64[:n]
	case Float64:
		b.F64 = b.F64[:n]
	case Bool:
		b.Bits = b.Bits[:(n+7)/8]
	case List:
		b.Off = b.Off[:n+1]
		for _, e := range b.Elems {
			e.Truncate(int(b.Off[n]))
		}
	default:
		b.Off = b.Off[:n+1]
		b.Data = b.Data[:b.Off[n]]
	}
}

// AppendFrom appends the value of one row of an array of the same type.
func (b *Buffer) AppendFrom(src arrow.Array, row int) {
	if src.IsNull(row) {
		b.AppendNull()
		return
	}
	switch a := src.(type) {
	case *array.Int64:
		b.AppendInt64(a.Value(row))
	case *array.Timestamp:
		b.AppendInt64(int64(a.Value(row)))
	case *array.Date64:
		b.AppendInt64(int64(a.Value(row)))
	case *array.Float64:
		b.AppendFloat64(a.Value(row))
	case *array.Decimal64:
		b.AppendInt64(int64(a.Value(row)))
	case *array.Boolean:
		b.AppendBool(a.Value(row))
	case *array.String:
		b.AppendString(a.Value(row))
	case *array.Binary:
		b.AppendBytes(a.Value(row))
	case *array.List:
		b.gatherLists(a, []int32{int32(row)})
	default:
		panic(fmt.Sprintf("columnar: unsupported column type %s", src.DataType()))
	}
}

// Gather appends the rows sel of an array of the same type, in order. A nil sel
// means all rows.
func (b *Buffer) Gather(src arrow.Array, sel []int32) {
	if sel != nil && src.NullN() == src.Len() { // such as a column that nothing reads
		b.appendNulls(len(sel))
		return
	}
	if lists, ok := src.(*array.List); ok && sel != nil {
		b.gatherLists(lists, sel)
		return
	}
	if sel == nil || src.NullN() > 0 {
		b.gatherSlow(src, sel)
		return
	}
	switch a := src.(type) {
	case *array.Int64, *array.Timestamp, *array.Date64, *array.Decimal64:
		b.I64 = gather(b.I64, Int64s(a), sel)
	case *array.Float64:
		b.F64 = gather(b.F64, a.Float64Values(), sel)
	case *array.Boolean:
		for _, i := range sel {
			b.bit(a.Value(int(i)))
			b.n++
		}
		b.n -= len(sel)
	case *array.String:
		b.gatherBytes(a.ValueOffsets(), stringData(a.Data()), sel)
	case *array.Binary:
		b.gatherBytes(a.ValueOffsets(), stringData(a.Data()), sel)
	default:
		panic(fmt.Sprintf("columnar: unsupported column type %s", src.DataType()))
	}
	b.SetLen(b.n + len(sel))
}

func (b *Buffer) gatherSlow(src arrow.Array, sel []int32) {
	if sel == nil {
		for i := range src.Len() {
			b.AppendFrom(src, i)
		}
		return
	}
	for _, i := range sel {
		b.AppendFrom(src, int(i))
	}
}

func (b *Buffer) gatherBytes(off []int32, bytes []byte, sel []int32) {
	size, gaps := 0, int32(0)
	for j, i := range sel {
		size += int(off[i+1] - off[i])
		gaps |= i - sel[0] - int32(j)
	}
	had, at := len(b.Off), len(b.Data)
	b.Off = slices.Grow(b.Off, len(sel))[:had+len(sel)]
	b.Data = slices.Grow(b.Data, size+wideCopy)[:at+size]
	ends, to := b.Off[had:], b.Data[:at+size+wideCopy]
	if gaps == 0 && len(sel) > 0 { // rows that follow each other, as the elements of lists often do
		from := off[sel[0]]
		copy(b.Data[at:], bytes[from:])
		for j, end := range off[sel[0]+1:][:len(sel)] {
			ends[j] = end - from + int32(at)
		}
		return
	}
	for j, i := range sel {
		from, n := int(off[i]), int(off[i+1]-off[i])
		if n <= wideCopy && from+wideCopy <= len(bytes) {
			*(*[wideCopy]byte)(to[at:]) = *(*[wideCopy]byte)(bytes[from:])
		} else {
			copy(to[at:], bytes[from:from+n])
		}
		at += n
		ends[j] = int32(at)
	}
}

// wideCopy is the fixed size at which short strings are copied; the next string overwrites
// the excess. A fixed-size copy needs no call.
const wideCopy = 32

func gather[T any](dst, src []T, sel []int32) []T {
	n := len(dst)
	dst = slices.Grow(dst, len(sel))[:n+len(sel)]
	added := dst[n:]
	for j, i := range sel {
		added[j] = src[i]
	}
	return dst
}

// NullArray returns a column of n nulls.
func NullArray(t Type, n int) arrow.Array {
	b := NewBuffer(t, n)
	for range n {
		b.AppendNull()
	}
	return b.Array()
}

func (b *Buffer) bit(v bool) {
	if b.n%8 == 0 {
		b.Bits = append(b.Bits, 0)
	}
	bitutil.SetBitTo(b.Bits, b.n, v)
}

// added counts a value that is not null. It is small enough for the appends to be inlined.
func (b *Buffer) added() {
	if b.nulls > 0 {
		if b.n&7 == 0 {
			b.valid = append(b.valid, 0)
		}
		b.valid[b.n>>3] |= 1 << (b.n & 7)
	}
	b.n++
}

func (b *Buffer) null() {
	if b.nulls == 0 {
		b.markValid(0, b.n)
	}
	if b.n&7 == 0 {
		b.valid = append(b.valid, 0)
	}
	b.nulls++
	b.n++
}

// markValid keeps the bits of the bitmap before from, sets those up to end, and drops the rest.
func (b *Buffer) markValid(from, end int) {
	b.valid = b.valid[:(from+7)/8]
	if from%8 > 0 {
		b.valid[from/8] |= 0xff << (from % 8)
	}
	for len(b.valid) < (end+7)/8 {
		b.valid = append(b.valid, 0xff)
	}
	if end%8 > 0 {
		b.valid[end/8] &= 1<<(end%8) - 1
	}
}
