package columnar

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/zeebo/xxh3"
)

// A key is the concatenation of its encoded columns:
//
//	null        00
//	bool        01, then 00 or 01
//	int64       01, then 8 bytes big endian with the sign bit flipped
//	timestamp   as int64, in microseconds
//	date        as int64, in milliseconds
//	decimal     as int64, in units of its last digit
//	float64     01, then 8 bytes big endian: the sign bit flipped if it is 0, all bits if it is 1
//	others      01, then the bytes with every 00 written as 00 FF, then 00 01
//
// Keys of equal types therefore sort bytewise like their values, nulls first. No key is a
// prefix of another, and equal values have equal bytes: -0 is written as 0, and every NaN
// as one NaN that sorts above +Inf.
//
// Keys, hashes and partitions are persisted in the changelog, in state directories and in
// the names of a worker's assignments. They must never change.
const (
	keyNull  = 0x00
	keyValue = 0x01

	escape     = 0x00
	escapedNul = 0xff
	endOfBytes = 0x01
)

// keySlack is padding after Keys.Data, so that readers may load 16 bytes from any key's start.
const keySlack = 16

// KeyEncoder encodes the keys of batches and keeps its scratch memory. It is not
// for concurrent use. The zero value is ready.
type KeyEncoder struct {
	at  []int32 // by physical row: first the size of its key, then where its next column goes
	all []int32 // 0, 1, 2, ...
}

// Encode encodes the key of every row of b.Sel, made of the columns cols, into
// into, whose memory is reused. Rows outside Sel get an empty key, and an
// undefined hash and partition.
func (e *KeyEncoder) Encode(b *Batch, cols []int, statePartitions int32, into *Keys) {
	if hashed := e.encode(b, cols, statePartitions, into); !hashed {
		into.hash(e.rows(b), statePartitions)
	}
}

// hash sets Hash and Partition for some rows, whose keys are encoded.
func (k *Keys) hash(rows []int32, statePartitions int32) {
	off, data := k.Off, k.Data
	k.Hash = resize(k.Hash, len(off)-1)
	k.Partition = resize(k.Partition, len(off)-1)
	hashes, partitions := k.Hash, k.Partition
	if len(data) == 0 { // the keys of an aggregate of all rows
		h := xxh3.Hash(nil)
		partition := PartitionOf(h, statePartitions)
		for _, i := range rows {
			hashes[i], partitions[i] = h, partition
		}
		return
	}
	for _, i := range rows {
		h := xxh3.Hash(data[off[i]:off[i+1]])
		hashes[i] = h
		partitions[i] = PartitionOf(h, statePartitions)
	}
}

// EncodeValues is like Encode for bytes that are stored or compared, but not looked up. It leaves Hash and
// Partition empty.
func (e *KeyEncoder) EncodeValues(b *Batch, cols []int, into *Keys) {
	e.encode(b, cols, 1, into)
	into.Hash, into.Partition = into.Hash[:0], into.Partition[:0]
}

// encode sets Off and Data. It reports whether the fast path applied, which also sets Hash and Partition.
func (e *KeyEncoder) encode(b *Batch, cols []int, statePartitions int32, into *Keys) (hashed bool) {
	rows := e.rows(b)
	b = listsAsBytes(b, cols, rows)
	if len(cols) == 1 && encodeOne(b.Cols[cols[0]], rows, b.Rows, statePartitions, into) {
		return true
	}
	e.measure(b, cols, rows, into)
	for _, c := range cols {
		e.write(b.Cols[c], rows, into.Data)
	}
	return false
}

// rows returns b.Sel, expanding nil to all rows.
func (e *KeyEncoder) rows(b *Batch) []int32 {
	if b.Sel != nil {
		return b.Sel
	}
	for i := len(e.all); i < b.Rows; i++ {
		e.all = append(e.all, int32(i))
	}
	return e.all[:b.Rows]
}

// HashKey returns the hash of an encoded key: xxh3, 64 bits, seed 0.
func HashKey(key []byte) uint64 { return xxh3.Hash(key) }

// PartitionOf returns the state partition of a key's hash: the high half of the hash scaled
// to the number of partitions.
func PartitionOf(hash uint64, statePartitions int32) int32 {
	return int32((hash >> 32) * uint64(statePartitions) >> 32)
}

// measure sizes every key, sets Off and allocates Data.
func (e *KeyEncoder) measure(b *Batch, cols []int, rows []int32, into *Keys) {
	e.at = resize(e.at, b.Rows)
	clear(e.at)
	for _, c := range cols {
		e.addSizes(b.Cols[c], rows)
	}
	into.Off = resize(into.Off, b.Rows+1)
	total, next := int32(0), int32(0)
	for _, i := range rows {
		for ; next <= i; next++ {
			into.Off[next] = total
		}
		n := e.at[i]
		e.at[i] = total
		total += n
	}
	for ; int(next) <= b.Rows; next++ {
		into.Off[next] = total
	}
	into.reserve(int(total))
}

// reserve resizes Data to n bytes, followed by padding.
func (k *Keys) reserve(n int) {
	if cap(k.Data) < n+keySlack {
		k.Data = make([]byte, n, n+n/4+keySlack)
	}
	k.Data = k.Data[:n]
}

func resize[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n, n+n/4)
	}
	return s[:n]
}

// addSizes adds a column's encoded size to the key size of each row.
func (e *KeyEncoder) addSizes(col arrow.Array, rows []int32) {
	switch a := col.(type) {
	case *array.Boolean:
		e.addSize(col, rows, 2)
	case *array.Int64, *array.Timestamp, *array.Date64, *array.Decimal64, *array.Float64:
		e.addSize(col, rows, 9)
	case *array.String:
		e.addLengths(col, rows, a.ValueOffsets(), stringData(a.Data()))
	case *array.Binary:
		e.addLengths(col, rows, a.ValueOffsets(), stringData(a.Data()))
	default:
		panic(fmt.Sprintf("columnar: unsupported key type %s", col.DataType()))
	}
}

func (e *KeyEncoder) addSize(col arrow.Array, rows []int32, width int32) {
	if col.NullN() == 0 {
		for _, i := range rows {
			e.at[i] += width
		}
		return
	}
	for _, i := range rows {
		if col.IsNull(int(i)) {
			e.at[i]++
		} else {
			e.at[i] += width
		}
	}
}

func (e *KeyEncoder) addLengths(col arrow.Array, rows []int32, off []int32, data []byte) {
	nulls, escapes := col.NullN() > 0, bytes.IndexByte(span(off, data), escape) >= 0
	for _, i := range rows {
		if nulls && col.IsNull(int(i)) {
			e.at[i]++
			continue
		}
		n := off[i+1] - off[i] + 3
		if escapes {
			n += int32(bytes.Count(data[off[i]:off[i+1]], []byte{escape}))
		}
		e.at[i] += n
	}
}

// span returns the part of data that the offsets cover.
func span(off []int32, data []byte) []byte {
	if len(off) < 2 {
		return nil
	}
	return data[off[0]:off[len(off)-1]]
}

func stringData(d arrow.ArrayData) []byte {
	if buf := d.Buffers()[2]; buf != nil {
		return buf.Bytes()
	}
	return nil
}

// write appends a column to the key of each row. data is padded by keySlack.
func (e *KeyEncoder) write(col arrow.Array, rows []int32, data []byte) {
	switch a := col.(type) {
	case *array.Boolean:
		e.writeBools(a, rows, data)
	case *array.Int64, *array.Timestamp, *array.Date64, *array.Decimal64:
		writeWords(e, col, rows, Int64s(a), data, OrderedInt64)
	case *array.Float64:
		writeWords(e, col, rows, a.Float64Values(), data, OrderedFloat64)
	case *array.String:
		e.writeBytes(col, rows, a.ValueOffsets(), stringData(a.Data()), data)
	case *array.Binary:
		e.writeBytes(col, rows, a.ValueOffsets(), stringData(a.Data()), data)
	}
}

func (e *KeyEncoder) writeBools(col *array.Boolean, rows []int32, data []byte) {
	for _, i := range rows {
		at := e.at[i]
		if col.IsNull(int(i)) {
			data[at] = keyNull
			e.at[i] = at + 1
			continue
		}
		data[at], data[at+1] = keyValue, 0
		if col.Value(int(i)) {
			data[at+1] = 1
		}
		e.at[i] = at + 2
	}
}

func writeWords[T any](e *KeyEncoder, col arrow.Array, rows []int32, values []T, data []byte, ordered func(T) uint64) {
	nulls := col.NullN() > 0
	for _, i := range rows {
		at := e.at[i]
		if nulls && col.IsNull(int(i)) {
			data[at] = keyNull
			e.at[i] = at + 1
			continue
		}
		word := data[at : at+9 : at+9]
		word[0] = keyValue
		binary.BigEndian.PutUint64(word[1:], ordered(values[i]))
		e.at[i] = at + 9
	}
}

func (e *KeyEncoder) writeBytes(col arrow.Array, rows []int32, off []int32, src, data []byte) {
	nulls, escapes := col.NullN() > 0, bytes.IndexByte(span(off, src), escape) >= 0
	for _, i := range rows {
		at := e.at[i]
		if nulls && col.IsNull(int(i)) {
			data[at] = keyNull
			e.at[i] = at + 1
			continue
		}
		data[at] = keyValue
		at++
		v := src[off[i]:off[i+1]]
		if escapes {
			at = putEscaped(data, at, v)
		} else {
			at += int32(copy(data[at:], v))
		}
		data[at], data[at+1] = escape, endOfBytes
		e.at[i] = at + 2
	}
}

func putEscaped(data []byte, at int32, v []byte) int32 {
	for _, c := range v {
		data[at] = c
		at++
		if c == escape {
			data[at] = escapedNul
			at++
		}
	}
	return at
}

const signBit = 1 << 63

// OrderedInt64 maps integers to unsigned ones of the same order.
func OrderedInt64(v int64) uint64 { return uint64(v) ^ signBit }

// FromOrderedInt64 is the inverse of OrderedInt64.
func FromOrderedInt64(u uint64) int64 { return int64(u ^ signBit) }

// OrderedFloat64 maps numbers to unsigned integers of the same order. -0 maps to 0 and
// every NaN to one NaN, which orders above +Inf.
func OrderedFloat64(v float64) uint64 {
	switch {
	case v == 0:
		return signBit // -0 too
	case v != v:
		return math.Float64bits(math.NaN()) | signBit
	}
	u := math.Float64bits(v)
	if u&signBit != 0 {
		return ^u
	}
	return u | signBit
}

// FromOrderedFloat64 is the inverse of OrderedFloat64, except for -0 and NaNs.
func FromOrderedFloat64(u uint64) float64 {
	if u&signBit != 0 {
		return math.Float64frombits(u &^ signBit)
	}
	return math.Float64frombits(^u)
}
