package dbcopy

import (
	"fmt"
	"math"
	"slices"
)

// Widens reports whether a Column.Declared type has all values of another, and prints and compares them alike.
// It knows integers and texts, whose rows travel in one form whatever their size.
func Widens(from, to string) bool {
	integers := []string{"smallint", "integer", "bigint"}
	if i := slices.Index(integers, from); i >= 0 {
		return slices.Index(integers, to) >= i
	}
	length := maxLength(from)
	return length > 0 && maxLength(to) >= length
}

// maxLength returns 0 for a type that is neither text nor varchar.
func maxLength(declared string) (length int) {
	if declared == "text" || declared == "character varying" {
		return math.MaxInt
	}
	_, _ = fmt.Sscanf(declared, "character varying(%d)", &length)
	if declared != fmt.Sprintf("character varying(%d)", length) { // an array
		return 0
	}
	return length
}

// Undeclared reports whether the table has a column without a Declared type.
func (t *Table) Undeclared() bool {
	return slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Declared == "" })
}

// Redeclared returns a copy of the table whose columns have other Declared types.
func (t *Table) Redeclared(declared func(Column) string) *Table {
	next := *t
	next.Columns = slices.Clone(t.Columns)
	for i, c := range t.Columns {
		next.Columns[i].Declared = declared(c)
	}
	return &next
}
