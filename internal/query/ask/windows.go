package ask

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/query/lineage"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// windowColumn observes a column of the answer by whose windows rows were grouped. Times are in microseconds.
type windowColumn struct {
	lineage.Column
	index int
	grid  *lineage.Grid
	// ranged is set if it comes from the time of from and to. That has the windows source, which can be zero.
	ranged bool
	source lineage.Windows

	first, last int64 // of its values
	current     int64 // the least value whose window holds the present, or MaxTime
}

// watchWindows prepares noteWindows. at is the time of from and to.
func (r *run) watchWindows(at lineage.Column, answer lineage.Columns) {
	r.now = time.Now().UnixMicro()
	for i, column := range r.Schema().Columns {
		c := answer.Get(column.Name)
		if grid := r.gridOf(c, column); grid != nil {
			r.windows = append(r.windows, &windowColumn{Column: c, index: i, grid: grid, ranged: c.Origin == at.Origin, source: at.Windows,
				first: columnar.MaxTime, last: columnar.MinTime, current: columnar.MaxTime})
		}
	}
	if slices.ContainsFunc(r.windows, func(w *windowColumn) bool { return !w.Windows.Ends }) {
		r.windows = slices.DeleteFunc(r.windows, func(w *windowColumn) bool { return w.Windows.Ends })
	}
	for _, in := range r.readers {
		in.watchOpenRows()
	}
}

// gridOf returns nil unless rows were grouped by the windows in a column.
func (p *Plan) gridOf(c lineage.Column, column columnar.Column) *lineage.Grid {
	switch {
	case c.Grouped && column.Type.Kind == columnar.Timestamp:
		return c.Windows.Grid()
	case c.Grouped && column.Type.Kind == columnar.Date:
		return ofDates(c.Windows, p.Zone()).Grid()
	}
	return nil
}

// timesIn yields the rows that have a value in a column of timestamps or dates, with its time.
func (p *Plan) timesIn(b *columnar.Batch, column int) iter.Seq2[int32, int64] {
	return func(yield func(int32, int64) bool) {
		values, clock := columnar.Int64s(b.Cols[column]), calendar.NewClock(p.settings.Zone)
		dates := b.Schema.Columns[column].Type.Kind == columnar.Date
		for row := range b.Selected() {
			if b.Cols[column].IsNull(int(row)) {
				continue
			}
			t := values[row]
			if dates {
				t = clock.Instant(time.UnixMilli(t).UnixMicro())
			}
			if !yield(row, t) {
				return
			}
		}
	}
}

// isCurrent reports whether the window of a value holds the present.
func (r *run) isCurrent(grid *lineage.Grid, value int64) bool {
	start, end := grid.Bounds(value)
	return start <= r.now && r.now < end
}

// observeWindows takes rows of the answer.
func (r *run) observeWindows(b *columnar.Batch) {
	for _, w := range r.windows {
		for _, t := range r.timesIn(b, w.index) {
			w.first, w.last = min(w.first, t), max(w.last, t)
			if t < w.current && r.isCurrent(w.grid, t) {
				w.current = t
			}
		}
	}
}

// noteWindows names the windows in the answer that hold only a part of their time.
func (r *run) noteWindows() {
	if r.summary.Rows == 0 {
		return
	}
	var open int64 = columnar.MaxTime
	for _, w := range r.windows {
		if w.first > w.last {
			continue
		}
		r.summary.DatesDiffer = r.summary.DatesDiffer || r.beginsDayBefore(w)
		if w.ranged && !w.Windows.Ends {
			r.noteCut(w)
		}
		if to := r.summary.Range.To; !w.ranged || to.IsZero() || to.UnixMicro() > r.now {
			open = min(open, w.current)
		}
	}
	for _, rows := range r.opens {
		open = min(open, rows.firstIn(r.windows))
	}
	if open != columnar.MaxTime {
		r.summary.Range.OpenFrom = instant(open)
		r.note(fmt.Sprintf(unfinished+"windows from %s on are still open, so their figures can change", r.local(instant(open))))
	}
}

// beginsDayBefore reports whether a column's timestamps in UTC would read as the day or month before.
func (r *run) beginsDayBefore(w *windowColumn) bool {
	step, _ := calendar.ParsePeriod(w.Windows.Step)
	earlier := func(t int64) bool {
		return instant(t).Format(time.DateOnly) < instant(t).In(r.settings.Zone).Format(time.DateOnly)
	}
	return step.Unit != calendar.Elapsed && r.Schema().Columns[w.index].Type.Kind == columnar.Timestamp && (earlier(w.first) || earlier(w.last))
}

// noteCut names the windows that reach beyond the range, or that do not consist of whole windows of the source.
func (r *run) noteCut(w *windowColumn) {
	covered := &r.summary.Range
	cut := func(start int64, side string, bound time.Time) {
		if !slices.ContainsFunc(covered.Cut, instant(start).Equal) {
			covered.Cut = append(covered.Cut, instant(start))
		}
		r.note(fmt.Sprintf(otherRange+"the window of %s has only the rows %s %s", r.local(instant(start)), side, r.local(bound)))
	}
	if !covered.From.IsZero() && w.first < covered.From.UnixMicro() {
		cut(w.first, "since", covered.From)
	}
	_, end := w.grid.Bounds(w.last)
	if !covered.To.IsZero() && end > covered.To.UnixMicro() {
		cut(w.last, "before", covered.To)
	}
	r.noteMisfit(w, []int64{w.first, w.last, end})
}

// noteMisfit says if one of the bounds of a column's windows lies inside a window of the source.
func (r *run) noteMisfit(w *windowColumn, bounds []int64) {
	fits := func(source lineage.Windows) bool {
		grid := source.Grid()
		return grid == nil || !slices.ContainsFunc(bounds, grid.Splits)
	}
	in, local := r.readers[0], w.source
	local.Zone, local.LocalHours = r.Zone(), true
	const rewind = "rewind the pipeline to earliest, if no input is gone"
	addZone := "write zone: " + local.Zone + " in the aggregate's window"
	remedy := "query shorter windows"
	switch sink := in.sink(); {
	case slices.ContainsFunc(r.opens, func(o *openRows) bool { return o.offGrid }):
		remedy = "some are from before the window had a zone; " + rewind
	case fits(w.source):
		return
	case fits(local) && in.file != nil:
		remedy = addZone
	case fits(local) && sink != nil && sink.Windows != "":
		remedy = addZone + ", and " + rewind
	}
	r.note(fmt.Sprintf(otherRange+"the windows of %s do not fit into those of %s, so each counts whole where its time falls; %s", in.q.Source, w.Windows.Step, remedy))
}
