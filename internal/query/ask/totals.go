package ask

import (
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/query/question"
)

// This file leaves out a spreadsheet's rows of totals, wherever they lie. Only the sums of all columns tell them
// from other rows, and most files have none. So a query waits for its decoder to meet a label, then surveys the
// whole input and starts again. One that cannot start again keeps those sums as it reads.

// sumsLive reports whether the query judges rows of totals as they come.
func (p *Plan) sumsLive() bool {
	return p.source.CanHaveTotals() && (p.env.Follow || p.piped) && !p.env.Thorough
}

// sumsColumn reports whether such a query reads a column for that. With totals=true, a label in a column of times needs no sums as proof.
func (p *Plan) sumsColumn(c *infer.Column) bool {
	return p.sumsLive() && !(p.source.GuessesTotals() && p.source.HoldsTimes(c))
}

// onlySums reports whether it reads a column for nothing else.
func (p *Plan) onlySums(c *infer.Column) bool {
	return p.sumsColumn(c) && !p.reads(c) && !(p.mayUseTime() && p.source.InEventTime(c))
}

// planLiveTotals replaces the guess's filter, which knows only the rows that were there at the start.
func (p *Plan) planLiveTotals(in *question.Input) {
	p.totals = p.source.LiveTotals()
	in.Filter = ""
	in.Sieve = &question.Sieve{Select: p.totals.Select}
	for _, c := range p.source.Columns {
		if p.sumsColumn(c) {
			in.Sieve.Columns = append(in.Sieve.Columns, c.Name())
		}
	}
}

// watchTotals has the decoder report the labels that neither the guess nor the sums of a live query cover.
func (p *Plan) watchTotals(w *notation.Watch) {
	s := p.source
	settled := s.Whole || p.readsOnlyHead() && s.Filter == ""
	if !s.CanHaveTotals() || settled && !p.sumsLive() {
		return
	}
	w.GroupLabels = s.GuessesTotals()
	w.Unused = map[string]bool{}
	for _, c := range s.Columns {
		if !p.sumsColumn(c) {
			w.Labels = append(w.Labels, c.Name())
		} else if p.onlySums(c) {
			w.Unused[c.Name()] = true
		}
	}
}

// metLabel handles a row that has failed with notation.ErrTotal.
func (r *run) metLabel(e errorRow) error {
	if !r.sumsLive() {
		if err := r.surprised(question.NoLimit); err != nil {
			return err
		}
		return question.Errorf(question.BadRow, "%s; count such rows with %s", r.describe(e), r.spellNoTotals())
	}
	if !r.source.LeavesOutMisfits() { // or a note of the guess says so
		r.note("rows that have a label such as Total in place of a time are left out")
	}
	return nil
}

// checkLiveTotals returns an error if some input has left out a row that holds no totals.
func (r *run) checkLiveTotals() error {
	for _, in := range r.readers {
		if in.totals != nil && in.totals.Err() != nil {
			return question.Errorf(question.BadRow, "%v; to count all such rows, ask again with %s", in.totals.Err(), r.spellNoTotals())
		}
	}
	return nil
}

func (p *Plan) spellNoTotals() string { return p.spell("input-option", "totals=false") }
