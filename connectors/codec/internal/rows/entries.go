package rows

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
)

// Object returns all columns of a schema as one entry.
func Object(schema *columnar.Schema) columnar.Entry {
	return columnar.Entry{Column: -1, Entries: schema.Entries()}
}

// Element returns what each element of a list is: an object, or its only column.
func Element(elem *columnar.Schema) columnar.Entry {
	if elem.Plain() {
		return columnar.Entry{Column: 0}
	}
	return Object(elem)
}

// ColumnsIn returns the positions of an entry's columns.
func ColumnsIn(e columnar.Entry) (columns []int) {
	if e.Column >= 0 {
		return []int{e.Column}
	}
	for _, member := range e.Entries {
		columns = append(columns, ColumnsIn(member)...)
	}
	return columns
}

// Nullable reports whether a column can be null, or all columns of an object, which then counts as null.
func Nullable(schema *columnar.Schema, e columnar.Entry) bool {
	return !slices.ContainsFunc(ColumnsIn(e), func(i int) bool { return !schema.Columns[i].Type.Nullable })
}

// AllNull reports whether a row is null in all the given columns.
func AllNull(cols []arrow.Array, columns []int, row int) bool {
	for _, i := range columns {
		if !cols[i].IsNull(row) {
			return false
		}
	}
	return true
}
