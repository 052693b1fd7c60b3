package spill

import (
	"math/bits"
	"slices"
)

// minRadix is the number of entries below which comparing them is faster.
const minRadix = 64

// radixSort divides entries in place by the first eight bits in which their prefixes can differ, and then each part
// likewise. compare must agree with the prefixes; it orders small parts, and those whose prefixes are equal.
func radixSort(entries []entry, compare func(a, b entry) int) {
	var differ [2]uint64
	for i := range entries {
		differ[0] |= entries[i].prefix[0] ^ entries[0].prefix[0]
		differ[1] |= entries[i].prefix[1] ^ entries[0].prefix[1]
	}
	word := slices.IndexFunc(differ[:], func(w uint64) bool { return w != 0 })
	if word < 0 || len(entries) < minRadix {
		slices.SortFunc(entries, compare)
		return
	}
	shift := max(bits.Len64(differ[word])-8, 0)
	partOf := func(i int) uint8 { return uint8(entries[i].prefix[word] >> shift) }
	var next, ends [256]int // by part: its first entry that is not yet in place, and its end
	for i := range entries {
		ends[partOf(i)]++
	}
	for part := 1; part < len(ends); part++ {
		next[part], ends[part] = ends[part-1], ends[part-1]+ends[part]
	}
	from := 0
	for part, end := range ends {
		for next[part] < end {
			for i := next[part]; i < end; i++ { // these swaps do not wait for each other's cache misses
				to := &next[partOf(i)]
				entries[i], entries[*to] = entries[*to], entries[i]
				*to++
			}
		}
		if end-from > 1 {
			radixSort(entries[from:end], compare)
		}
		from = end
	}
}
