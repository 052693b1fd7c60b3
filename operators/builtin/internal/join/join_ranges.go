package join

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/expr"
)

const (
	// fewCandidates is the number of a row's candidates up to which evaluating `where` on all of them is cheap enough.
	fewCandidates = 8
	// rangeBytes is the size of a rowRange.
	rangeBytes = 40
)

// overlap returns how the condition bounds the values of one input by those of the other, or nil. Side 0 is the input
// probe, with the columns of `on`.
func (c *condition) overlap(probe int) *expr.Overlap {
	if c == nil {
		return nil
	}
	return c.program.Overlap(func(column int) int {
		if c.pairs.from[column][probe] >= 0 {
			return 0
		}
		return 1
	})
}

// rowRange is the interval of a row; see expr.Overlap.
type rowRange struct {
	group     uint64 // stands for the row's `on` values
	low, high int64
	reach     int64 // the greatest high in the subtree of which this range is the root
	row       int32
}

// sortedRanges finds the ranges that overlap an interval. It is sorted by group and low. The ranges of a group form a
// search tree, whose root is the middle one. So a search takes logarithmic time for each range that it finds, however
// the ranges overlap.
type sortedRanges []rowRange

// prepare sorts the ranges, and sets their reach. Call it before find, and after each append.
func (r sortedRanges) prepare() {
	slices.SortFunc(r, func(a, b rowRange) int { return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.low, b.low)) })
	for len(r) > 0 {
		group := r.of(r[0].group)
		group.setReach()
		r = r[len(group):]
	}
}

// of returns the ranges of a group.
func (r sortedRanges) of(group uint64) sortedRanges {
	if len(r) == 0 || r[0].group == group && r[len(r)-1].group == group {
		return r
	}
	r = r[sort.Search(len(r), func(i int) bool { return r[i].group >= group }):]
	return r[:sort.Search(len(r), func(i int) bool { return r[i].group > group })]
}

func (r sortedRanges) setReach() int64 {
	if len(r) == 0 {
		return math.MinInt64
	}
	root := len(r) / 2
	r[root].reach = max(r[root].high, r[:root].setReach(), r[root+1:].setReach())
	return r[root].reach
}

// find appends the rows whose ranges overlap low to high. r must be one group. It stops once rows has more than limit
// elements.
func (r sortedRanges) find(rows []int32, low, high int64, limit int) []int32 {
	for len(r) > 0 && len(rows) <= limit {
		root := len(r) / 2
		switch at := &r[root]; {
		case at.reach < low:
			return rows
		case at.low > high:
			r = r[:root]
		default:
			rows = r[:root].find(rows, low, high, limit)
			if at.high >= low {
				rows = append(rows, at.row)
			}
			r = r[root+1:]
		}
	}
	return rows
}

// searchLimit returns the most rows that a search among so many should find. The rows must be sorted afterwards, so
// beyond the limit it is cheaper to list all candidates in their order.
func searchLimit(candidates int) int { return fewCandidates + candidates/4 }
