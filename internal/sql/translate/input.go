package translate

import "github.com/millrace/millrace/operators/columnar"

// Classes has the Class of some columns with integers, by name. Any other int64 is a bigint.
type Classes map[string]Class

// DeclaredClasses returns the classes of a source's columns.
func DeclaredClasses(s *columnar.Schema) Classes {
	classes := Classes{}
	for _, c := range s.Columns {
		if c.Type.Narrow {
			classes[c.Name] = plain
		}
	}
	return classes
}

// Merged returns the classes of rows of which some have c, and the others have other.
func (c Classes) Merged(other Classes) Classes {
	both := Classes{}
	for _, side := range []Classes{c, other} {
		for name := range side {
			both[name] = max(c.of(name), other.of(name))
		}
	}
	return both
}

func (c Classes) of(column string) Class {
	if class, known := c[column]; known {
		return class
	}
	return bigint
}

// Note records the class of a computed column, if it has integers.
func (c Classes) Note(column string, t Type) {
	for t.IsArray() {
		t = t.Element()
	}
	if t.isWhole() {
		c[column] = t.Class
	}
}

// TypeOf returns what SQL knows about a column or an object of an input beyond its schema; see Env.Column.
func (c Classes) TypeOf(s *columnar.Schema, e columnar.Entry) Type {
	if e.Column < 0 {
		return c.object(s, e.Entries)
	}
	column := s.Columns[e.Column]
	class, known := c[column.Name]
	values := column.Type.Elem
	if column.Type.Map != nil {
		values = column.Type.Map
	}
	switch {
	case known:
		return Type{Class: class}
	case column.Type.Kind == columnar.Int64:
		return Type{Class: bigint}
	case values == nil:
		return Type{}
	case values.Plain():
		return DeclaredClasses(values).TypeOf(values, columnar.Entry{})
	}
	return DeclaredClasses(values).object(values, values.Entries())
}

func (c Classes) object(s *columnar.Schema, entries []columnar.Entry) Type {
	members := map[string]Type{}
	for _, e := range entries {
		members[e.Name] = c.TypeOf(s, e)
	}
	return Type{members: &members}
}

// partOf returns the member or the value that x takes from an object or a map, with its class.
func (x term) partOf(whole Type, member string) term {
	switch {
	case whole.Map != nil && !whole.Object:
		x.Class, x.members = whole.Class, whole.members
	case whole.Object && whole.members != nil:
		x = x.like((*whole.members)[member])
	}
	return x
}

// nativeResult returns the result of a function that PostgreSQL does not have.
func (t *translator) nativeResult(x term) term {
	if x.isWhole() {
		x.Class = bigint
	}
	return x
}
