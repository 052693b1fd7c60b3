package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	schemas "github.com/millrace/millrace/internal/schemas/jsonschema"
)

const (
	// maxDigits limits the length and the exponent of a number, because the validator computes with exact fractions.
	maxDigits = 400
	// maxExplanation limits an error's text, which can quote any value of the row.
	maxExplanation = 300
)

// newValidator returns an error if the validator would let invalid values pass, or if a schema from a file is
// one that the registry would refuse.
func newValidator(s *schemas.Schema, fromFile bool) (*schemas.Validator, error) {
	if faults := s.Faults(); fromFile && faults != nil {
		return nil, errors.New(faults[0])
	}
	if patterns := s.Unchecked(); len(patterns) > 0 {
		return nil, fmt.Errorf("values cannot be checked against the pattern %.200q, which is too large or not in the syntax of RE2", patterns[0])
	}
	return s.NewValidator(), nil
}

func validate(validator *schemas.Validator, payload []byte) error {
	v, err := js.UnmarshalJSON(bytes.NewReader(payload))
	switch {
	case err != nil || !utf8.Valid(payload):
		return errNotJSON
	case hasHugeNumber(v):
		return fmt.Errorf("a number has more than %d digits, or an exponent beyond that", maxDigits)
	}
	err = validator.Validate(v, len(payload))
	invalid, ok := errors.AsType[*js.ValidationError](err)
	if !ok {
		return err
	}
	for len(invalid.Causes) == 1 {
		invalid = invalid.Causes[0]
	}
	lines := strings.Split(invalid.Error(), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimLeft(line, " -")
	}
	if len(invalid.InstanceLocation) == 0 && len(lines) > 1 {
		lines = lines[1:] // the first only says that there are several
	}
	slices.Sort(lines) // the validator visits properties in random order
	return fmt.Errorf("the schema forbids the value: %.*s", maxExplanation, strings.Join(lines, "; "))
}

func hasHugeNumber(v any) bool {
	switch v := v.(type) {
	case json.Number:
		_, exponent, _ := strings.Cut(strings.ToLower(string(v)), "e")
		e, _ := strconv.Atoi(exponent) // 0 if there is none, and the nearest if it is too large
		return len(v) > maxDigits || e > maxDigits || e < -maxDigits
	case []any:
		return slices.ContainsFunc(v, hasHugeNumber)
	case map[string]any:
		return hasHugeNumber(slices.Collect(maps.Values(v)))
	}
	return false
}
