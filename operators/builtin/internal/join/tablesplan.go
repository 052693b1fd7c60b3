package join

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// planTables plans a join of two tables. If one is matched by its key, each row of the other has
// at most one match and the result has the other's key. If both are, a full outer join is possible.
// If neither is, the result has both keys.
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
	if single[0] && (!single[1] || keep.Text == keepRight) {
		many = 1
	}
	full, bothMany := keep.Text == keepFull && single[0] && single[1], !single[0] && !single[1]
	switch {
	case bothMany && in.Tables[1].Key == nil:
		return nil, errLostKey(c.Pos, keepRight)
	case bothMany && keep.Text != keepInner:
		specErr := spec.Errorf(keep.Pos, "join-keep", "neither table is matched by its key, so the result has both keys, and an unmatched row would lack one")
		specErr.Hint = "match one side by its key, or find the unmatched rows with a second join that has keep: unmatched"
		return nil, specErr
	case in.Tables[many].Key == nil:
		return nil, errLostKey(c.Pos, sides[many])
	case full && c.Get("where").Set:
		specErr := spec.Errorf(c.Get("where").Pos, "join-keep", "with keep: full, two rows that fail the condition would have the same key")
		specErr.Hint = "use keep: left or keep: right, or a filter downstream of the join"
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
	shapes := tablesShape{many: many, outer: kept[many], full: full, bothMany: bothMany, pairs: shape, where: where, inputs: in.Inputs, on: [2][]int{on[0].Indexes, on[1].Indexes}}
	known := &operators.Table{Key: []string{}}
	layout := sides[many] + " by {" + strings.Join(in.Tables[many].Key, ", ") + "}"
	for input, t := range in.Tables {
		if input != many && !bothMany {
			continue
		}
		for _, name := range t.Key {
			at := in.Inputs[input].Index(name)
			shapes.key[input] = append(shapes.key[input], at)
			out := slices.IndexFunc(shape.from, func(from [2]int) bool { return from[input] == at })
			if name := shape.schema.Columns[out].Name; !slices.Contains(known.Key, name) {
				known.Key = append(known.Key, name)
			}
		}
	}
	if bothMany {
		layout += " and right by {" + strings.Join(in.Tables[1].Key, ", ") + "}"
	}
	return where.describe(&operators.Plan{
		Output: shape.schema, Table: known, Class: operators.Convergent, Key: [][]string{on[0].Names, on[1].Names},
		StateVersion: 1,
		StateLayout:  fmt.Sprintf("join tables on {%s} {%s}, %s, of %s and %s, keep %s%s", on[0], on[1], layout, in.Inputs[0], in.Inputs[1], keep.Text, where.layout()),
		KeepsTraces:  true,
		New:          func() (operators.Operator, error) { return newTablesJoin(shapes), nil },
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
	key    [2][]int // key columns of a many side

	bothMany bool // neither input is matched by its key
}
