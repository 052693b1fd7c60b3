package columnar

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// Most keys are a single string or integer column without nulls. This fast path fuses
// KeyEncoder's passes into one, at half the cost.

// shortText is the number of bytes that one move copies, without a call.
const shortText = keySlack

// encodeOne encodes single-column keys and reports whether the fast path applied.
func encodeOne(col arrow.Array, rows []int32, n int, statePartitions int32, into *Keys) bool {
	if col.NullN() > 0 {
		return false
	}
	switch a := col.(type) {
	case *array.Int64, *array.Date64, *array.Decimal64:
		into.oneWord(Int64s(a), rows, n, statePartitions)
	case *array.String:
		off, data := a.ValueOffsets(), stringData(a.Data())
		if bytes.IndexByte(span(off, data), escape) >= 0 {
			return false
		}
		into.oneText(off, data, rows, n)
		into.hash(rows, statePartitions)
	default:
		return false
	}
	return true
}

func (k *Keys) oneWord(values []int64, rows []int32, n int, statePartitions int32) {
	k.reserve(9 * len(rows))
	k.Off = resize(k.Off, n+1)
	k.Hash = resize(k.Hash, n)
	k.Partition = resize(k.Partition, n)
	at, next := 0, int32(0)
	for _, i := range rows {
		for ; next <= i; next++ {
			k.Off[next] = int32(at)
		}
		key := k.Data[at : at+9 : at+9]
		key[0] = keyValue
		binary.BigEndian.PutUint64(key[1:], OrderedInt64(values[i]))
		at += 9
		h := hashWord(OrderedInt64(values[i]))
		k.Hash[i] = h
		k.Partition[i] = PartitionOf(h, statePartitions)
	}
	k.endOffsets(next, at)
}

// hashWord returns HashKey of the nine bytes that encode a word, by XXH3's steps for that length. The library would load the
// bytes across the two stores that have just written them, which stalls the processor.
func hashWord(ordered uint64) uint64 {
	last := bits.ReverseBytes64(ordered)
	low := (last<<8 | keyValue) ^ (0x1f67b3b7a4a44072 ^ 0x78e5c0cc4ee679cb)
	high := last ^ (0x2172ffcc7dd05a82 ^ 0x8e2443f7744608b8)
	carry, product := bits.Mul64(low, high)
	h := 9 + bits.ReverseBytes64(low) + high + (carry ^ product)
	h = (h ^ h>>37) * 0x165667919e3779f9
	return h ^ h>>32
}

// oneText leaves the hashes to a later pass. Here they would stall on the bytes that were just written.
func (k *Keys) oneText(off []int32, src []byte, rows []int32, n int) {
	size := 3 * len(rows)
	for _, i := range rows {
		size += int(off[i+1] - off[i])
	}
	k.reserve(size)
	k.Off = resize(k.Off, n+1)
	at, next := 0, int32(0)
	for _, i := range rows {
		for ; next <= i; next++ {
			k.Off[next] = int32(at)
		}
		v := src[off[i]:off[i+1]]
		key := k.Data[at : at+len(v)+3]
		key[0] = keyValue
		if len(v) <= shortText && int(off[i])+shortText <= len(src) { // the next key or the padding takes the excess
			*(*[shortText]byte)(k.Data[at+1 : at+1+shortText]) = [shortText]byte(src[off[i]:])
		} else {
			copy(key[1:], v)
		}
		key[len(v)+1], key[len(v)+2] = escape, endOfBytes
		at += len(key)
	}
	k.endOffsets(next, at)
}

// endOffsets fills the offsets after the last row.
func (k *Keys) endOffsets(next int32, at int) {
	for ; int(next) < len(k.Off); next++ {
		k.Off[next] = int32(at)
	}
}
