package columnar

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow/bitutil"
)

// The encoding of a column, for state that stores whole rows:
//
//	nulls (1)    0: there are none; 1: a bitmap follows, a bit per value, set if it is not null
//	values       bool: a bitmap
//	             int64, timestamp, date, decimal, float64: 8 bytes little endian each
//	             lists: each length as uvarint, then the columns of all elements
//	             others: each length as uvarint, then the bytes of all
//
// A null is stored with a zero value. The reader must know the number of values.

// ErrValues is wrapped when bytes are not an encoded column of the expected type.
var ErrValues = errors.New("invalid encoded column")

// Encode appends the values of rows to dst.
func (b *Buffer) Encode(dst []byte, rows []int32) []byte {
	if b.nulls == 0 {
		dst = append(dst, 0)
	} else {
		dst = appendBits(append(dst, 1), b.valid, rows)
	}
	switch b.Type.Kind {
	case Int64, Timestamp, Date, Decimal:
		for _, i := range rows {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(b.I64[i]))
		}
	case Float64:
		for _, i := range rows {
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(b.F64[i]))
		}
	case Bool:
		dst = appendBits(dst, b.Bits, rows)
	case List:
		dst = b.encodeLists(dst, rows)
	default:
		for _, i := range rows {
			dst = binary.AppendUvarint(dst, uint64(b.Off[i+1]-b.Off[i]))
		}
		for _, i := range rows {
			dst = append(dst, b.Data[b.Off[i]:b.Off[i+1]]...)
		}
	}
	return dst
}

func appendBits(dst, bits []byte, rows []int32) []byte {
	at := len(dst)
	dst = append(dst, make([]byte, (len(rows)+7)/8)...)
	for j, i := range rows {
		if bitutil.BitIsSet(bits, int(i)) {
			bitutil.SetBit(dst[at:], j)
		}
	}
	return dst
}

// Decode appends n values that Encode wrote and returns what follows them in src. After
// an error the column may have some of them.
func (b *Buffer) Decode(src []byte, n int) (rest []byte, err error) {
	if len(src) == 0 || src[0] > 1 || n < 0 {
		return nil, fmt.Errorf("%w: invalid header", ErrValues)
	}
	var valid []byte
	nulls, src := src[0] == 1, src[1:]
	if nulls {
		if valid, src, err = cut(src, (n+7)/8); err != nil {
			return nil, err
		}
	}
	from := b.n
	if src, err = b.decodeValues(src, n); err != nil {
		return nil, err
	}
	if nulls {
		b.setNulls(from, valid)
	}
	return src, nil
}

func (b *Buffer) decodeValues(src []byte, n int) (rest []byte, err error) {
	size := 8 * n
	switch b.Type.Kind {
	case Bool:
		size = (n + 7) / 8
	case Int64, Timestamp, Date, Decimal, Float64:
	case List:
		return b.decodeLists(src, n)
	default:
		return b.decodeBytes(src, n)
	}
	values, rest, err := cut(src, size)
	if err != nil {
		return nil, err
	}
	switch b.Type.Kind {
	case Bool:
		for i := range n {
			b.AppendBool(bitutil.BitIsSet(values, i))
		}
		return rest, nil
	case Float64:
		for ; len(values) > 0; values = values[8:] {
			b.F64 = append(b.F64, math.Float64frombits(binary.LittleEndian.Uint64(values)))
		}
	default:
		for ; len(values) > 0; values = values[8:] {
			b.I64 = append(b.I64, int64(binary.LittleEndian.Uint64(values)))
		}
	}
	b.SetLen(b.n + n)
	return rest, nil
}

func (b *Buffer) decodeBytes(src []byte, n int) (rest []byte, err error) {
	if n > len(src) { // each length takes a byte
		return nil, fmt.Errorf("%w: truncated", ErrValues)
	}
	off, end := len(b.Off), uint64(len(b.Data))
	for range n {
		size, width := binary.Uvarint(src)
		if end += size; width <= 0 || size > math.MaxInt32 || end > math.MaxInt32 {
			b.Off = b.Off[:off]
			return nil, fmt.Errorf("%w: a length of %d bytes", ErrValues, size)
		}
		b.Off = append(b.Off, int32(end))
		src = src[width:]
	}
	values, rest, err := cut(src, int(end)-len(b.Data))
	if err != nil {
		b.Off = b.Off[:off]
		return nil, err
	}
	b.Data = append(b.Data, values...)
	b.SetLen(b.n + n)
	return rest, nil
}

// setNulls applies a validity bitmap to the values starting at from.
func (b *Buffer) setNulls(from int, valid []byte) {
	for i := from; i < b.n; i++ {
		if bitutil.BitIsSet(valid, i-from) {
			continue
		}
		if b.nulls == 0 {
			b.markValid(0, b.n)
		}
		bitutil.ClearBit(b.valid, i)
		b.nulls++
	}
}

func cut(src []byte, n int) (head, rest []byte, err error) {
	if n > len(src) {
		return nil, nil, fmt.Errorf("%w: truncated", ErrValues)
	}
	return src[:n], src[n:], nil
}
