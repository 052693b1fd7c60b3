// Package field encodes the fields of metadata records and of the values in the metadata log:
// varints, ids, strings and counted lists. It does not frame or checksum them.
package field

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrMalformed means that bytes are not the expected fields.
var ErrMalformed = errors.New("malformed metadata record")

// MaxStringBytes bounds a decoded string; config values are the longest.
const MaxStringBytes = 1 << 16

// Tag is a field that was added after the record's version was fixed. A program keeps those
// that it does not know.
type Tag struct {
	Number uint64
	Value  []byte
}

// Find returns the value of a tag, or nil.
func Find(tags []Tag, number uint64) []byte {
	for _, t := range tags {
		if t.Number == number {
			return t.Value
		}
	}
	return nil
}

// Encoder appends fields to B. It cannot fail.
type Encoder struct{ B []byte }

// Uvarint appends an unsigned number.
func (e *Encoder) Uvarint(v uint64) { e.B = binary.AppendUvarint(e.B, v) }

// Varint appends a signed number.
func (e *Encoder) Varint(v int64) { e.B = binary.AppendVarint(e.B, v) }

// ID appends 16 bytes.
func (e *Encoder) ID(v [16]byte) { e.B = append(e.B, v[:]...) }

// Text appends the length of v, then v.
func (e *Encoder) Text(v string) { e.Uvarint(uint64(len(v))); e.B = append(e.B, v...) }

// Int32s appends a list of numbers.
func (e *Encoder) Int32s(vs []int32) { EncodeList(e, vs, func(v int32) { e.Varint(int64(v)) }) }

// Bool appends 1 or 0.
func (e *Encoder) Bool(v bool) {
	if v {
		e.Uvarint(1)
	} else {
		e.Uvarint(0)
	}
}

// Tags ends a record's body.
func (e *Encoder) Tags(tags []Tag) {
	EncodeList(e, tags, func(t Tag) {
		e.Uvarint(t.Number)
		e.Text(string(t.Value))
	})
}

// EncodeList appends the length of list, then calls one for each element.
func EncodeList[T any](e *Encoder, list []T, one func(T)) {
	e.Uvarint(uint64(len(list)))
	for _, v := range list {
		one(v)
	}
}

// Decoder consumes fields from B and returns copies. Err is sticky: after the first, every
// read returns zero.
type Decoder struct {
	B   []byte
	Err error
	// Extended is set for the body of a record in version 2.
	Extended bool
}

// Fail sets Err, unless it is set.
func (d *Decoder) Fail(why string) {
	if d.Err == nil {
		d.B, d.Err = nil, fmt.Errorf("%w: %s", ErrMalformed, why)
	}
}

// Uvarint reads an unsigned number.
func (d *Decoder) Uvarint() uint64 { return varint(d, binary.Uvarint) }

// Varint reads a signed number.
func (d *Decoder) Varint() int64 { return varint(d, binary.Varint) }

func varint[T uint64 | int64](d *Decoder, read func([]byte) (T, int)) T {
	v, n := read(d.B)
	if n <= 0 {
		d.Fail("no varint")
		return 0
	}
	d.B = d.B[n:]
	return v
}

// Ranged reads a signed number that must lie in [lo, hi].
func (d *Decoder) Ranged(lo, hi int64) int64 {
	v := d.Varint()
	if v < lo || v > hi {
		d.Fail("number out of range")
		return 0
	}
	return v
}

// Int32 reads a signed number that must fit 32 bits.
func (d *Decoder) Int32() int32 { return int32(d.Ranged(-1<<31, 1<<31-1)) }

// Int16 reads a signed number that must fit 16 bits.
func (d *Decoder) Int16() int16 { return int16(d.Ranged(-1<<15, 1<<15-1)) }

// Bool reads 1 or 0.
func (d *Decoder) Bool() bool {
	v := d.Uvarint()
	if v > 1 {
		d.Fail("neither true nor false")
	}
	return v == 1
}

// ID reads 16 bytes.
func (d *Decoder) ID() (id [16]byte) {
	if len(d.B) < len(id) {
		d.Fail("no id")
		return id
	}
	d.B = d.B[copy(id[:], d.B):]
	return id
}

// Text reads a string.
func (d *Decoder) Text() string {
	n := d.Uvarint()
	if n > MaxStringBytes || n > uint64(len(d.B)) {
		d.Fail("string too long")
		return ""
	}
	s := string(d.B[:n])
	d.B = d.B[n:]
	return s
}

// Bytes reads a string as bytes, returning nil if it is empty.
func (d *Decoder) Bytes() []byte { return append([]byte(nil), d.Text()...) }

// Int32s reads a list of numbers.
func (d *Decoder) Int32s() []int32 { return DecodeList(d, 1, d.Int32) }

// Tags reads the end of a record's body.
func (d *Decoder) Tags() []Tag {
	last := int64(-1)
	return DecodeList(d, 2, func() Tag {
		t := Tag{Number: d.Uvarint(), Value: []byte(d.Text())}
		if t.Number > 1<<32 || int64(t.Number) <= last {
			d.Fail("tags out of order")
		}
		last = int64(t.Number)
		return t
	})
}

// DecodeList reads a counted list whose elements take minBytes each at least.
func DecodeList[T any](d *Decoder, minBytes uint64, one func() T) []T {
	n := d.Uvarint()
	if n > uint64(len(d.B))/minBytes {
		d.Fail("list longer than the record")
		return nil
	}
	if n == 0 {
		return nil
	}
	list := make([]T, 0, n)
	for range n {
		list = append(list, one())
	}
	return list
}
