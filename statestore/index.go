package statestore

import "math/bits"

// index maps the low half of a key's hash to a row id, using linear probing and
// backward-shift deletion. It is at most half full, because each extra probe is a
// mispredicted branch that costs more than the memory.
//
// An entry is tag<<32 | id+1; 0 is empty. The tag determines the home bucket, so
// growing and shifting never read a row. Partitions use the high half of the hash
// (columnar.PartitionOf), so one task's tags are not skewed.
type index struct {
	entries []uint64 // a power of two
	mask    uint32
	used    int
	limit   int // grow when used reaches it
}

const minIndex = 16

func (x *index) init(size int) {
	collectFor(8 * size)
	x.entries = make([]uint64, size)
	clear(x.entries) // a fresh page that is read before it is written faults twice
	x.mask = uint32(size - 1)
	x.limit = size / 2
	x.used = 0
}

// reserve allocates an empty index for n ids.
func (x *index) reserve(n int) { x.init(max(minIndex, 2<<bits.Len(uint(n)))) }

// clear empties the index and keeps its memory.
func (x *index) clear() {
	clear(x.entries)
	x.used = 0
}

// add inserts a new id. The caller ensures capacity.
func (x *index) add(tag uint32, id uint32) {
	pos := tag & x.mask
	for x.entries[pos] != 0 {
		pos = (pos + 1) & x.mask
	}
	x.entries[pos] = uint64(tag)<<32 | uint64(id+1)
	x.used++
}

// grow allocates or doubles the index.
func (x *index) grow() {
	old := x.entries
	x.init(max(minIndex, 2*len(old)))
	for _, e := range old {
		if e != 0 {
			x.add(uint32(e>>32), uint32(e)-1)
		}
	}
}

// remove deletes an existing id and closes the gap: each later entry of the run shifts
// back, unless its home bucket lies between the gap and itself.
func (x *index) remove(tag uint32, id uint32) {
	want := uint64(tag)<<32 | uint64(id+1)
	pos := tag & x.mask
	for x.entries[pos] != want {
		if x.entries[pos] == 0 { // without this check, the loop would never end
			panic("statestore: a row is not in its table's index; its key was upserted with a wrong hash, or has been overwritten")
		}
		pos = (pos + 1) & x.mask
	}
	gap := pos
	for {
		pos = (pos + 1) & x.mask
		e := x.entries[pos]
		if e == 0 {
			break
		}
		home := uint32(e>>32) & x.mask
		if (pos-home)&x.mask >= (pos-gap)&x.mask {
			x.entries[gap] = e
			gap = pos
		}
	}
	x.entries[gap] = 0
	x.used--
}
