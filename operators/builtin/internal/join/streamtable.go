package join

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
)

// planWithTable plans a stream-table join. A source table with versions is joined as of each
// row's event time. Any other table, or a stream without event time, makes it a lookup.
func planWithTable(in operators.PlanInput) (*operators.Plan, error) {
	stream, other := 0, 1
	if in.Tables[0] != nil {
		stream, other = 1, 0
	}
	c := verb.Read(in)
	on := planOn(c, in.Inputs)
	if key := in.Tables[other].Key; c.ErrorCount() == 0 && !isKey(on[other], key) {
		names, known := strings.Join(on[other].Names, ", "), "its key is "+strings.Join(key, ", ")
		if len(key) == 0 {
			known = "it has no key"
		}
		c.Errorf(c.Get("on").Pos, "join-key", "the table is matched by %s, but %s", names, known).
			Hint = "match it by its key, or re-key it with table by " + names + " first"
	}
	if v := c.Get("within"); v.Set {
		c.Errorf(v.Pos, "join-within", "a stream is joined with the table as of each row's event time, so no interval applies").
			Hint = "remove within"
	}
	keep := c.Get("keep")
	if side := [2]string{keepLeft, keepRight}[stream]; keep.Text != keepInner && keep.Text != side {
		c.Errorf(keep.Pos, "join-keep", "a stream-table join cannot emit unmatched table rows").
			Hint = "use keep: " + side + " to emit unmatched stream rows"
	}
	lateness := c.Micros("lateness")
	if err := c.Err(); err != nil {
		return nil, err
	}
	kept := [2]bool{}
	kept[stream] = keep.Text != keepInner
	shape, err := planPairs(in.Config, in.Inputs, on, kept)
	if err != nil {
		return nil, err
	}
	timed, changes := in.EventTime[stream], in.Changes[other]
	whole, derived := changes && in.Whole != nil && in.Whole[other], changes && in.Derived != nil && in.Derived[other]
	plan := &operators.Plan{
		Output: shape.schema, Class: operators.Arrival, Key: [][]string{on[0].Names, on[1].Names}, Positions: true,
		Lookup:         !timed || !changes || whole,
		Keeps:          "the current row of each key of the table; the stream's rows until the table has loaded",
		StateVersion:   4,
		OldestState:    1,
		StateLayout:    fmt.Sprintf("join {%s} with the latest rows of a table of %s", on[stream], in.Inputs[other]),
		KeepsEventTime: true,
		KeepsTraces:    true,
	}
	if changes {
		plan.Changes = make([]bool, 2)
		plan.Changes[other] = true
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
			plan.Keeps += fmt.Sprintf(", and those of the last %v", verb.Duration(lateness))
		}
		plan.Keeps += "; the stream's rows until the table has caught up to their time"
	}
	// Each join keeps the layout under which version 1 stored it. That version held a derived
	// table's rows without times, which makes them valid since ever.
	if timed && changes && !derived {
		plan.StateLayout = fmt.Sprintf("join {%s} as of the event time with a table of %s", on[stream], in.Inputs[other])
	}
	plan.New = func() (operators.Operator, error) {
		m := matcher{stream: stream, schema: in.Inputs[stream], key: on[stream].Indexes, outer: kept[stream], out: newMatches(shape, stream)}
		if plan.Lookup {
			rows := table.NewLookup(in.Inputs[other], on[other].Indexes)
			m.table = rows
			return &lookupJoin{matcher: m, rows: rows, computed: !changes, timed: timed}, nil
		}
		versions := table.NewVersioned(in.Inputs[other], on[other].Indexes, lateness)
		m.table = versions
		return &temporalJoin{matcher: m, versions: versions}, nil
	}
	return plan, nil
}
