package plain

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
)

// maxDecodedBytes bounds the memory of one decoded value, apart from its strings. A zero struct
// takes one byte on the wire whatever its size, so the input's length is not enough of a bound.
const maxDecodedBytes = 256 << 20

// ErrMalformed means that bytes are not the encoding of the expected type.
var ErrMalformed = errors.New("malformed message")

// Decode reads b into the zero value that into points to, whose type must pass Check. The
// result does not alias b.
func (c *Codec) Decode(b []byte, into any) error {
	d := decoder{codec: c, budget: maxDecodedBytes}
	d.whole(b, reflect.ValueOf(into).Elem())
	return d.err
}

// decoder reads values. Errors are sticky: after the first, every read returns zero.
type decoder struct {
	codec  *Codec
	b      []byte
	budget uint64
	err    error
}

func (d *decoder) require(ok bool, otherwise string) bool {
	if !ok && d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrMalformed, otherwise)
	}
	return d.err == nil
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if !d.require(n > 0, "no varint") {
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) take(n uint64) (b []byte) {
	if d.require(n <= uint64(len(d.b)), "a length exceeds the message") {
		b, d.b = d.b[:n], d.b[n:]
	}
	return b
}

// reserve accounts for n values of type t, each of which takes a byte of input at least.
func (d *decoder) reserve(n uint64, t reflect.Type) bool {
	size := n * uint64(t.Size())
	if d.require(n <= uint64(len(d.b)) && size <= d.budget, "too many elements") {
		d.budget -= size
	}
	return d.err == nil
}

// whole reads v from exactly b.
func (d *decoder) whole(b []byte, v reflect.Value) {
	rest := d.b
	d.b = b
	d.value(v)
	d.require(len(d.b) == 0, "bytes after a value")
	d.b = rest
}

func (d *decoder) value(v reflect.Value) {
	if custom, ok := d.codec.custom[v.Type()]; ok {
		if err := custom.decode(d.take(d.uvarint()), v); err != nil {
			d.require(false, err.Error())
		}
		return
	}
	switch kind := v.Kind(); {
	case v.CanInt():
		zigzag := d.uvarint()
		n := int64(zigzag>>1) ^ -int64(zigzag&1)
		d.require(!v.OverflowInt(n), "number out of range")
		v.SetInt(n)
	case v.CanUint():
		n := d.uvarint()
		d.require(!v.OverflowUint(n), "number out of range")
		v.SetUint(n)
	case v.CanFloat():
		v.SetFloat(math.Float64frombits(d.uvarint()))
	case kind == reflect.Bool:
		v.SetBool(d.uvarint() != 0)
	case kind == reflect.String:
		v.SetString(string(d.take(d.uvarint())))
	case kind == reflect.Struct:
		d.fields(v)
	case kind == reflect.Array:
		d.elements(v)
	default:
		if n := d.uvarint(); n > 0 {
			d.allocate(v, n-1)
		}
	}
}

// allocate reads a non-nil pointer, or a non-nil slice or map of n elements.
func (d *decoder) allocate(v reflect.Value, n uint64) {
	switch t := v.Type(); {
	case isBytes(v):
		v.SetBytes(bytes.Clone(d.take(n)))
	case t.Kind() == reflect.Pointer && d.reserve(1, t.Elem()):
		v.Set(reflect.New(t.Elem()))
		d.value(v.Elem())
	case t.Kind() == reflect.Slice && d.reserve(n, t.Elem()):
		v.Set(reflect.MakeSlice(t, int(n), int(n)))
		d.elements(v)
	case t.Kind() == reflect.Map && d.reserve(n, t.Key()) && d.reserve(n, t.Elem()):
		v.Set(reflect.MakeMap(t))
		for ; n > 0 && d.err == nil; n-- {
			key, element := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
			d.value(key)
			d.value(element)
			v.SetMapIndex(key, element)
		}
	}
}

func (d *decoder) elements(v reflect.Value) {
	for i := 0; i < v.Len() && d.err == nil; i++ {
		d.value(v.Index(i))
	}
}

func (d *decoder) fields(v reflect.Value) {
	for {
		name := d.take(d.uvarint())
		if len(name) == 0 {
			return
		}
		value := d.take(d.uvarint())
		if f, known := v.Type().FieldByName(string(name)); known && len(f.Index) == 1 {
			d.whole(value, v.Field(f.Index[0]))
		}
	}
}
