package copysource

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// migrate returns why a table needs a snapshot to get from one record to the next. If it needs none and has new
// columns, fill is the row of its dbcopy.Define.
func migrate(was, now *record, schema *columnar.Schema) (fill *columnar.Batch, why string) {
	from, to := widened(was.Table, now.Table), now.Table
	switch why := cmp.Or(was.Reread, now.Definition.Reread); {
	case was.Definition.ID != now.Definition.ID:
		return nil, "another table has taken its name"
	case why != "":
		return nil, why
	case !slices.Equal(keyIDs(from), keyIDs(to)):
		return nil, "its key has changed"
	case was.State == filling && !reflect.DeepEqual(from, to):
		return nil, "it was altered during its snapshot"
	case reflect.DeepEqual(from.Columns, to.Columns):
		return nil, ""
	case len(to.Key) == 0:
		return nil, "it was altered and has no key"
	}
	row := &columnar.Batch{Schema: schema, Rows: 1}
	for _, c := range to.Columns {
		old, column := columnOf(from, c.ID), now.Definition.Named(c.Name)
		value := columnar.NewBuffer(c.Type, 1)
		switch namesake := was.Definition.Named(c.Name); {
		case namesake != nil && namesake.Copy.ID != column.Copy.ID:
			return nil, "the name " + dbcopy.Display(c.Name) + " has passed to another column"
		case old != nil && !sameType(*old, c):
			return nil, "the column " + dbcopy.Display(c.Name) + " has another type"
		case old != nil:
			value.AppendZero()
		case was.Definition.Column(column.Copy.ID) != nil || !column.appendFill(value):
			return nil, "the log lacks the values of the column " + dbcopy.Display(c.Name)
		default:
			fill = row
		}
		row.Cols = append(row.Cols, value.Array())
	}
	return fill, ""
}

// widened returns a table with those Declared types of its successor that the sinks can adopt without its rows.
func widened(from, to *dbcopy.Table) *dbcopy.Table {
	return from.Redeclared(func(c dbcopy.Column) string {
		if next := columnOf(to, c.ID); next != nil && (c.Declared == "" || dbcopy.Widens(c.Declared, next.Declared)) {
			return next.Declared
		}
		return c.Declared
	})
}

// appendFill reports false if the value is unknown, or does not fit.
func (c *Column) appendFill(b *columnar.Buffer) bool {
	switch {
	case c.Fill == nil:
		return false
	case c.Fill.Presence == capture.Null:
		return capture.AppendNull(b) == nil
	}
	return c.Parser.Append(capture.NewParser(utc), b, c.Fill.Text) == nil
}

func sameType(a, b dbcopy.Column) bool {
	a.Name = b.Name
	return reflect.DeepEqual(a, b)
}

func keyIDs(t *dbcopy.Table) (ids []int) {
	for _, i := range t.Key {
		ids = append(ids, t.Columns[i].ID)
	}
	return ids
}

func columnOf(t *dbcopy.Table, id int) *dbcopy.Column {
	if i := slices.IndexFunc(t.Columns, func(c dbcopy.Column) bool { return c.ID == id }); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}
