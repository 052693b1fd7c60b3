package jsonschema

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestCanRead(t *testing.T) {
	const (
		a      = `"properties": {"a": {"type": "string"}}`
		ab     = `"properties": {"a": {"type": "string"}, "b": {"type": "integer"}}`
		closed = `, "additionalProperties": false`
		modern = `"$schema": "https://json-schema.org/draft/2020-12/schema", `
		one    = `"prefixItems": [{"type": "string"}]`
		two    = `"prefixItems": [{"type": "string"}, {"type": "integer"}]`
		noMore = `, "unevaluatedItems": false`
		sealed = `, "unevaluatedProperties": false`
		tree   = `"properties": {"v": {"type": "%s"}, "next": {"$ref": "#"}}`
	)
	for _, c := range []struct{ writer, reader, want string }{
		{a, ab, "writer's open object"},
		{a + closed, ab + closed, ""},
		{ab, a, ""},
		{ab + closed, a + closed, `lacks the property "b"`},
		{a, a + closed, "#/additionalProperties"},
		{a, a + `, "required": ["a"]`, `requires the property "a"`},
		{a, `"properties": {"a": {"type": "string", "default": ""}}, "required": ["a"]`, ""},
		{`"type": "integer"`, `"type": ["number", "null"]`, ""},
		{`"type": "number"`, `"type": "integer"`, "type number"},
		{`"type": ["string", "null"]`, `"oneOf": [{"type": "null"}, {"type": "string"}]`, ""},
		{`"oneOf": [{"type": "null"}, {"type": "string"}]`, `"type": ["string", "null"]`, ""},
		{`"anyOf": [{"type": "null"}, {"type": "string"}]`, `"type": "string"`, "type null"},
		{`"enum": ["a", "b"]`, `"type": "string", "enum": ["a", "b", "c"]`, ""},
		{`"enum": ["a", "b"]`, `"const": "a"`, `value "b"`},
		{`"exclusiveMinimum": 1, "multipleOf": 0.5`, `"minimum": 1, "multipleOf": 0.1`, ""},
		{`"minimum": 1`, `"exclusiveMinimum": 1`, "exclusiveMinimum"},
		{`"items": {"maxLength": 5}`, `"items": {"maxLength": 4}`, "#/items: the reader adds or lowers maxLength"},
		{fmt.Sprintf(tree, "integer"), fmt.Sprintf(tree, "number"), ""},
		{fmt.Sprintf(tree, "number"), fmt.Sprintf(tree, "integer"), "#/properties/v"},
		{`"$ref": "#/definitions/x", "definitions": {"x": {"type": "null"}}`, `"type": "null"`, ""},
		{`"$ref": "#"`, `"type": "null"`, ""}, // it accepts nothing

		// A reader passed whatever its tuple, as long as both had the same unevaluatedItems.
		{modern + two + noMore, modern + one + noMore, "#/items/1"},
		{modern + one + noMore, modern + two + noMore, ""},
		{modern + one, modern + one + noMore, "#/items/1"},
		{modern + `"items": {}` + noMore, modern + one + noMore, "#/items/0"},
		{modern + `"allOf": [{` + two + `}]` + noMore, modern + `"allOf": [{` + one + `}]` + noMore, "#/unevaluatedItems"},
		{modern + `"allOf": [{` + two + `}]` + noMore, modern + `"allOf": [{` + two + `}]` + noMore, ""},
		{modern + `"allOf": [{` + ab + `}]` + sealed, modern + `"allOf": [{` + a + `}]` + sealed, `property "b"`},
		{modern + `"allOf": [{` + ab + `}]` + sealed, modern + `"allOf": [{` + ab + `}]` + sealed, ""},
	} {
		got := strings.Join(parse(t, "{"+c.reader+"}", nil).CanRead(parse(t, "{"+c.writer+"}", nil)), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("{%s} reads {%s}: %q, want %q", c.reader, c.writer, got, c.want)
		}
	}
}

func TestComparisonIsBounded(t *testing.T) {
	testseed.Slow(t)
	chain := func(leaf string) *Schema {
		text := `{"$ref": "#/definitions/0", "definitions": {`
		for i := range 60 {
			text += fmt.Sprintf(`"%d": {"anyOf": [{"$ref": "#/definitions/%d"}, {"$ref": "#/definitions/%[2]d"}]},`, i, i+1)
		}
		return parse(t, text+`"60": {"type": "`+leaf+`"}}}`, nil)
	}
	if got := chain("null").CanRead(chain("string")); len(got) == 0 {
		t.Error("they count as compatible")
	}
}

// randomSchema avoids oneOf and default, for which CanRead is lenient on purpose.
func randomSchema(r *rand.Rand, depth int) string {
	keywords := []string{
		`"type": "integer"`, `"type": ["number", "string"]`, `"type": "object"`, `"type": ["array", "null"]`, `"enum": [1, "a", null]`, `"const": 1`,
		`"minimum": 1`, `"exclusiveMaximum": 2`, `"multipleOf": 2`, `"maxLength": 1`, `"pattern": "b"`, `"minItems": 1`, `"uniqueItems": true`,
		`"required": ["a"]`, `"maxProperties": 1`, `"additionalProperties": false`, `"dependencies": {"a": ["b"]}`,
		`"properties": {"a": @}`, `"properties": {"a": @, "b": @}`, `"patternProperties": {"^a": @}`, `"patternProperties": {"b": @}`, `"additionalProperties": @`,
		`"items": @`, `"items": [@]`, `"additionalItems": @`, `"contains": @`, `"anyOf": [@, @]`, `"allOf": [@, @]`, `"not": @`, `"if": @, "then": @`,
	}
	var chosen []string
	for range r.IntN(3) {
		k := keywords[r.IntN(len(keywords))]
		for strings.Contains(k, "@") {
			inner := []string{"true", "false", `{"type": "integer"}`}[r.IntN(3)]
			if depth > 0 {
				inner = randomSchema(r, depth-1)
			}
			k = strings.Replace(k, "@", inner, 1)
		}
		chosen = append(chosen, k)
	}
	return "{" + strings.Join(chosen, ", ") + "}"
}

// The validator is the oracle: a compatible reader accepts all that its writer does.
func TestCompatibleReadersAcceptTheWritersDocuments(t *testing.T) {
	documents, _ := js.UnmarshalJSON(strings.NewReader(`[null, true, 0, 1, 2, 1.5, "a", "bb", [], [1], ["a"], [1, 1], [1, "a"], [[1]], {}, {"a": 1}, {"a": "a"},
		{"b": 1}, {"b": null}, {"ab": 1}, {"ab": "bb"}, {"c": 2}, {"a": 1, "b": "a"}, {"a": {"a": 1}}, {"a": [1], "c": 1}]`))
	for seed := range testseed.Range(1) {
		r := rand.New(rand.NewPCG(seed, 0))
		var schemas []*Schema
		for range testseed.Size(50, 250) {
			schemas = append(schemas, parse(t, randomSchema(r, r.IntN(2)), nil))
		}
		for _, reader := range schemas {
			if faults := reader.CanRead(parse(t, reader.Identity(), nil)); faults != nil {
				t.Fatalf("%s cannot read itself: %v", reader.Identity(), faults)
			}
			for _, writer := range schemas {
				if reader.CanRead(writer) != nil {
					continue
				}
				for _, d := range documents.([]any) {
					if writer.Root().Validate(d) == nil && reader.Root().Validate(d) != nil {
						t.Fatalf("%s counts as a reader of %s, but rejects %s", reader.Identity(), writer.Identity(), text(d))
					}
				}
			}
		}
	}
}
