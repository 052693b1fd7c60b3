package protobuf

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/jsontree"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var (
	errRequired    = errors.New("null, but the field is required")
	errNoPresence  = errors.New("null, but the field is not optional, and would be read as a zero")
	errNullElement = errors.New("null, which a repeated field cannot hold")
)

// writer encodes rows as the messages of a schema, which it can also derive.
type writer struct {
	options
	schema *columnar.Schema
}

func newWriter(schema *columnar.Schema, cfg spec.Config) (registered.Writer, error) {
	w := &writer{options: optionsOf(cfg), schema: schema}
	if !registered.Derives(cfg) {
		return w, nil // a column may match a field by its JSON name, which need be no identifier
	}
	if _, err := w.Derive("Row", nil); err != nil {
		return nil, spec.Errorf(cfg.Pos, "format-schema", "format protobuf: %v", err)
	}
	return w, nil
}

// Plan implements registered.Writer.
func (w *writer) Plan(s *codec.Schema) (registered.Encode, error) {
	f, err := parse(s)
	if err != nil {
		return nil, err
	}
	m, err := f.find(w.message)
	if err != nil {
		return nil, err
	}
	row, err := writeObject(m, w.schema, w.schema.Entries())
	if err != nil {
		return nil, err
	}
	var indexes []byte
	if !w.bare {
		indexes = m.indexes()
	}
	return func(dst []byte, b *columnar.Batch, i int32) ([]byte, error) {
		return row(append(dst, indexes...), b.Cols, int(i))
	}, nil
}

// write appends a part of a row. After an error, the result is to be discarded.
type write func(dst []byte, cols []arrow.Array, row int) ([]byte, error)

// member is a column or an object, and the field that it is written to.
type member struct {
	*field
	columns []int // all null: the member is null
	write   write // with its tags
	ifNull  error
	against []*member // the other members of its oneof

	natural columnar.Kind // see appendNatural
	tag     uint64
}

func (f *field) rivalry(rival *field) error {
	return fmt.Errorf("both %s and %s are set, but they are in the oneof %s", f.name, rival.name, f.ContainingOneof().Name())
}

// writeObject plans the content of a message.
func writeObject(m *message, schema *columnar.Schema, entries []columnar.Entry) (write, error) {
	members, err := planMembers(m, schema, entries)
	return func(dst []byte, cols []arrow.Array, row int) (_ []byte, err error) {
		for _, m := range members {
			if out, ok := m.appendNatural(dst, cols[m.columns[0]], row); ok {
				dst = out
				continue
			}
			if rows.AllNull(cols, m.columns, row) {
				if m.ifNull != nil {
					return dst, within(m.name, m.ifNull)
				}
				continue
			}
			for _, rival := range m.against {
				if !rows.AllNull(cols, rival.columns, row) {
					return dst, m.rivalry(rival.field)
				}
			}
			if dst, err = m.write(dst, cols, row); err != nil {
				return dst, within(m.name, err)
			}
		}
		return dst, nil
	}, err
}

func planMembers(m *message, schema *columnar.Schema, entries []columnar.Entry) ([]*member, error) {
	planned := map[*field]*member{}
	for _, e := range entries {
		f := m.byName(e.Name)
		if f == nil {
			return nil, within(e.Name, fmt.Errorf("%s has no such field", m.FullName()))
		}
		if planned[f] != nil {
			return nil, within(f.name, errors.New("two columns match it, by its name and by its JSON name"))
		}
		w, err := writeField(f, schema, e)
		if err != nil {
			return nil, within(e.Name, err)
		}
		planned[f] = &member{field: f, columns: rows.ColumnsIn(e), write: w, tag: protowire.EncodeTag(f.number, f.wire)}
		if e.Column >= 0 {
			planned[f].natural = natural(f, schema.Columns[e.Column].Type.Kind)
		}
		if f.required {
			planned[f].ifNull = errRequired
		} else if !f.presence && !f.repeated {
			planned[f].ifNull = errNoPresence
		}
	}
	var members []*member
	for _, f := range m.byNumber {
		p := planned[f]
		if p == nil && f.required {
			return nil, within(f.name, errors.New("it is required, and no column has its name"))
		} else if p == nil {
			continue
		}
		for _, rival := range f.oneof {
			if rival != f && planned[rival] != nil {
				p.against = append(p.against, planned[rival])
			}
		}
		members = append(members, p)
	}
	return members, nil
}

// writeField plans a whole field, for a member that is not null.
func writeField(f *field, schema *columnar.Schema, e columnar.Entry) (write, error) {
	if !f.repeated {
		content, err := writeContent(f, schema, e)
		return tagged(f, f.wire, content), err
	}
	if e.Column < 0 {
		return nil, fmt.Errorf("an object cannot be written as %s", f.declaredType())
	}
	switch t := schema.Columns[e.Column].Type; {
	case t.Kind == columnar.JSON:
		return writeJSON(e.Column, f.fromJSON), nil
	case t.Kind == columnar.List && (!f.isMap || t.Map != nil):
		return writeList(f, e.Column, t.Elem)
	default:
		return nil, fmt.Errorf("%s cannot be written as %s", t.Values(), f.declaredType())
	}
}

func tagged(f *field, wire protowire.Type, content write) write {
	packed := wire != f.wire
	return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
		opened := f.open(dst, wire)
		out, err := content(opened, cols, row)
		if err != nil || f.omits(out[len(opened):]) || packed && len(out) == len(opened) {
			return out[:len(dst)], err
		}
		return f.close(out, wire, len(opened)), nil
	}
}

func writeList(f *field, column int, elem *columnar.Schema) (write, error) {
	e := rows.Element(elem)
	element, err := writeContent(f, elem, e)
	if !f.packed {
		element = tagged(f, f.wire, element)
	}
	var lists *array.List
	var elems []arrow.Array // of lists
	all := func(dst []byte, cols []arrow.Array, row int) (_ []byte, err error) {
		if l := cols[column].(*array.List); l != lists {
			lists, elems = l, columnar.Elements(l)
		}
		from, to := lists.ValueOffsets(row)
		for i := int(from); i < int(to); i++ {
			if e.Column == 0 && elems[0].IsNull(i) {
				err = errNullElement
			} else {
				dst, err = element(dst, elems, i)
			}
			if err != nil {
				return dst, withinElement(i-int(from), err)
			}
		}
		return dst, nil
	}
	if f.packed {
		return tagged(f, protowire.BytesType, all), err
	}
	return all, err
}

// writeContent plans one value without its tag.
func writeContent(f *field, schema *columnar.Schema, e columnar.Entry) (write, error) {
	if e.Column < 0 {
		if f.message == nil {
			return nil, fmt.Errorf("an object cannot be written as %s", f.typeName())
		}
		return writeObject(f.message, schema, e.Entries)
	}
	t := schema.Columns[e.Column].Type
	if t.Kind == columnar.JSON && !f.isText() {
		return writeJSON(e.Column, f.contentFromJSON), nil
	}
	if inner := f.wrapped(t.Kind == columnar.List); inner != nil {
		return writeField(inner, schema, e)
	}
	if w := writeScalar(f, t, e.Column); w != nil {
		return w, nil
	}
	return nil, fmt.Errorf("%s cannot be written as %s", t.Values(), f.typeName())
}

func writeJSON(column int, fromJSON func(dst []byte, v *jsontree.Value, depth int) ([]byte, error)) write {
	return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
		doc, err := parseJSON(scalar.Text(cols[column].(*array.String).Value(row)))
		if err != nil {
			return dst, err
		}
		defer doc.Release()
		return fromJSON(dst, doc.Root, 1)
	}
}
