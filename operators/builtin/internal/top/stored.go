package top

import (
	"cmp"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// streamVersion is the newest state version of a top without a window; see streamRanker.open.
const streamVersion = 2

// lister lists the rows that a top without a window has stored, with or without ties.
type lister struct {
	schema   *columnar.Schema // of the input
	by       verb.Key
	layout   statelayout.Layout
	retracts bool // the input is a table
}

// StoredRows implements operator.Lister. Of a stream only the top rows are left, so it must be ranked as before.
func (l lister) StoredRows(layout statelayout.Stored, _ int) *operator.StoredRows {
	if layout.Kind != statelayout.Top || layout.Window.Kind != "" || layout.Version > streamVersion {
		return nil
	}
	schema := layout.Input(0).Schema(l.schema)
	if schema == nil {
		return nil
	}
	kinds, known := l.storedKinds(layout.Input(0).Key, schema)
	rows := &operator.StoredRows{Kind: operator.TableRows, Schema: schema, List: func(v *statestore.View, out operators.Output) error { return listElements(v, schema, kinds, out) }}
	switch {
	case !known:
		return nil
	case l.retracts:
		return rows
	case !layout.EqualButRows(l.layout):
		return nil
	case layout.Version == streamVersion:
		rows.List = func(v *statestore.View, out operators.Output) error { return listRanked(v, schema, out) }
	}
	rows.Kind = operator.WinningRows
	return rows
}

// storedKinds returns the kinds of the key that a layout describes.
func (l lister) storedKinds(by []statelayout.Column, schema *columnar.Schema) (kinds []columnar.Kind, known bool) {
	if statelayout.SameColumns(by, l.by.Layout()) {
		return verb.Kinds(l.by.Columns), true
	}
	columns, known := statelayout.Indexes(statelayout.Names(by), schema)
	if !known {
		return nil, false
	}
	for _, c := range columns {
		kinds = append(kinds, schema.Columns[c].Type.Kind)
	}
	return kinds, true
}

func listElements(v *statestore.View, schema *columnar.Schema, groupKinds []columnar.Kind, out operators.Output) error {
	elements, err := v.Paged(elementSpace, elementLayout)
	if err != nil {
		return err
	}
	rows := table.NewChanges(schema)
	return rows.ListCounted(elements.At(0), out, func(element []byte) error {
		_, values := splitElement(element[columnar.KeyLen(element, groupKinds):])
		return columnar.DecodeKey(values, rows.Cols)
	})
}

func listRanked(v *statestore.View, schema *columnar.Schema, out operators.Output) error {
	groups, err := v.Paged(0, topTableLayout)
	if err != nil {
		return err
	}
	rows, kinds := table.NewChanges(schema), verb.Kinds(schema.Columns)
	return table.EachPage(groups.At(0), table.AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			for row, rest := firstRow(page.Blob(s, rankedBlob), kinds); row != nil; row, rest = firstRow(rest, kinds) {
				if err := cmp.Or(rows.Insert(len(row), out), columnar.DecodeKey(row, rows.Cols)); err != nil {
					return err
				}
			}
		}
		return rows.Flush(out)
	})
}
