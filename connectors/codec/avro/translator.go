package avro

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/operators/columnar"
)

// translator implements codec.Translator.
type translator struct {
	root    *avroschema.Type
	printer printer
}

func newTranslator(s *codec.Schema) (codec.Translator, error) {
	root, err := parse(s)
	if err != nil {
		return nil, err
	}
	return &translator{root: root}, nil
}

func (t *translator) AppendJSON(dst, payload []byte) ([]byte, error) {
	if t.root.Kind == avroschema.Bytes {
		payload = withLength(nil, payload)
	}
	in := cursor{buf: payload}
	out := t.printer.value(dst, &in, t.root)
	if err := in.end(); err != nil {
		return dst, err
	}
	return out, nil
}

func (t *translator) AppendPayload(dst, json []byte) ([]byte, error) {
	out, err := appendFromAnyJSON(dst, t.root, json)
	switch {
	case err != nil:
		return dst, err
	case t.root.Kind == avroschema.Bytes:
		return withoutLength(out, len(dst)), nil
	}
	return out, nil
}

// TypeName implements codec.TypeNamer. A union of records is declared json, which has the name.
func (t *translator) TypeName([]byte) string {
	if r := only(t.root); r != nil && r.Kind == avroschema.Record {
		return r.Name
	}
	return ""
}

func (t *translator) Columns([]byte) (*columnar.Schema, error) { return declare(t.root) }

const (
	// valueColumn is the name suggested for a value that is no record.
	valueColumn = "value"
	// maxDeclared is the number of columns after which further records are declared json. A named
	// record can be used many times, so a short schema can have a vast number of members.
	maxDeclared = 2000
	// maxWideScale is the most places with which a decimal of over 18 digits is still declared one, since
	// nine digits remain before the point. Precisions such as 38 or 64 are mostly a tool's default.
	maxWideScale = 9
)

// declare returns the columns that read all of a schema.
func declare(root *avroschema.Type) (*columnar.Schema, error) {
	if r := only(root); r != nil && r.Kind == avroschema.Record && len(r.Fields) == 0 {
		return nil, errors.New("the Avro schema has no fields")
	}
	d := &declarer{}
	var path []string
	if !d.expands(only(root)) {
		path = []string{valueColumn}
	}
	columns, err := d.columns(root, path, false)
	if err != nil {
		return nil, err
	}
	return columnar.NewSchema(columns...)
}

type declarer struct {
	open  []*avroschema.Type // the records around the current type
	count int
}

// expands reports whether t becomes an object.
func (d *declarer) expands(t *avroschema.Type) bool {
	return t != nil && t.Kind == avroschema.Record && len(t.Fields) > 0 && !slices.Contains(d.open, t) && d.count < maxDeclared && len(d.open) < maxDepth
}

func (d *declarer) columns(whole *avroschema.Type, path []string, nullable bool) (columns []columnar.Column, err error) {
	t := only(whole)
	nullable = nullable || choice(whole, avroschema.Null) != nil
	if d.expands(t) {
		d.open = append(d.open, t)
		defer func() { d.open = d.open[:len(d.open)-1] }()
		for _, f := range t.Fields {
			members, err := d.columns(f.Type, append(slices.Clip(path), f.Name), nullable)
			if err != nil {
				return nil, err
			}
			columns = append(columns, members...)
		}
		return columns, nil
	}
	d.count++
	declared := columnar.Type{Kind: columnar.JSON}
	switch {
	case t != nil && t.Elem != nil:
		if declared, err = d.collection(t); err != nil {
			return nil, err
		}
	case t != nil:
		declared = columnType(t)
	}
	declared.Nullable = declared.Nullable || nullable
	if path == nil {
		path = []string{""} // a plain element
	}
	return []columnar.Column{columnar.Member(declared, path...)}, nil
}

func (d *declarer) collection(t *avroschema.Type) (columnar.Type, error) {
	columns, err := d.columns(t.Elem, nil, false)
	if err != nil {
		return columnar.Type{}, err
	}
	elem, err := columnar.NewSchema(columns...)
	if err == nil && t.Kind == avroschema.Map {
		return columnar.MapOf(elem), nil
	}
	return columnar.ListOf(elem), err
}

// columnType returns the type that suits a scalar best, and json for the others.
func columnType(t *avroschema.Type) columnar.Type {
	unit, _, _ := timeUnit(t)
	kind := columnar.JSON
	switch {
	case t.Logical == avroschema.Date:
		kind = columnar.Date
	case isTime(t), t.ConnectName() == "io.debezium.time.ZonedTimestamp":
		return columnar.Type{Kind: columnar.Timestamp, Unit: unit}
	case t.Logical == avroschema.Decimal && (t.Precision <= columnar.DecimalDigits || t.Scale <= maxWideScale):
		return columnar.Type{Kind: columnar.Decimal, Scale: uint8(t.Scale)}
	case t.Logical != "", t.Kind == avroschema.String, t.Kind == avroschema.Enum:
		kind = columnar.String
	case t.Kind == avroschema.Boolean:
		kind = columnar.Bool
	case t.Kind == avroschema.Int, t.Kind == avroschema.Long:
		return columnar.Type{Kind: columnar.Int64, Narrow: t.Kind == avroschema.Int}
	case t.Kind == avroschema.Float, t.Kind == avroschema.Double:
		kind = columnar.Float64
	case t.Kind == avroschema.Bytes, t.Kind == avroschema.Fixed:
		kind = columnar.Bytes
	}
	return columnar.Type{Kind: kind}
}
