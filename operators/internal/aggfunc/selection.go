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

// emitSelected appends the percentile of some sort keys, which it reorders. It needs only two ranks, so it does not sort.
func (c *percentile) emitSelected(keys []uint64, out *columnar.Buffer) {
	n := uint64(len(keys))
	c.emit(n, func(i uint64) uint64 {
		if i > uint64(c.rank(n)) { // the first call has moved the greater keys behind its rank
			return slices.Min(keys[i:])
		}
		selectRank(keys, int(i))
		return keys[i]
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
