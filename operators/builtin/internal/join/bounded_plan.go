package join

import (
	"slices"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// boundedShape is a planned regular join of bounded input.
type boundedShape struct {
	sides  [2]boundedSide
	pairs  *pairShape // pairs.schema can end with sideColumn, for which pairs.from has no entry
	wanted []bool     // by column of pairs.schema; a column that is not wanted is emitted as null
	where  *condition
	// overlaps has the ranges in where, by probing input.
	overlaps [2]*expr.Overlap

	existence bool
	matched   bool // keep: matched
	// nullsMatch makes null match null. It is set in a full join in which `on` is the key of both tables, because the
	// two unmatched rows would otherwise have the same key in the result.
	nullsMatch bool
	// incremental is the plan for endless input, whose operator takes over beyond the memory budget.
	incremental *operators.Plan
}

// boundedSide is one input of a boundedShape.
type boundedSide struct {
	schema *columnar.Schema
	on     []int
	key    []int // the key columns, if the input is a table
	held   []int // the columns that are stored, ascending
	kept   bool  // its unmatched rows are emitted

	hasRowID bool // the input is a stream, and the last column of schema is the added rowIDColumn
	readsID  bool // rowIDColumn is read, so the IDs must be computed
}

// addFinal sets plan.Final of a regular join, so that a run over bounded input can use a boundedJoin. identified marks
// the inputs to which withRowIDs has added a column in in.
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
		s.sides[input], s.overlaps[input] = side, where.overlap(input)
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
	for c, from := range s.pairs.from { // emit every stored column, so that a row which fails downstream shows them all
		s.wanted[c] = s.wanted[c] || slices.Contains(s.sides[0].held, from[0]) || slices.Contains(s.sides[1].held, from[1])
	}
	p.New = func() (operators.Operator, error) { return &boundedJoin{boundedShape: &s}, nil }
}

// checksAllPairs reports whether an existence join must continue after a row's first match, to report each pair for
// which `where` fails. As in existenceJoin, right rows then count once if they agree in all columns that are read.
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

// chooseStored sets s.held and s.readsID, given the columns that are read. A row's ID depends on all its values, so all
// columns are stored if the ID is read. A table's key columns are stored too, because they must tell its rows apart
// after a hand-over. The exception is an unread int64 key column, which the hand-over fills with row numbers.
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
