package join

import (
	"errors"
	"math"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// candidates is the part of a matcher that handles `where`, `keep: matched` and `keep: unmatched`, and stream rows with
// several matches. Each table row with a stream row's `on` values is a candidate. Candidates come in the order of the
// stream's rows, so a stream row is complete once a later row has a match.
type candidates struct {
	pairs   bool // matches are emitted
	matched bool // a row that has a match is emitted once, alone

	where    *checker // nil without a condition
	probe    matches  // the candidate pairs for which where has yet to be evaluated
	partners [][]byte // parallel to probe.rows: the encoded table rows
	data     []byte   // backs partners

	variable []int         // the stream's columns whose values have no fixed size
	sizes    table.Encoded // the batch's values in the columns variable; see matches.repeated

	rows, keyed []int32 // the batch's selected rows, and the subset without a null in `on`
	open        []int32 // the suffix of rows that is not complete yet
	met         bool    // open[0] has a match
}

// useCandidates makes the matcher join through joinCandidates. If the matcher needs an index, j.index must already be
// set.
func (j *matcher) useCandidates(keep string, where *condition) {
	c := &candidates{pairs: !isExistence(keep), matched: keep == keepMatched}
	j.candidates = c
	if where != nil {
		checker := where.checker()
		c.where, c.probe = &checker, newMatches(where.pairs, j.stream)
	}
	if j.index == nil {
		return
	}
	if overlap := where.overlap(j.stream); overlap != nil {
		j.index.Shortlist = newTableRanges(j.index, where, j.stream, overlap)
	}
	for i, column := range j.schema.Columns {
		if k := column.Type.Kind; k == columnar.String || k == columnar.Bytes || column.Type.Nested() {
			c.variable = append(c.variable, i)
		}
	}
	c.probe.repeated = &c.sizes
	if c.pairs {
		j.out.repeated = &c.sizes
	}
}

// joinCandidates is join for a matcher with candidates.
func (j *matcher) joinCandidates(b *columnar.Batch, out operators.Output) (int, error) {
	c := j.candidates
	c.rows, c.keyed = c.rows[:0], c.keyed[:0]
	for i := range b.Selected() {
		c.rows = append(c.rows, i)
		if !hasNull(b, j.on, i) {
			c.keyed = append(c.keyed, i)
		}
	}
	c.open, c.met = c.rows, false
	if j.index != nil {
		c.sizes.Of(b, c.variable)
	}
	last, end := int32(-1), int32(math.MaxInt32)
	if len(c.keyed) > 0 {
		err := j.eachCandidate(b.Select(c.keyed), func(row int32, partner []byte) error {
			if row != last && j.burst.full() {
				end = row
				return errBurstFull
			}
			last = row
			return j.addCandidate(b, row, partner, out)
		})
		if err != nil && !errors.Is(err, errBurstFull) {
			return 0, err
		}
	}
	if err := j.check(b, out); err != nil {
		return 0, err
	}
	if err := j.completeBefore(b, end, out); err != nil {
		return 0, err
	}
	return len(c.rows) - len(c.open), j.out.flush(b, out)
}

// eachCandidate calls fn with the candidates of the rows of b.
func (j *matcher) eachCandidate(b *columnar.Batch, fn func(row int32, partner []byte) error) error {
	if j.index != nil {
		return j.index.Each(b, j.on, fn)
	}
	if err := j.table.Locate(b); err != nil {
		return err
	}
	for n, i := range b.Sel {
		if partner, ok := j.table.Row(n); ok {
			if err := fn(i, partner); err != nil {
				return err
			}
		}
	}
	return nil
}

// addCandidate handles a table row, partner, that has the `on` values of a stream row. Without `where` it is a match at
// once. Otherwise it waits until check evaluates a batch of candidates.
func (j *matcher) addCandidate(b *columnar.Batch, row int32, partner []byte, out operators.Output) error {
	c := j.candidates
	if c.where == nil {
		return j.acceptMatch(b, row, partner, out)
	}
	at := len(c.data)
	c.data = append(c.data, partner...)
	c.partners = append(c.partners, c.data[at:])
	if err := c.probe.append(row, partner, true); err != nil || !c.probe.full() {
		return err
	}
	return j.check(b, out)
}

// check accepts the waiting candidates that satisfy the condition.
func (j *matcher) check(b *columnar.Batch, out operators.Output) error {
	c := j.candidates
	if len(c.partners) == 0 {
		return nil
	}
	passed, err := c.where.pass(c.probe.build(b), out)
	for i := 0; i < len(passed) && err == nil; i++ {
		err = j.acceptMatch(b, c.probe.rows[passed[i]], c.partners[passed[i]], out)
	}
	c.probe.reset()
	c.partners, c.data = c.partners[:0], c.data[:0]
	return err
}

// acceptMatch records that partner matches a stream row, and adds the pair to the output if the join emits pairs. It
// first completes all earlier stream rows.
func (j *matcher) acceptMatch(b *columnar.Batch, row int32, partner []byte, out operators.Output) error {
	if err := j.completeBefore(b, row, out); err != nil {
		return err
	}
	c := j.candidates
	if c.met && c.pairs { // only with an index can a row have a second match
		j.burst.add(len(partner) + len(c.sizes.Key(row)))
	}
	c.met = true
	if !c.pairs {
		return nil
	}
	return j.out.add(b, row, partner, true, out)
}

// completeBefore completes the open stream rows before row. It emits a row without a partner if `keep` asks for that:
// an unmatched row in an outer join or with `keep: unmatched`, and a matched row with `keep: matched`.
func (j *matcher) completeBefore(b *columnar.Batch, row int32, out operators.Output) error {
	for c := j.candidates; len(c.open) > 0 && c.open[0] < row; c.open, c.met = c.open[1:], false {
		if c.met && c.matched || !c.met && j.outer {
			if err := j.out.add(b, c.open[0], nil, false, out); err != nil {
				return err
			}
		}
	}
	return nil
}
