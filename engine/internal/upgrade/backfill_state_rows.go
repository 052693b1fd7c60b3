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

// stateRows is rows that a backfill takes from the state of an operator.
type stateRows struct {
	owner  *dsl.Node
	schema *columnar.Schema // as they are needed

	// The rest is unset for the rows of the owner's own table.
	*operator.StoredRows
	from    []int    // by column of schema: its index in the stored rows, or -1 for null
	missing []string // the columns that are null for that reason, and are read
	keep    func(stored *columnar.Batch, row int) bool

	discarded []string // the stored columns whose values the rows go without
}

// scanOf returns the rows of an operator's table. Of a table of windows, those are the open ones.
func scanOf(table *dsl.Node) *stateRows { return &stateRows{owner: table, schema: table.Schema} }

// storedAs returns the rows that an operator has of an input, if they are of one of some kinds and fit a schema.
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
		case at >= 0 && in.redefines(n.Inputs[input], c.Name): // whatever its type was, dropRedefined follows
		case at >= 0 && !fits(l.Schema.Columns[at].Type, c.Type), at < 0 && !l.OthersUnread && !c.Type.Nullable:
			return nil
		case at < 0 && !l.OthersUnread:
			l.missing = append(l.missing, c.Name)
		}
		l.from = append(l.from, at)
	}
	for _, name := range l.Schema.Names() {
		if schema.Index(name) < 0 && name != "row_id" { // the operator adds that itself
			l.discarded = append(l.discarded, name)
		}
	}
	return l
}

// redefines reports whether a table of windows on some edges now computes a column in another way.
func (in *inputs) redefines(edges []dsl.Edge, column string) bool {
	return plan.IsTable(edges[0]) && slices.ContainsFunc(plan.PathsTo(edges...), func(path plan.TablePath) bool {
		return in.last.Redefined(path.Origin, in.recorded, path.Carries(column))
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

// keepFinal leaves out the open windows, of which the rows have come along a path. It reports whether a column tells those.
func (l *stateRows) keepFinal(path plan.TablePath, last *committed.Epoch) bool {
	table := path.Origin
	find := func(name string) int {
		return slices.IndexFunc(l.Schema.Columns, func(c columnar.Column) bool { return l.schema.Index(c.Name) >= 0 && path.Carries(c.Name) == name })
	}
	if plan.Forgets(table) {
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
	open, known := last.EmittedBy(table)
	ended := last.HasEnded(table)
	l.keep = func(b *columnar.Batch, row int) bool {
		return ended || known && arrow.GetValues[int64](b.Cols[start].Data(), 1)[row] < open
	}
	return true
}

const keptNulls = "rows that it has kept from its state have null in "

// lack says in what rows that are not exact differ from those of a complete replay.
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

// scan emits the rows. A column that is null is nil.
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
