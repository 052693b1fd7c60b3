package join

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// planTables plans a join of two tables. One must be matched by its key, so each row of the
// other has at most one match and the result has the other's key. If both are matched by
// their keys, a full outer join is possible.
func planTables(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	on := planOn(c, in.Inputs)
	for _, name := range []string{"within", "lateness"} {
		if v := c.Get(name); v.Set {
			c.Errorf(v.Pos, "join-within", "a join of two tables uses their current rows, regardless of time").Hint = "remove " + name
		}
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	sides := [2]string{keepLeft, keepRight}
	keep := c.Get("keep")
	if isExistence(keep.Text) {
		return planExistence(in, on)
	}
	single := [2]bool{isKey(on[0], in.Tables[0].Key), isKey(on[1], in.Tables[1].Key)}
	many := 0 // the "many" input of the many-to-one join
	if !single[1] || single[0] && keep.Text == keepRight {
		many = 1
	}
	full := keep.Text == keepFull && single[0] && single[1]
	switch {
	case !single[1-many] && len(on[0].Names) == 0:
		specErr := spec.Errorf(c.Get("on").Pos, "join-key", "on has no columns, but both tables can have several rows")
		specErr.Hint = "one of them must have a single row, as the result of an aggregate without by has"
		return nil, specErr
	case !single[1-many]:
		specErr := spec.Errorf(c.Get("on").Pos, "join-key", "neither side is matched by its table's key; the left key is %s, the right key is %s",
			strings.Join(in.Tables[0].Key, ", "), strings.Join(in.Tables[1].Key, ", "))
		specErr.Hint = "match one side by its key, or first re-key it with table by the on columns"
		return nil, specErr
	case in.Tables[many].Key == nil:
		return nil, errLostKey(c.Pos, sides[many])
	case full && c.Get("where").Set:
		specErr := spec.Errorf(c.Get("where").Pos, "join-keep", "with keep: full, two rows that fail the condition would have the same key")
		specErr.Hint = "use keep: left or keep: right, or a filter behind the join"
		return nil, specErr
	case keep.Text != keepInner && keep.Text != sides[many] && !full:
		specErr := spec.Errorf(keep.Pos, "join-keep", "a row of the %s table without a match in the %s table would have no key", sides[1-many], sides[many])
		specErr.Hint = "use keep: " + sides[many] + ", or match both tables by their keys"
		return nil, specErr
	}
	kept := [2]bool{}
	kept[many], kept[1-many] = keep.Text != keepInner, full
	shape, where, err := planShape(in, on, kept)
	if err != nil {
		return nil, err
	}
	shapes := tablesShape{many: many, outer: kept[many], full: full, pairs: shape, where: where, inputs: in.Inputs, on: [2][]int{on[0].Indexes, on[1].Indexes}}
	known := &operators.Table{Key: []string{}}
	for _, name := range in.Tables[many].Key {
		at := in.Inputs[many].Index(name)
		shapes.key = append(shapes.key, at)
		out := slices.IndexFunc(shape.from, func(from [2]int) bool { return from[many] == at })
		known.Key = append(known.Key, shape.schema.Columns[out].Name)
	}
	return where.describe(&operators.Plan{
		Output: shape.schema, Table: known, Class: operators.Convergent, Key: [][]string{on[0].Names, on[1].Names},
		StateVersion: 1,
		StateLayout: fmt.Sprintf("join tables on {%s} {%s}, %s by {%s}, of %s and %s, keep %s%s", on[0], on[1], sides[many],
			strings.Join(in.Tables[many].Key, ", "), in.Inputs[0], in.Inputs[1], keep.Text, where.layout()),
		KeepsTraces: true,
		New:         func() (operators.Operator, error) { return newTablesJoin(shapes), nil },
	}), nil
}

func errLostKey(at spec.Pos, side string) error {
	return spec.Errorf(at, "table-key", "the %s table has lost a column of its key, so its rows cannot be told apart", side)
}

// tablesShape is a planned join of two tables.
type tablesShape struct {
	many   int  // the "many" input of the many-to-one join
	outer  bool // its unmatched rows are emitted too
	full   bool // so are those of the other input; both are matched by their keys
	pairs  *pairShape
	where  *condition
	inputs []*columnar.Schema
	on     [2][]int // columns
	key    []int    // key columns of the many side
}
