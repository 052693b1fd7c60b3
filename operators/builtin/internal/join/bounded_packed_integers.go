package join

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// Touching new memory costs more than joining the rows in it, so a block stores integers in as few bytes as they need.
// The sizes are in bytes:
//
//	least value (8)   width (1)   each value's distance from the least (width)   padding (8)
//
// The padding lets every value be written and read as one word.
const packedHeader, packedPadding = 9, 8

// appendPacked appends one or more integers to dst.
func appendPacked(dst []byte, values []int64) []byte {
	least, most := values[0], values[0]
	for _, v := range values {
		least, most = min(least, v), max(most, v)
	}
	width := (bits.Len64(uint64(most-least)) + 7) / 8
	dst = append(binary.LittleEndian.AppendUint64(dst, uint64(least)), byte(width))
	at, size := len(dst), width*len(values)+packedPadding
	dst = slices.Grow(dst, size)[:at+size]
	for _, v := range values {
		binary.LittleEndian.PutUint64(dst[at:at+8:at+8], uint64(v-least))
		at += width
	}
	return dst
}

// unpack appends the n integers at the start of src to dst, and returns the rest of src too.
func unpack(dst []int64, src []byte, n int) ([]int64, []byte) {
	least, width := int64(binary.LittleEndian.Uint64(src)), int(src[8])
	mask, at := uint64(1)<<(8*width)-1, packedHeader
	dst = slices.Grow(dst, n)[:len(dst)+n]
	added := dst[len(dst)-n:]
	for i := range added {
		added[i] = least + int64(binary.LittleEndian.Uint64(src[at:at+8:at+8])&mask)
		at += width
	}
	return dst, src[at+packedPadding:]
}
