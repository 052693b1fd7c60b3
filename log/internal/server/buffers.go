package server

import (
	"math/bits"
	"sync"
)

// Buffers between these sizes are reused. Smaller ones are cheap to make, larger
// ones too expensive to keep. The usual Produce of a busy client has a batch of 1 MiB
// for each of a few partitions.
const (
	minKeptBuffer = 4 << 10
	maxKeptBuffer = 4 << 20
)

// maxKeptReply bounds a buffer that is kept for encoding other responses.
const maxKeptReply = 256 << 10

// buffers holds those that wait for their next use, one pool for each size. A buffer that
// is new has to be cleared, which costs more than reading records into it.
var buffers [4 * 20]sync.Pool // of *[]byte

// bufferSize is the capacity of buffers for n bytes, at most a quarter more, and the index
// of their pool. There are four sizes between a power of two and the next.
func bufferSize(n int) (size, pool int) {
	shift := max(bits.Len(uint(n-1))-3, 0)
	quarters := (n-1)>>shift + 1 // 5 to 8
	return quarters << shift, 4*shift + quarters - 5
}

// GetBuffer returns a buffer of n bytes with any content.
func GetBuffer(n int) []byte {
	if n < minKeptBuffer || n > maxKeptBuffer {
		return make([]byte, n)
	}
	size, pool := bufferSize(n)
	if p, _ := buffers[pool].Get().(*[]byte); p != nil {
		return (*p)[:n]
	}
	return make([]byte, n, size)
}

// PutBuffer ends the life of a buffer from takeBuffer. Under Strict it is overwritten
// first: what still refers to it is found out by its checksum or its garbage. (A buffer
// given back while in flight once put one client's records into another's topic.)
func PutBuffer(buf []byte, strict bool) {
	if strict {
		overwrite(buf)
	}
	if n := cap(buf); n >= minKeptBuffer && n <= maxKeptBuffer {
		if size, pool := bufferSize(n); size == n {
			buffers[pool].Put(&buf)
		}
	}
}

func overwrite(buf []byte) {
	for i := range buf {
		buf[i] = 0xdb
	}
}

// release ends the life of a frame's bytes and returns its memory. It may be called twice.
func (f *frame) release(strict bool) {
	switch {
	case !f.mapped:
		PutBuffer(f.rest, strict)
	default:
		if strict {
			overwrite(f.rest)
		}
		unmapBuffer(f.rest)
	}
	f.rest, f.mapped = nil, false
	f.reserved.Release()
}
