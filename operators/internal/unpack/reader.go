// Package unpack reads what operators have packed into values of their state.
package unpack

import (
	"encoding/binary"
	"errors"
)

// ErrCut is the error of a Reader that has been asked for more than there is.
var ErrTruncated = errors.New("the value is truncated or has trailing bytes")

// Reader takes values off the front of Src. After the first failure Err stays, and every
// value is zero.
type Reader struct {
	Src []byte
	Err error
}

// Fail ends the reading with ErrCut, unless it has failed.
func (r *Reader) Fail() {
	if r.Err == nil {
		r.Err = ErrTruncated
	}
	r.Src = nil
}

// Byte is the next byte.
func (r *Reader) Byte() byte {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Uvarint is what binary.AppendUvarint has written.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.Src)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.Src = r.Src[n:]
	return v
}

// Varint is what binary.AppendVarint has written.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.Src)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.Src = r.Src[n:]
	return v
}

// Count is a number of things that take a byte each at least.
func (r *Reader) Count() int {
	n := r.Uvarint()
	if n > uint64(len(r.Src)) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Bytes is the next n bytes, not copied.
func (r *Reader) Bytes(n uint64) []byte {
	if n > uint64(len(r.Src)) {
		r.Fail()
		return nil
	}
	b := r.Src[:n:n]
	r.Src = r.Src[n:]
	return b
}

// Text is bytes behind their length.
func (r *Reader) Text() string { return string(r.Bytes(r.Uvarint())) }
