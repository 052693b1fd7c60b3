// Package buffers pools the memory that records pass through, because zeroing a new buffer costs more
// than filling it. It is safe for concurrent use. A buffer that is not put back is left to the collector.
package buffers

import (
	"math/bits"
	"sync"
)

// Buffers between these sizes are pooled. Smaller ones are cheap to allocate, larger ones
// too expensive to keep. A busy client's Produce has a batch for each of a hundred partitions.
const (
	MinPooled = 4 << 10
	MaxPooled = 16 << 20
)

// pools has one pool per size class.
var pools [4 * 22]sync.Pool // of *[]byte

// sizeClass returns the size class for n bytes and the index of its pool. There are four
// classes per power of two, so at most a quarter is wasted.
func sizeClass(n int) (size, pool int) {
	shift := max(bits.Len(uint(n-1))-3, 0)
	quarters := (n-1)>>shift + 1 // 5 to 8
	return quarters << shift, 4*shift + quarters - 5
}

// Get returns a buffer of n bytes with arbitrary content.
func Get(n int) []byte {
	if n < MinPooled || n > MaxPooled {
		return make([]byte, n)
	}
	size, pool := sizeClass(n)
	if p, _ := pools[pool].Get().(*[]byte); p != nil {
		return (*p)[:n]
	}
	return make([]byte, n, size)
}

// Put recycles a buffer from Get. If strict, it poisons the buffer first.
func Put(buf []byte, strict bool) {
	if strict {
		Poison(buf)
	}
	if n := cap(buf); n >= MinPooled && n <= MaxPooled {
		if size, pool := sizeClass(n); size == n {
			pools[pool].Put(&buf)
		}
	}
}

// Poison overwrites a buffer, so that tests notice a use after its release. That could put one
// client's records into another's topic.
func Poison(buf []byte) {
	for i := range buf {
		buf[i] = 0xdb
	}
}
