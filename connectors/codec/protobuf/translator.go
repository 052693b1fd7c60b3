package protobuf

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/operators/columnar"
)

// maxExpanded limits how many messages Columns turns into objects; the rest are json. A few messages
// that each hold the next one twice would otherwise make millions of columns.
const maxExpanded = 200

// translator implements codec.Translator.
type translator struct {
	renderer
	file *file

	// The message that AppendPayload writes, once it has been called:
	first   *message
	indexes []byte
}

func newTranslator(s *codec.Schema) (codec.Translator, error) {
	f, err := parse(s)
	if err != nil {
		return nil, err
	}
	return &translator{file: f, renderer: renderer{fit: fit.New(time.UTC)}}, nil
}

// open returns the message that a payload names, and its content.
func (t *translator) open(payload []byte) (*message, []value, error) {
	m, payload, err := t.file.open(payload, "")
	if err != nil {
		return nil, nil, err
	}
	root, err := t.begin(payload)
	return m, root, err
}

func (t *translator) AppendJSON(dst, payload []byte) ([]byte, error) {
	m, root, err := t.open(payload)
	if err != nil {
		return dst, err
	}
	out, err := t.appendMessage(dst, m, root)
	if err != nil {
		return dst, err
	}
	return out, nil
}

// AppendPayload writes the first message of the file.
func (t *translator) AppendPayload(dst, json []byte) (_ []byte, err error) {
	if t.first == nil {
		if t.first, err = t.file.find(""); err != nil {
			return dst, err
		}
		t.indexes = t.first.indexes()
	}
	doc, err := parseJSON(json)
	if err != nil {
		return dst, err
	}
	defer doc.Release()
	out, err := t.first.fromJSON(append(dst, t.indexes...), doc.Root, 0)
	switch {
	case err != nil && len(t.file.all()) > 1:
		return dst, fmt.Errorf("%w (JSON is written as the schema's first message, %s; a pipeline's sink can write another)", err, t.first.FullName())
	case err != nil:
		return dst, err
	}
	return out, nil
}

// TypeName implements codec.TypeNamer.
func (t *translator) TypeName(payload []byte) string {
	if m, _, err := t.file.open(payload, ""); err == nil {
		return string(m.FullName())
	}
	return ""
}

func (t *translator) Columns(sample []byte) (*columnar.Schema, error) {
	if len(sample) == 0 {
		sample = zeroByte
	}
	m, root, err := t.open(sample)
	if err != nil {
		return nil, err
	}
	if len(m.fields) == 0 {
		return nil, fmt.Errorf("%s has no fields", m.FullName())
	}
	return (&describer{scanner: &t.scanner}).schema(m, root)
}

// describer declares the columns of a message. Its methods take the sample's values of a field, which
// decide what the schema leaves open.
type describer struct {
	*scanner
	around   []*message
	expanded int
}

func (d *describer) schema(m *message, sample []value) (*columnar.Schema, error) {
	columns, err := d.object(nil, m, sample, false)
	if err != nil {
		return nil, err
	}
	return columnar.NewSchema(columns...)
}

func (d *describer) object(path []string, m *message, sample []value, nullable bool) ([]columnar.Column, error) {
	slots, err := d.enter(m.whole, sample)
	if err != nil {
		return nil, err
	}
	defer d.leave()
	d.around, d.expanded = append(d.around, m), d.expanded+1
	defer func() { d.around = d.around[:len(d.around)-1] }()
	var columns []columnar.Column
	for _, f := range m.fields {
		path, nullable := append(slices.Clip(path), f.name), nullable || f.presence && !f.required && !f.HasDefault()
		if !f.repeated && d.expands(f) {
			members, err := d.object(path, f.message, slots[f.index], nullable)
			if err != nil {
				return nil, err
			}
			columns = append(columns, members...)
			continue
		}
		t, err := d.column(f, slots[f.index])
		if err != nil {
			return nil, err
		}
		t.Nullable = t.Nullable || nullable
		columns = append(columns, columnar.Member(t, path...))
	}
	return columns, nil
}

// expands reports whether the values of f are declared as objects.
func (d *describer) expands(f *field) bool {
	m := f.message
	return f.means(object) && !f.isDate() && len(m.fields) > 0 && !slices.Contains(d.around, m) && d.expanded < maxExpanded && d.depth < maxDepth/2
}

func (d *describer) column(f *field, sample []value) (columnar.Type, error) {
	if f.isMap && f.message.whole.find(1).kind != protoreflect.BoolKind { // a key must be read as text
		return d.mapOf(f.message.whole.find(2))
	}
	if f.repeated && !f.isMap && d.expands(f) {
		elem, err := d.schema(f.message, sample)
		return columnar.ListOf(elem), err
	}
	t := d.one(f, sample)
	if !f.repeated || t.Kind == columnar.JSON {
		return t, nil
	}
	elem, err := columnar.NewSchema(columnar.Column{Type: t})
	return columnar.ListOf(elem), err
}

func (d *describer) mapOf(value *field) (columnar.Type, error) {
	if d.expands(value) {
		values, err := d.schema(value.message, nil)
		if err != nil {
			return columnar.Type{}, err
		}
		return columnar.MapOf(values), nil
	}
	values, err := columnar.NewSchema(columnar.Column{Type: d.one(value, nil)})
	return columnar.MapOf(values), err
}

func (d *describer) one(f *field, sample []value) columnar.Type {
	kind := columnar.Int64
	switch inner := f.wrapped(false); {
	case inner != nil && !inner.repeated:
		return d.one(inner, nil)
	case f.means(timestamp):
		return columnar.Type{Kind: columnar.Timestamp, Unit: columnar.Microsecond}
	case f.means(decimal):
		return d.decimalType(f, sample)
	case f.isDate():
		kind = columnar.Date
	case f.message != nil:
		kind = columnar.JSON
	case f.kind == protoreflect.BoolKind:
		kind = columnar.Bool
	case f.kind == protoreflect.BytesKind:
		kind = columnar.Bytes
	case f.isFloat():
		kind = columnar.Float64
	case f.isText(), f.enum != nil, f.isUint64() && len(sample) > 0 && slices.Max(sample) > math.MaxInt64:
		kind = columnar.String
	case f.kind == protoreflect.Int32Kind, f.kind == protoreflect.Sint32Kind, f.kind == protoreflect.Sfixed32Kind:
		return columnar.Type{Kind: kind, Narrow: true}
	}
	return columnar.Type{Kind: kind}
}

// decimalType takes the scale from Kafka Connect's option, or else from the sample. Without either, or
// for a value that is too wide, it returns string, which holds any Decimal.
func (d *describer) decimalType(f *field, sample []value) columnar.Type {
	unscaled, scale, err := d.decimal(f.message, sample)
	declared, undeclared := strconv.Atoi(connectParam(f, "scale"))
	if undeclared == nil {
		scale = declared
	}
	if err != nil || undeclared != nil && len(sample) == 0 || len(unscaled) > 8 || scale > columnar.DecimalDigits {
		return columnar.Type{Kind: columnar.String}
	}
	return columnar.Type{Kind: columnar.Decimal, Scale: uint8(max(scale, 0))}
}

// connectParam returns an entry of the option (confluent.field_meta).params, or "".
func connectParam(f *field, key string) (param string) {
	f.Options().ProtoReflect().Range(func(option protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if option.FullName() != "confluent.field_meta" || option.Message() == nil || option.IsList() {
			return true
		}
		if params := option.Message().Fields().ByName("params"); params != nil && params.IsMap() {
			v.Message().Get(params).Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
				if k.String() == key {
					param = v.String()
				}
				return true
			})
		}
		return false
	})
	return param
}
