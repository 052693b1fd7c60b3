package top

import (
	"cmp"
	"strings"

	"github.com/millrace/millrace/internal/contract/operator"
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
	layout   string
	retracts bool // the input is a table
}

// StoredRows implements operator.Lister. Of a stream only the top rows are left, so it must be ranked as before.
func (l lister) StoredRows(layout statestore.StateLayout, _ int) *operator.StoredRows {
	groups := operator.LayoutGroups(layout.Text)
	if !strings.HasPrefix(layout.Text, "top ") || len(groups) < 2 || layout.Version > streamVersion || !strings.Contains(layout.Text, groups[0]+" of "+groups[1]) {
		return nil
	}
	schema := operator.GroupSchema(groups[1], l.schema)
	if schema == nil {
		return nil
	}
	kinds, known := l.storedKinds(groups[0], schema)
	rows := &operator.StoredRows{Kind: operator.TableRows, Schema: schema, List: func(v *statestore.View, out operators.Output) error { return listElements(v, schema, kinds, out) }}
	switch {
	case !known:
		return nil
	case l.retracts:
		return rows
	case strings.Replace(layout.Text, " of "+groups[1], " of "+l.schema.String(), 1) != l.layout:
		return nil
	case layout.Version == streamVersion:
		rows.List = func(v *statestore.View, out operators.Output) error { return listRanked(v, schema, out) }
	}
	rows.Kind = operator.WinningRows
	return rows
}

// storedKinds returns the kinds of the key that a layout describes.
func (l lister) storedKinds(by string, schema *columnar.Schema) (kinds []columnar.Kind, known bool) {
	if by == "{"+l.by.String()+"}" {
		return verb.Kinds(l.by.Columns), true
	}
	columns, known := operator.GroupColumns(by, schema)
	for _, c := range columns {
		kinds = append(kinds, schema.Columns[c].Type.Kind)
	}
	return kinds, known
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
