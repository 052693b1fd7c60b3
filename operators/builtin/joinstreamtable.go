package builtin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// planWithTable plans a stream-table join. A source table with versions is joined as of each
// row's event time. Any other table, or a stream without event time, makes it a lookup.
func planWithTable(in operators.PlanInput) (*operators.Plan, error) {
	stream, table := 0, 1
	if in.Tables[0] != nil {
		stream, table = 1, 0
	}
	on, errs := planOn(in.Config.Get("on"), in.Inputs)
	if len(errs) == 0 {
		errs = matchedByKey(in, on[table], table)
	}
	if v := in.Config.Get("within"); v.Set {
		specErr := spec.Errorf(v.Pos, "join-within", "a stream is joined with the table as of each row's event time, so no interval applies")
		specErr.Hint = "remove within"
		errs = append(errs, specErr)
	}
	keep := in.Config.Get("keep")
	if side := [2]string{keepLeft, keepRight}[stream]; keep.Text != keepInner && keep.Text != side {
		specErr := spec.Errorf(keep.Pos, "join-keep", "a stream-table join cannot emit unmatched table rows")
		specErr.Hint = "use keep: " + side + " to emit unmatched stream rows"
		errs = append(errs, specErr)
	}
	lateness, err := verb.Ticks(in.Config.Get("lateness"))
	errs = verb.AppendErrors(errs, err)
	if len(errs) > 0 {
		return nil, errs
	}
	kept := [2]bool{}
	kept[stream] = keep.Text != keepInner
	shape, err := planPairs(in.Config, in.Inputs, on, kept)
	if err != nil {
		return nil, err
	}
	keys, columns := make([][]string, 2), [2][]int{}
	for i := range on {
		keys[i], columns[i] = verb.KeyColumns(on[i], in.Inputs[i])
	}
	timed, changes := in.EventTime[stream], in.Changes[table]
	whole, derived := changes && in.Whole != nil && in.Whole[table], changes && in.Derived != nil && in.Derived[table]
	plan := &operators.Plan{
		Output: shape.schema, Class: operators.Arrival, Key: keys, Positions: true,
		Lookup:         !timed || !changes || whole,
		Keeps:          "the current row of each key of the table; the stream's rows until the table has loaded",
		StateVersion:   1,
		StateLayout:    fmt.Sprintf("join {%s} with the latest rows of a table of %s", verb.KeyText(on[stream]), in.Inputs[table]),
		KeepsEventTime: true,
		KeepsTraces:    true,
	}
	if changes {
		plan.Changes = make([]bool, 2)
		plan.Changes[table] = true
	}
	if timed && changes {
		plan.Class, plan.SetClass = operators.Exact, true // package dsl lowers it for a file that is read again
	}
	if timed && (!plan.Lookup || lateness > 0) {
		plan.Timing = verb.PointTiming(lateness, 0)
	}
	if !plan.Lookup {
		plan.Keeps = "the latest row of each key of the table"
		if lateness > 0 {
			plan.Keeps += fmt.Sprintf(", and those of the last %v", verb.Micros(lateness))
		}
		plan.Keeps += "; the stream's rows until the table has caught up to their time"
	}
	// Each join keeps the layout under which version 1 stored it. That version held a derived
	// table's rows without times, which makes them valid since ever.
	if timed && changes && !derived {
		plan.StateLayout = fmt.Sprintf("join {%s} as of the event time with a table of %s", verb.KeyText(on[stream]), in.Inputs[table])
	}
	if plan.Lookup || derived {
		plan.StateVersion, plan.OldestState = 2, 1
	}
	plan.New = func() (operators.Operator, error) {
		j := &tableJoin{stream: stream, schema: in.Inputs[stream], key: columns[stream], outer: kept[stream], out: newMatches(shape, stream)}
		rows := newLatest(in.Inputs[table], columns[table], nil, -1, -1)
		if !plan.Lookup {
			j.table = &versionedTable{lateness: lateness, rows: rows}
			return j, nil
		}
		j.table = &currentTable{rows: rows}
		lookup := &lookupJoin{tableJoin: j, timed: timed}
		if changes {
			lookup.source = rows
		}
		return lookup, nil
	}
	return plan, nil
}

// matchedByKey checks that the join columns are the table's key. Otherwise a stream row
// could match many rows, and the result would have no key.
func matchedByKey(in operators.PlanInput, on []columnar.Column, table int) spec.Errors {
	var names []string
	for _, c := range on {
		names = append(names, c.Name)
	}
	key := in.Tables[table].Key
	if len(key) > 0 && slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(key))) {
		return nil
	}
	known := "its key is " + strings.Join(key, ", ")
	if len(key) == 0 {
		known = "it has no key"
	}
	specErr := spec.Errorf(in.Config.Get("on").Pos, "join-key", "the table is matched by %s, but %s", strings.Join(names, ", "), known)
	specErr.Hint = "match it by its key, or re-key it with table by " + strings.Join(names, ", ") + " first"
	return spec.Errors{specErr}
}
