package jsonschema

import (
	"maps"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	schemas "github.com/millrace/millrace/internal/schemas/jsonschema"
	"github.com/millrace/millrace/operators/columnar"
)

// shape is what can be said of a value without seeing it. It holds a schema together with all that its
// $ref, allOf, anyOf, oneOf and conditions lead to. A shape errs towards allowing a value: it serves to
// find columns that no record can have, while the validator judges records.
type shape struct {
	roots []*js.Schema // alternatives
	parts []*js.Schema
}

func shapeOf(roots ...*js.Schema) shape {
	return shape{roots, schemas.Reachable(roots, func(p *js.Schema) []*js.Schema {
		return schemas.Append(nil, always(p), p.AnyOf, p.OneOf, p.Then, p.Else)
	})}
}

// always returns the schemas that hold whenever p does.
func always(p *js.Schema) []*js.Schema {
	if p.Ref != nil {
		return append(slices.Clip(p.AllOf), p.Ref)
	}
	return p.AllOf
}

// types is a set of JSON's types. A number counts as an integer too.
type types uint8

const (
	null types = 1 << iota
	boolean
	integer
	fraction
	text
	array
	object

	number   = integer | fraction
	anything = object<<1 - 1
)

var typeNames = map[string]types{"null": null, "boolean": boolean, "integer": integer, "number": number, "string": text, "array": array, "object": object}

func (t types) String() string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(typeNames)) {
		if is := typeNames[name]; t&is == is && (is != integer || t&fraction == 0) {
			names = append(names, name)
		}
	}
	if names == nil {
		return "forbidden"
	}
	return strings.Join(names, " or ")
}

// written holds the types in which the format json writes a column, and read those from which it reads one.
var (
	written = map[columnar.Kind]types{
		columnar.Bool: boolean, columnar.Int64: integer, columnar.Float64: number, columnar.Decimal: number, columnar.String: text,
		columnar.Bytes: text, columnar.Timestamp: text, columnar.Date: text, columnar.List: array, columnar.JSON: anything,
	}
	read = map[columnar.Kind]types{
		columnar.Bool: boolean | text, columnar.Int64: number | text, columnar.Float64: number | text, columnar.Decimal: number | text, columnar.String: text,
		columnar.Bytes: text, columnar.Timestamp: number | text, columnar.Date: number | text, columnar.List: array, columnar.JSON: anything,
	}
)

// typesIn returns the entry of written or read for a column.
func typesIn(table map[columnar.Kind]types, t columnar.Type) types {
	if t.Map != nil {
		return object
	}
	return table[t.Kind]
}

// types returns the types that a value can have.
func (s shape) types() types { return typesOfAny(s.roots, map[*js.Schema]types{}) }

func typesOfAny(alternatives []*js.Schema, known map[*js.Schema]types) (t types) {
	if len(alternatives) == 0 {
		return anything
	}
	for _, p := range alternatives {
		t |= typesOf(p, known)
	}
	return t
}

func typesOf(p *js.Schema, known map[*js.Schema]types) types {
	if t, ok := known[p]; ok {
		return t
	}
	known[p] = anything // for a reference back to p
	t := ownTypes(p) & typesOfAny(p.AnyOf, known) & typesOfAny(p.OneOf, known)
	for _, p := range always(p) {
		t &= typesOf(p, known)
	}
	known[p] = t
	return t
}

func ownTypes(p *js.Schema) (t types) {
	switch {
	case p.Bool != nil && !*p.Bool:
	case p.Const != nil:
		t = typeOf(*p.Const)
	case p.Enum != nil:
		for _, v := range p.Enum.Values {
			t |= typeOf(v)
		}
	case p.Types != nil:
		for _, name := range p.Types.ToStrings() {
			t |= typeNames[name]
		}
	default:
		t = anything
	}
	return t
}

func typeOf(v any) types {
	switch v.(type) {
	case nil:
		return null
	case bool:
		return boolean
	case string:
		return text
	case []any:
		return array
	case map[string]any:
		return object
	}
	return number
}

// names returns the properties that the shape declares, sorted.
func (s shape) names() []string {
	var names []string
	for _, p := range s.parts {
		names = slices.AppendSeq(names, maps.Keys(p.Properties))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// property returns the shape of a member, and whether the schema provides for it: by its name, by a
// pattern, by additionalProperties, or by naming no property at all.
func (s shape) property(name string) (_ shape, provided bool) {
	var own, others []*js.Schema
	named := false
	for _, p := range s.parts {
		if found := p.Properties[name]; found != nil {
			own = append(own, found)
		}
		for pattern, found := range p.PatternProperties {
			if pattern.MatchString(name) {
				others = append(others, found)
			}
		}
		if found, ok := p.AdditionalProperties.(*js.Schema); ok {
			others = append(others, found)
		}
		named, provided = named || len(p.Properties) > 0, provided || p.AdditionalProperties == true
	}
	if own == nil {
		own = others
	}
	return shapeOf(own...), provided || own != nil || !named && !s.closed()
}

// closed reports whether some part forbids other properties than its own.
func (s shape) closed() bool {
	return slices.ContainsFunc(s.parts, func(p *js.Schema) bool { return p.AdditionalProperties == false })
}

// required returns the properties that every object has, sorted.
func (s shape) required() (names []string) {
	if len(s.roots) != 1 {
		return nil
	}
	certain := func(p *js.Schema) []*js.Schema {
		return schemas.Append(nil, always(p), onlyObject(slices.Concat(p.AnyOf, p.OneOf)))
	}
	for _, p := range schemas.Reachable(s.roots, certain) {
		names = append(names, p.Required...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// onlyObject returns the alternative that can be an object if there is just one, as in "null or Address".
func onlyObject(alternatives []*js.Schema) *js.Schema {
	alternatives = slices.DeleteFunc(alternatives, func(p *js.Schema) bool { return shapeOf(p).types()&object == 0 })
	if len(alternatives) != 1 {
		return nil
	}
	return alternatives[0]
}

// items returns the shape of an array's elements. Those of a tuple can be anything.
func (s shape) items() shape {
	var items []*js.Schema
	for _, p := range s.parts {
		if each, ok := p.Items.(*js.Schema); ok {
			items = append(items, each)
		} else if p.Items2020 != nil && p.PrefixItems == nil {
			items = append(items, p.Items2020)
		}
	}
	return shapeOf(items...)
}

// inner returns the shape and the columns of a list's elements, or of a map's values.
func (s shape) inner(t columnar.Type) (shape, *columnar.Schema) {
	if t.Map == nil {
		return s.items(), t.Elem
	}
	var values []*js.Schema
	for _, p := range s.parts {
		each, ok := p.AdditionalProperties.(*js.Schema)
		if len(p.Properties)+len(p.PatternProperties) > 0 {
			return shape{}, t.Map // it depends on the key
		} else if ok {
			values = append(values, each)
		}
	}
	return shapeOf(values...), t.Map
}

// mapValues returns the shape of the members of an object that names none. It has no roots for other values.
func (s shape) mapValues() shape {
	if s.types()&^null != object {
		return shape{}
	}
	values, _ := s.inner(columnar.Type{Map: &columnar.Schema{}})
	return values
}

// isValue reports whether a payload is the value of the only column, and not an object of columns. The
// keys of topics often are.
func (s shape) isValue(schema *columnar.Schema) bool {
	return s.types()&object == 0 && len(schema.Columns) == 1 && schema.Columns[0].Path() == nil
}

// join returns the path of a member, for messages.
func join(object, member string) string { return strings.TrimPrefix(object+"."+member, ".") }
