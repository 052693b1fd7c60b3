package project

import (
	"sync"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// truth is whether a condition has held for the records that a tombstone deletes.
type truth uint8

const (
	no truth = iota
	maybe
	yes
)

// tombstoneCondition judges tombstones by the terms of a condition whose columns they have.
type tombstoneCondition struct {
	terms func() *expr.Terms
	evals map[*expr.Terms]*expr.Eval
}

// newTombstoneCondition compiles nothing before the first tombstone. Each instance of the operator needs a copy.
func newTombstoneCondition(v spec.Value, schema *columnar.Schema) tombstoneCondition {
	return tombstoneCondition{terms: sync.OnceValue(func() *expr.Terms { return expr.CompileTerms(v.Text, schema, verb.Options(v)) })}
}

// divide returns the rows for which the condition can be true, and those for which it need not be.
func (c *tombstoneCondition) divide(b *columnar.Batch) (taken, rest *columnar.Batch, _ error) {
	if c.evals == nil {
		c.evals = map[*expr.Terms]*expr.Eval{}
	}
	truths, err := c.judge(c.terms(), b)
	if err != nil {
		return nil, nil, err
	}
	except := func(t truth) *columnar.Batch {
		var rows []int32
		for row := range b.Selected() {
			if truths[row] != t {
				rows = append(rows, row)
			}
		}
		return b.Select(rows)
	}
	return except(no), except(yes), nil
}

// judge returns a truth for each physical row.
func (c *tombstoneCondition) judge(t *expr.Terms, b *columnar.Batch) ([]truth, error) {
	if t.Left == nil {
		return c.judgeTerm(t, b)
	}
	left, err := c.judge(t.Left, b)
	if err != nil {
		return nil, err
	}
	right, err := c.judge(t.Right, b)
	if err != nil {
		return nil, err
	}
	for row := range b.Selected() {
		if t.Both {
			left[row] = min(left[row], right[row])
		} else {
			left[row] = max(left[row], right[row])
		}
	}
	return left, nil
}

// judgeTerm takes a failure for maybe, since another term may be its guard.
func (c *tombstoneCondition) judgeTerm(t *expr.Terms, b *columnar.Batch) ([]truth, error) {
	truths := make([]truth, b.Rows)
	var known []int32
	for row := range b.Selected() {
		if t.Program == nil || operator.TombstoneLacks(b, row, t.Program.Columns()) {
			truths[row] = maybe
		} else {
			known = append(known, row)
		}
	}
	if known == nil {
		return truths, nil
	}
	if c.evals[t] == nil {
		c.evals[t] = t.Program.New()
	}
	holds, faults, err := c.evals[t].Filter(b.Select(known), nil)
	for _, row := range holds {
		truths[row] = yes
	}
	for i := range faults.Len() {
		truths[faults.List[i].Row] = maybe
	}
	return truths, err
}

// SelectTombstones implements operator.TombstoneSelector.
func (f *filter) SelectTombstones(b *columnar.Batch, emit func(string, *columnar.Batch) error) error {
	taken, _, err := f.tombstones.divide(b)
	if err != nil {
		return err
	}
	return emit("", taken)
}

// SelectTombstones implements operator.TombstoneSelector.
func (s *splitter) SelectTombstones(b *columnar.Batch, emit func(string, *columnar.Batch) error) error {
	for i, name := range s.names {
		taken, rest, err := s.tombstones[i].divide(b)
		if err != nil {
			return err
		}
		if err := emit(name, taken); err != nil {
			return err
		}
		b = rest
	}
	return emit(restPort, b)
}
