package aggregate

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// A corrected window never closes. Its results are a table, which a row of any age updates. So it needs no watermark,
// and runs as totals whose key includes the window. That keeps all windows in one table, which spills like any other. A
// namespace for each window, as final windows have, would cost memory and time for every window of the past.

// isCorrected reports whether an aggregate has corrected windows: nothing says when its results are final, and it has no
// setting that only a watermark can serve.
func isCorrected(c *verb.Reader, in operators.PlanInput, w window.Assigner) bool {
	settings, emit := c.Get("window").Sub, c.Get("emit")
	cutsSessions := w.Gap > 0 && w.Longest < window.Endless
	return in.AnyOrder && !settings.Get("lateness").Set && (!emit.Set || emit.Text == onChange) &&
		w.Steps == nil && !c.Get("fill").Set && !cutsSessions
}

// planCorrected plans an aggregate with corrected windows.
func planCorrected(c *verb.Reader, by verb.Key, w window.Assigner) (*operators.Plan, error) {
	bounds := keyBounds(c.Schema, w)
	before := by.Attach(&operators.Plan{}).Before
	if bounds != nil {
		var err error
		if before, err = window.Stage(before, c.Schema, bounds, w); err != nil {
			return nil, err
		}
		c.Schema = before.Output
	}
	excerpts := allExcerpts
	if w.Gap > 0 {
		excerpts = mergingExcerpts
	}
	compute := planCompute(c, by.Columns, w, nil, excerpts)
	if err := c.Err(); err != nil {
		return nil, err
	}
	if w.Gap > 0 {
		const makeFinal = "state out_of_order in the source's event_time, so that each session has one result"
		compute.warnOfPercentiles("change", "session", "unless sessions stay short, use percentile, which estimates; or "+makeFinal)
		compute.warnOfReducedLists("change", "session", "unless sessions stay short, "+makeFinal)
	} else {
		compute.withoutWindow(false, false)
	}
	output, err := resultSchema(c.Get("compute"), by.Columns, w, nil, compute, false)
	if err != nil {
		return nil, err
	}
	if most := paneSpace - elementSpace; compute.elements > most { // sessions have their index in paneSpace
		return nil, spec.Errorf(c.Get("compute").Pos, "range", "this aggregate allows at most %d calls that keep distinct values", most)
	}
	compute.header, compute.newest = layoutHeader(by, w.Layout()), sharedVersion
	compute.header.Window.Corrected = true
	plan := &operators.Plan{
		Output:       output,
		Table:        &operators.Table{Key: append(slices.Clone(by.Names), windowStart)},
		Class:        operators.Convergent,
		Corrected:    w.Timing(),
		MayFail:      true,
		Positions:    compute.positions,
		StateVersion: sharedVersion,
		Notes:        compute.explained,
		Warnings:     slices.Concat(compute.warnings, window.Warnings(c.Get("window"))),
		KeepsTraces:  true,
	}
	if w.Gap > 0 {
		planCorrectedSessions(plan, compute, by, w.Gap)
	} else {
		planCorrectedGrid(plan, compute, slices.Concat(bounds, by.Columns), w)
	}
	plan.Columns = [][]string{verb.ColumnsOf(c.Schema, compute.programs, plan.Key[0]...)}
	plan.StateLayout = compute.withCalls(compute.header)
	if plan, err = compute.finish(c, by, plan); err == nil {
		plan.Before = before
	}
	return plan, err
}

// keyBounds returns the columns that a row needs to name its tumbling or hopping window. They are nil for sessions.
func keyBounds(input *columnar.Schema, w window.Assigner) (bounds []columnar.Column) {
	names := []string{windowStart}
	switch {
	case w.Gap > 0:
		return nil
	case w.SharesStarts():
		names = append(names, windowEnd)
	}
	for _, name := range names { // the input can be the results of other windows, with the same names
		bounds = append(bounds, columnar.Column{Name: freeName(name, input), Type: columnar.Type{Kind: columnar.Timestamp, Unit: w.Unit()}})
	}
	return bounds
}

// planCorrectedGrid completes the plan of tumbling or hopping windows. key begins with the keyBounds, so that the keys of a
// new window follow all older ones on disk.
func planCorrectedGrid(plan *operators.Plan, compute *computation, key []columnar.Column, w window.Assigner) {
	by := plan.Output.Index(windowStart)
	bounds := len(key) - by
	if bounds > 1 {
		plan.Table.Key = append(plan.Table.Key, windowEnd)
	}
	plan.Key = [][]string{(&columnar.Schema{Columns: key}).Names()}
	compute.key, compute.reserved = verb.Kinds(key), 1 // the number of rows
	compute.assignState()
	compute.shareSets()
	compute.convert = convertTotals
	create := func() *totals {
		t := newTotals(plan.Output, by+2, compute)
		cols := t.results.cols
		t.results.keyParts = slices.Concat(cols[by:by+bounds], cols[:by])
		if bounds == 1 {
			t.results.addBounds = endsOf(w, cols[by], cols[by+1])
		}
		return t
	}
	plan.New = func() (operators.Operator, error) { return create(), nil }
	plan.Combine = compute.combining(key, func() (operators.Operator, *windowTables) {
		t := create()
		return t, &t.state
	})
}

// endsOf returns a totalsResults.addBounds that computes the ends of windows from their starts.
func endsOf(w window.Assigner, starts, ends *columnar.Buffer) func(*statestore.Table, []statestore.Slot) {
	start, end := columnar.MinTime, columnar.MinTime
	return func(*statestore.Table, []statestore.Slot) {
		for _, s := range columnar.Int64s(starts.Array())[ends.Len():] {
			if s != start {
				start, end = s, w.EndOf(s)
			}
			ends.AppendInt64(end)
		}
	}
}
