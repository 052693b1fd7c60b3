package plan

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// DropsFinalWindows reports whether an operator reads tables of windows, and drops its state for the windows that are final.
func DropsFinalWindows(n *dsl.Node) bool { return n.ByWindow.Forgets() }

// KeepsAllRows reports whether a scan of a keyed operator's state gives its whole table.
func KeepsAllRows(n *dsl.Node) bool { return !DropsFinalWindows(n) && Scannable(n) }

// TimingOf returns how an operator's state depends on event time, or nil. An operator that drops final windows has the timing of the
// window operator that feeds it.
func TimingOf(n *dsl.Node) *operators.Timing {
	if DropsFinalWindows(n) {
		return n.ByWindow.Windows[0].Op.Timing
	}
	return n.Op.Timing
}

// WindowStart returns the start of the window that holds t, for an operator with dsl.ByWindow.
func WindowStart(n *dsl.Node, t int64) int64 {
	if t <= operator.SinceEver || t >= operator.Ever { // these special times lie in no calendar
		return t
	}
	start := t
	for _, w := range n.ByWindow.Windows { // one of the window operators may still have its former grid
		start = min(start, w.Op.Timing.FirstStart(t))
	}
	return start
}

// KeyTime returns a function that decodes an encoded key, and returns a time within that key's window. The operator must
// have dsl.ByWindow. The function ignores any bytes after the key.
func KeyTime(n *dsl.Node) func(key []byte) int64 {
	var before []columnar.Kind
	input := n.Inputs[0][0].Schema()
	for _, name := range n.Op.Key[0][:n.ByWindow.Key] {
		before = append(before, input.Columns[input.Index(name)].Type.Kind)
	}
	return func(key []byte) int64 {
		value := key[columnar.KeyLen(key, before)+1:] // skip the byte that marks null
		return Within(columnar.FromOrderedInt64(binary.BigEndian.Uint64(value)), n.ByWindow.KeyIsEnd)
	}
}

// WindowsFrom returns the rows of a table whose windows begin at or after start. The table's key must hold the window.
func WindowsFrom(table *dsl.Node, b *columnar.Batch, start int64) *columnar.Batch {
	column, isEnd := table.WindowKey()
	bounds := columnar.Int64s(b.Cols[table.Schema.Index(column)])
	return b.Select(slices.DeleteFunc(slices.Collect(b.Selected()), func(i int32) bool { return Within(bounds[i], isEnd) < start }))
}

// Within returns a time within a window, given one of its bounds.
func Within(bound int64, isEnd bool) int64 {
	if isEnd {
		return bound - 1
	}
	return bound
}
