package jsonschema

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// doubling returns 40 definitions that each use the one before twice, in the way of link.
func doubling(link string) string {
	text := `"d0": {"type": "object"}`
	for i := 1; i < 40; i++ {
		text += fmt.Sprintf(`, "d%d": {"allOf": [%s, %[2]s]}`, i, fmt.Sprintf(link, fmt.Sprintf(`{"$ref": "#/$defs/d%d"}`, i-1)))
	}
	return text
}

// A schema of 2 kB was registered, and then validating one record never ended.
func TestValidationIsBounded(t *testing.T) {
	const modern = `"$schema": "https://json-schema.org/draft/2020-12/schema", `
	deep := strings.Repeat(`{"a":`, 40) + "{}" + strings.Repeat("}", 40)
	for _, c := range []struct {
		schema, value string
		refused       bool
	}{
		{`"$ref": "#/$defs/d39", "$defs": {` + doubling("%s") + "}", "{}", true},
		{`"not": {"$ref": "#/$defs/d39"}, "$defs": {` + doubling("%s") + "}", "{}", true},
		{`"$ref": "#/$defs/d39", "$defs": {` + doubling(`{"properties": {"a": %s}}`) + "}", deep, false},
		{`"properties": {"a": {"$ref": "#"}}, "patternProperties": {"a": {"$ref": "#"}}`, deep, false},
		{modern + `"$ref": "inner", "$defs": {"a/b c": {"$dynamicAnchor": "x", "$ref": "#/$defs/d39"},
			"inner": {"$id": "inner", "$dynamicRef": "#x", "$defs": {"x": {"$dynamicAnchor": "x"}}}, ` + doubling("%s") + "}", "{}", true},
	} {
		s := parse(t, "{"+c.schema+"}", nil)
		value, _ := js.UnmarshalJSON(strings.NewReader(c.value))
		if faults := s.Faults(); (faults != nil) != c.refused {
			t.Errorf("%.80s: the faults are %q", c.schema, faults)
		}
		if err := s.NewValidator().Validate(value, len(c.value)); err != ErrTooComplex {
			t.Errorf("%.80s: %.200v", c.schema, err)
		}
	}
}

func TestAValidatorKeepsFormatsAndTakesLargeValues(t *testing.T) {
	v := parse(t, `{"items": {"oneOf": [{"type": "null"}, {"type": "string", "format": "date"}]}}`, nil).NewValidator()
	if err := v.Validate(slices.Repeat([]any{nil, "2026-01-01"}, 50_000), 900_000); err != nil {
		t.Error(err)
	}
	if _, invalid := v.Validate([]any{"today"}, 9).(*js.ValidationError); !invalid {
		t.Error("the format is not checked")
	}
}

func TestPatternsAreBounded(t *testing.T) {
	for _, pattern := range []string{strings.Repeat("a{1000}", 2000), strings.Repeat(`\\pL`, 200_000)} {
		s := parse(t, `{"pattern": "`+pattern+`"}`, nil)
		if faults := s.Faults(); len(faults) != 1 || len(s.Unchecked()) != 1 {
			t.Errorf("%.20s: the faults are %q", pattern, faults)
		}
	}
}
