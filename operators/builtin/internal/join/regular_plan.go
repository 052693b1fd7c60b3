package join

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// planRegular plans a join that keeps all rows of both inputs, regardless of time. Only an inner join of two streams
// never retracts a result. Every other regular join runs as a join of two tables, and treats a stream as a table that
// only grows.
func planRegular(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	on, streams := planOn(c, in.Inputs), [2]bool{in.Tables[0] == nil, in.Tables[1] == nil}
	for _, name := range []string{"within", "lateness"} {
		switch v := c.Get(name); {
		case !v.Set:
		case streams[0] || streams[1]:
			c.Errorf(v.Pos, "join-within", "a regular join pairs all rows, regardless of time").Hint = "remove either " + name + " or regular"
		default:
			c.Errorf(v.Pos, "join-within", "a join of two tables uses their current rows, regardless of time").Hint = "remove " + name
		}
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	keep := c.Get("keep").Text
	if streams[0] && streams[1] && keep == keepInner {
		plan, err := planAppending(in, on)
		if err != nil {
			return nil, err
		}
		return plan, addFinal(plan, in, on, [2]bool{})
	}
	planner, identified := planTables, streams
	if isExistence(keep) {
		planner, identified[1] = planExistence, false // right rows are only counted
	}
	in, err := withRowIDs(in, identified)
	if err != nil {
		return nil, err
	}
	plan, err := planner(in, on, identified)
	if err != nil {
		return nil, err
	}
	plan.FollowsTables = streams[0] || streams[1]
	for input, isStream := range streams {
		plan.StateLayout.Inputs[input].Table = !isStream
	}
	return plan, addFinal(plan, in, on, identified)
}

// withRowIDs returns a copy of in, in which the inputs marked in streams are tables with the added column rowIDColumn
// as their key. An ID is unique only among the rows with equal `on` values.
func withRowIDs(in operators.PlanInput, streams [2]bool) (_ operators.PlanInput, err error) {
	in.Inputs, in.Tables = slices.Clone(in.Inputs), slices.Clone(in.Tables)
	for input, schema := range in.Inputs {
		if !streams[input] {
			continue
		}
		id := columnar.Column{Name: rowIDColumn, Type: columnar.Type{Kind: columnar.Int64}}
		if in.Inputs[input], err = columnar.NewSchema(append(slices.Clone(schema.Columns), id)...); err != nil {
			e := spec.Errorf(in.Config.Get("regular").Pos, "duplicate", "a regular join adds the column %q to the %s stream, which already has one", id.Name, sideNames[input])
			e.Hint = "rename that column first"
			return in, e
		}
		in.Tables[input] = &operators.Table{Key: []string{id.Name}}
	}
	return in, nil
}

// keptRows describes, for explain, what a regular join keeps of an input.
func keptRows(input int, stream bool) string {
	if stream {
		return "every row of the " + sideNames[input] + " stream, forever"
	}
	return "the " + sideNames[input] + " table"
}
