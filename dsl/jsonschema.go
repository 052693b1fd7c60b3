package dsl

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// object is a JSON Schema object.
type object = map[string]any

// JSONSchema returns the schema of pipeline files for editor completion and validation. It
// uses draft-07, the newest that common YAML editors support. It rejects unknown keys but,
// unlike Parse, cannot resolve names and columns.
func JSONSchema(catalog Catalog) ([]byte, error) {
	catalog = catalog.orDefault()
	s := schemaOf(topFields)
	s["$schema"] = "http://json-schema.org/draft-07/schema#"
	s["title"] = "Millrace pipeline"
	properties := s["properties"].(object)
	for _, k := range []Kind{Source, Operator, Sink} {
		name := k.String() + "s"
		properties[name] = object{
			"type":                 orNull("object", k == Operator),
			"description":          properties[name].(object)["description"],
			"propertyNames":        object{"pattern": nodeName.String(), "maxLength": maxNameLength},
			"additionalProperties": object{"$ref": "#/definitions/" + k.String()},
		}
		if k != Operator {
			properties[name].(object)["minProperties"] = 1
		}
	}
	properties["pipeline"].(object)["pattern"] = pipelineName.String()
	properties["pipeline"].(object)["maxLength"] = maxPipelineName
	properties["charts"].(object)["maxProperties"] = MaxCharts
	properties["tests"] = testsSchema()
	s["definitions"] = object{
		Source.String():   catalog.nodeSchema(Source),
		Operator.String(): catalog.nodeSchema(Operator),
		Sink.String():     catalog.nodeSchema(Sink),
		"type":            typeSchema(),
	}
	s = allowUse(s)
	out, err := json.MarshalIndent(s, "", "  ")
	return append(out, '\n'), err
}

// nodeSchema returns the schema of a node: the common keys and exactly one verb.
func (c Catalog) nodeSchema(k Kind) object {
	properties := object{}
	for _, field := range commonFor(k) {
		properties[field.Name] = described(field, valueSchema(field))
	}
	if k != Source {
		properties["from"] = described(commonFor(k)[0], fromSchema())
	}
	if k != Operator {
		properties["format"] = described(spec.Field{Doc: "The serialization format."}, c.formatSchema(k))
	}
	var oneVerb []any
	for _, name := range c.verbs(k) {
		v, _ := c.verb(k, name)
		s := verbSchema(v.fields)
		if v.summary != "" {
			s["description"] = v.summary
		}
		properties[name] = s
		oneVerb = append(oneVerb, object{"required": []string{name}})
	}
	s := object{"type": "object", "additionalProperties": false, "properties": properties}
	if k == Source && len(oneVerb) > 0 {
		s["if"] = object{"required": []string{"from"}}
		s["then"] = object{"properties": object{"from": object{"pattern": `\.|\$\{`}}}
		s["else"] = object{"oneOf": oneVerb, "properties": c.moveRequiredOptions(properties)}
	} else if len(oneVerb) > 0 {
		s["oneOf"] = oneVerb
	}
	if c.isSQL(k, sqlVerb) {
		s["if"] = object{"required": []string{sqlVerb}}
		s["then"] = object{"not": object{"required": []string{"from"}}}
		s["else"] = object{"required": []string{"from"}}
	} else if k != Source {
		s["required"] = []string{"from"}
	}
	return s
}

// moveRequiredOptions takes the required options out of the schemas of the sources that `from` can stand for, and returns them.
func (c Catalog) moveRequiredOptions(verbs object) object {
	moved := object{}
	for _, s := range c.Connectors.Sources() {
		if schema, _ := verbs[s.Name].(object); schema["required"] != nil && slices.Contains(fieldNames(s.Fields), "tables") {
			moved[s.Name] = object{"required": schema["required"]}
			delete(schema, "required")
		}
	}
	return moved
}

// verbSchema accepts the primary field's value or a mapping of all fields.
func verbSchema(fields []spec.Field) object {
	primary := primaryField(fields)
	if takesUserMap(fields) {
		return described(*primary, valueSchema(*primary))
	}
	all := schemaOf(fields)
	var alternatives []any
	if primary != nil {
		alternatives = append(alternatives, described(*primary, valueSchema(*primary)))
	}
	if all["required"] == nil { // the verb's value may be empty
		all["type"] = orNull("object", true)
	}
	if alternatives == nil {
		return all
	}
	return object{"anyOf": append(alternatives, all)}
}

// schemaOf returns the schema of a mapping with the given fields.
func schemaOf(fields []spec.Field) object {
	properties := object{}
	var required []string
	for _, field := range fields {
		properties[field.Name] = described(field, valueSchema(field))
		if field.Required {
			required = append(required, field.Name)
		}
	}
	s := object{"type": "object", "additionalProperties": false, "properties": properties}
	if required != nil {
		s["required"] = required
	}
	return s
}

// described adds a field's documentation to its schema.
func described(field spec.Field, s object) object {
	doc := field.Doc
	if field.Default != "" {
		doc += " Default: `" + field.Default + "`."
	}
	if doc != "" {
		s["description"] = strings.TrimSpace(doc)
	}
	return s
}

// variableText matches a value with an environment variable, which any scalar may be.
var variableText = object{"type": "string", "pattern": `\$\{`}

// valueSchema returns the schema of a field's value.
func valueSchema(field spec.Field) object {
	scalar := object{"type": []string{"string", "number", "boolean"}}
	if field.Several {
		field.Type = spec.Names
	}
	switch field.Type {
	case spec.Int:
		return orVariable(bounded(field, object{"type": "integer"}), field.Values...)
	case spec.Float:
		return orVariable(bounded(field, object{"type": "number"}))
	case spec.Boolean:
		return orVariable(object{"type": "boolean"})
	case spec.Duration, spec.Period:
		return orVariable(object{"type": "string", "pattern": `^\s*(\d+(\.\d+)?\s*[a-zA-Zµ]+\s*)+$`}, field.Values...)
	case spec.Size:
		return orVariable(object{"type": []string{"string", "integer"}, "pattern": `^\d+(\.\d+)?\s*([kKmMgGtT]i?)?[bB]?$`, "minimum": 0}, field.Values...)
	case spec.Enum:
		words := make([]any, 0, len(field.Values)+1)
		for _, w := range field.Values {
			words = append(words, w)
			if w == "null" {
				words = append(words, nil) // as YAML reads it without quotes
			}
		}
		return orVariable(object{"enum": words})
	case spec.Names:
		name := scalar
		if field.Computed {
			name = object{"anyOf": []any{scalar, valueSchema(spec.Field{Type: spec.ExprMap})}}
		}
		return object{"anyOf": []any{name, object{"type": "array", "items": name}}}
	case spec.ExprMap, spec.StringMap:
		return object{"type": "object", "additionalProperties": scalar}
	case spec.Schema:
		return object{"type": "object", "properties": undeclaredProperty, "additionalProperties": typeReference}
	case spec.Mapping:
		return mappingSchema(field)
	case spec.Mappings:
		return object{"type": "object", "additionalProperties": mappingSchema(field)}
	case spec.List:
		return object{"type": "array", "items": verbSchema(field.Fields)}
	case spec.Any:
		return object{}
	}
	return scalar // String and Expr: YAML reads 5 and true as other types
}

// mappingSchema accepts a mapping or its scalar shorthand.
func mappingSchema(field spec.Field) object {
	all := schemaOf(field.Fields)
	for _, inner := range field.Fields {
		if inner.Name == field.Scalar {
			return object{"anyOf": []any{valueSchema(inner), all}}
		}
	}
	return all
}

func orVariable(s object, words ...string) object {
	alternatives := []any{s}
	if len(words) > 0 {
		alternatives = append(alternatives, object{"enum": words})
	}
	return object{"anyOf": append(alternatives, variableText)}
}

func bounded(field spec.Field, s object) object {
	if field.Min != "" {
		s["minimum"] = json.Number(field.Min)
	}
	if field.Max != "" {
		s["maximum"] = json.Number(field.Max)
	}
	return s
}

var typeReference = object{"$ref": "#/definitions/type"}

// undeclaredProperty lets editors offer and explain "*".
var undeclaredProperty = object{undeclared.Member: object{"default": "json",
	"anyOf":       []any{typeReference, object{"enum": []string{undeclared.Literal, undeclared.Literal + "|null"}}},
	"description": "With the type json, keeps the members that the schema does not name; json(literal) reads a member named *. As the only member of a nested object, makes it a map with values of this type."}}

// typeSchema accepts a column type. The pattern covers the decimals not in TypeNames.
func typeSchema() object {
	var all []string
	for _, name := range append([]string{"timestamp"}, columnar.TypeNames...) {
		all = append(all, name, name+"|null")
	}
	decimals := object{"type": "string", "pattern": `^decimal\((\d|1[0-8])\)(\|null)?$`}
	members := object{"type": "object", "minProperties": 1, "properties": undeclaredProperty, "additionalProperties": typeReference}
	lists := object{"type": "array", "minItems": 1, "maxItems": 1, "items": typeReference}
	return object{"anyOf": []any{object{"enum": all}, decimals, variableText, members, lists}}
}

func fromSchema() object {
	name := object{"type": "string"}
	list := object{"type": "array", "items": name, "minItems": 1, "uniqueItems": true}
	return object{"anyOf": []any{name, list, object{"type": "object", "additionalProperties": object{"anyOf": []any{name, list}}}}}
}

// formatSchema accepts the formats that connectors of kind k support, by name or with options.
func (c Catalog) formatSchema(k Kind) object {
	taken := map[string]bool{}
	for _, name := range c.verbs(k) {
		v, _ := c.verb(k, name)
		for _, format := range v.formats {
			taken[format] = true
		}
	}
	var names []string
	var mappings []any
	for _, f := range c.Formats {
		if !taken[f.Name] {
			continue
		}
		names = append(names, f.Name)
		mappings = append(mappings, object{"type": "object", "additionalProperties": false, "required": []string{f.Name},
			"properties": object{f.Name: verbSchema(f.Fields)}})
	}
	return object{"anyOf": append([]any{object{"enum": names}, variableText}, mappings...)}
}

func orNull(typ string, null bool) any {
	if null {
		return []string{typ, "null"}
	}
	return typ
}

// testsSchema returns the schema of `tests`.
func testsSchema() object {
	rows := object{"type": "object", "additionalProperties": object{"type": []string{"array", "null"}, "items": object{"type": "object"}}}
	stepSchemas := object{
		"in":      rows,
		"expect":  rows,
		"advance": object{"type": "object", "additionalProperties": object{"type": "string"}},
		"crash":   object{"enum": crashes},
	}
	return object{
		"description": "Examples of input and expected output, which `millrace test` runs.",
		"type":        "array",
		"items": object{
			"type": "object", "additionalProperties": false, "required": []string{"name", "steps"},
			"properties": object{
				"name": object{"type": "string"},
				"steps": object{"type": "array", "minItems": 1, "items": object{
					"type": "object", "additionalProperties": false, "properties": stepSchemas, "minProperties": 1, "maxProperties": 1}},
			},
		},
	}
}
