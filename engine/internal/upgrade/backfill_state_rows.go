package upgrade

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// stateRows describes rows that a backfill reads from the state of an operator.
type stateRows struct {
	owner  *dsl.Node
	schema *columnar.Schema // the columns that the backfill needs

	// The other fields are unset if the rows are the owner's own table, rather than its stored input.
	*operator.StoredRows
	from    []int    // by column of schema: its index in the stored rows, or -1 for null
	missing []string // the columns that are read, but are null because they are not stored
	keep    func(stored *columnar.Batch, row int) bool

	discarded []string // the stored columns whose values are not passed on
}

// scanOf returns the rows of an operator's table. For a table of windows, these are the open windows.
func scanOf(table *dsl.Node) *stateRows { return &stateRows{owner: table, schema: table.Schema} }

// storedAs returns the rows that an operator has stored of an input. It returns nil unless they are of one of the
// kinds, and fit the schema.
func (in *inputs) storedAs(n *dsl.Node, input int, schema *columnar.Schema, kinds ...operator.RowsKind) *stateRows {
	layout, isThere := in.layouts[n]
	if !isThere || !plan.MayStoreRows(n) || slices.Contains(in.reloaded, n) {
		return nil
	}
	lister, _ := plan.As[operator.Lister](n)
	l := &stateRows{owner: n, schema: schema, StoredRows: lister.StoredRows(layout, input)}
	if l.StoredRows == nil || !slices.Contains(kinds, l.Kind) {
		return nil
	}
	for _, c := range schema.Columns {
		at := l.Schema.Index(c.Name)
		switch {
		case at >= 0 && in.redefines(n.Inputs[input], c.Name): // the old type does not matter, since dropRedefined drops the values
		case at >= 0 && !fits(l.Schema.Columns[at].Type, c.Type), at < 0 && !l.OthersUnread && !c.Type.Nullable:
			return nil
		case at < 0 && !l.OthersUnread:
			l.missing = append(l.missing, c.Name)
		}
		l.from = append(l.from, at)
	}
	for _, name := range l.Schema.Names() {
		if schema.Index(name) < 0 && name != "row_id" { // the operator adds row_id itself
			l.discarded = append(l.discarded, name)
		}
	}
	return l
}

// redefines reports whether a table of windows on some edges now computes a column in another way.
func (in *inputs) redefines(edges []dsl.Edge, column string) bool {
	return plan.IsTable(edges[0]) && slices.ContainsFunc(plan.PathsTo(edges...), func(path plan.TablePath) bool {
		return in.last.Fingerprints.Redefined(path.Origin, in.recorded, path.Carries(column))
	})
}

func fits(was, now columnar.Type) bool { return was.SameValues(now) && (now.Nullable || !was.Nullable) }

// drop makes the stored columns null whose values are outdated. It reports whether their types allow that.
func (l *stateRows) drop(outdated func(name string) bool) bool {
	for i, c := range l.schema.Columns {
		if l.from[i] < 0 || !outdated(c.Name) {
			continue
		}
		if !c.Type.Nullable {
			return false
		}
		l.from[i], l.missing = -1, append(l.missing, c.Name)
		l.discarded = append(l.discarded, c.Name)
	}
	return true
}

// keepFinal restricts the rows to final windows. path leads from the table of windows to the owner. It reports false if
// no stored column shows which windows are final.
func (l *stateRows) keepFinal(path plan.TablePath, last *committed.Epoch) bool {
	table := path.Origin
	find := func(name string) int {
		return slices.IndexFunc(l.Schema.Columns, func(c columnar.Column) bool { return l.schema.Index(c.Name) >= 0 && path.Carries(c.Name) == name })
	}
	if plan.DropsFinalWindows(table) {
		column, isEnd := table.WindowKey()
		bound, open := find(column), firstOpen(last, table)
		if bound >= 0 {
			l.keep = func(b *columnar.Batch, row int) bool {
				return plan.Within(columnar.Int64s(b.Cols[bound])[row], isEnd) < open
			}
		}
		return bound >= 0
	}
	if final := find(operator.FinalColumn); final >= 0 {
		l.keep = func(b *columnar.Batch, row int) bool { return b.Cols[final].(*array.Boolean).Value(row) }
		return true
	}
	start := find(table.Table.Key[len(table.Table.Key)-1])
	if start < 0 || table.Op.Timing.FirstStart == nil { // sessions do not close in the order of their starts
		return false
	}
	open, known := last.Operators.EmittedBy(table)
	ended := last.Operators.HasEnded(table)
	l.keep = func(b *columnar.Batch, row int) bool {
		return ended || known && arrow.GetValues[int64](b.Cols[start].Data(), 1)[row] < open
	}
	return true
}

const keptNulls = "rows that it has kept from its state have null in "

// lack describes, for a message, how these rows differ from a complete replay. Call it only if they are not exact.
func (l *stateRows) lack() string {
	text := "it has kept rows from its state, which may be those of an earlier version"
	if l.missing != nil {
		text = keptNulls + strings.Join(l.missing, ", ")
	}
	if l.discarded != nil {
		text += ", and lack their former values of " + strings.Join(l.discarded, ", ")
	}
	return text
}

// scan emits the rows in batches. The array of a column that is null in all rows is nil.
func (l *stateRows) scan(state dataflow.State, emit func(*columnar.Batch) error) error {
	switch {
	case l.StoredRows == nil && plan.Scannable(l.owner):
		return dataflow.ScanTable(state, l.owner, emit)
	case l.StoredRows == nil:
		return dataflow.ScanOpenWindows(state, l.owner, emit)
	}
	cols := make([]arrow.Array, len(l.from))
	var kept []int32
	return dataflow.ScanStored(state, l.owner, l.StoredRows, func(b *columnar.Batch) error {
		converted := *b
		if l.keep != nil {
			kept = slices.DeleteFunc(slices.AppendSeq(kept[:0], b.Selected()), func(row int32) bool { return !l.keep(b, int(row)) })
			converted = *b.Select(kept)
		}
		for i, at := range l.from {
			if at >= 0 {
				cols[i] = b.Cols[at]
			}
		}
		converted.Schema, converted.Cols = l.schema, cols
		return emit(&converted)
	})
}
