package avro

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/operators/columnar"
)

// evolver edits a subject's latest version until it holds a sink's columns. The subject may have other
// producers, and its consumers rely on it, so the edits are as few as possible:
//
//  1. A field keeps its type if that suits the column; fit is judged per value. It only gains null.
//  2. A field without a column stays. If it has no default, it gains null.
//  3. A new column becomes a last field that can be null, so that the version can read the older ones.
//  4. Any other type is replaced, for the registry to judge, unless readers would take the new values for old ones.
type evolver struct {
	deriver
	*writer
	edited bool
}

// evolve returns the version that follows the one with that text and root, or the text itself. It edits root.
func (w *writer) evolve(name, text string, root *avroschema.Type) (string, error) {
	v := evolver{deriver: deriver{taken: map[string]bool{}}, writer: w}
	v.takeNames(root)
	row := top(w.schema, root)
	switch kept, err := v.keep(w.schema, row, name, root); {
	case err != nil:
		return "", err
	case !kept:
		return derive(w.schema, name)
	case !v.edited:
		return text, nil
	}
	return (&avroschema.Schema{Root: root}).Identity(), nil
}

func (v *evolver) takeNames(t *avroschema.Type) {
	if t == nil || v.taken[t.Name] {
		return
	}
	v.taken[t.Name] = t.Name != ""
	v.takeNames(t.Elem)
	for _, b := range t.Branches {
		v.takeNames(b)
	}
	for _, f := range t.Fields {
		v.takeNames(f.Type)
	}
}

// keep reports whether t can hold the values of a column or object that are not null, and edits its parts to that end.
func (v *evolver) keep(schema *columnar.Schema, e columnar.Entry, name string, t *avroschema.Type) (bool, error) {
	if e.Column < 0 {
		records := slices.DeleteFunc(slices.Clone(t.Choices()), func(c *avroschema.Type) bool { return c.Kind != avroschema.Record })
		if len(records) == 1 {
			return true, v.fields(schema, e.Entries, records[0])
		}
		_, err := v.branches(schema, e, t) // there is no telling which of several records should change
		return err == nil, nil
	}
	declared := schema.Columns[e.Column].Type
	if kind, elem := collection(declared); declared.Kind == columnar.List && choice(t, kind) != nil {
		var err error
		c := choice(t, kind)
		c.Elem, err = v.holder(elem, rows.Element(elem), name, c.Elem)
		return true, err
	}
	if declared.Kind == columnar.JSON && (only(t) == nil || only(t).Kind >= avroschema.String) {
		return true, nil
	}
	return slices.ContainsFunc(t.Choices(), func(c *avroschema.Type) bool {
		put, _ := v.writer.column(e.Column, declared, c)
		return put != nil && keepsUnit(declared, c)
	}), nil
}

// keepsUnit reports whether a column that can be written as t has no other unit than t, and no unknown one.
func keepsUnit(declared columnar.Type, t *avroschema.Type) bool {
	switch declared.Kind {
	case columnar.Int64:
		return !isTime(t)
	case columnar.Date:
		return isTime(t) || t.Kind == avroschema.String
	case columnar.Bytes:
		return !isDecimal(t)
	case columnar.Decimal:
		return t.Logical == avroschema.BigDecimal || int(declared.Scale) <= t.Scale
	}
	return true
}

// holder returns the type that holds a column or object in place of t.
func (v *evolver) holder(schema *columnar.Schema, e columnar.Entry, name string, t *avroschema.Type) (*avroschema.Type, error) {
	switch kept, err := v.keep(schema, e, name, t); {
	case err != nil:
		return nil, err
	case kept && e.Column >= 0 && rows.Nullable(schema, e): // an object's members have gained null instead
		return v.withNull(t), nil
	case kept:
		return t, nil
	}
	next, err := v.parse(v.deriver.part(schema, e, name, rows.Nullable(schema, e) || choice(t, avroschema.Null) != nil))
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(t.Choices(), func(c *avroschema.Type) bool { return confusable(c, only(next)) }); i >= 0 {
		return nil, fmt.Errorf("the subject has it as %s, whose readers would misread the unit of %s (with version: latest, each value is written if it fits)",
			describe(t.Choices()[i]), describe(only(next)))
	}
	return next, nil
}

// confusable reports whether Avro reads the values of one type as those of another, although a logical type
// gives them different meanings.
func confusable(a, b *avroschema.Type) bool {
	isNumber := func(t *avroschema.Type) bool { return avroschema.Int <= t.Kind && t.Kind <= avroschema.Double }
	isText := func(t *avroschema.Type) bool { return t.Kind == avroschema.Bytes || t.Kind == avroschema.String }
	return a.Logical+b.Logical != "" && (isNumber(a) && isNumber(b) || isText(a) && isText(b))
}

func describe(t *avroschema.Type) string {
	if t.Logical == avroschema.Decimal {
		return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	}
	return t.String()
}

// fields edits a record.
func (v *evolver) fields(schema *columnar.Schema, members []columnar.Entry, t *avroschema.Type) (err error) {
	written := map[*avroschema.Field]bool{}
	for _, m := range members {
		f := t.Field(m.Name)
		if f == nil || f.Name != m.Name && slices.ContainsFunc(members, func(other columnar.Entry) bool { return other.Name == f.Name }) {
			f, err = v.add(schema, m, t)
		} else {
			var next *avroschema.Type
			if next, err = v.holder(schema, m, nestedName(t.Name, m), f.Type); err == nil {
				f.SetType(next)
			}
		}
		if err != nil {
			return fmt.Errorf("column %s: %w", m.Name, err)
		}
		written[f] = true
	}
	for _, f := range t.Fields {
		if !written[f] && f.Default == nil {
			f.SetType(v.withNull(f.Type))
		}
	}
	return nil
}

func (v *evolver) add(schema *columnar.Schema, m columnar.Entry, t *avroschema.Type) (*avroschema.Field, error) {
	around, err := v.parse(definition{Type: "record", Name: "_", Fields: []definition{v.field(schema, m, t.Name, true)}})
	if err != nil {
		return nil, err
	}
	t.Fields = append(t.Fields, around.Fields[0])
	return around.Fields[0], nil
}

func (v *evolver) withNull(t *avroschema.Type) *avroschema.Type {
	if choice(t, avroschema.Null) != nil {
		return t
	}
	v.edited = true
	return &avroschema.Type{Kind: avroschema.Union, Branches: append([]*avroschema.Type{null}, t.Choices()...)}
}

// parse returns the type of a new definition.
func (v *evolver) parse(def any) (*avroschema.Type, error) {
	v.edited = true
	text, err := json.Marshal(def)
	if err != nil {
		return nil, err
	}
	return parse(&codec.Schema{Text: string(text)})
}
