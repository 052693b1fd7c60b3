package jsonschema

import (
	"errors"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// Limits on the validation of one value. A step is a subschema that is applied, or a member or item that it looks at.
const (
	freeSteps    = 4 * maxExpansion
	stepsPerByte = 32 // beyond those
	mostSteps    = 8 << 20
	// levelsPerStep makes steps dearer in a deep value, because each of their errors copies its path.
	levelsPerStep = 16
	// scannedPerStep is how many bytes of a string, or values of an enum, make a step.
	scannedPerStep = 32
)

// ErrTooComplex is the error of a value that takes too long to validate.
var ErrTooComplex = errors.New("the value can be matched with the schema's references and alternatives in too many ways")

// Validator validates values in bounded time. It is not safe for concurrent use.
//
// Schema.Faults cannot bound that time: with a recursive schema, it can double with each level of the value.
// The library has no limit of its own, but it calls a subschema's format before it descends. So each
// subschema gets a format that counts, and that fails once the steps are used up.
type Validator struct {
	root  *js.Schema
	steps int // that are left
}

// NewValidator returns the validator of s, which it modifies. Call it at most once.
func (s *Schema) NewValidator() *Validator {
	v := &Validator{root: s.root}
	for _, p := range s.all {
		format := js.Format{Validate: func(any) error { return nil }}
		if p.Format != nil {
			format = *p.Format
		}
		cost := 1 + len(inPlace(p)) + len(values(p))/scannedPerStep
		p.Format = &js.Format{Name: format.Name, Validate: func(value any) error {
			if v.steps -= cost + size(value); v.steps < 0 {
				return ErrTooComplex
			}
			return format.Validate(value)
		}}
	}
	return v
}

// Validate returns nil, ErrTooComplex or a *js.ValidationError. bytes is the length of the value's text.
func (v *Validator) Validate(value any, bytes int) error {
	v.steps = min(freeSteps+stepsPerByte*bytes, mostSteps) / (1 + depth(value)/levelsPerStep)
	err := v.root.Validate(value)
	if v.steps >= 0 {
		return err
	}
	return ErrTooComplex
}

func size(value any) int {
	switch v := value.(type) {
	case string:
		return len(v) / scannedPerStep
	case []any:
		return len(v)
	case map[string]any:
		return len(v)
	}
	return 0
}

func depth(value any) (levels int) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			levels = max(levels, 1+depth(item))
		}
	case map[string]any:
		for _, member := range v {
			levels = max(levels, 1+depth(member))
		}
	}
	return levels
}
