package jsonschema

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	schemas "github.com/millrace/millrace/internal/schemas/jsonschema"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// writer has the encoder of the format json write the payloads.
type writer struct {
	encoder codec.Encoder
	schema  *columnar.Schema
	text    []byte // scratch: a row before it is edited
}

func newWriter(schema *columnar.Schema, cfg spec.Config) (registered.Writer, error) {
	e, err := plain.NewEncoder(schema, cfg)
	if err != nil {
		return nil, err
	}
	return &writer{encoder: e, schema: schema}, nil
}

// Plan implements registered.Writer.
func (w *writer) Plan(s *codec.Schema) (registered.Encode, error) {
	parsed, root, err := parse(s)
	if err != nil {
		return nil, err
	}
	if w.derives(s, parsed) {
		return w.encoder.Encode, nil
	}
	row, isValue := rows.Object(w.schema), root.isValue(w.schema)
	if isValue {
		row = row.Entries[0]
	}
	validator, err := newValidator(parsed, s.ID == 0)
	if err := cmp.Or(err, suits(row.Name, root, w.schema, row)); err != nil {
		return nil, err
	}
	nulls := newPatch(root, w.schema, row, omitForbiddenNull)
	return func(dst []byte, b *columnar.Batch, i int32) (_ []byte, err error) {
		if isValue {
			w.text, err = codec.AppendJSON(w.text[:0], w.schema.Columns[0].Type, b.Cols[0], int(i))
		} else {
			w.text, err = w.encoder.Encode(w.text[:0], b, i)
		}
		if err != nil {
			return dst, err
		}
		out := nulls.apply(dst, w.text)
		return out, validate(validator, out[len(dst):])
	}, nil
}

// derives reports whether s is what Derive makes of the columns, so that every row is valid.
func (w *writer) derives(s *codec.Schema, parsed *schemas.Schema) bool {
	text, _ := w.Derive(parsed.Root().Title, []*codec.Schema{s})
	derived, err := schemas.Parse(text, nil)
	return err == nil && derived.Identity() == parsed.Identity()
}

// omitForbiddenNull leaves out a null where the schema wants a value or nothing.
func omitForbiddenNull(p *patch, name string, member shape) {
	if member.types()&null == 0 {
		p.omitNull[name] = true
	}
}

// suits returns an error if no value of e can be valid.
func suits(path string, s shape, schema *columnar.Schema, e columnar.Entry) error {
	if e.Column >= 0 {
		switch t := schema.Columns[e.Column].Type; {
		case s.types()&typesIn(written, t) == 0:
			return fmt.Errorf("column %s is written as %s, and the schema wants %s", path, typesIn(written, t), s.types())
		case t.Kind == columnar.List:
			inner, elem := s.inner(t)
			return suits(path, inner, elem, rows.Element(elem))
		}
		return nil
	}
	if s.types()&object == 0 {
		return fmt.Errorf("%s is an object, and the schema wants %s", cmp.Or(path, "a row"), s.types())
	}
	for _, e := range e.Entries {
		member, provided := s.property(e.Name)
		if !provided && s.closed() {
			return fmt.Errorf("the schema allows no property %s", join(path, e.Name))
		}
		if err := suits(join(path, e.Name), member, schema, e); err != nil {
			return err
		}
	}
	for _, name := range s.required() {
		if !slices.ContainsFunc(e.Entries, func(e columnar.Entry) bool { return e.Name == name }) {
			return fmt.Errorf("the property %s is required, and no column has its name", join(path, name))
		}
	}
	return nil
}
