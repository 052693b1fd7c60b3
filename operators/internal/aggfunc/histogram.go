package aggfunc

import (
	"math/bits"
	"slices"
)

// histogram summarizes the sort keys of floats. A bucket holds the keys that are equal without
// their lowest shift bits. The shift is the smallest that leaves at most maxBuckets, so few distinct
// values are kept exactly, and values that lie close together get narrow buckets. It stops at
// widestShift, and there the number of buckets follows the range of the values.
//
// The histogram depends only on the values, not on their order or on how they were merged.
//
// As a list of words it is
//
//	shift<<widestShift   greatest key   per bucket: least key, count
//
// Earlier versions had a word per bucket, always at widestShift, with the count in the low bits.
type histogram struct {
	shift    uint64
	greatest uint64
	buckets  []bucket // ascending
}

type bucket struct {
	least uint64
	count uint64 // can have the bit guessed
}

const (
	maxBuckets = 500
	// widestShift keeps the sign, the exponent and seven bits of the mantissa, so a bucket is less
	// than 1 % wide and integers up to 256 each have their own.
	widestShift = 64 - (1 + 11 + 7)
	lowBits     = 1<<widestShift - 1
	// guessed marks a bucket of an earlier version, whose least key is only the bucket's edge.
	guessed = 1 << 63

	histogramHeader = 2 // words
)

// isEarlier reports whether a list is the histogram of an earlier version.
func isEarlier(list packed) bool { return list.at(0)&lowBits != 0 }

func (h *histogram) reset() { *h = histogram{buckets: h.buckets[:0]} }

// decode reads a list of either version.
func (h *histogram) decode(list packed) {
	h.reset()
	if !isEarlier(list) {
		h.shift, h.greatest = list.at(0)>>widestShift, list.at(1)
		for i := histogramHeader; i < list.len(); i += 2 {
			h.buckets = append(h.buckets, bucket{list.at(i), list.at(i + 1)})
		}
		return
	}
	for i := range list.len() {
		edge := list.at(i) &^ lowBits
		if edge>>63 == 0 { // negative: the edge closer to zero is the upper one
			edge |= lowBits
		}
		h.shift = widestShift
		h.greatest = edge
		h.buckets = append(h.buckets, bucket{edge, list.at(i)&lowBits | guessed})
	}
}

func (h *histogram) words() int { return histogramHeader + 2*len(h.buckets) }

func (h *histogram) encode(list packed) {
	list.set(0, h.shift<<widestShift)
	list.set(1, h.greatest)
	for i, b := range h.buckets {
		list.set(histogramHeader+2*i, b.least)
		list.set(histogramHeader+2*i+1, b.count)
	}
}

// push adds a bucket that does not lie before the last. Call coarsen afterwards.
func (h *histogram) push(b bucket) {
	h.greatest = max(h.greatest, b.least)
	if n := len(h.buckets); n > 0 && h.buckets[n-1].least>>h.shift == b.least>>h.shift {
		h.buckets[n-1] = h.buckets[n-1].plus(b)
		return
	}
	h.buckets = append(h.buckets, b)
}

// plus merges two parts of one bucket. A key that has occurred replaces a guess.
func (b bucket) plus(other bucket) bucket {
	switch {
	case b.count&guessed == other.count&guessed:
		b.least = min(b.least, other.least)
	case b.count&guessed != 0:
		b.least = other.least
	}
	b.count = b.count&^guessed + other.count&^guessed | b.count&other.count&guessed
	return b
}

// tooFine reports whether so many buckets call for a larger shift.
func tooFine(buckets int, shift uint64) bool { return buckets > maxBuckets && shift < widestShift }

// coarsen raises the shift as far as needed.
func (h *histogram) coarsen() {
	for tooFine(len(h.buckets), h.shift) {
		finer := h.buckets
		h.shift, h.buckets = h.shift+1, h.buckets[:0]
		for _, b := range finer {
			h.push(b)
		}
	}
}

// merge sets h to the sum of two other histograms.
func (h *histogram) merge(x, y *histogram) {
	*h = histogram{shift: max(x.shift, y.shift), greatest: max(x.greatest, y.greatest), buckets: slices.Grow(h.buckets[:0], len(x.buckets))}
	a, b := x.buckets, y.buckets
	for len(a)+len(b) > 0 {
		if len(a) == 0 || len(b) > 0 && b[0].least < a[0].least {
			a, b = b, a
		}
		h.push(a[0])
		a = a[1:]
	}
	h.coarsen()
}

// key returns the i-th smallest of n keys, or a smaller one of the same bucket.
func (h *histogram) key(i, n uint64) uint64 {
	if i < n-1 {
		for _, b := range h.buckets {
			if i < b.count&^guessed {
				return b.least
			}
			i -= b.count &^ guessed
		}
	}
	return h.greatest
}

// findBucket returns the index in a current list at which a key's bucket is or belongs.
func findBucket(list packed, key uint64) (at int, found bool) {
	shift := list.at(0) >> widestShift
	edge := key >> shift << shift
	// The loop has no branch that depends on a key, since half of those would be mispredicted.
	below := histogramHeader/2 - 1 // the last bucket before the edge; at first the header
	for n := list.len()/2 - below; n > 1; n -= n / 2 {
		_, less := bits.Sub64(list.at(2*(below+n/2)), edge, 0)
		below += n / 2 & -int(less)
	}
	at = 2 * (below + 1)
	return at, at < list.len() && list.at(at)>>shift == key>>shift
}
