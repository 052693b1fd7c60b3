package join

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// sideColumn is the column that tells from which inputs a row of a full join comes. It is part of the result's key,
// since an unmatched left row and an unmatched right row can agree in all other key columns.
const (
	sideColumn = "join_side"
	bothSides  = "both"
)

var sideNames = [2]string{keepLeft, keepRight}

// planTables plans a join of two tables. If `on` is the key of one table, each row of the other table has at most one
// match. The result then has the other table's key, unless the join keeps the unmatched rows of the first table. If
// `on` is the key of both tables, a full join without `where` has one row for each key. Any other result has the keys
// of both tables.
func planTables(in operators.PlanInput, on [2]verb.Key, streams [2]bool) (*operators.Plan, error) {
	c := in.Config
	keep := c.Get("keep").Text
	kept := [2]bool{keep == keepLeft || keep == keepFull, keep == keepRight || keep == keepFull}
	s := tablesShape{inputs: in.Inputs, streams: streams, on: [2][]int{on[0].Indexes, on[1].Indexes}}
	switch single := [2]bool{isKey(on[0], in.Tables[0].Key), isKey(on[1], in.Tables[1].Key)}; {
	case single[1] && !kept[1]:
		s.outer = kept[0]
	case single[0] && !kept[0]:
		s.many, s.outer = 1, kept[1]
	case single[0] && single[1] && !c.Get("where").Set:
		s.outer, s.full = true, true
	default:
		s.bothMany, s.counted = true, kept
	}
	for input, t := range in.Tables {
		if t.Key == nil {
			return nil, errNoKey(c.Pos, sideNames[input])
		}
	}
	var err error
	if s.pairs, s.where, err = planShape(in, on, kept); err != nil {
		return nil, err
	}
	key, err := s.planKey(in)
	if err != nil {
		return nil, err
	}
	s.narrowing = planNarrowing(in, on, s.where, [2][]string{in.Tables[0].Key, in.Tables[1].Key})
	sides := wholeRows(in, on)
	for input := range sides {
		if s.bothMany || input == s.many {
			sides[input].Many, sides[input].TableKey = true, in.Tables[input].Key
		}
	}
	var keeps string
	if streams[0] || streams[1] {
		keeps = keptRows(0, streams[0]) + "; " + keptRows(1, streams[1])
	}
	return s.where.describe(&operators.Plan{
		Output: s.pairs.schema, Through: s.pairs.through(in.Inputs),
		Table: &operators.Table{Key: key}, Class: operators.Convergent, Key: [][]string{on[0].Names, on[1].Names},
		Unordered:    s.pairsShareKeys(),
		StateVersion: regularVersion,
		StateLayout:  s.where.addTo(statelayout.Layout{Kind: statelayout.TablesJoin, Keep: keep, Inputs: sides}),
		Keeps:        keeps,
		KeepsTraces:  true,
		New: func() (operators.Operator, error) {
			j := newTablesJoin(s)
			j.lister = &lister{in: in, keys: on, dropsNulls: [2]bool{!kept[0], !kept[1]}}
			return j, nil
		},
	}), nil
}

// wholeRows describes the inputs of a join that stores all their columns, for its state layout.
func wholeRows(in operators.PlanInput, on [2]verb.Key) (sides []statelayout.Input) {
	for input, schema := range in.Inputs {
		sides = append(sides, statelayout.Input{Key: on[input].Layout(), Rows: statelayout.Rows(schema)})
	}
	return sides
}

func errNoKey(at spec.Pos, side string) error {
	e := spec.Errorf(at, "table-key", "the %s table has no key, so its rows cannot be told apart", side)
	e.Hint = "keep the key columns, or give it a key with the table operator"
	return e
}

// tablesShape is a planned join of two tables.
type tablesShape struct {
	narrowing
	many   int  // the "many" input of the many-to-one join
	outer  bool // the unmatched rows of the many side are emitted too
	full   bool // the unmatched rows of both sides are emitted, and `on` is the key of both
	pairs  *pairShape
	where  *condition
	inputs []*columnar.Schema
	on     [2][]int // by input: the `on` columns
	key    [2][]int // by input: the key columns, if it is a many side

	streams [2]bool // the inputs that get their last column, and key, from rowIDs

	bothMany bool    // the result has both keys; see tables_many_to_many.go
	counted  [2]bool // with bothMany, replaces outer and full: the inputs whose unmatched rows are emitted
	// keysMove is set if a pair can keep its key while its `on` values change, and so move to another task. Deletes of
	// left rows are then never deferred: the pair's retraction would follow its new row by an epoch, and delete the new
	// row downstream.
	keysMove bool
}

// planKey sets s.key and s.keysMove, adds sideColumn to the output if it needs one, and returns the key of the result.
func (s *tablesShape) planKey(in operators.PlanInput) (key []string, err error) {
	key = []string{}
	for input, t := range in.Tables {
		if input != s.many && !s.bothMany {
			continue
		}
		for _, name := range t.Key {
			at := s.inputs[input].Index(name)
			s.key[input] = append(s.key[input], at)
			out := slices.IndexFunc(s.pairs.from, func(from [2]int) bool { return from[input] == at })
			if name := s.pairs.schema.Columns[out].Name; !slices.Contains(key, name) {
				key = append(key, name)
			}
		}
	}
	for _, c := range s.on[0] {
		switch name := s.pairs.schema.Columns[c].Name; {
		case slices.Contains(key, name):
		case s.counted[0] || s.counted[1] || s.streams[0] || s.streams[1]:
			key = append(key, name) // so that no key moves between tasks; see keysMove
		default:
			s.keysMove = s.bothMany
		}
	}
	if !s.hasSideColumn() {
		return key, nil
	}
	side := columnar.Column{Name: in.Config.Get("prefix").Text + sideColumn, Type: columnar.Type{Kind: columnar.String}}
	if s.pairs.schema, err = columnar.NewSchema(append(slices.Clone(s.pairs.schema.Columns), side)...); err != nil {
		e := spec.Errorf(in.Config.Get("keep").Pos, "duplicate", "keep: full adds the column %q, but an input already gives the result one", side.Name)
		e.Hint = "rename that column first"
		return nil, e
	}
	return append(key, side.Name), nil
}

func (s *tablesShape) hasSideColumn() bool { return s.counted[0] && s.counted[1] }

// pairsShareKeys reports whether a pair can have the key of the unmatched row that it replaces, because
// the other side adds nothing but nulls to that key.
func (s *tablesShape) pairsShareKeys() bool {
	other := slices.Index(s.counted[:], false)
	return s.counted[0] != s.counted[1] && !slices.ContainsFunc(s.key[other], func(c int) bool {
		return !s.inputs[other].Columns[c].Type.Nullable && !slices.Contains(s.on[other], c)
	})
}
