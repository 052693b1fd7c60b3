package join

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// The newest state versions of the joins whose rows can be listed.
const (
	regularVersion   = 1
	withTableVersion = 4
)

// lister lists the input rows that a join has stored, so that an edited join can be filled from them; see
// operator.Lister. An edit can turn one kind of join into another, so every kind reads the state layouts of all kinds.
// The fields describe the join as it is now, after the edit.
type lister struct {
	in   operators.PlanInput
	keys [2]verb.Key // the columns of `on`
	// dropsNulls is set for an input of which the join needs no row with a null in `on`.
	dropsNulls [2]bool
	// waits is set for a stream-table join, whose waiting stream rows can be listed. It is false for a commitJoin,
	// because the commit stamps of its waiting rows cannot be listed.
	waits bool
	// read is set for an existenceJoin: the right columns that its condition reads.
	read *verb.Key
}

// StoredRows implements operator.Lister.
func (l *lister) StoredRows(layout statelayout.Stored, input int) *operator.StoredRows {
	stream, stored := layout.Input(0), layout.Input(1) // of a stream-table join
	switch {
	case layout.Input(input).Only != nil: // the upstream table has the whole rows
		return nil
	case layout.Kind == statelayout.StreamsJoin && layout.Version == regularVersion:
		return l.appendingRows(layout.Input(input), input)
	case layout.Kind == statelayout.TablesJoin && layout.Version == regularVersion:
		return l.tablesRows(layout.Layout, input)
	case !layout.JoinsTable() || layout.Version > withTableVersion:
		return nil
	case l.waits && l.in.Tables[input] == nil:
		return l.waitingRows(input)
	case l.in.Tables[input] == nil:
		return nil
	case layout.Kind == statelayout.IndexedJoin:
		return l.lookupTableRows(stored, stored.TableKey, input)
	case statelayout.SameColumns(stream.Key, l.keys[1-input].Layout()) && isKey(l.keys[input], l.in.Tables[input].Key):
		return l.lookupTableRows(stored, l.keys[input].Names, input)
	case len(l.in.Tables[input].Key) == 1: // the layout does not record the order of the columns of a longer key
		return l.lookupTableRows(stored, l.in.Tables[input].Key, input)
	}
	return nil
}

// TableKey implements operator.Joiner.
func (l *lister) TableKey(input int) []string {
	if l.in.Tables[input] == nil {
		return nil
	}
	return l.in.Tables[input].Key
}

// side returns the stored schema of an input, and the indexes of some columns in that schema. The schema is nil if
// either is unknown.
func (l *lister) side(stored statelayout.Input, columns []string, input int) (*columnar.Schema, []int) {
	schema := stored.Schema(l.in.Inputs[input])
	if schema == nil {
		return nil, nil
	}
	key, ok := statelayout.Indexes(columns, schema)
	if !ok {
		return nil, nil
	}
	return schema, key
}

// missesNulls reports whether the edited join needs rows that the stored join has dropped because of a null in its
// columns on.
func (l *lister) missesNulls(schema *columnar.Schema, on []int, input int) bool {
	return slices.ContainsFunc(on, func(i int) bool {
		c := schema.Columns[i]
		return c.Type.Nullable && !(l.dropsNulls[input] && slices.Contains(l.keys[input].Names, c.Name))
	})
}

// appendingRows returns the rows of an appendingJoin. Right rows are stored without the columns of their key.
func (l *lister) appendingRows(stored statelayout.Input, input int) *operator.StoredRows {
	schema, on := l.side(stored, statelayout.Names(stored.Key), input)
	if schema == nil || l.missesNulls(schema, on, input) {
		return nil
	}
	return &operator.StoredRows{Kind: operator.StreamRows, Schema: schema, List: func(v *statestore.View, out operators.Output) error {
		var lists rowLists
		if err := lists.open(v, uint8(input)); err != nil {
			return err
		}
		rows := table.NewChanges(schema)
		ofKey, others := buffersOf(rows.Cols, on)
		return cmp.Or(lists.eachOfAll(func(key, row []byte) error {
			if err := rows.Insert(len(row), out); err != nil || input == 0 {
				return cmp.Or(err, columnar.DecodeKey(row, rows.Cols))
			}
			return cmp.Or(columnar.DecodeKey(key, ofKey), columnar.DecodeKey(row, others))
		}), rows.Flush(out))
	}}
}

// buffersOf splits all into the buffers of the given columns and the other buffers. A column that is given twice gets a
// scratch buffer the second time.
func buffersOf(all []*columnar.Buffer, columns []int) (of, others []*columnar.Buffer) {
	for i, c := range columns {
		of = append(of, all[c])
		if slices.Contains(columns[:i], c) {
			of[i] = columnar.NewBuffer(all[c].Type, 0)
		}
	}
	return of, slices.DeleteFunc(slices.Clone(all), func(b *columnar.Buffer) bool { return slices.Contains(of, b) })
}

// tablesRows returns the rows of a tablesJoin or an existenceJoin.
func (l *lister) tablesRows(was statelayout.Layout, input int) *operator.StoredRows {
	stored, bothMany := was.Input(input), was.Input(0).Many && was.Input(1).Many
	kind := operator.StreamRows
	if stored.Table {
		kind = operator.TableRows
	}
	if isExistence(was.Keep) && input == 1 {
		return l.existenceRows(stored, kind)
	}
	schema, on := l.side(stored, statelayout.Names(stored.Key), input)
	many := stored.Many && !(bothMany && input == 1)
	kept := was.Keep == keepFull || was.Keep == sideNames[input]
	if schema == nil || !many && !kept && l.missesNulls(schema, on, input) {
		return nil
	}
	layout := joinedLayout
	if bothMany && kept {
		layout = countedLayout
	}
	return &operator.StoredRows{Kind: kind, Schema: schema, List: func(v *statestore.View, out operators.Output) error {
		side, err := v.Paged(uint8(input), layout)
		if err != nil {
			return err
		}
		rows := table.NewChanges(schema)
		return table.EachPage(side.At(0), table.AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
			for _, s := range slots {
				row := page.Blob(s, 0)
				if err := cmp.Or(rows.Insert(len(row), out), columnar.DecodeKey(row, rows.Cols)); err != nil {
					return err
				}
			}
			return rows.Flush(out)
		})
	}}
}

// existenceRows returns the right rows of an existenceJoin. They have only the columns of `on` and `where`, so the
// edited join must read the same columns.
func (l *lister) existenceRows(stored statelayout.Input, kind operator.RowsKind) *operator.StoredRows {
	if l.read == nil || !statelayout.SameColumns(stored.Key, l.keys[1].Layout()) || !statelayout.SameColumns(stored.Rows, l.read.Layout()) {
		return nil
	}
	var columns []columnar.Column
	var element []int
	for _, c := range slices.Concat(l.keys[1].Columns, l.read.Columns) {
		if !slices.Contains(columns, c) {
			columns = append(columns, c)
		}
		element = append(element, slices.Index(columns, c))
	}
	schema, _ := columnar.NewSchema(columns...) // cannot fail: the columns come from one schema
	return &operator.StoredRows{Kind: kind, Schema: schema, OthersUnread: true, List: func(v *statestore.View, out operators.Output) error {
		right, err := v.Paged(1, statestore.Layout{Words: 1})
		if err != nil {
			return err
		}
		rows := table.NewChanges(schema)
		into, _ := buffersOf(rows.Cols, element)
		return rows.ListCounted(right.At(0), out, func(key []byte) error { return columnar.DecodeKey(key, into) })
	}}
}

// lookupTableRows returns the rows of the table that a stream-table join has stored.
func (l *lister) lookupTableRows(stored statelayout.Input, tableKey []string, input int) *operator.StoredRows {
	schema, key := l.side(stored, tableKey, input)
	if schema == nil {
		return nil
	}
	return &operator.StoredRows{Kind: operator.TableRows, Schema: schema, List: func(v *statestore.View, out operators.Output) error {
		return table.ListJoined(v, schema, key, out)
	}}
}

// waitingRows returns the stream's rows that wait for the table. Their columns are recorded with the rows, not in the
// layout; see Plan.Holds.
func (l *lister) waitingRows(input int) *operator.StoredRows {
	schema := l.in.Inputs[input]
	return &operator.StoredRows{Kind: operator.WaitingRows, Schema: schema, List: func(v *statestore.View, out operators.Output) error {
		queue, err := rowbuffer.OpenQueue(v, waitingSpace, schema, l.keys[input].Indexes, l.in.EventTime[input])
		for more := err == nil; more; more = errors.Is(err, operators.ErrUnfinished) {
			err = queue.Drain(out.Emit)
		}
		return err
	}}
}
