package parquet

import (
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/operators/columnar"
)

// A chunk gets a dictionary if its values repeat minRepeats times on average, and it fits these limits.
const (
	minRepeats         = 4
	maxEntries         = 1 << 15
	maxDictionaryBytes = 1 << 20
)

// dictionary finds the distinct values of a chunk, in the order in which they appear.
type dictionary struct {
	entries columnar.Buffer
	indexes []int32 // by value
	table   []int32 // open addressing: an entry's index plus 1, or 0
}

// build reports whether a dictionary is worthwhile for the values.
func (d *dictionary) build(v *columnar.Buffer) bool {
	limit := min(v.Len()/minRepeats, maxEntries)
	if limit == 0 || v.Type.Kind == columnar.Bool || v.Type.Kind == columnar.Float64 {
		return false
	}
	d.entries.Reset(v.Type)
	d.indexes, d.table = sized(d.indexes, v.Len()), sized(d.table, 2<<bits.Len(uint(limit)))
	clear(d.table)
	for i := range d.indexes {
		if len(v.I64) > 0 {
			d.indexes[i] = d.number(v.I64[i])
		} else {
			d.indexes[i] = d.bytes(bytesAt(v, i))
		}
		if d.entries.Len() > limit || len(d.entries.Data) > maxDictionaryBytes {
			return false
		}
	}
	return true
}

func (d *dictionary) number(n int64) int32 {
	high, low := bits.Mul64(uint64(n), 0x9e3779b97f4a7c15)
	for at := (high ^ low) >> 20; ; at++ {
		entry := &d.table[at&uint64(len(d.table)-1)]
		if *entry == 0 {
			d.entries.AppendInt64(n)
			*entry = int32(d.entries.Len())
		}
		if d.entries.I64[*entry-1] == n {
			return *entry - 1
		}
	}
}

func (d *dictionary) bytes(value []byte) int32 {
	for at := xxh3.Hash(value); ; at++ {
		entry := &d.table[at&uint64(len(d.table)-1)]
		if *entry == 0 {
			d.entries.AppendBytes(value)
			*entry = int32(d.entries.Len())
		}
		if string(bytesAt(&d.entries, int(*entry-1))) == string(value) {
			return *entry - 1
		}
	}
}
