package join

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// buildRanges holds the ranges of a hashJoin's build side, for the keys that have many rows. A key's group is its first
// row.
type buildRanges struct {
	sorted  sortedRanges
	probing *expr.Intervals // of the loaded block of the other side
	found   []int32
	next    []int32 // like hashIndex.next, for the rows in found
}

// buildRanges sets h.ranges if `where` has ranges, and some key has many rows.
func (h *hashJoin) buildRanges() error {
	overlap := h.overlaps[1-h.build]
	if overlap == nil {
		return nil
	}
	var sorted sortedRanges
	for _, slot := range h.index.slots {
		from := len(sorted)
		for row := slot - 1; row != noRow; row = h.index.next[row] {
			sorted = append(sorted, rowRange{group: uint64(slot - 1), row: row})
		}
		if len(sorted)-from <= fewCandidates {
			sorted = sorted[:from]
		}
	}
	if len(sorted) == 0 {
		return nil
	}
	intervals, rows := overlap.Intervals(1), [2][]int32{}
	for piece := range slices.Chunk(sorted, verb.ResultBatch) {
		rows[h.build] = rows[h.build][:0]
		for _, r := range piece {
			rows[h.build] = append(rows[h.build], r.row)
		}
		if err := intervals.Of(h.candidates.build(h.rows, rows)); err != nil {
			return err
		}
		for i := range piece {
			piece[i].low, piece[i].high = intervals.Low[i], intervals.High[i]
		}
	}
	sorted.prepare()
	h.ranges = &buildRanges{sorted: sorted, probing: overlap.Intervals(0), next: make([]int32, len(h.index.next))}
	return nil
}

// asPairs returns the loaded rows of an input in the columns of a pair, without copying them.
func (h *hashJoin) asPairs(input int) *columnar.Batch {
	r, pairs := h.rows[input], h.where.pairs
	b := &columnar.Batch{Schema: pairs.schema, Cols: make([]arrow.Array, len(pairs.from)), Rows: r.rows}
	for c, from := range pairs.from {
		if h.where.read[c] && from[input] >= 0 {
			b.Cols[c] = r.cols[from[input]].Array()
		}
	}
	return b
}

// narrow takes the chain of a probing row's candidates, and returns a chain without those that cannot match. The chain
// is valid until the next call.
func (r *buildRanges) narrow(probing int, first int32, next []int32, oneIsEnough bool) (int32, []int32) {
	group := r.sorted.of(uint64(first))
	limit := searchLimit(len(group))
	if oneIsEnough { // among many overlapping ranges, a match comes early
		limit = min(limit, verb.ResultBatch/4)
	}
	r.found = group.find(r.found[:0], r.probing.Low[probing], r.probing.High[probing], limit)
	if len(group) == 0 || len(r.found) > limit {
		return first, next
	}
	slices.Sort(r.found)
	first = noRow
	for _, row := range slices.Backward(r.found) {
		first, r.next[row] = row, first
	}
	return first, r.next
}
