package builtin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// planWithTable plans a stream-table join. A source table is joined as of each row's event
// time, a computed table as of its arrival. Rows without event time see a source table's
// latest rows once it has been read.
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
	lateness, err := ticks(in.Config.Get("lateness"))
	errs = appendErrors(errs, err)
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
		keys[i], columns[i] = keyColumns(on[i], in.Inputs[i])
	}
	plan := &operators.Plan{
		Output: shape.schema, Class: operators.Arrival, Key: keys, Positions: true,
		Keeps:          "the current row of each key of the table",
		StateVersion:   1,
		StateLayout:    fmt.Sprintf("join {%s} with the latest rows of a table of %s", keyText(on[stream]), in.Inputs[table]),
		KeepsEventTime: true,
		KeepsTraces:    true,
	}
	if in.EventTime[stream] {
		plan.Timing = pointTiming(lateness, 0)
	}
	if in.Changes[table] {
		plan.Changes = make([]bool, 2)
		plan.Changes[table] = true
		plan.Keeps = "the latest row of each key of the table; the stream's rows until the table has been read"
	}
	if in.EventTime[stream] && in.Changes[table] {
		plan.Class = operators.Exact // package dsl lowers it for a file that is read again
		plan.Keeps = "the latest row of each key of the table"
		if lateness > 0 {
			plan.Keeps += fmt.Sprintf(", and those of the last %v", micros(lateness))
		}
		plan.Keeps += "; the stream's rows until the table has caught up to their time"
		plan.StateLayout = fmt.Sprintf("join {%s} as of the event time with a table of %s", keyText(on[stream]), in.Inputs[table])
	}
	plan.New = func() (operators.Operator, error) {
		j := &tableJoin{stream: stream, schema: in.Inputs[stream], key: columns[stream], outer: kept[stream], out: newMatches(shape, stream, in.EventTime[stream])}
		rows := newLatest(in.Inputs[table], columns[table], nil, -1, -1)
		switch {
		case !in.Changes[table]:
			j.table = &currentTable{rows: rows}
		case in.EventTime[stream]:
			j.table = &versionedTable{lateness: lateness, rows: rows}
		default:
			return newUntimedJoin(j, rows), nil
		}
		return j, nil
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
