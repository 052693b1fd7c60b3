package top

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// The columns by which an input says which window a row belongs to.
const (
	windowStart = "window_start"
	windowEnd   = "window_end"
)

var errOutsideWindow = errors.New("window: input needs rows whose event time is before their " + windowEnd)

// windowFields declares the `window` mapping.
func windowFields() []spec.Field {
	fields := window.TumblingFields()
	fields[0].Required = false
	return append(fields, spec.Field{Name: "of", Type: spec.String, Example: "input",
		Doc: "only `input`: ranks the rows that have the same `window_start` and `window_end`, instead of tumbling windows; `window: input` is short for it"})
}

// windows is the `window` mapping, planned.
//
// The windows of the input can have any length and overlap, but each is final at its end. So a row
// goes into the tumbling window of one microsecond that ends there, and its start is part of the key.
type windows struct {
	window.Assigner
	end      int // the column windowEnd if the windows are the input's, else -1
	warnings spec.Errors
}

func planWindows(c *verb.Reader, v spec.Value) windows {
	const hint = "write {tumbling: 1m}, or input for the windows that the input has"
	of := v.Sub.Get("of")
	if !of.Set && !v.Sub.Get("tumbling").Set {
		c.Errorf(v.Pos, "missing-key", "the window has no length").Hint = hint
		return windows{}
	}
	if !of.Set {
		w, err := window.Plan(v)
		c.Add(err)
		if err != nil {
			return windows{}
		}
		return windows{w, -1, window.Warnings(v)}
	}
	if of.Text != "input" {
		c.Errorf(of.Pos, "window", "%q is not a window", of.Text).Hint = hint
		return windows{}
	}
	for _, f := range window.TumblingFields() {
		if given := v.Sub.Get(f.Name); given.Set && f.Name != "lateness" {
			c.Errorf(given.Pos, "window", "the windows are those of the input, so %s does not apply", f.Name).Hint = "remove " + f.Name
		}
	}
	end := c.Schema.Index(windowEnd)
	if end < 0 || c.Schema.Columns[end].Type.Kind != columnar.Timestamp {
		c.Errorf(of.Pos, "window", "the input has no windows: it lacks the timestamp column %s", windowEnd).
			Hint = "rank the results of an aggregate with a window, and keep that column; or write window: {tumbling: 1m}"
	}
	lateness, err := verb.Micros(v.Sub.Get("lateness"))
	c.Add(err)
	tick := calendar.Period{Count: 1, Unit: calendar.Elapsed}
	grid, _ := calendar.NewGrid(tick, calendar.Period{Unit: calendar.Elapsed}, nil) // these arguments are valid
	return windows{Assigner: window.Assigner{Grid: grid, Size: tick, Panes: 1, Lateness: lateness}, end: end}
}

func (w windows) ofInput() bool { return w.end >= 0 }

// key returns the columns by which the rows of a window are grouped. Sessions that end together need
// not begin together.
func (w windows) key(by verb.Key, schema *columnar.Schema) verb.Key {
	start := schema.Index(windowStart)
	if !w.ofInput() || start < 0 || schema.Columns[start].Type.Kind != columnar.Timestamp || slices.Contains(by.Indexes, start) {
		return by
	}
	return verb.Key{Columns: append(by.Columns, schema.Columns[start]), Names: append(by.Names, windowStart), Indexes: append(by.Indexes, start)}
}

// columns returns the columns that decide a row's group and window.
func (w windows) columns(by verb.Key) []string {
	if w.ofInput() {
		return append(slices.Clone(by.Names), windowEnd)
	}
	return by.Names
}

// layout describes the windows for the state layout.
func (w windows) layout() statelayout.Window {
	if w.ofInput() {
		return statelayout.Window{Kind: statelayout.OfInput}
	}
	return w.Assigner.Layout()
}

// windowEnds reads the windows of the input, and reuses its memory.
type windowEnds struct {
	times []int64
	sel   []int32
}

// read returns the last microsecond of each row's window, and the rows of sel that have one. It reports
// the others: their window could have closed before they arrived.
func (e *windowEnds) read(b *columnar.Batch, column int, sel []int32, out operators.Output) (times []int64, valid []int32) {
	e.times, e.sel = slices.Grow(e.times[:0], b.Rows)[:b.Rows], e.sel[:0]
	ends := columnar.Int64s(b.Cols[column])
	for _, i := range sel {
		if b.Cols[column].IsNull(int(i)) || ends[i] <= b.EventTime[i] {
			out.RowError(b, i, errOutsideWindow)
			continue
		}
		e.times[i], e.sel = ends[i]-1, append(e.sel, i)
	}
	return e.times, e.sel
}
