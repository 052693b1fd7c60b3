// Package undeclared describes the column that keeps the members of a JSON object which its schema does not name.
//
// The column is named Member and has the type json, so operators and state treat it like any other column:
//
//  1. The JSON decoder fills the column with one object, which has the other members as they were written.
//     The column is null if its object is absent or null.
//  2. Whatever writes an object as JSON writes those members inline, through a Filter. So a named column wins.
//  3. Under another name the column is ordinary json.
//  4. Data can have a member named "*" too. So the column also needs the mark columnar.Type.Undeclared, which only
//     a written Declaration gives, and an assignment in a pipeline that has one.
package undeclared

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// Member is the name of the column within its object.
const Member = "*"

// Declaration is how a schema declares the column.
const Declaration = `"*": json`

// Literal is the type with which a JSON source's schema reads a member that is named "*" as json.
const Literal = "json(literal)"

// Is reports whether a column keeps undeclared members.
func Is(c columnar.Column) bool { return c.Type.Undeclared && IsNamed(c) }

// IsNamed reports whether a column is json and named "*", whatever it holds.
func IsNamed(c columnar.Column) bool {
	path := Path(c)
	return c.Type.Kind == columnar.JSON && path[len(path)-1] == Member
}

// IsEntry is Is for an entry of a schema.
func IsEntry(s *columnar.Schema, e columnar.Entry) bool {
	return e.Name == Member && e.Column >= 0 && Is(s.Columns[e.Column])
}

// Takes reports whether json that is assigned to a name in a row of s becomes undeclared members. An existing column
// keeps its meaning. declared is whether the pipeline has a Declaration.
func Takes(s *columnar.Schema, name string, declared bool) bool {
	if i := s.Index(name); i >= 0 {
		return Is(s.Columns[i])
	}
	path := s.Place(name)
	return path[len(path)-1] == Member && s.Find(name) == nil && (declared || Find(s) >= 0)
}

// Path is Column.Path, with the name alone for a column that is in no object.
func Path(c columnar.Column) []string {
	if path := c.Path(); path != nil {
		return path
	}
	return []string{c.Name}
}

// Of returns the position of the column that keeps the undeclared members of an object, or -1. An empty path is the row.
func Of(s *columnar.Schema, object ...string) int {
	i := s.Lookup(append(slices.Clip(object), Member)...)
	if i < 0 || !Is(s.Columns[i]) {
		return -1
	}
	return i
}

// Find returns the position of the first column that keeps undeclared members, itself or in its elements, or -1.
// s can be nil.
func Find(s *columnar.Schema) int {
	if s == nil {
		return -1
	}
	return slices.IndexFunc(s.Columns, func(c columnar.Column) bool { return Is(c) || Find(c.Type.Elem) >= 0 })
}

// Beside returns the names of the other members of the object that has the column at position i.
func Beside(s *columnar.Schema, i int) []string {
	own := Path(s.Columns[i])
	object := own[:len(own)-1]
	var names []string
	for k, c := range s.Columns {
		path := Path(c)
		if k != i && len(path) > len(object) && slices.Equal(path[:len(object)], object) && !slices.Contains(names, path[len(object)]) {
			names = append(names, path[len(object)])
		}
	}
	return names
}
