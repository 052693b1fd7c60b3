package verb

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Pruner strips unread columns from rows before they are buffered, and restores them as
// nulls afterwards.
//
// State stores columns by name, so a new version of the pipeline can read rows buffered by
// one that needed more. If they lack a column, the engine refuses the state; see traits.HeldRows.
// Should such a row get here all the same, the value is null, or the row goes to the error port.
type Pruner struct {
	Held      *columnar.Schema // the kept columns
	At        []int            // by column of full: its index in Held, or -1 if pruned
	full      *columnar.Schema
	cols, all []arrow.Array
	nulls     []*columnar.Constant // by column of full
}

// NewPruner keeps the columns in wanted (all if nil) and in own, which the operator itself reads.
func NewPruner(full *columnar.Schema, wanted, own []string) (*Pruner, error) {
	s := &Pruner{full: full, all: make([]arrow.Array, len(full.Columns)), nulls: make([]*columnar.Constant, len(full.Columns))}
	var held []columnar.Column
	for i, c := range full.Columns {
		s.nulls[i] = columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull)
		if !keeps(c, wanted, own) {
			s.At = append(s.At, -1)
			continue
		}
		c.Type.Nullable = c.Type.Nullable || !slices.Contains(own, c.Name)
		s.At, held = append(s.At, len(held)), append(held, c)
	}
	s.cols = make([]arrow.Array, len(held))
	var err error
	s.Held, err = columnar.NewSchema(held...)
	return s, err
}

func keeps(c columnar.Column, wanted, own []string) bool {
	return wanted == nil || slices.Contains(wanted, c.Name) || slices.Contains(own, c.Name)
}

// Kept returns the columns that a Pruner with these arguments keeps, with their types in full.
func Kept(full *columnar.Schema, wanted, own []string) []columnar.Column {
	return slices.DeleteFunc(slices.Clone(full.Columns), func(c columnar.Column) bool { return !keeps(c, wanted, own) })
}

// Columns maps column indexes from the full schema to the pruned one.
func (s *Pruner) Columns(full []int) []int {
	held := make([]int, len(full))
	for i, c := range full {
		held[i] = s.At[c]
	}
	return held
}

// Prune returns b with only the kept columns. The result is valid until the next call.
func (s *Pruner) Prune(b *columnar.Batch) *columnar.Batch {
	c := *b
	for i, at := range s.At {
		if at >= 0 {
			s.cols[at] = b.Cols[i]
		}
	}
	c.Schema, c.Cols = s.Held, s.cols
	return &c
}

// Expand reverses Prune. The result is valid until the next call.
func (s *Pruner) Expand(b *columnar.Batch) *columnar.Batch {
	c := *b
	for i, at := range s.At {
		if at >= 0 {
			s.all[i] = b.Cols[at]
		} else {
			s.all[i] = s.nulls[i].Array(b.Rows)
		}
	}
	c.Schema, c.Cols = s.full, s.all
	return &c
}

// Lacking reports whether a kept, non-nullable column contains nulls.
func (s *Pruner) Lacking(column int, values arrow.Array) bool {
	return s.At[column] >= 0 && !s.full.Columns[column].Type.Nullable && values.NullN() > 0
}

// NotKept is the failure of a buffered row that lacks a column.
func NotKept(column string) error {
	return fmt.Errorf("the version of the pipeline that read this row did not keep its column %s, which nothing needed then", column)
}

// EmitWhole is like EmitValid, but a row also fails if it has a null in a column for which lacking
// is true.
func EmitWhole(b *columnar.Batch, lacking func(column int) bool, out operators.Output, failed ...Failure) error {
	for i, values := range b.Cols {
		if !lacking(i) {
			continue
		}
		cause := NotKept(b.Schema.Columns[i].Name)
		for row := range b.Selected() {
			if values.IsNull(int(row)) {
				failed = append(failed, Failure{row, cause})
			}
		}
	}
	return EmitValid(b, failed, out)
}
