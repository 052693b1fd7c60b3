package builtin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// planTables plans a join of two tables. One must be matched by its key, so each row of the
// other has at most one match and the result has the other's key. If both are matched by
// their keys, a full outer join is possible.
func planTables(in operators.PlanInput) (*operators.Plan, error) {
	on, errs := planOn(in.Config.Get("on"), in.Inputs)
	for _, name := range []string{"within", "lateness"} {
		if v := in.Config.Get(name); v.Set {
			specErr := spec.Errorf(v.Pos, "join-within", "a join of two tables uses their current rows, regardless of time")
			specErr.Hint = "remove " + name
			errs = append(errs, specErr)
		}
	}
	if len(errs) > 0 {
		return nil, errs
	}
	sides := [2]string{keepLeft, keepRight}
	keep := in.Config.Get("keep")
	single := [2]bool{}
	for i := range on {
		names, _ := verb.KeyColumns(on[i], in.Inputs[i])
		key := in.Tables[i].Key
		single[i] = len(key) > 0 && slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(key)))
	}
	many := 0 // the "many" input of the many-to-one join
	if !single[1] || single[0] && keep.Text == keepRight {
		many = 1
	}
	full := keep.Text == keepFull && single[0] && single[1]
	switch {
	case !single[1-many]:
		specErr := spec.Errorf(in.Config.Get("on").Pos, "join-key", "neither side is matched by its table's key; the left key is %s, the right key is %s",
			strings.Join(in.Tables[0].Key, ", "), strings.Join(in.Tables[1].Key, ", "))
		specErr.Hint = "match one side by its key, or first re-key it with table by the on columns"
		return nil, specErr
	case in.Tables[many].Key == nil:
		return nil, spec.Errorf(in.Config.Pos, "table-key", "the %s table has lost a column of its key, so its rows cannot be told apart", sides[many])
	case keep.Text != keepInner && keep.Text != sides[many] && !full:
		specErr := spec.Errorf(keep.Pos, "join-keep", "a row of the %s table without a match in the %s table would have no key", sides[1-many], sides[many])
		specErr.Hint = "use keep: " + sides[many] + ", or match both tables by their keys"
		return nil, specErr
	}
	kept := [2]bool{}
	kept[many], kept[1-many] = keep.Text != keepInner, full
	shape, err := planPairs(in.Config, in.Inputs, on, kept)
	if err != nil {
		return nil, err
	}
	shapes := tablesShape{many: many, outer: kept[many], full: full, pairs: shape, inputs: in.Inputs}
	keys := make([][]string, 2)
	for i := range on {
		keys[i], shapes.on[i] = verb.KeyColumns(on[i], in.Inputs[i])
	}
	known := &operators.Table{Key: []string{}}
	for _, name := range in.Tables[many].Key {
		at := in.Inputs[many].Index(name)
		shapes.key = append(shapes.key, at)
		out := slices.IndexFunc(shape.from, func(from [2]int) bool { return from[many] == at })
		known.Key = append(known.Key, shape.schema.Columns[out].Name)
	}
	return &operators.Plan{
		Output: shape.schema, Table: known, Class: operators.Convergent, Key: keys,
		StateVersion: 1,
		StateLayout: fmt.Sprintf("join tables on {%s} {%s}, %s by {%s}, of %s and %s, keep %s", verb.KeyText(on[0]), verb.KeyText(on[1]), sides[many],
			strings.Join(in.Tables[many].Key, ", "), in.Inputs[0], in.Inputs[1], keep.Text),
		KeepsTraces: true,
		New:         func() (operators.Operator, error) { return newTablesJoin(shapes), nil },
	}, nil
}
