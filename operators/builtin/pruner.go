package builtin

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// slim leaves out the columns of rows that are to be held and that nobody reads, and puts
// nulls in their place when the rows leave.
//
// State has columns by name, so that rows which an earlier version of the pipeline has left
// can be read by one that needs others. Of what they lack the value is null, also where the
// column has no nulls: such rows go to the error port when they leave.
type pruner struct {
	full, held *columnar.Schema
	at         []int // by column of full: where it is in held; -1 if it is left out
	cols, all  []arrow.Array
	nulls      []*columnar.Constant // by column of full
}

// newSlim says what is held of rows: the wanted columns, all if that is nil, and of them own is
// what the verb itself reads.
func newPruner(full *columnar.Schema, wanted, own []string) (*pruner, error) {
	s := &pruner{full: full, all: make([]arrow.Array, len(full.Columns)), nulls: make([]*columnar.Constant, len(full.Columns))}
	var held []columnar.Column
	for i, c := range full.Columns {
		s.nulls[i] = columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull)
		if wanted != nil && !slices.Contains(wanted, c.Name) && !slices.Contains(own, c.Name) {
			s.at = append(s.at, -1)
			continue
		}
		c.Type.Nullable = c.Type.Nullable || !slices.Contains(own, c.Name)
		s.at, held = append(s.at, len(held)), append(held, c)
	}
	s.cols = make([]arrow.Array, len(held))
	var err error
	s.held, err = columnar.NewSchema(held...)
	return s, err
}

// columns is where columns of the full rows are in those held.
func (s *pruner) columns(full []int) []int {
	held := make([]int, len(full))
	for i, c := range full {
		held[i] = s.at[c]
	}
	return held
}

// in is a batch as it is held. It is valid until the next call.
func (s *pruner) prune(b *columnar.Batch) *columnar.Batch {
	c := *b
	for i, at := range s.at {
		if at >= 0 {
			s.cols[at] = b.Cols[i]
		}
	}
	c.Schema, c.Cols = s.held, s.cols
	return &c
}

// out is a batch of held rows with all columns. It is valid until the next call.
func (s *pruner) expand(b *columnar.Batch) *columnar.Batch {
	c := *b
	for i, at := range s.at {
		if at >= 0 {
			s.all[i] = b.Cols[at]
		} else {
			s.all[i] = s.nulls[i].Array(b.Rows)
		}
	}
	c.Schema, c.Cols = s.full, s.all
	return &c
}

// lacking says whether rows have no value in a column of the full rows that should have one.
func (s *pruner) lacking(column int, values arrow.Array) bool {
	return s.at[column] >= 0 && !s.full.Columns[column].Type.Nullable && values.NullN() > 0
}

// emitWhole emits a batch without the rows that lack a value, which go to the error port.
// Lacking says whether nulls in a column are such values.
func emitWhole(b *columnar.Batch, lacking func(column int) bool, out operators.Output) error {
	var lost map[int32]bool
	for i, values := range b.Cols {
		if !lacking(i) {
			continue
		}
		for row := range b.Selected() {
			if values.IsNull(int(row)) && !lost[row] {
				if lost == nil {
					lost = map[int32]bool{}
				}
				lost[row] = true
				out.RowError(b, row, fmt.Errorf("the version of the pipeline that read this row did not keep its column %s, which nothing needed then", b.Schema.Columns[i].Name))
			}
		}
	}
	if lost == nil {
		return out.Emit(b)
	}
	var sel []int32
	for row := range b.Selected() {
		if !lost[row] {
			sel = append(sel, row)
		}
	}
	if len(sel) == 0 {
		return nil
	}
	return out.Emit(b.Select(sel))
}
