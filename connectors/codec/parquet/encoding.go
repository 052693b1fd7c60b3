package parquet

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/parquet-go/bitpack"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/operators/columnar"
)

var errShortPage = damaged("a page has fewer values than its header says")

// sized returns n elements of undefined content, in the memory of s if that suffices.
func sized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// decoder decodes the values of pages. Each method reads a known number of values, whereas the
// library's decoders allocate for any number that the data states.
type decoder struct {
	padded []byte // the assembly of bitpack reads beyond its input
	plain  []byte
	int32s []int32

	prefixes, lengths []int64
}

// values fills dst, which has the leaf's stored type, with n values.
func (d *decoder) values(dst *columnar.Buffer, t *leafType, encoding format.Encoding, src []byte, n int) (err error) {
	dst.Reset(dst.Type)
	integers, bytes := t.physical == format.Int32 || t.physical == format.Int64, dst.Type.Kind == columnar.Bytes
	switch {
	case n == 0:
	case encoding == format.Plain:
		err = decodePlain(dst, t, src, n)
	case encoding == format.RLE && t.physical == format.Boolean:
		err = d.booleans(dst, src, n)
	case encoding == format.ByteStreamSplit && t.width > 0:
		err = d.byteStreams(dst, t, src, n)
	case encoding == format.DeltaBinaryPacked && integers:
		dst.I64 = sized(dst.I64, n)
		_, err = d.deltas(dst.I64, src, 8*t.width)
	case encoding == format.DeltaLengthByteArray && bytes:
		err = d.suffixes(dst, t, src, n, nil)
	case encoding == format.DeltaByteArray && bytes:
		d.prefixes = sized(d.prefixes, n)
		if src, err = d.deltas(d.prefixes, src, 32); err == nil {
			err = d.suffixes(dst, t, src, n, d.prefixes)
		}
	default:
		return fmt.Errorf("the encoding %s of %s is not supported", encoding, t.physical)
	}
	dst.SetLen(n)
	return err
}

func decodePlain(dst *columnar.Buffer, t *leafType, src []byte, n int) error {
	if len(src) < n*t.width || len(src) < (n+7)/8 {
		return errShortPage
	}
	switch dst.Type.Kind {
	case columnar.Int64:
		dst.I64 = sized(dst.I64, n)
		plainIntegers(dst.I64, src, t.width)
	case columnar.Float64:
		dst.F64 = sized(dst.F64, n)
		plainFloats(dst.F64, src, t.width)
	default:
		dst.Off = sized(dst.Off, n+1)
		if t.width == 0 {
			return plainByteArrays(dst, src)
		}
		dst.Data = append(dst.Data, src[:n*t.width]...)
		for i := range dst.Off {
			dst.Off[i] = int32(i * t.width)
		}
	}
	return nil
}

func plainIntegers(dst []int64, src []byte, width int) {
	switch width {
	case 8:
		for i := range dst {
			dst[i] = int64(binary.LittleEndian.Uint64(src[8*i:]))
		}
	case 4:
		for i := range dst {
			dst[i] = int64(int32(binary.LittleEndian.Uint32(src[4*i:])))
		}
	default:
		for i := range dst {
			dst[i] = int64(src[i/8] >> (i % 8) & 1)
		}
	}
}

func plainFloats(dst []float64, src []byte, width int) {
	if width == 4 {
		for i := range dst {
			dst[i] = float64(math.Float32frombits(binary.LittleEndian.Uint32(src[4*i:])))
		}
		return
	}
	for i := range dst {
		dst[i] = math.Float64frombits(binary.LittleEndian.Uint64(src[8*i:]))
	}
}

// plainByteArrays reads as many values as dst has offsets for.
func plainByteArrays(dst *columnar.Buffer, src []byte) error {
	data := sized(dst.Data, len(src))
	ends := dst.Off[1:]
	end := 0
	for i := range ends {
		if len(src) < 4 || int64(binary.LittleEndian.Uint32(src)) > int64(len(src)-4) {
			return errShortPage
		}
		n := int(binary.LittleEndian.Uint32(src))
		if src = src[4:]; n <= shortBytes && len(src) >= shortBytes {
			*(*[shortBytes]byte)(data[end:]) = *(*[shortBytes]byte)(src)
		} else {
			copy(data[end:], src[:n])
		}
		src, end = src[n:], end+n
		ends[i] = int32(end)
	}
	dst.Data = data[:end]
	return nil
}

func (d *decoder) byteStreams(dst *columnar.Buffer, t *leafType, src []byte, n int) error {
	if len(src) != n*t.width {
		return errShortPage
	}
	d.plain = sized(d.plain, len(src))
	for k := range t.width {
		for i, b := range src[k*n : (k+1)*n] {
			d.plain[i*t.width+k] = b
		}
	}
	return decodePlain(dst, t, d.plain, n)
}

func (d *decoder) booleans(dst *columnar.Buffer, src []byte, n int) error {
	runs, _, err := cutSized(src)
	if err != nil {
		return err
	}
	d.int32s, dst.I64 = sized(d.int32s, n), sized(dst.I64, n)
	err = d.runs(d.int32s, runs, 1)
	for i, v := range d.int32s {
		dst.I64[i] = int64(v)
	}
	return err
}

// cutSized splits src after the part whose length it begins with.
func cutSized(src []byte) (part, rest []byte, err error) {
	if len(src) < 4 || int64(binary.LittleEndian.Uint32(src)) > int64(len(src)-4) {
		return nil, nil, errShortPage
	}
	end := 4 + int(binary.LittleEndian.Uint32(src))
	return src[4:end], src[end:], nil
}

// runs fills dst from runs of repeated or packed numbers of a width in bits.
func (d *decoder) runs(dst []int32, src []byte, width int) error {
	if width > 32 {
		return damaged("a page has numbers of %d bits", width)
	}
	d.padded = append(append(d.padded[:0], src...), make([]byte, 2*bitpack.PaddingInt32)...)
	for src = d.padded[:len(src)]; len(dst) > 0; {
		head, size := binary.Uvarint(src)
		if size <= 0 || head > math.MaxUint32 {
			return errShortPage
		}
		src = src[size:]
		count, packed := int(head>>1), head&1 == 1
		n := min(count, len(dst))
		used := (width + 7) / 8
		needed := (width + 7) / 8
		if packed { // in groups of 8; writers may cut the last one short
			n = min(8*count, len(dst))
			used, needed = min(count*width, len(src)), (n*width+7)/8
		}
		if needed > len(src) {
			return errShortPage
		}
		if packed && width > 0 {
			bitpack.Unpack(dst[:n], src[:cap(src)], uint(width))
		} else {
			fill(dst[:n], int32(binary.LittleEndian.Uint32(src[:4])&(1<<(8*used)-1)))
		}
		dst, src = dst[n:], src[used:]
	}
	return nil
}

func fill(dst []int32, v int32) {
	for i := range dst {
		dst[i] = v
	}
}

// isOneRun reports whether runs begin with n times the number v, which is below 256.
func isOneRun(runs []byte, n int, v uint8) bool {
	head, size := binary.Uvarint(runs)
	return size > 0 && size < len(runs) && head&1 == 0 && head>>1 >= uint64(n) && runs[size] == v
}
