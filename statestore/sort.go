package statestore

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"
)

// Sorter sorts a table's rows by key and reuses its memory between calls.
//
// Comparing rows would cost a mispredicted branch, and for long keys two cache misses, some twenty
// times per row. So it sorts words that hold a row's id below a digit: the first four bytes in which
// the keys differ. Rows with equal digits are then sorted by their next digit.
type Sorter struct {
	refs  []uint64 // digit<<32 | id
	spare []uint64 // as long as refs
	slots []Slot
}

const (
	digitBytes = 4
	// minRadix is the number of refs from which counting beats comparing.
	minRadix = 64
)

// Sort returns the slots of all keys, ordered by key bytes and then by partition. The
// slice is valid until the next Sort.
func (s *Sorter) Sort(t *Table) []Slot {
	t.mustBeWhole()
	return s.result(t, s.sort(t, flagLive, true))
}

// sortDirty returns the slots of all dirty rows by (partition, key), as Pebble orders
// them. It gives them flagSorted.
func sortDirty(t *Table) []Slot {
	var s Sorter // its memory is outside the budget, and a checkpoint can last long
	return s.result(t, s.sort(t, flagDirty, false))
}

// sort returns refs of the rows that have a flag, by (key, partition) or by (partition, key).
func (s *Sorter) sort(t *Table, flag uint64, keyFirst bool) []uint64 {
	n, mark := t.live, uint64(0)
	first := uint32(0)
	if flag == flagDirty {
		n, mark = t.dirty, flagSorted
		first = t.firstDirty()
	}
	s.refs = slices.Grow(s.refs[:0], n)
	for id := first; id < t.next; id++ {
		if meta := t.rows[id*t.width+rowMeta]; meta&flag != 0 {
			t.rows[id*t.width+rowMeta] = meta | mark
			s.refs = append(s.refs, uint64(rowPartition(meta))<<32|uint64(id))
		}
	}
	if flag == flagDirty && len(s.refs) > 0 {
		t.dirtyFrom = uint32(s.refs[0])
	}
	collectFor(12 * (n - cap(s.spare))) // with the result
	s.spare = slices.Grow(s.spare[:0], len(s.refs))[:len(s.refs)]
	if keyFirst {
		s.byKey(t, s.refs, 0)
	} else {
		s.byDigit(t, s.refs, 0)
	}
	return s.refs
}

// byKey sorts rows whose zero-padded keys are equal before the byte at depth.
func (s *Sorter) byKey(t *Table, refs []uint64, depth int) {
	words := s.spare[:len(refs)]
	for len(refs) > 1 {
		differ, longest := uint64(0), 0
		for i, ref := range refs {
			word, n := t.keyWord(uint32(ref), depth)
			words[i] = word
			differ, longest = differ|(word^words[0]), max(longest, n)
		}
		equal := bits.LeadingZeros64(differ) / 8
		if differ == 0 && longest <= depth+8 {
			sortTies(t, refs)
			return
		}
		depth += equal
		if equal > 8-digitBytes {
			continue
		}
		for i, word := range words {
			refs[i] = word<<(8*equal)>>32<<32 | uint64(uint32(refs[i]))
		}
		s.byDigit(t, refs, depth+digitBytes)
		return
	}
}

// byDigit sorts refs by their digits, and those with equal digits by key from the byte at depth.
func (s *Sorter) byDigit(t *Table, refs []uint64, depth int) {
	if len(refs) < minRadix {
		slices.Sort(refs)
	} else {
		radixSort(refs, s.spare[:len(refs)])
	}
	prefetched := 0
	for from, i := 0, 1; i <= len(refs); i++ {
		if i < len(refs) && refs[i]>>32 == refs[from]>>32 {
			continue
		}
		if i-from > 1 {
			if from >= prefetched && t.arena.used > 0 && len(refs) >= PrefetchRows { // text has many ties in four bytes
				t.prefetchTouched(refs[from:])
				prefetched = from + PrefetchRows
			}
			s.byKey(t, refs[from:i], depth)
		}
		from = i
	}
}

// radixSort sorts refs by their digits, with a pass for each byte in which these differ.
func radixSort(refs, spare []uint64) {
	var counts [digitBytes][256]uint32
	for _, ref := range refs {
		counts[0][byte(ref>>32)]++
		counts[1][byte(ref>>40)]++
		counts[2][byte(ref>>48)]++
		counts[3][byte(ref>>56)]++
	}
	from, to := refs, spare
	for i := range counts {
		next, shift := &counts[i], (32+8*i)&63
		if int(next[byte(from[0]>>shift)]) == len(from) {
			continue
		}
		sum := uint32(0)
		for b, n := range next {
			next[b], sum = sum, sum+n
		}
		for _, ref := range from {
			b := byte(ref >> shift)
			to[next[b]] = ref
			next[b]++
		}
		from, to = to, from
	}
	if &from[0] != &refs[0] {
		copy(refs, from)
	}
}

// sortTies sorts rows whose keys differ at most in trailing zeros.
func sortTies(t *Table, refs []uint64) {
	slices.SortFunc(refs, func(x, y uint64) int {
		a, b := t.row(uint32(x)), t.row(uint32(y))
		return cmp.Or(t.compareKeys(a, b), cmp.Compare(rowPartition(a[rowMeta]), rowPartition(b[rowMeta])))
	})
}

// keyWord returns eight bytes of a row's zero-padded key, big endian, and the key's length.
func (t *Table) keyWord(id uint32, from int) (word uint64, n int) {
	row := t.rows[id*t.width:][:rowHeader]
	if n = int(row[rowMeta] & keyLenMask >> keyLenShift); n != longKey {
		if from < 8 {
			return row[rowKey0]<<(8*from) | row[rowKey1]>>(64-8*from), n
		}
		return row[rowKey1] << (8 * (from - 8)), n
	}
	if from == 0 { // spares a cache miss in the arena
		return row[rowKey0], int(row[rowKey1] & maxString)
	}
	key := t.arena.get(row[rowKey1])
	if from+8 <= len(key) {
		return binary.BigEndian.Uint64(key[from:]), len(key)
	}
	return binary.BigEndian.Uint64(key[len(key)-8:]) << (8 * (from + 8 - len(key))), len(key)
}

func (s *Sorter) result(t *Table, refs []uint64) []Slot {
	s.slots = slices.Grow(s.slots[:0], len(refs))[:len(refs)]
	for i, ref := range refs {
		s.slots[i] = uint32(ref)*t.width + rowHeader
	}
	return s.slots
}
