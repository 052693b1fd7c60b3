package iceberg

import (
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// addedColumns follow those of the rows with `mode: changes`.
var addedColumns = []columnar.Column{
	{Name: connectors.ChangeColumn, Type: columnar.Type{Kind: columnar.String}},
	{Name: "sequence", Type: columnar.Type{Kind: columnar.Int64}},
}

// changeColumns returns the columns of a table's changes. A delete has only its key.
func changeColumns(rows *columnar.Schema, key []int, at spec.Pos) (*columnar.Schema, error) {
	for _, c := range addedColumns {
		if rows.Find(c.Name) != nil {
			return nil, &spec.Error{Pos: at, Rule: "duplicate-key", Msg: "the rows have a column " + c.Name + ", which mode: changes adds", Hint: "rename it first"}
		}
	}
	columns := slices.Concat(rows.Columns, addedColumns)
	for i, c := range rows.Columns {
		columns[i].Type.Nullable = c.Type.Nullable || !slices.Contains(key, i)
	}
	return columnar.NewSchema(columns...)
}

// nullInDeletes reports whether there are columns, and the sink appends deletes in which all of them are null.
func (t *target) nullInDeletes(columns ...int) bool {
	return t.mode == changesMode && len(columns) > 0 && !slices.ContainsFunc(columns, func(i int) bool {
		return slices.Contains(t.key, i) || i >= len(t.columns.Columns)-len(addedColumns)
	})
}

// changeLog turns the upserts and deletes of one delivery into rows that can be appended.
//
// A change's sequence is the table's next sequence number, and then 32 bits that count the delivery's rows. Unlike an
// offset or a time, that also rises across a fresh start, a restored log and a clock that is set back.
type changeLog struct {
	*target
	next    int64
	buffers []columnar.Buffer // by column
}

func (t *target) newChangeLog(lastSequence int64) *changeLog {
	return &changeLog{t, (lastSequence + 1) << 32, make([]columnar.Buffer, len(t.columns.Columns))}
}

// rows returns a batch that is valid until the next call.
func (l *changeLog) rows(b *columnar.Batch) *columnar.Batch {
	for i, c := range l.columns.Columns {
		l.buffers[i].Reset(c.Type)
	}
	change, sequence := &l.buffers[len(b.Cols)], &l.buffers[len(b.Cols)+1]
	for row := range b.Selected() {
		if isDelete(b, row) {
			change.AppendString(connectors.ChangeDelete)
		} else {
			change.AppendString(connectors.ChangeSet)
		}
		sequence.AppendInt64(l.next)
		l.next++
	}
	out := &columnar.Batch{Schema: l.columns, Rows: b.Rows, Cols: append(slices.Clip(b.Cols), change.Array(), sequence.Array())}
	for i, values := range b.Cols {
		if !l.nullInDeletes(i) || !slices.Contains(b.Back, true) {
			continue
		}
		for row := range b.Rows {
			if b.Back[row] {
				l.buffers[i].AppendNull()
			} else {
				l.buffers[i].AppendFrom(values, row)
			}
		}
		out.Cols[i] = l.buffers[i].Array()
	}
	return out
}
