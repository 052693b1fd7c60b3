package join

import (
	"errors"
	"math"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// candidates is the part of a matcher that handles a condition, existence, or several matches of a row.
// Each row of the table with the right `on` values is a candidate. They come in the order of the stream's
// rows, so a row is complete once a later one has a match.
type candidates struct {
	pairs   bool // matches are emitted
	matched bool // a row that has a match is emitted once, alone

	where    *checker // nil without a condition
	probe    matches  // the candidates that wait for it
	partners [][]byte // parallel to them
	data     []byte   // backs partners

	variable []int         // the stream's columns whose values have no fixed size
	sizes    table.Encoded // those of the batch; see matches.repeated

	rows, keyed []int32 // of the batch: all, and those without a null in `on`
	open        []int32 // the end of rows that is not complete
	met         bool    // open[0] has a match
}

// useCandidates makes the matcher go through candidates. Its index must be set.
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

// addCandidate takes a candidate of a row.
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

// acceptMatch takes a match of a row.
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

// completeBefore emits those of the rows before one that the join keeps alone.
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
