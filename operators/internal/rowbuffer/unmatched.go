package rowbuffer

import (
	"slices"

	"github.com/millrace/millrace/operators"
)

// Unmatched calls fn with the rows before t that have no partner in the other input, reporting each
// once. It returns operators.ErrUnfinished if the epoch is full first.
//
// State does not record matches, which would rewrite rows. Pane.Resolved remembers those between rows
// in memory; any others are looked up here. So the other input must keep its rows until then.
func (x *Index) Unmatched(t int64, other *Index, r Reach, fn func(p *Pane, rows []int32) error) error {
	return x.due(t, func(p *Pane, rows []int32, stored bool) error {
		if stored {
			other.markMatched(p, rows, r)
		}
		return eachChunk(rows, func(rows []int32) error { return other.report(p, rows, r, fn) })
	})
}

// Due is like Unmatched for a caller that decides what matches. It calls fn with the rows before t that
// are not Resolved, each once, and then resolves them.
func (x *Index) Due(t int64, fn func(p *Pane, rows []int32) error) error {
	return x.due(t, func(p *Pane, rows []int32, _ bool) error {
		err := eachChunk(rows, func(rows []int32) error { return fn(p, rows) })
		for _, i := range rows {
			p.Resolved[i] = true
		}
		return err
	})
}

// Earliest returns a time that no row precedes which Unmatched or Due can still report, or MaxTime.
func (x *Index) Earliest() int64 {
	t := x.waiting.earliest()
	for _, p := range x.near(x.reported, t) {
		if p.start >= t {
			break
		}
		if first := slices.IndexFunc(p.waiting, func(rows []int32) bool { return len(rows) > 0 }); first >= 0 {
			for _, i := range p.waiting[first] {
				t = min(t, p.Times[i])
			}
		}
	}
	return t
}

func eachChunk(rows []int32, fn func(rows []int32) error) error {
	for rows := range slices.Chunk(rows, batchRows) {
		if err := fn(rows); err != nil {
			return err
		}
	}
	return nil
}

// Partners calls fn with the partners of rows of the other input, in memory or not, some at a time: row
// partners[i] of q has the key of row owners[i], and is within its reach. fn may overwrite both lists.
func (x *Index) Partners(of *Pane, rows []int32, r Reach, fn func(q *Pane, owners, partners []int32) error) error {
	for _, q := range x.near(r.span(of.Times, rows)) {
		x.rows, x.chosen = x.rows[:0], x.chosen[:0]
		for n, row := range rows {
			if t := of.Times[row]; t+r.Ahead >= q.start && t-r.Back <= q.last {
				x.chosen = q.Find(x.chosen, of, row, t-r.Back, t+r.Ahead)
			}
			for len(x.rows) < len(x.chosen) {
				x.rows = append(x.rows, row)
			}
			if len(x.rows) >= batchRows || n == len(rows)-1 && len(x.rows) > 0 {
				if err := fn(q, x.rows, x.chosen); err != nil {
					return err
				}
				x.rows, x.chosen = x.rows[:0], x.chosen[:0]
			}
		}
	}
	if len(x.keyed.panes) == 0 {
		return nil
	}
	return x.keyed.find(of.Block, rows, r, func(q *Pane, owners []int32) error {
		x.chosen = appendRange(x.chosen[:0], 0, len(owners))
		return fn(q, owners, x.chosen)
	})
}

// due calls fn with the rows before t that are not Resolved. If they were stored by key, they are all
// rows of the pane, which knows none of their matches.
func (x *Index) due(t int64, fn func(p *Pane, rows []int32, stored bool) error) error {
	x.unmarked = x.unmarked || x.Earliest() < t
	begun := false
	report := func(p *Pane, rows []int32, stored bool) error {
		begun = begun || len(rows) > 0
		return fn(p, rows, stored)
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
			if err := report(p, x.rows, false); err != nil {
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
		x.piece.clearResolved()
		if err := report(x.piece, rows, true); err != nil {
			return err
		}
	}
	return nil
}

// markMatched sets Resolved for those of the rows of the other input that have a partner in memory. rows must
// be all rows of the pane.
func (x *Index) markMatched(of *Pane, rows []int32, r Reach) {
	for _, q := range x.near(r.span(of.Times, rows)) {
		x.rows = q.Candidates(x.rows, of, 0, r)
		for _, row := range x.rows {
			if !of.Resolved[row] {
				x.chosen = q.Find(x.chosen[:0], of, row, of.Times[row]-r.Back, of.Times[row]+r.Ahead)
				of.Resolved[row] = len(x.chosen) > 0
			}
		}
	}
}

// report resolves rows of the other input, and calls fn with those that had no partner. It overwrites rows.
func (x *Index) report(of *Pane, rows []int32, r Reach, fn func(p *Pane, rows []int32) error) error {
	if len(x.keyed.panes) > 0 {
		if err := x.keyed.markMatched(of, of.unresolved(slices.Clone(rows)), r); err != nil {
			return err
		}
	}
	if rows = of.unresolved(rows); len(rows) == 0 {
		return nil
	}
	for _, i := range rows {
		of.Resolved[i] = true
	}
	return fn(of, rows)
}

// saveReported records up to which time the panes' unmatched rows have been reported. It does so only
// if that time has passed a row, since a change of state costs a commit.
func (x *Index) saveReported() error {
	if !x.unmarked || len(x.panes) == 0 {
		return nil
	}
	x.unmarked = false
	reported := min(x.reported, x.panes[len(x.panes)-1].reach+1) // input may grow after its end
	saved, err := x.state.marks(reportedSpace)
	for _, partition := range x.state.view.Partitions() {
		if err == nil && saved.of(partition) < reported {
			err = x.state.mark(reportedSpace, partition, reported)
		}
	}
	return err
}
