package fit

import (
	"bytes"
	"cmp"
)

// The functions of this file take integers in big-endian two's complement, which have at least one byte.

// TrimSigned returns n without the leading bytes that only repeat its sign.
func TrimSigned(n []byte) []byte {
	for len(n) > 1 && n[0] == byte(int8(n[1])>>7) {
		n = n[1:]
	}
	return n
}

// AppendSigned appends n in a number of bytes, which must hold it.
func AppendSigned(dst, n []byte, size int) []byte {
	for range size - len(n) {
		dst = append(dst, byte(int8(n[0])>>7))
	}
	return append(dst, n[max(len(n)-size, 0):]...)
}

// CompareSigned compares two integers of the same size.
func CompareSigned(a, b []byte) int {
	return cmp.Or(cmp.Compare(int8(a[0]), int8(b[0])), bytes.Compare(a, b))
}
