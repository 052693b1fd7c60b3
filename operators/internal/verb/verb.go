// Package verb holds what the built-in and the typed operators share: reading a configuration, evaluating
// expressions over a batch, and buffering only the columns that are needed. It knows no operator.
package verb

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// ResultBatch is the maximum number of rows in an output batch.
const ResultBatch = 4096

// ResultBytes is about the most that an operator which repeats values puts into one batch. The batch and
// the next operator's copy of it should fit the CPU's cache.
const ResultBytes = 256 << 10

// NoHooks provides no-op defaults for every Operator method except Process.
type NoHooks struct{}

func (NoHooks) Open(*operators.Context) error                      { return nil }
func (NoHooks) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (NoHooks) Watermark(int64, operators.Output) error            { return nil }
func (NoHooks) Close() error                                       { return nil }

// Failure is a row that could not be computed.
type Failure struct {
	Row   int32
	Cause error
}

// EmitValid reports each failed row of a batch with its first cause, and emits the other rows.
func EmitValid(b *columnar.Batch, failed []Failure, out operators.Output) error {
	if len(failed) == 0 {
		return out.Emit(b)
	}
	lost := make([]bool, b.Rows)
	for _, f := range failed {
		if !lost[f.Row] {
			lost[f.Row] = true
			out.RowError(b, f.Row, f.Cause)
		}
	}
	sel := slices.DeleteFunc(slices.Collect(b.Selected()), func(row int32) bool { return lost[row] })
	if len(sel) == 0 {
		return nil
	}
	return out.Emit(b.Select(sel))
}

// NewBuffers returns an empty buffer for each column.
func NewBuffers(columns []columnar.Column) (buffers []*columnar.Buffer) {
	for _, c := range columns {
		buffers = append(buffers, columnar.NewBuffer(c.Type, 0))
	}
	return buffers
}

// AllColumns returns the indexes of a schema's columns.
func AllColumns(s *columnar.Schema) []int {
	all := make([]int, len(s.Columns))
	for i := range all {
		all[i] = i
	}
	return all
}
