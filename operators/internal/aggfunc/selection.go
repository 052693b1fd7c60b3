package aggfunc

import (
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// minPartitioned is the number of keys below which sorting is as fast as another partition.
const minPartitioned = 16

const (
	// sampledKeys is the size of the sample from which emitListed guesses where a percentile lies.
	sampledKeys = 512
	// sampleMargin is three standard deviations of a rank in that sample.
	sampleMargin = 34
)

// emitListed appends the percentile of a list of sort keys. Of a long list it copies only the keys near that percentile
// of a sample. If the guess is wrong, it takes them all.
func (c *percentile) emitListed(list packed, out *columnar.Buffer) {
	n := list.len()
	c.sorted = slices.Grow(c.sorted[:0], n)[:n]
	if n >= 8*sampledKeys {
		rank := int(c.rank(uint64(n)))
		low, high := bracket(list, rank, c.sorted[:sampledKeys])
		if near, below := copyBetween(c.sorted, list, low, high); below <= rank && min(rank+1, n-1) < below+len(near) {
			c.emitSelected(near, uint64(below), uint64(n), out)
			return
		}
	}
	for i := range c.sorted {
		c.sorted[i] = list.at(i)
	}
	c.emitSelected(c.sorted, 0, uint64(n), out)
}

// bracket returns two keys between which that of a rank probably lies. It overwrites sample.
func bracket(list packed, rank int, sample []uint64) (low, high uint64) {
	for i := range sample {
		sample[i] = list.at(i * list.len() / len(sample))
	}
	keyAt := func(at int, otherwise uint64) uint64 {
		if at < 0 || at >= len(sample) {
			return otherwise
		}
		selectRank(sample, at)
		return sample[at]
	}
	at := rank * len(sample) / list.len()
	return keyAt(at-sampleMargin, 0), keyAt(at+sampleMargin, math.MaxUint64)
}

// copyBetween copies the keys from low to high to dst, and counts those below low. It has no branch to mispredict.
func copyBetween(dst []uint64, list packed, low, high uint64) (between []uint64, below int) {
	n := 0
	for ; len(list) >= 8; list = list[8:] {
		key := list.at(0)
		distance, isBelow := bits.Sub64(key, low, 0)
		_, isOutside := bits.Sub64(high-low, distance, 0)
		dst[n] = key
		n += 1 - int(isOutside)
		below += int(isBelow)
	}
	return dst[:n], below
}

// emitSelected appends the percentile of n sort keys. It reorders keys, which has those from the rank below on, at least
// up to the rank after the percentile's. It needs only two ranks, so it does not sort.
func (c *percentile) emitSelected(keys []uint64, below, n uint64, out *columnar.Buffer) {
	c.emit(n, func(i uint64) uint64 {
		if i > uint64(c.rank(n)) { // the first call has moved the greater keys behind its rank
			return slices.Min(keys[i-below:])
		}
		selectRank(keys, int(i-below))
		return keys[i-below]
	}, out)
}

// selectRank is quickselect. It moves the key of a rank to that index, with no greater key before it and no smaller one after it.
func selectRank(keys []uint64, rank int) {
	for len(keys) >= minPartitioned {
		pivot := keys[rand.IntN(len(keys))] // random, so that no order of the input is slow
		n := moveBelow(keys, pivot)
		if rank < n {
			keys = keys[:n]
			continue
		}
		if n == 0 && pivot == math.MaxUint64 { // all keys are equal
			return
		}
		if n == 0 { // the pivot is the least key, so split off its copies
			if n = moveBelow(keys, pivot+1); rank < n {
				return
			}
		}
		keys, rank = keys[n:], rank-n
	}
	slices.Sort(keys)
}

// moveBelow moves the keys below a limit to the front, and returns their number. It has no branch to mispredict.
func moveBelow(keys []uint64, limit uint64) (n int) {
	for i, key := range keys {
		keys[i], keys[n] = keys[n], key
		_, isBelow := bits.Sub64(key, limit, 0)
		n += int(isBelow)
	}
	return n
}
