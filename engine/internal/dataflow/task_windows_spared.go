package dataflow

import (
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// sparing leaves spared windows out of an operator's results. A window is spared if it is final and its input is partly gone,
// so that the sinks have the only complete result; see plan.Spared. The operator still computes such windows from the rows that
// are left, so none of those rows is late.
type sparing struct {
	node     *dsl.Node
	complete int64 // see plan.Spared
	openEnd  int64 // the least end of a window that was not final
	sel      []int32
}

func newSparing(n *dsl.Node, s plan.Spared) *sparing {
	return &sparing{node: n, complete: s.Complete, openEnd: n.Op.Timing.FirstEnd(s.Open)}
}

// sparingOf returns nil if an operator can emit no spared window in this execution.
func (b *Builder) sparingOf(n *dsl.Node) *sparing {
	if b.env.Spared == nil || !plan.Windowed(n) || n.ByWindow != nil { // see byWindow.admit
		return nil
	}
	spared, has := b.env.Spared(n)
	if at, known := b.env.Emitted(n); !has || known && at >= spared.Open {
		return nil
	}
	return newSparing(n, spared)
}

// WithoutSpared returns a function that passes an operator's results to emit, except the results of spared windows.
func WithoutSpared(n *dsl.Node, s plan.Spared, emit func(*columnar.Batch) error) func(*columnar.Batch) error {
	sparing := newSparing(n, s)
	return func(b *columnar.Batch) error { return sparing.pass(b, emit) }
}

func (s *sparing) pass(b *columnar.Batch, emit func(*columnar.Batch) error) error {
	s.sel = s.sel[:0]
	for i := range b.Selected() {
		if s.end(b, i) >= s.openEnd || s.start(b, i) >= s.complete {
			s.sel = append(s.sel, i)
		}
	}
	switch len(s.sel) {
	case 0:
		return nil
	case b.Len():
		return emit(b)
	}
	return emit(b.Select(s.sel))
}

// end returns the end of a row's window. The result in a stream has the window's last instant as its event time.
func (s *sparing) end(b *columnar.Batch, row int32) int64 {
	if s.node.Table == nil {
		return b.EventTime[row] + 1
	}
	return timeAt(b, s.node.Dating.End, row)
}

func (s *sparing) start(b *columnar.Batch, row int32) int64 {
	if start := s.node.Op.Timing.FirstStart; start != nil {
		return start(s.end(b, row) - 1)
	}
	if d := s.node.Dating; d.Start != "" {
		return timeAt(b, d.Start, row)
	}
	return s.end(b, row) - 1
}

func timeAt(b *columnar.Batch, column string, row int32) int64 {
	return int64(b.Cols[b.Schema.Index(column)].(*array.Timestamp).Value(int(row)))
}
