package ask

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/spec"
)

// This file leaves out a spreadsheet's rows of totals, wherever they lie. Only the sums of all columns tell them
// from other rows, and most files have none. So a query waits for its decoder to meet a label, then checks the
// whole input and starts again. One that cannot start again keeps those sums as it reads.

// totalsLabel is the error that ends a run at the first such label.
type totalsLabel struct {
	in    *run
	where string
}

func (t totalsLabel) Error() string { return t.where }

// sumsLive reports whether the query judges rows of totals as they come.
func (p *Plan) sumsLive() bool {
	return p.source.CanHaveTotals() && (p.env.Follow || p.piped) && !p.env.Thorough
}

// sumsColumn reports whether such a query reads a column for that. In a column of times, a label needs no sums as proof.
func (p *Plan) sumsColumn(c *infer.Column) bool { return p.sumsLive() && !p.source.HoldsTimes(c) }

// onlySums reports whether it reads a column for nothing else.
func (p *Plan) onlySums(c *infer.Column) bool { return p.sumsColumn(c) && !p.reads(c) }

// planLiveTotals replaces the guess's filter, which knows only the rows that were there at the start.
func (p *Plan) planLiveTotals(in *question.Input) {
	p.totals = p.source.LiveTotals()
	in.Filter = ""
	in.Sieve = &question.Sieve{Select: p.totals.Select, Columns: []string{}}
	for _, c := range p.source.Columns {
		if p.sumsColumn(c) {
			in.Sieve.Columns = append(in.Sieve.Columns, c.Name())
		}
	}
}

// markForTotals has the decoder report the labels that neither the guess nor the sums of a live query cover.
func (p *Plan) markForTotals(format spec.Config) {
	s := p.source
	settled := s.Whole || p.readsOnlyHead() && s.Filter == ""
	if !s.CanHaveTotals() || settled && !p.sumsLive() {
		return
	}
	for _, c := range s.Columns {
		if !p.sumsColumn(c) {
			notation.Totals.Add(format, c.Name())
		} else if p.onlySums(c) {
			notation.Unused.Add(format, c.Name())
		}
	}
}

// metLabel handles a row that has failed with notation.ErrTotal.
func (r *run) metLabel(e errorRow) error {
	if !r.sumsLive() {
		return totalsLabel{r, r.describe(e)}
	}
	if r.source.NonRows == nil { // or a note of the guess says so
		r.note("rows that have a label such as Total in place of a time are left out")
	}
	return nil
}

// checkTotals returns errRefit in place of a totalsLabel, after a check of that whole input.
func checkTotals(ctx context.Context, err error) error {
	label, ok := errors.AsType[totalsLabel](err)
	if !ok {
		return err
	}
	r := label.in
	if !r.out.Discard() {
		return question.Errorf(BadRow, "%v; ask again with %s, or count such rows with %s", label, r.spell("out", "FILE"), r.spellNoTotals())
	}
	in := *r.Plan
	if in.source, err = in.source.CheckedWhole(ctx); err != nil {
		return err
	}
	r.next = r.whole.with(&in)
	return cmp.Or(r.next.build(), errRefit)
}

// checkLiveTotals returns an error if some input has left out a row that holds no totals.
func (r *run) checkLiveTotals() error {
	for _, in := range r.readers {
		if in.totals != nil && in.totals.Err() != nil {
			return question.Errorf(BadRow, "%v; to count all such rows, ask again with %s", in.totals.Err(), r.spellNoTotals())
		}
	}
	return nil
}

func (p *Plan) spellNoTotals() string { return p.spell("input-option", "totals=false") }
