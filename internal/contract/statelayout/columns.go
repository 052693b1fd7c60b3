package statelayout

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// Column is a column of a key or of stored rows, or an object of such columns.
type Column struct {
	Name    string     `json:"name"`
	Type    string     `json:"type,omitzero"`
	Members []Column   `json:"members,omitempty"` // of an object, which has no Type
	Formula Expression `json:"formula,omitzero"`  // of a computed key
}

// Values describes columns by the types of their values, so that their nullability and precision may change.
func Values(columns []columnar.Column) (described []Column) {
	for _, c := range columns {
		described = append(described, Column{Name: c.Name, Type: c.Type.Values()})
	}
	return described
}

// Rows describes a schema with its exact types. The members of an object stand together, wherever they are in a row.
func Rows(s *columnar.Schema) []Column { return describeEntries(s, s.Entries()) }

func describeEntries(s *columnar.Schema, entries []columnar.Entry) (described []Column) {
	for _, e := range entries {
		c := Column{Name: e.Name, Members: describeEntries(s, e.Entries)}
		if e.Column >= 0 {
			c.Type = s.Columns[e.Column].Type.String()
		}
		described = append(described, c)
	}
	return described
}

// SameColumns reports whether two lists of columns are equal.
func SameColumns(a, b []Column) bool {
	return slices.EqualFunc(a, b, func(a, b Column) bool {
		return a.Name == b.Name && a.Type == b.Type && a.Formula == b.Formula && SameColumns(a.Members, b.Members)
	})
}

// Schema returns the schema of in.Rows, or nil if it is uncertain. present is the schema that the input has now.
//
// If Rows misplaces the members of present's objects, it probably does so for the stored schema too, and the stored
// rows could not be decoded.
func (in Input) Schema(present *columnar.Schema) *columnar.Schema {
	now := Rows(present)
	if SameColumns(in.Rows, now) {
		return present
	}
	if again := schemaOf(now); again == nil || !slices.Equal(again.Names(), present.Names()) {
		return nil
	}
	return schemaOf(in.Rows)
}

// schemaOf is the inverse of Rows. It returns nil if there is no such schema.
func schemaOf(rows []Column) *columnar.Schema {
	s, err := columnar.NewSchema(flatten(rows, nil)...)
	if err != nil || !SameColumns(Rows(s), rows) {
		return nil
	}
	return s
}

// flatten returns the columns of the object at path. It leaves out a column whose type is unknown.
func flatten(rows []Column, path []string) (columns []columnar.Column) {
	for _, c := range rows {
		inner := append(slices.Clone(path), c.Name)
		if t, err := columnar.ParseType(c.Type); err == nil {
			columns = append(columns, columnar.Member(t, inner...))
		}
		columns = append(columns, flatten(c.Members, inner)...)
	}
	return columns
}

// Names returns the names of columns.
func Names(columns []Column) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	return names
}

// Indexes returns where the named columns are in a schema. ok is false if the schema lacks any of them.
func Indexes(names []string, s *columnar.Schema) (indexes []int, ok bool) {
	indexes = make([]int, len(names))
	for i, name := range names {
		indexes[i] = s.Index(name)
	}
	return indexes, !slices.Contains(indexes, -1)
}
