// Package unpack decodes the varints and byte strings in operators' state values.
package unpack

import (
	"encoding/binary"
	"errors"
)

// ErrTruncated reports a value with missing or trailing bytes.
var ErrTruncated = errors.New("the value is truncated or has trailing bytes")

// Reader consumes values from Src. Err is sticky: after a failure every read returns zero.
type Reader struct {
	Src []byte
	Err error
}

// Fail stops reading and sets Err to ErrTruncated, unless it is already set.
func (r *Reader) Fail() {
	if r.Err == nil {
		r.Err = ErrTruncated
	}
	r.Src = nil
}

// Byte returns the next byte.
func (r *Reader) Byte() byte {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.Src)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.Src = r.Src[n:]
	return v
}

// Varint reads a signed varint.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.Src)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.Src = r.Src[n:]
	return v
}

// Count reads an element count and checks that at least one byte per element remains.
func (r *Reader) Count() int {
	n := r.Uvarint()
	if n > uint64(len(r.Src)) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Bytes returns the next n bytes, not copied.
func (r *Reader) Bytes(n uint64) []byte {
	if n > uint64(len(r.Src)) {
		r.Fail()
		return nil
	}
	b := r.Src[:n:n]
	r.Src = r.Src[n:]
	return b
}

// Text reads a length-prefixed string.
func (r *Reader) Text() string { return string(r.Bytes(r.Uvarint())) }
