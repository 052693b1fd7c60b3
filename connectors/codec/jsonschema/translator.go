package jsonschema

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math/big"
	"regexp"
	"slices"
	"sync"
	"unicode/utf8"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/connectors/codec"
	schemas "github.com/millrace/millrace/internal/schemas/jsonschema"
	"github.com/millrace/millrace/operators/columnar"
)

// maxExpanded limits how many objects and arrays Columns declares; the rest are json. A few definitions
// that each hold the next one twice would otherwise make millions of columns.
const maxExpanded = 200

// connectTimestamp is the title under which Kafka Connect writes milliseconds since 1970.
const connectTimestamp = "org.apache.kafka.connect.data.Timestamp"

// propertyName finds the members of a schema's text that may be properties.
var propertyName = regexp.MustCompile(`"([^"]*)"\s*:\s*\{`)

// translator implements codec.Translator.
type translator struct {
	text string
	root shape
	err  error // of compiling the schema, which AppendJSON does not need

	validator func() (*schemas.Validator, error)
}

func newTranslator(s *codec.Schema) (codec.Translator, error) {
	parsed, root, err := parse(s)
	validator := sync.OnceValues(func() (*schemas.Validator, error) { return newValidator(parsed, false) })
	return &translator{text: s.Text, root: root, err: err, validator: validator}, nil
}

func (t *translator) AppendJSON(dst, payload []byte) ([]byte, error) {
	line := bytes.NewBuffer(dst)
	if !utf8.Valid(payload) || json.Compact(line, payload) != nil {
		return dst, errNotJSON
	}
	return line.Bytes(), nil
}

func (t *translator) AppendPayload(dst, json []byte) ([]byte, error) {
	if t.err != nil {
		return dst, t.err
	}
	validator, err := t.validator()
	if err == nil {
		err = validate(validator, json)
	}
	if err != nil {
		return dst, err
	}
	return t.AppendJSON(dst, json)
}

func (t *translator) Columns([]byte) (*columnar.Schema, error) {
	if t.err != nil {
		return nil, t.err
	}
	d := describer{position: map[string]int{}}
	for i, match := range slices.Backward(propertyName.FindAllStringSubmatch(t.text, -1)) {
		d.position[match[1]] = i
	}
	switch {
	case t.root.types()&object == 0:
		return columnar.NewSchema(d.columns([]string{"value"}, t.root, false)...)
	case len(t.root.names()) == 0:
		return nil, errors.New("the schema names no properties")
	}
	return columnar.NewSchema(d.members(nil, t.root, false)...)
}

// describer declares the columns of a schema.
type describer struct {
	position map[string]int // of a name in the schema's text; the compiler keeps no order
	around   []*js.Schema
	expanded int
}

func (d *describer) members(path []string, s shape, nullable bool) (columns []columnar.Column) {
	defer d.enter(s)()
	names, required := s.names(), s.required()
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(d.position[a], d.position[b]) })
	for _, name := range names {
		member, _ := s.property(name)
		columns = append(columns, d.columns(append(slices.Clip(path), name), member, nullable || !slices.Contains(required, name))...)
	}
	return columns
}

func (d *describer) enter(s shape) (leave func()) {
	outer := d.around
	d.around, d.expanded = append(d.around, s.parts...), d.expanded+1
	return func() { d.around = outer }
}

// room reports whether s does not contain itself, and can still be declared in parts.
func (d *describer) room(s shape) bool {
	return d.expanded < maxExpanded && !slices.ContainsFunc(s.parts, func(p *js.Schema) bool { return slices.Contains(d.around, p) })
}

// expands reports whether s is of the type t, or null, and has room.
func (d *describer) expands(s shape, t types) bool {
	if !d.room(s) {
		return false
	}
	has := s.types() &^ null
	return t == array && has == array || t == object && (has == object || has == anything&^null) && len(s.names()) > 0
}

func (d *describer) columns(path []string, s shape, nullable bool) []columnar.Column {
	nullable = nullable || s.types()&null != 0
	if d.expands(s, object) {
		return d.members(path, s, nullable)
	}
	t := scalarType(s)
	if d.expands(s, array) {
		t = d.collection(s, s.items(), columnar.ListOf)
	} else if values := s.mapValues(); d.room(s) && values.roots != nil {
		t = d.collection(s, values, columnar.MapOf)
	}
	t.Nullable = t.Nullable || nullable
	return []columnar.Column{columnar.Member(t, path...)}
}

// collection declares a list or a map.
func (d *describer) collection(s, items shape, of func(*columnar.Schema) columnar.Type) columnar.Type {
	defer d.enter(s)()
	var columns []columnar.Column
	if d.expands(items, object) {
		columns = d.members(nil, items, items.types()&null != 0)
	} else {
		columns = d.columns([]string{""}, items, false)
	}
	elem, err := columnar.NewSchema(columns...)
	if err != nil || elem.Plain() && columns[0].Type.Kind == columnar.JSON {
		return columnar.Type{Kind: columnar.JSON}
	}
	return of(elem)
}

func scalarType(s shape) columnar.Type {
	some := func(is func(*js.Schema) bool) bool { return slices.ContainsFunc(s.parts, is) }
	switch s.types() &^ null {
	case boolean:
		return columnar.Type{Kind: columnar.Bool}
	case integer:
		if some(func(p *js.Schema) bool { return p.Title == connectTimestamp }) {
			return columnar.Type{Kind: columnar.Timestamp}
		}
		return columnar.Type{Kind: columnar.Int64}
	case number:
		for scale := range uint8(columnar.DecimalDigits + 1) {
			step := big.NewRat(1, columnar.PowersOfTen[scale])
			if some(func(p *js.Schema) bool {
				return p.Title == decimalTitle(scale) || p.MultipleOf != nil && p.MultipleOf.Cmp(step) == 0
			}) {
				return columnar.Type{Kind: columnar.Decimal, Scale: scale}
			}
		}
		return columnar.Type{Kind: columnar.Float64}
	case text:
		if some(func(p *js.Schema) bool { return p.Format != nil && p.Format.Name == "date-time" }) {
			return columnar.Type{Kind: columnar.Timestamp}
		}
		if some(func(p *js.Schema) bool { return p.Format != nil && p.Format.Name == "date" }) {
			return columnar.Type{Kind: columnar.Date}
		}
		return columnar.Type{Kind: columnar.String}
	}
	return columnar.Type{Kind: columnar.JSON}
}
