package aggregate

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(aggregateSpec)) }

// Columns that a window adds.
const (
	windowStart = "window_start"
	windowEnd   = "window_end"
)

// State versions of the windowed aggregate. Add a version when the encoding changes under the same layout.
const (
	windowsVersion   = 1 // a table per window
	panesVersion     = 2 // hopping windows use panes; per-window tables are still read
	histogramVersion = 3 // percentiles have adaptive histograms; fixed histograms are still read
	carriedVersion   = 4 // sessions keep the elements of earlier panes in one namespace
	undoVersion      = 5 // tumbling windows do not store the early results that they emitted
	stepsVersion     = 6 // windows close in steps, and store their progress
	sharedVersion    = 7 // distinct counts share sets; only an aggregate that has such sets gets this version
)

//go:embed aggregate.md
var aggregateDoc string

var aggregateSpec = &operators.Spec{
	Name:    "aggregate",
	Summary: "Computes one row per key and event-time window, or a table with one row per key.",
	Tables:  true,
	Doc:     withFunctions(aggregateDoc),
	Fields: []spec.Field{
		verb.By("the grouping columns; without them all rows form one group", "[ad]"),
		{Name: "window", Type: spec.Mapping, Fields: window.Fields, Doc: "the event-time window; without it the aggregate covers all rows", Example: "{tumbling: 1m}"},
		{Name: "fill", Type: spec.Mapping, Fields: fillFields, Doc: "emits a result for tumbling windows in which a key has no rows", Example: "{with: zero, for: 1h}"},
		{Name: "compute", Type: spec.ExprMap, Doc: "column name: an aggregate function, or an expression around some. Optional if there is no window", Example: "{clicks: count(), spend: sum(spend)}"},
		firstOnlyField,
		table.ExpireField,
		{Name: "emit", Type: spec.Enum, Values: []string{"on_close", onChange}, Doc: "when to emit final windows: when they close (the default), or at each change (tumbling and session only). With corrected windows, `on_change` permits a sink that only appends", Example: "on_change"},
	},
	Example: `per_ad_minute:
  from: spend
  aggregate:
    by: [ad]
    window: {tumbling: 1m}
    compute: {clicks: count(), spend: sum(spend)}
`,
	Plan: planNamingChanges,
}

func init() { aggfunc.Registered = func() { aggregateSpec.Doc = withFunctions(aggregateDoc) } }

// withFunctions fills the list of aggregate functions into the reference text.
func withFunctions(doc string) string {
	var list strings.Builder
	for _, f := range aggfunc.All() {
		if f.Doc != "" {
			fmt.Fprintf(&list, "- `%s(%s)`: %s.\n", f.Name, f.Params(), f.Doc)
		}
	}
	return strings.Replace(doc, "<!-- functions -->\n", list.String(), 1)
}

// planAggregate plans the verb aggregate. Its `window` selects the operator: trailing, totals or aggregate.
func planAggregate(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	if window.IsTrailing(c.Get("window")) {
		return planTrailing(c, c.Key("by"))
	}
	by := c.ReplacingKey("by")
	if !c.Get("window").Set {
		return planTotals(c, in, by, false)
	}
	if expire := c.Get("expire"); expire.Duration > 0 {
		c.Errorf(expire.Pos, "window", "expire does not apply to windows").Hint = "remove it; with out_of_order in the source's event_time, a window frees its keys when it closes"
	}
	w, err := window.Plan(c.Get("window"))
	var f *fill
	if err == nil {
		f, err = planFill(c.Get("fill"), w)
	}
	c.Add(err)
	if err == nil && isCorrected(c, in, w) {
		return planCorrected(c, by, w)
	}
	emit := c.Get("emit").Text
	if err == nil && emit == onChange {
		checkEarly(c, w)
	}
	excerpts := mergingExcerpts
	if emit == onChange && w.Gap > 0 { // a conversion merges the fragments, so it could not tell which lists were emitted
		excerpts = noExcerpts
	}
	compute := planCompute(c, by.Columns, w, f, excerpts)
	if err := c.Err(); err != nil {
		return nil, err
	}
	if err := f.checkDivisions(compute); err != nil {
		return nil, err
	}
	if emit == onChange {
		compute.warnOfPercentiles("early result", "window", "unless windows stay small, use percentile, which estimates; or remove emit")
		compute.warnOfReducedLists("early result", "window", "unless windows stay small, remove emit, so that each window has one result")
	}
	output, err := resultSchema(c.Get("compute"), by.Columns, w, f, compute, emit == onChange)
	if err != nil {
		return nil, err
	}
	if w.Panes == 1 && w.Steps == nil && w.Gap == 0 {
		compute.shareSets()
	}
	compute.header, compute.newest = layoutHeader(by, w.Layout()), sharedVersion
	compute.convert = func(v *converter) error { return newAggregate(output, len(by.Names), w, f, compute, emit).convert(v) }
	plan := &operators.Plan{
		Output:         output,
		Columns:        [][]string{verb.ColumnsOf(c.Schema, compute.programs, by.Names...)},
		Class:          operators.Exact,
		MayFail:        compute.mayFail || verb.AnyMayFail(compute.programs),
		Key:            [][]string{by.Names},
		Timing:         w.Timing(),
		StateVersion:   stepsVersion,
		OldestState:    windowsVersion,
		StateLayout:    compute.withCalls(compute.header),
		KeepsEventTime: true,
		Positions:      compute.positions,
		Notes:          compute.explained,
		Warnings:       compute.warnings,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return newAggregate(output, len(by.Names), w, f, compute, emit), nil
		},
	}
	if compute.sharedSets > 0 {
		plan.StateVersion = sharedVersion
	}
	if f != nil {
		plan.Timing.Reach = 0 // fill carries keys from window to window
		plan.Timing.ReportsSilence = true
	}
	plan.Combine = compute.combining(by.Columns, func() (operators.Operator, *windowTables) {
		a := newPaneFiller(w, compute)
		return a, a.panes
	})
	plan.Warnings = append(plan.Warnings, window.Warnings(c.Get("window"))...)
	plan.Warnings = append(plan.Warnings, f.warnings(compute)...)
	if emit == onChange {
		plan.Table = &operators.Table{Key: append(slices.Clone(by.Names), windowStart)}
		plan.Class, plan.KeepsEventTime = operators.Convergent, false
	}
	if plan, err = compute.finish(c, by, plan); err == nil {
		w.TakeOverUTC(plan)
	}
	return plan, err
}

// finish adds two stages to the operator's plan where they are needed: the computed keys before the operator, and the
// expressions around the calls after it.
func (c *computation) finish(r *verb.Reader, by verb.Key, plan *operators.Plan) (*operators.Plan, error) {
	for _, e := range by.Replaced {
		if slices.Contains(verb.ColumnsOf(r.Schema, c.programs), e.Key) {
			r.Errorf(e.Pos, "duplicate", "the key %s hides the column of that name, which compute reads", e.Key).Hint = "choose another name for the key"
		}
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	if plan, err := c.withEntryStage(r, by.Attach(plan)); err != nil || plan.After == nil {
		return plan, err
	}
	group := by.Columns
	if i := plan.Output.Index(windowStart); i >= 0 && r.Get("window").Set && !window.IsTrailing(r.Get("window")) {
		group = plan.Output.Columns[:i+1]
	}
	nameGroups(plan.After, group)
	return plan, nil
}

// resultSchema returns the key, window and computed columns.
func resultSchema(compute spec.Value, by []columnar.Column, w window.Assigner, f *fill, c *computation, early bool) (*columnar.Schema, error) {
	unit := w.Unit()
	columns := append([]columnar.Column{}, by...)
	columns = append(columns,
		columnar.Column{Name: windowStart, Type: columnar.Type{Kind: columnar.Timestamp, Unit: unit}},
		columnar.Column{Name: windowEnd, Type: columnar.Type{Kind: columnar.Timestamp, Unit: unit}})
	taken := map[string]string{windowStart: "the window", windowEnd: "the window"}
	for _, b := range by {
		if b.Name == windowStart || b.Name == windowEnd || early && b.Name == finalColumn {
			e := spec.Errorf(compute.Pos, "duplicate", "the key has a column %q, which the window adds", b.Name)
			e.Hint = "rename it with map first"
			return nil, e
		}
		taken[b.Name] = "the key"
	}
	if early {
		taken[finalColumn] = "emit: " + onChange
	}
	for _, entry := range compute.Map {
		if owner, dup := taken[entry.Key]; dup {
			return nil, spec.Errorf(entry.Pos, "duplicate", "column %q is taken by %s", entry.Key, owner)
		}
		taken[entry.Key] = "compute"
	}
	for i, column := range c.columns {
		if f != nil {
			column.Type = f.column(c.calls[i], column.Type)
		}
		columns = append(columns, column)
	}
	if early {
		columns = append(columns, columnar.Column{Name: finalColumn, Type: columnar.Type{Kind: columnar.Bool}})
	}
	return columnar.NewSchema(columns...)
}

// layoutHeader returns the state layout of an aggregate without its calls.
func layoutHeader(by verb.Key, w statelayout.Window) statelayout.Layout {
	return statelayout.Layout{Kind: statelayout.Aggregate, Inputs: []statelayout.Input{{Key: by.Layout()}}, Window: w}
}

// withCalls returns a state layout with the calls, and with the time zone that they depend on.
func (c *computation) withCalls(l statelayout.Layout) statelayout.Layout {
	l.Calls = slices.Clone(c.descriptions)
	for _, p := range c.programs {
		if !c.zoneless {
			l.Zone = cmp.Or(l.Zone, p.Zone())
		}
	}
	return l
}
