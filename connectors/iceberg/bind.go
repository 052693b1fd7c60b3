package iceberg

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/operators/columnar"
)

// fieldIDs has the IDs of a table's fields by the paths of the rows' columns and objects.
type fieldIDs map[string]int

// binding is how rows are stored in one schema of the table. Files lack the optional fields for which the rows have
// no column, so those are null. It is not safe for concurrent use.
type binding struct {
	*converter
	schema *table.Schema
	fields parquet.Fields
	ids    fieldIDs
}

// bind matches the columns with the fields of a schema. A column stays with its known field while that exists, and
// otherwise takes the one of its name.
func (t *target) bind(schema *table.Schema, known fieldIDs) (*binding, error) {
	b := &binder{target: t, known: known, ids: fieldIDs{}}
	c := newConverter(t.columns)
	fields := b.members(scope{converter: c}, t.columns.Entries(), schema.Fields)
	if b.faults != nil {
		return nil, errors.Join(b.faults...)
	}
	c.stored = retyped(t.columns, c.columns)
	return &binding{c, schema, fields, b.ids}, nil
}

type binder struct {
	*target
	known, ids fieldIDs
	faults     []error
}

// scope is where a field lies.
type scope struct {
	*converter            // of the rows, or of the elements of a list
	ours, theirs []string // its path in the rows, and in the table
	optional     []int    // the columns of the nearest optional struct around it
}

func (s scope) enter(ours, theirs string) scope {
	s.ours, s.theirs = append(slices.Clip(s.ours), ours), append(slices.Clip(s.theirs), theirs)
	return s
}

// members binds the entries of a row or an object.
func (b *binder) members(s scope, entries []columnar.Entry, fields table.Fields) parquet.Fields {
	matches, rest := make([]*table.Field, len(entries)), slices.Clone(fields)
	match := func(fits func(columnar.Entry, table.Field) bool) {
		for i, e := range entries {
			if at := slices.IndexFunc(rest, func(f table.Field) bool { return fits(e, f) }); at >= 0 && matches[i] == nil {
				matches[i] = new(rest[at])
				rest = slices.Delete(rest, at, at+1)
			}
		}
	}
	known := map[string]int{}
	for _, e := range entries {
		known[e.Name] = b.known[table.Ident(s.enter(e.Name, "").ours...)]
	}
	match(func(e columnar.Entry, f table.Field) bool { return f.ID == known[e.Name] })
	match(func(e columnar.Entry, f table.Field) bool { return f.Name == e.Name })
	match(func(e columnar.Entry, f table.Field) bool { return strings.EqualFold(f.Name, e.Name) }) // as most engines do
	stored := parquet.Fields{}
	for i, e := range entries {
		if f := matches[i]; f != nil {
			stored[e.Name] = b.member(s.enter(e.Name, f.Name), e, *f)
		} else {
			name := table.Ident(s.enter(e.Name, e.Name).theirs...)
			b.fault(b.alter("ADD COLUMN %s %s", name, deriveType(s.source, e).SQL()), "%s has no column %s", b.name, name)
		}
	}
	for _, f := range rest {
		name := table.Ident(s.enter("", f.Name).theirs...)
		if b.mode == mirrorMode {
			b.fault("add it to the rows, or: "+b.alter("DROP COLUMN %s", name), "%s has the column %s, which a mirror would lose when it rewrites a file", b.name, name)
		} else if f.Required {
			b.fault(b.allowNull(name), "%s requires the column %s, which the rows lack", b.name, name)
		}
	}
	return stored
}

func (b *binder) member(s scope, e columnar.Entry, f table.Field) parquet.Field {
	b.ids[table.Ident(s.ours...)] = f.ID
	stored, fits := b.field(s, e, f)
	name := table.Ident(s.theirs...)
	switch {
	case !fits:
		want := deriveType(s.source, e).SQL()
		b.fault("convert it in the pipeline, or replace it and lose its values: "+b.alter("DROP COLUMN %s", name)+" "+b.alter("ADD COLUMN %s %s", name, want),
			"the column %s of %s is %s, but the rows have %s", name, b.name, f.Type.SQL(), want)
	case f.Required && s.source == b.columns && e.Column >= 0 && b.nullInDeletes(e.Column) && !b.nullInDeletes(s.optional...):
		b.fault(b.allowNull(name), "%s requires the column %s, which is null in a delete", b.name, name)
	}
	return stored
}

// field reports whether a field's type can hold an entry.
func (b *binder) field(s scope, e columnar.Entry, f table.Field) (stored parquet.Field, fits bool) {
	typ, stored := storage(f)
	if e.Column < 0 {
		if !f.Required {
			s.optional = columnsIn(e)
		}
		if fits = f.Type.Kind == table.Struct; fits {
			stored.Fields = b.members(s, e.Entries, f.Type.Fields)
		}
		return stored, fits
	}
	from, c := s.source.Columns[e.Column].Type, &s.columns[e.Column]
	typ.Nullable = !f.Required || s.optional != nil
	*c = column{name: strings.Join(s.ours, "."), field: f, stored: typ, optional: s.optional, key: s.source == b.columns && slices.Contains(b.key, e.Column)}
	if from.Kind == columnar.List {
		stored.Fields, fits = b.list(s, from, c)
		return stored, fits
	}
	c.convert = c.conversion(from, b.zone)
	return stored, c.convert != nil
}

// list binds a list or a map.
func (b *binder) list(s scope, from columnar.Type, c *column) (stored parquet.Fields, fits bool) {
	kind, parts := partsOf(from)
	to := c.field.Type
	if to.Kind != kind || len(to.Fields) != len(parts) || kind == table.Map && to.Fields[0].Type.Kind != table.String {
		return nil, false
	}
	s.converter = newConverter(from.Elem)
	s.optional = nil
	stored = parquet.Fields{}
	for i, e := range parts {
		if stored[e.Name], fits = b.field(s.enter(e.Name, e.Name), e, to.Fields[i]); !fits {
			return nil, false
		}
	}
	c.stored = columnar.ListOf(retyped(from.Elem, s.columns))
	if kind == table.Map {
		c.stored = columnar.MapOf(retyped(from.Map, s.columns[1:]))
	}
	c.convert = listConversion(s.converter, c.stored)
	return stored, true
}

func (b *binder) fault(fix, format string, args ...any) {
	b.faults = append(b.faults, fault(fix, format, args...))
}

func (t *target) alter(format string, args ...any) string {
	return "ALTER TABLE " + t.name.SQL() + " " + fmt.Sprintf(format, args...) + ";"
}

func (t *target) allowNull(column string) string {
	return t.alter("ALTER COLUMN %s DROP NOT NULL", column)
}

// partsOf returns the kind of a list or map, and what the columns of its elements are to Iceberg.
func partsOf(t columnar.Type) (table.Kind, []columnar.Entry) {
	switch {
	case t.Map != nil:
		return table.Map, t.Elem.Entries()
	case t.Elem.Plain():
		return table.List, []columnar.Entry{{Name: "element"}}
	}
	return table.List, []columnar.Entry{{Name: "element", Column: -1, Entries: t.Elem.Entries()}}
}

func columnsIn(e columnar.Entry) (columns []int) {
	if e.Column >= 0 {
		return []int{e.Column}
	}
	for _, member := range e.Entries {
		columns = append(columns, columnsIn(member)...)
	}
	return columns
}

// retyped returns a schema with the types in which its columns are stored.
func retyped(s *columnar.Schema, bound []column) *columnar.Schema {
	columns := slices.Clone(s.Columns)
	for i := range columns {
		columns[i].Type = bound[i].stored
	}
	s, _ = columnar.NewSchema(columns...) // the names are the same
	return s
}
