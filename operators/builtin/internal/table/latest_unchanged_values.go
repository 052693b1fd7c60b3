package table

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// unchangedValues completes updates that leave values out (see columnar.Batch.Unchanged) from the row
// that they replace.
type unchangedValues struct {
	read   []string // the columns that the table's own expressions read
	merged []byte
}

// complete fills in the values that row i leaves out. next holds the row's encoded columns others, and previous holds
// the same columns of the row that it replaces. found is false if the table has no such row. The result is valid until
// the next call. An error means that this row fails, not the operator.
func (u *unchangedValues) complete(b *columnar.Batch, i int32, others []int, next, previous []byte, found bool) ([]byte, error) {
	cells := b.Unchanged.Of(i)
	if len(cells) == 0 {
		return next, nil
	}
	if !found {
		return nil, errUnchanged(b, cells[0], "the table has no earlier row with this key")
	}
	u.merged = u.merged[:0]
	for _, c := range others {
		kind := []columnar.Kind{b.Schema.Columns[c].Type.Kind}
		n, p := columnar.KeyLen(next, kind), columnar.KeyLen(previous, kind)
		if slices.Contains(cells, columnar.Cell{Row: i, Column: int32(c)}) {
			u.merged = append(u.merged, previous[:p]...)
		} else {
			u.merged = append(u.merged, next[:n]...)
		}
		next, previous = next[n:], previous[p:]
	}
	return u.merged, nil
}

// completeRow fills in the unchanged values of row i from the row in slot s. If that is impossible, it reports the row
// to out as failed and returns false.
func (l *Latest) completeRow(b *columnar.Batch, i int32, s statestore.Slot, next *latestRow, out operators.Output) (ok bool) {
	for _, cell := range b.Unchanged.Of(i) {
		if slices.Contains(l.omitted.read, b.Schema.Columns[cell.Column].Name) {
			out.RowError(b, i, errUnchanged(b, cell, "the table's order or delete needs it"))
			return false
		}
	}
	if next.words[latestKind] == isDeleted || !l.wins(s, next) {
		return true
	}
	var err error
	next.values, err = l.omitted.complete(b, i, l.valueColumns, next.values, l.rows.Blob(s, latestValues), l.rows.Words()[s+latestKind] == holdsRow)
	if err != nil {
		out.RowError(b, i, err)
	}
	return err == nil
}

func errUnchanged(b *columnar.Batch, cell columnar.Cell, why string) error {
	return fmt.Errorf("field %s: the database did not send the value, which is large and has not changed, and %s; "+
		"set REPLICA IDENTITY FULL for the table in PostgreSQL, or leave the column out", b.Schema.Columns[cell.Column].Name, why)
}
