package expr

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/operators/columnar"
)

// maxShapeParts bounds a shape. Shapes share parts, so a short expression could otherwise describe
// a list of 2^60 columns. A larger part of a computed value is untyped.
const maxShapeParts = 1000

// shape is a static type together with the types of its parts. It is immutable.
type shape struct {
	typ
	elem   *shape   // of a list; the values of a map
	fields []field  // of an object, in the order in which they were written
	names  []string // of an object, sorted as in its values
	parts  int

	keepsUndeclared bool // a field of an object does
}

// field is a member of an object.
type field struct {
	name string
	*shape
	column int // among the columns of a list's elements, if it is stored in one
	place  int // in the object's names

	undeclared bool // it is a column "*" with the object's undeclared members
}

var (
	untyped     = plain(kAny).orNull(true)
	untypedList = listOf(untyped)
)

// plain returns the shape of a kind without parts.
func plain(k kind) *shape { return &shape{typ: typ{kind: k}} }

func listOf(elem *shape) *shape {
	return &shape{typ: typ{kind: kList}, elem: elem, parts: elem.parts + 1}
}

// objectOf returns the shape of an object. The names of the fields must differ.
func objectOf(fields []field) *shape {
	s := &shape{typ: typ{kind: kObject}, fields: fields}
	for _, f := range fields {
		s.names, s.parts = append(s.names, f.name), s.parts+f.parts+1
		s.keepsUndeclared = s.keepsUndeclared || f.undeclared
	}
	slices.Sort(s.names)
	for i := range fields {
		fields[i].place, _ = slices.BinarySearch(s.names, fields[i].name)
	}
	return s
}

// shapeOf returns the shape of a node's values.
func shapeOf(n node) *shape {
	i := n.info()
	if !i.t.kind.nested() {
		return &shape{typ: i.t}
	}
	s := *i.shape
	s.typ = i.t
	return &s
}

// asPart returns the shape that a value has inside a computed list or object, where JSON is decoded.
func (s *shape) asPart() *shape {
	if s.kind == kJSON || s.parts > maxShapeParts {
		return untyped
	}
	return s
}

// fitsVec reports whether a vec can hold values of the shape.
func (s *shape) fitsVec() bool {
	switch s.kind {
	case kList:
		return s.elem.fitsVec()
	case kObject:
		return !s.isMap() && !s.keepsUndeclared && !slices.ContainsFunc(s.fields, func(f field) bool { return !f.fitsVec() })
	}
	return s.kind != kNull
}

// storedLike reports whether a vec of shape s is also one of shape o.
func (s *shape) storedLike(o *shape) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.kind == o.kind && s.elem.storedLike(o.elem) && len(s.fields) == len(o.fields) &&
		!slices.ContainsFunc(s.fields, func(f field) bool { return !f.storedLike(o.field(f.name)) })
}

// orNull returns s, nullable if null.
func (s *shape) orNull(null bool) *shape {
	c := *s
	c.null = c.null || null
	return &c
}

// field returns the shape of an object's member, or nil.
func (s *shape) field(name string) *shape {
	for _, f := range s.fields {
		if f.name == name {
			return f.shape
		}
	}
	return nil
}

// common returns the narrowest shape that holds the values of a and b. Numbers widen as they do
// in arithmetic; other kinds that differ are untyped.
func common(a, b *shape) *shape {
	out := untyped
	switch {
	case a.kind == kNull:
		out = b
	case b.kind == kNull:
		out = a
	case a.kind == kList && b.kind == kList:
		out = listOf(common(a.elem, b.elem))
	case a.kind == b.kind && (a.isMap() || b.isMap()):
		out = mapOf(common(a.anyMember(), b.anyMember()))
	case a.kind == kObject && b.kind == kObject:
		if a, b := a.withPresenceOf(b), b.withPresenceOf(a); slices.Equal(a.names, b.names) && a.keepsUndeclared == b.keepsUndeclared {
			fields := slices.Clone(a.fields)
			for i, f := range fields {
				fields[i].shape = common(f.shape, b.field(f.name))
			}
			out = objectOf(fields)
		}
	case a.kind == b.kind:
		out = a
	case a.kind.exact() && b.kind.exact():
		out = plain(decimalOf(max(fractionDigits(a.kind), fractionDigits(b.kind))))
	case a.kind.numeric() && b.kind.numeric():
		out = plain(kFloat)
	}
	return out.orNull(a.null || b.null)
}

// commonOf is common for any number of shapes. For none it returns that of nil.
func commonOf(shapes []*shape) *shape {
	out := plain(kNull)
	for _, s := range shapes {
		out = common(out, s)
	}
	return out
}

// columnShape returns the shape of a column's values.
func columnShape(t columnar.Type) *shape {
	switch {
	case t.Kind != columnar.List:
		return &shape{typ: typeOf(t)}
	case t.Map != nil:
		return mapOf(columnShape(columnar.ListOf(t.Map)).elem).orNull(true)
	case t.Elem.Plain():
		return listOf(elementShape(t.Elem.Columns[0].Type)).orNull(true)
	}
	return listOf(entriesShape(t.Elem, t.Elem.Entries())).orNull(true)
}

func elementShape(t columnar.Type) *shape {
	if t.Kind == columnar.JSON {
		return untyped
	}
	return columnShape(t)
}

func entriesShape(schema *columnar.Schema, entries []columnar.Entry) *shape {
	fields := make([]field, len(entries))
	for i, e := range entries {
		fields[i] = field{name: e.Name, column: e.Column}
		if e.Column >= 0 {
			fields[i].shape = elementShape(schema.Columns[e.Column].Type)
			fields[i].undeclared = undeclared.IsEntry(schema, e)
			continue
		}
		inner := entriesShape(schema, e.Entries)
		fields[i].shape = inner.orNull(!slices.ContainsFunc(inner.fields, func(f field) bool { return !f.null }))
	}
	return objectOf(fields)
}

// columnType returns the type of a column that holds values of the shape. What has no type of its
// own there is json.
func (s *shape) columnType(unit columnar.Unit) columnar.Type {
	switch k := s.kind; {
	case k == kList:
		return columnar.ListOf(s.elem.elementSchema(unit))
	case s.isMap():
		return columnar.MapOf(s.elem.elementSchema(unit))
	case k == kAny, k == kNull, k == kObject:
		return columnar.Type{Kind: columnar.JSON, Nullable: true}
	}
	t := s.columnar()
	if t.Kind == columnar.Timestamp {
		t.Unit = unit
	}
	return t
}

// elementSchema returns the columns of a list whose elements have the shape.
func (s *shape) elementSchema(unit columnar.Unit) *columnar.Schema {
	if s.hasColumns() {
		if schema, err := columnar.NewSchema(s.memberColumns(nil, unit)...); err == nil {
			return schema
		}
	}
	schema, _ := columnar.NewSchema(columnar.Column{Type: s.columnType(unit)}) // one name cannot repeat
	return schema
}

// hasColumns reports whether s is an object whose members can be columns.
func (s *shape) hasColumns() bool { return len(s.names) > 0 && s.names[0] != "" }

func (s *shape) memberColumns(path []string, unit columnar.Unit) (columns []columnar.Column) {
	for _, f := range s.fields {
		inner, path := f.orNull(s.null), append(slices.Clone(path), f.name)
		if inner.hasColumns() {
			columns = append(columns, inner.memberColumns(path, unit)...)
		} else {
			t := inner.columnType(unit)
			t.Undeclared = f.undeclared
			columns = append(columns, columnar.Member(t, path...))
		}
	}
	return columns
}
