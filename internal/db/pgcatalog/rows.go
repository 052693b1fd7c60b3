package pgcatalog

import (
	"context"
	"encoding/binary"
	"io"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

const batchRows = 4096

var (
	textType      = columnar.Type{Kind: columnar.String}
	integerType   = columnar.Type{Kind: columnar.Int64}
	booleanType   = columnar.Type{Kind: columnar.Bool}
	textArrayType = listOf(textType)
)

// Rows are those of a relation.
type Rows struct {
	Name   string // with its schema
	Schema *columnar.Schema

	objects []object
	values  map[string]func(*object) any // by column
}

// Open returns the relation that a source names, or nil if that is outside the catalog.
func (c *Catalog) Open(source *syntax.Source) (*Rows, error) {
	name, err := c.relationName(source)
	if name == "" {
		return nil, err
	}
	r, found := relations[name]
	if !found {
		return nil, syntax.Errorf(source.Span, "unknown-name", "the catalog has no relation %s", name).
			WithHint("it is empty in a statement that reads only the catalog, and cancels or locks nothing")
	}
	rows := &Rows{Name: name, values: map[string]func(*object) any{}}
	var columns []columnar.Column
	for _, group := range r.columns {
		for name := range strings.FieldsSeq(group.names) {
			columns = append(columns, columnar.Column{Name: name, Type: group.typ})
			rows.values[name] = group.value
		}
	}
	if rows.Schema, err = columnar.NewSchema(columns...); err != nil {
		return nil, err
	}
	objects, err := r.objects(c)
	for _, o := range objects {
		o.database = c.Database
		rows.objects = append(rows.objects, o)
	}
	return rows, err
}

// Plan returns a source of the rows. schema is the graph's copy of r.Schema.
func (r *Rows) Plan(schema *columnar.Schema) *connectors.SourcePlan {
	return &connectors.SourcePlan{Schema: schema, Bounded: true, New: func(connectors.Env, []string) (connectors.Source, error) {
		return &reader{rows: r, schema: schema}, nil
	}}
}

// A reader is a source with one split, and that split's reader.
type reader struct {
	rows   *Rows
	schema *columnar.Schema
	next   int
}

// Splits implements connectors.Source.
func (r *reader) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: r.rows.Name}}, nil
}

// Open implements connectors.Source.
func (r *reader) Open(context.Context, connectors.Split, []byte) (connectors.Reader, error) {
	return r, nil
}

// Read implements connectors.Reader.
func (r *reader) Read(context.Context) (*connectors.Read, error) {
	objects := r.rows.objects[r.next:min(r.next+batchRows, len(r.rows.objects))]
	if len(objects) == 0 {
		return nil, io.EOF
	}
	batch := &columnar.Batch{Schema: r.schema, Rows: len(objects)}
	for _, c := range r.schema.Columns {
		buffer, value := columnar.NewBuffer(c.Type, len(objects)), r.rows.values[c.Name]
		for i := range objects {
			appendValue(buffer, value(&objects[i]))
		}
		batch.Cols = append(batch.Cols, buffer.Array())
	}
	r.next += len(objects)
	return &connectors.Read{Batch: batch, Next: binary.AppendUvarint(nil, uint64(r.next))}, nil
}

// Committed implements connectors.Reader.
func (*reader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Source and connectors.Reader.
func (*reader) Close() error { return nil }

func appendValue(b *columnar.Buffer, value any) {
	switch v := value.(type) {
	case string:
		b.AppendString(v)
	case int64:
		b.AppendInt64(v)
	case bool:
		b.AppendBool(v)
	default:
		b.AppendNull()
	}
}

func text(names string, of func(*object) string) column {
	return column{names, textType, func(o *object) any { return of(o) }}
}

func integer(names string, of func(*object) int64) column {
	return column{names, integerType, func(o *object) any { return of(o) }}
}

func boolean(names string, of func(*object) bool) column {
	return column{names, booleanType, func(o *object) any { return of(o) }}
}

// byType returns a column of integers that is null for arrays, and for the types that have no such number.
func byType(names string, of func(dataType) (int64, bool)) column {
	c := null(names, integerType)
	c.value = func(o *object) any {
		n, has := of(o.typ)
		return either[any](has && !o.typ.Array, n, nil)
	}
	return c
}

func fixed(names string, t columnar.Type, value any) column {
	return column{names, t, func(*object) any { return value }}
}

func fixedText(names, value string) column          { return fixed(names, textType, value) }
func fixedInteger(names string, value int64) column { return fixed(names, integerType, value) }
func fixedBoolean(names string, value bool) column  { return fixed(names, booleanType, value) }

func null(names string, t columnar.Type) column {
	t.Nullable = true
	return fixed(names, t, nil)
}

func listOf(element columnar.Type) columnar.Type {
	values, _ := columnar.NewSchema(columnar.Column{Type: element}) // one name cannot repeat
	return columnar.ListOf(values)
}
