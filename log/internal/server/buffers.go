package server

import (
	"math/bits"
	"sync"
)

// Buffers between these sizes are pooled. Smaller ones are cheap to allocate, larger ones
// too expensive to keep. A busy client's Produce has a batch for each of a hundred partitions.
const (
	minKeptBuffer = 4 << 10
	maxKeptBuffer = 16 << 20
)

// maxKeptReply bounds a buffer that is kept for encoding other responses.
const maxKeptReply = 256 << 10

// buffers has one pool per size class. Zeroing a new buffer costs more than filling it.
var buffers [4 * 22]sync.Pool // of *[]byte

// bufferSize returns the size class for n bytes and the index of its pool. There are four
// classes per power of two, so at most a quarter is wasted.
func bufferSize(n int) (size, pool int) {
	shift := max(bits.Len(uint(n-1))-3, 0)
	quarters := (n-1)>>shift + 1 // 5 to 8
	return quarters << shift, 4*shift + quarters - 5
}

// GetBuffer returns a buffer of n bytes with arbitrary content.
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

// PutBuffer recycles a buffer from GetBuffer. If strict, it overwrites the buffer first to
// expose use after release, which could put one client's records into another's topic.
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

// release frees the frame's bytes and reservation. It may be called twice.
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
