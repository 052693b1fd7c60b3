package join

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
)

// hashJoin joins two complete inputs. It indexes all rows of the build side, and probes with one block of the other
// side at a time. Pairs are lists of row numbers until they are emitted. It marks the rows of both sides that have a
// match, so either side can be the build side for every `keep`.
type hashJoin struct {
	*boundedShape
	build    int
	out      operators.Output
	rows     [2]*columnRows // by input
	hasMatch [2][]bool      // by input and row
	ids      [2]scanIDs
	index    *hashIndex
	ranges   *buildRanges // nil unless they spare the join some pairs
	first    []int32      // by probing row: its first match
	pending  [2][]int32   // by input: the row numbers of the pairs, or unmatched rows, that flush has yet to pass on

	checker    checker
	candidates *resultBuilder // nil without a condition
	results    *resultBuilder
}

func newHashJoin(s *boundedShape, build int, out operators.Output) *hashJoin {
	h := &hashJoin{boundedShape: s, build: build, out: out, results: newResultBuilder(s.pairs, s.wanted)}
	if s.where != nil {
		read := s.where.read
		if s.where.program.MayFail() { // a pair that fails is shown with all its values
			read = slices.Repeat([]bool{true}, len(read))
		}
		h.checker, h.candidates = s.where.checker(), newResultBuilder(s.where.pairs, read)
	}
	return h
}

// run emits all results.
func (h *hashJoin) run(blocks *[2]blockList) error {
	build, probe := h.build, 1-h.build
	h.rows[build] = newColumnRows(&h.sides[build], int(blocks[build].Rows))
	h.rows[probe] = newColumnRows(&h.sides[probe], 0)
	if err := h.load(&blocks[build], 0, blocks[build].End); err != nil {
		return err
	}
	h.buildIndex()
	if err := h.buildRanges(); err != nil {
		return err
	}
	for block := range blocks[probe].End {
		if err := h.load(&blocks[probe], block, block+1); err != nil {
			return err
		}
		if err := h.probe(); err != nil {
			return err
		}
		if err := h.emitAlone(probe); err != nil {
			return err
		}
	}
	return h.emitAlone(build)
}

// load reads the blocks from to end-1 of an input, in place of the rows that were loaded before.
func (h *hashJoin) load(l *blockList, from, end int64) error {
	r := h.rows[l.input]
	r.reset()
	for block := from; block < end; block++ {
		if err := l.read(block, r); err != nil {
			return err
		}
	}
	if r.readsID {
		h.ids[l.input].identify(r)
	}
	h.hasMatch[l.input] = append(h.hasMatch[l.input][:0], make([]bool, r.rows)...)
	return nil
}

func (h *hashJoin) buildIndex() {
	r := h.rows[h.build]
	skip := make([]bool, r.rows)
	h.eachNullKey(r, func(row int) { skip[row] = true })
	if h.checksAllPairs() {
		for row, equal := range newHashIndex(r, r.held, false, nil).next {
			skip[row] = skip[row] || equal != noRow
		}
	}
	h.index = newHashIndex(r, r.on, h.byInteger(), skip)
}

// eachNullKey calls fn for the rows that cannot match because of a null in `on`. Only a side whose unmatched rows are
// emitted has stored such rows.
func (h *hashJoin) eachNullKey(r *columnRows, fn func(row int)) {
	if !r.kept || h.nullsMatch {
		return
	}
	for _, c := range r.on {
		for row := range r.rows {
			if r.cols[c].IsNull(row) {
				fn(row)
			}
		}
	}
}

// probe joins the loaded block with the build side.
func (h *hashJoin) probe() error {
	r := h.rows[1-h.build]
	h.first = h.index.find(h.first, r, r.on)
	h.eachNullKey(r, func(row int) { h.first[row] = noRow })
	if h.existence && h.where == nil {
		h.markLeft()
		return nil
	}
	if h.ranges != nil {
		if err := h.ranges.probing.Of(h.asPairs(1 - h.build)); err != nil {
			return err
		}
	}
	built, probing := &h.pending[h.build], &h.pending[1-h.build]
	oneIsEnough := h.existence && !h.checksAllPairs()
	for i, row := range h.first {
		next := h.index.next
		if h.ranges != nil && row != noRow {
			row, next = h.ranges.narrow(i, row, next, oneIsEnough)
		}
		for ; row != noRow; row = next[row] {
			if oneIsEnough && h.build == 1 && h.hasMatch[0][i] {
				break
			}
			if oneIsEnough && h.build == 0 && h.hasMatch[0][row] {
				continue
			}
			*built, *probing = append(*built, row), append(*probing, int32(i))
			if len(*built) < verb.ResultBatch {
				continue
			}
			if err := h.flush(h.match); err != nil {
				return err
			}
		}
	}
	return h.flush(h.match)
}

// markLeft marks the left rows whose key both sides have, without listing their pairs.
func (h *hashJoin) markLeft() {
	met := h.hasMatch[0]
	for i, row := range h.first {
		if h.build == 1 {
			met[i] = row != noRow
			continue
		}
		for ; row != noRow && !met[row]; row = h.index.next[row] {
			met[row] = true
		}
	}
}

// flush passes the pending rows to fn, in pieces no larger than a batch. For rows without a partner, the other side's
// list is empty.
func (h *hashJoin) flush(fn func(rows [2][]int32) error) error {
	rest := h.pending
	h.pending = [2][]int32{rest[0][:0], rest[1][:0]}
	for n := max(len(rest[0]), len(rest[1])); len(rest[0])+len(rest[1]) > 0; {
		piece := [2][]int32{rest[0][:min(n, len(rest[0]))], rest[1][:min(n, len(rest[1]))]}
		if n > 1 && h.rows[0].bytesOf(piece[0])+h.rows[1].bytesOf(piece[1]) > verb.ResultBytes {
			n = (n + 1) / 2
			continue
		}
		if err := fn(piece); err != nil {
			return err
		}
		rest = [2][]int32{rest[0][len(piece[0]):], rest[1][len(piece[1]):]}
	}
	return nil
}

// match marks the rows of the pairs that satisfy `where` as matched, and emits those pairs. It overwrites the lists in
// pairs.
func (h *hashJoin) match(pairs [2][]int32) error {
	if h.where != nil {
		candidates := h.candidates.build(h.rows, pairs)
		passed, err := h.checker.pass(candidates, h.out)
		if err != nil {
			return err
		}
		for input, rows := range pairs {
			for n, i := range passed {
				rows[n] = rows[i]
			}
			pairs[input] = rows[:len(passed)]
		}
		// Perhaps only a few of very many pairs pass. Emitting an empty selection still gives the engine a chance to
		// end the step.
		if err := h.out.Emit(candidates.Select(nil)); err != nil {
			return err
		}
	}
	for input, rows := range pairs {
		for _, i := range rows {
			h.hasMatch[input][i] = true
		}
	}
	if h.existence || len(pairs[0]) == 0 {
		return nil
	}
	return h.emit(pairs)
}

// emitAlone emits the loaded rows of an input that the join emits without a partner: its unmatched rows or, with `keep:
// matched`, its matched rows.
func (h *hashJoin) emitAlone(input int) error {
	if !h.sides[input].kept && !(h.matched && input == 0) {
		return nil
	}
	for i, met := range h.hasMatch[input] {
		if met == h.matched {
			h.pending[input] = append(h.pending[input], int32(i))
		}
		if len(h.pending[input]) < verb.ResultBatch {
			continue
		}
		if err := h.flush(h.emit); err != nil {
			return err
		}
	}
	return h.flush(h.emit)
}

func (h *hashJoin) emit(rows [2][]int32) error { return h.out.Emit(h.results.build(h.rows, rows)) }
