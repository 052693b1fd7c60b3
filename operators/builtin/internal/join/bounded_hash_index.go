package join

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// noRow ends a chain of rows.
const noRow = -1

// hashIndex finds the rows that have given values in some columns. It has a slot for each distinct key, with
// linear probing, and chains the rows of a key in their order.
type hashIndex struct {
	byInteger bool // the key is one integer, which is compared as it is
	keys      indexKeys
	probe     indexKeys
	slots     []int32 // a key's first row plus one, or 0
	shift     int     // the right shift that turns a hash into a slot
	next      []int32 // by row: the next row with the same key, or noRow
}

// indexKeys holds the keys of some rows.
type indexKeys struct {
	words   []int64 // the integers, or the hashes of encoded
	encoded columnar.Keys
	encoder columnar.KeyEncoder
}

func (k *indexKeys) set(r *columnRows, columns []int, byInteger bool) {
	if byInteger {
		k.words = r.cols[columns[0]].I64
		return
	}
	k.encoder.EncodeValues(r.batch(), columns, &k.encoded)
	k.words = slices.Grow(k.words[:0], r.rows)
	for i := range int32(r.rows) {
		k.words = append(k.words, int64(columnar.HashKey(k.encoded.Key(i))))
	}
}

// newHashIndex indexes the rows that are not marked in skip, which may be nil.
func newHashIndex(r *columnRows, columns []int, byInteger bool, skip []bool) *hashIndex {
	// Most probes of a small index miss, and end at once if it is sparse.
	size := bits.Len(uint(max(2*r.rows, min(16*r.rows, 1<<15))))
	x := &hashIndex{byInteger: byInteger, slots: make([]int32, 1<<size), shift: 64 - size, next: make([]int32, r.rows)}
	x.keys.set(r, columns, byInteger)
	for i := int32(r.rows) - 1; i >= 0; i-- {
		x.next[i] = noRow
		if skip == nil || !skip[i] {
			slot := x.slot(&x.keys, i)
			x.next[i], *slot = *slot-1, i+1
		}
	}
	return x
}

// find returns the first match of each row of r, or noRow. It reuses the memory of first.
func (x *hashIndex) find(first []int32, r *columnRows, columns []int) []int32 {
	x.probe.set(r, columns, x.byInteger)
	first = slices.Grow(first[:0], r.rows)[:r.rows]
	for i, word := range x.probe.words { // without a branch, so that the cache misses overlap
		first[i] = x.slots[x.home(word)] - 1
	}
	for i, row := range first {
		if row != noRow && !(x.byInteger && x.keys.words[row] == x.probe.words[i]) {
			first[i] = *x.slot(&x.probe, int32(i)) - 1
		}
	}
	return first
}

// home returns the first slot to try. It mixes twice, since keys are often multiples of one number.
func (x *hashIndex) home(word int64) int {
	const golden = 0x9e3779b97f4a7c15
	h := uint64(word) * golden
	return int((h ^ h>>32) * golden >> x.shift)
}

// slot returns the slot of the i-th key of k, or the empty slot in which that key belongs.
func (x *hashIndex) slot(k *indexKeys, i int32) *int32 {
	word := k.words[i]
	for at := x.home(word); ; at = (at + 1) & (len(x.slots) - 1) {
		row := x.slots[at] - 1
		if row == noRow || x.keys.words[row] == word && (x.byInteger || bytes.Equal(x.keys.encoded.Key(row), k.encoded.Key(i))) {
			return &x.slots[at]
		}
	}
}
