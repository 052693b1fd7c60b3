package join

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// boundedShape is a planned regular join of bounded input.
type boundedShape struct {
	sides  [2]boundedSide
	pairs  *pairShape // its schema can have sideColumn beyond its from
	wanted []bool     // by column of that schema; the others are null
	where  *condition

	existence bool
	matched   bool // keep: matched
	// nullsMatch is set in a full join by both keys, where the two rows alone would have the same key.
	nullsMatch bool
	// incremental is the plan for endless input, whose operator takes over beyond the memory budget.
	incremental *operators.Plan
}

// boundedSide is one input of a boundedShape.
type boundedSide struct {
	schema *columnar.Schema
	on     []int
	key    []int // of a table
	held   []int // the columns that are stored, ascending
	kept   bool  // its unmatched rows are emitted

	hasRowID bool // it is a stream, and the last column of schema is the added rowIDColumn
	readsID  bool // something reads that column
}

// addFinal sets the Final of a regular join's plan. in has the row IDs of the identified inputs.
func addFinal(plan *operators.Plan, in operators.PlanInput, on [2]verb.Key, identified [2]bool) error {
	keep := in.Config.Get("keep").Text
	kept := [2]bool{keep == keepLeft || keep == keepFull || keep == keepUnmatched, keep == keepRight || keep == keepFull}
	pairs, where, err := planShape(in, on, kept)
	if err != nil {
		return err
	}
	pairs.schema = plan.Output
	s := boundedShape{pairs: pairs, where: where, existence: isExistence(keep), matched: keep == keepMatched, incremental: plan}
	s.nullsMatch = keep == keepFull && where == nil && isKey(on[0], in.Tables[0].Key) && isKey(on[1], in.Tables[1].Key)
	for input, schema := range in.Inputs {
		side := boundedSide{schema: schema, on: on[input].Indexes, kept: kept[input], hasRowID: identified[input]}
		if t := in.Tables[input]; t != nil && !side.hasRowID && !(s.existence && input == 1) {
			for _, name := range t.Key {
				side.key = append(side.key, schema.Index(name))
			}
		}
		s.sides[input] = side
	}
	plan.Final = s.final
	return nil
}

// final is the operators.Plan.Final of a regular join.
func (s boundedShape) final(p *operators.Plan, wanted []string) {
	for _, c := range s.pairs.schema.Columns {
		s.wanted = append(s.wanted, slices.Contains(wanted, c.Name))
	}
	p.Columns = [][]string{{}, {}}
	for input := range s.sides {
		side := &s.sides[input]
		read := slices.Concat(side.on, s.where.columns(input))
		for c, from := range s.pairs.from {
			if s.wanted[c] {
				read = append(read, from[input])
			}
		}
		side.chooseStored(read)
		for _, c := range side.held {
			p.Columns[input] = append(p.Columns[input], side.schema.Columns[c].Name)
		}
	}
	for c, from := range s.pairs.from { // a row that fails downstream shows all that was read
		s.wanted[c] = s.wanted[c] || slices.Contains(s.sides[0].held, from[0]) || slices.Contains(s.sides[1].held, from[1])
	}
	p.New = func() (operators.Operator, error) { return &boundedJoin{boundedShape: &s}, nil }
}

// checksAllPairs reports whether an existence join must go on after a row's first match, to report each pair
// that fails. As in existenceJoin, right rows then count once if they agree in all that is read.
func (s *boundedShape) checksAllPairs() bool {
	return s.existence && s.where != nil && s.where.program.MayFail()
}

// byInteger reports whether `on` is one column of integers, in which a null matches nothing.
func (s *boundedShape) byInteger() bool {
	left := &s.sides[0]
	return len(left.on) == 1 && !s.nullsMatch && isInteger(left.schema.Columns[left.on[0]].Type)
}

func isInteger(t columnar.Type) bool {
	return t.Kind == columnar.Int64 || t.Kind == columnar.Timestamp || t.Kind == columnar.Date || t.Kind == columnar.Decimal
}

// chooseStored sets held and readsID, given the columns that are read. A row's ID depends on all its values. A table's
// key must tell its rows apart after a hand-over, but there any numbers can stand in for unread integers.
func (s *boundedSide) chooseStored(read []int) {
	s.readsID = s.hasRowID && slices.Contains(read, len(s.schema.Columns)-1)
	for c, column := range s.arriving() {
		if s.readsID || slices.Contains(read, c) || slices.Contains(s.key, c) && column.Type.Kind != columnar.Int64 {
			s.held = append(s.held, c)
		}
	}
}

// arriving returns the columns of the input's batches.
func (s *boundedSide) arriving() []columnar.Column {
	if s.hasRowID {
		return s.schema.Columns[:len(s.schema.Columns)-1]
	}
	return s.schema.Columns
}
