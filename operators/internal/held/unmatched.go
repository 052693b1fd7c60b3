package held

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Unmatched calls fn with the rows before t that have no partner in the other input, reporting each
// once. It returns operators.ErrUnfinished if the epoch is full first.
//
// State does not record matches, which would rewrite rows. Pane.Settled remembers those between rows
// in memory; any others are looked up here. So the other input must keep its rows until then.
func (x *Index) Unmatched(t int64, other *Index, r Reach, fn func(p *Pane, rows []int32) error) error {
	begun := false
	report := func(p *Pane, rows []int32) error {
		for rows := range slices.Chunk(rows, batchRows) {
			begun = true
			if err := other.report(p, rows, r, fn); err != nil {
				return err
			}
		}
		return nil
	}
	for x.reported < t {
		if begun && x.state.view.EpochFull() {
			return operators.ErrUnfinished
		}
		end := t
		if i := x.after(x.reported); i < len(x.panes) {
			end = min(t, x.panes[i].start)
		}
		for _, p := range x.near(x.reported, end) {
			x.rows = p.appendUnmatched(x.rows[:0], x.reported, end)
			if err := report(p, x.rows); err != nil {
				return err
			}
		}
		x.reported = end
	}
	for x.waiting.before(t) {
		if begun && x.state.view.EpochFull() {
			return operators.ErrUnfinished
		}
		rows, err := x.waiting.take(t, x.piece.Block)
		if err != nil {
			return err
		}
		x.piece.unsettle()
		other.settle(x.piece, rows, r)
		if err := report(x.piece, rows); err != nil {
			return err
		}
	}
	return nil
}

// settle sets Settled for those of the rows of the other input that have a partner in memory. rows must
// be all rows of the pane.
func (x *Index) settle(of *Pane, rows []int32, r Reach) {
	for _, q := range x.near(r.span(of.Times, rows)) {
		x.rows = q.Candidates(x.rows, of, 0, r)
		for _, row := range x.rows {
			if !of.Settled[row] {
				x.chosen = q.Find(x.chosen[:0], of, row, of.Times[row]-r.Back, of.Times[row]+r.Ahead)
				of.Settled[row] = len(x.chosen) > 0
			}
		}
	}
}

// report settles rows of the other input, and calls fn with those that had no partner. It overwrites rows.
func (x *Index) report(of *Pane, rows []int32, r Reach, fn func(p *Pane, rows []int32) error) error {
	if len(x.keyed.panes) > 0 {
		if err := x.keyed.settle(of, of.unsettled(slices.Clone(rows)), r); err != nil {
			return err
		}
	}
	if rows = of.unsettled(rows); len(rows) == 0 {
		return nil
	}
	for _, i := range rows {
		of.Settled[i] = true
	}
	return fn(of, rows)
}

// saveReported records up to which time the panes' unmatched rows have been reported.
func (x *Index) saveReported() error {
	if !x.outer || x.reported == columnar.MinTime || len(x.panes) == 0 {
		return nil
	}
	reported := min(x.reported, x.panes[len(x.panes)-1].reach+1) // input may grow after its end
	saved, err := x.state.marks(reportedSpace)
	for _, partition := range x.state.view.Partitions() {
		if err == nil && saved.of(partition) < reported {
			err = x.state.mark(reportedSpace, partition, reported)
		}
	}
	return err
}
