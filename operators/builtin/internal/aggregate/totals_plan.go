package aggregate

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/hints"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// State versions of an aggregate without window, besides histogramVersion and sharedVersion.
const (
	totalsVersion  = 1
	orderedVersion = 4 // over a table, min_by and max_by store the second argument with the result
)

// planTotals plans an aggregate without window: a table with one row per key. final is set for its operators.Plan.Final.
func planTotals(c *verb.Reader, in operators.PlanInput, by verb.Key, final bool) (*operators.Plan, error) {
	if fill := c.Get("fill"); fill.Set {
		c.Errorf(fill.Pos, "window", "fill requires a tumbling window")
	}
	list, compute := c.Get("compute"), planCompute(c, by.Columns, window.Assigner{}, nil, allExcerpts)
	if compute == nil {
		return nil, c.Err()
	}
	key, taken := by.Names, slices.Clone(by.Names)
	ofTable := in.Tables[0] != nil
	compute.withoutWindow(ofTable, final)
	compute.warnOfLists(c, len(key) > 0, in.EventTime[0])
	for _, e := range list.Map {
		if slices.Contains(taken, e.Key) {
			c.Errorf(e.Pos, "duplicate", "column %q is taken", e.Key)
		}
		taken = append(taken, e.Key)
	}
	for _, call := range compute.calls {
		switch f, name := call.plan, call.function.Name; {
		case ofTable && f.Positions:
			c.Errorf(call.pos, "table-function", "%s needs event time, which table rows do not have", name).
				Hint = "order by a column instead, for instance max_by(status, changed_at)"
		case ofTable && !f.Retractable && !f.Elements:
			err := c.Errorf(call.pos, "table-function", "%s cannot retract a row when a table replaces it", name)
			err.Hint = "count_distinct can, and is exact"
			if call.function.PlanArgs != nil {
				err.Hint = "give it a Retract function where the program registers it"
			}
		case f.Positions && f.OverTable == nil && !in.EventTime[0]: // a function that works over a table needs no event time
			c.Errorf(call.pos, "event-time", "%s needs event time, which the input does not have", name).Hint = hints.EventTime
		}
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if (ofTable || in.Config.Values[question.EmptyRow].Bool) && len(key) == 0 {
		compute.planEmptyRow()
	}
	output, err := columnar.NewSchema(slices.Concat(by.Columns, compute.columns)...)
	if err != nil {
		return nil, err
	}
	compute.reserved = 1 // the number of rows
	compute.assignState()
	if compute.elements > compute.maxElements {
		return nil, spec.Errorf(list.Pos, "range", "an aggregate over a table has at most %d functions that keep values", compute.maxElements)
	}
	if !ofTable {
		compute.shareSets()
	}
	compute.header, compute.newest = layoutHeader(by, statelayout.Window{}), sharedVersion
	compute.convert = convertTotals
	plan := &operators.Plan{
		Output: output, Table: &operators.Table{Key: key}, Class: operators.Convergent, Key: [][]string{key},
		Columns: [][]string{verb.ColumnsOf(c.Schema, compute.programs, key...)},
		MayFail: true, Positions: compute.positions && !ofTable, Warnings: compute.warnings,
		StateVersion: totalsVersion, StateLayout: compute.withCalls(compute.header),
		KeepsTraces: true,
	}
	plan.Combine = compute.combining(by.Columns, func() (operators.Operator, *windowTables) {
		t := newTotals(output, len(key), compute)
		return t, &t.state
	})
	expires := table.PlanExpiry(c, in, by, true, plan).WithFlags(plan, compute.flags, compute.lateColumns(key))
	if expire := c.Get("expire"); expire.Duration > 0 && compute.elements > maxExpiringElements {
		c.Errorf(expire.Pos, "range", "with expire, at most %d functions may keep their distinct values", maxExpiringElements).Hint =
			"compute the others in a second aggregate of the same rows"
	}
	plan.New = func() (operators.Operator, error) {
		t := newTotals(output, len(key), compute)
		t.expires = expires
		return t, nil
	}
	if !plan.Expires && slices.ContainsFunc(compute.calls, func(k call) bool { return k.plan.Final != nil }) {
		once, err := planTotals(c, in, by, true)
		if err != nil {
			return nil, err
		}
		plan.Final = func(p *operators.Plan, _ []string) { p.New = once.New }
	}
	if compute.hasHistograms() {
		plan.StateVersion, plan.OldestState = histogramVersion, totalsVersion
	}
	if ofTable && slices.ContainsFunc(compute.calls, func(k call) bool { return k.by >= 0 }) {
		plan.StateVersion, plan.OldestState = orderedVersion, totalsVersion
	}
	if compute.sharedSets > 0 {
		plan.StateVersion, plan.OldestState = sharedVersion, totalsVersion
	}
	for _, p := range compute.programs {
		plan.Notes = append(plan.Notes, verb.Note("argument", p))
	}
	return compute.finish(c, by, plan)
}
