// Package fielddoc describes a configuration field in Markdown, for the reference and the terminal.
package fielddoc

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/spec"
)

// Type returns a field's type with its keywords, or "" if it takes any value.
func Type(f spec.Field) string {
	switch f.Type {
	case spec.Enum:
		return "one of " + Codes(f.Values)
	case spec.Any:
		return ""
	}
	if len(f.Values) > 0 {
		return f.Type.String() + " or " + Codes(f.Values)
	}
	return f.Type.String()
}

// Codes lists words as code.
func Codes(words []string) string { return "`" + strings.Join(words, "`, `") + "`" }

// Default returns a field's default, "required", or "".
func Default(f spec.Field) string {
	switch {
	case f.Required:
		return "required"
	case f.Default != "":
		return "`" + f.Default + "`"
	}
	return ""
}

// Text returns a field's documentation with its shorthand, bounds and example.
func Text(f spec.Field) string {
	parts := []string{Sentence(f.Doc)}
	if f.Primary {
		parts = append(parts, "If it is the only setting, its value can replace the mapping.")
	}
	if f.Scalar != "" {
		parts = append(parts, fmt.Sprintf("A single value sets `%s`.", f.Scalar))
	}
	switch {
	case f.Min != "" && f.Max != "":
		parts = append(parts, fmt.Sprintf("From %s to %s.", f.Min, f.Max))
	case f.Min != "":
		parts = append(parts, fmt.Sprintf("At least %s.", f.Min))
	case f.Max != "":
		parts = append(parts, fmt.Sprintf("At most %s.", f.Max))
	}
	if f.Secret {
		parts = append(parts, "It is never shown.")
	}
	if f.Example != "" {
		parts = append(parts, fmt.Sprintf("Example: `%s: %s`.", f.Name, f.Example))
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), " ")
}

// Sentence capitalizes s and ends it with a period if needed.
func Sentence(s string) string {
	s = strings.TrimSpace(s)
	if s == "" {
		return ""
	}
	if !strings.ContainsAny(s[len(s)-1:], ".!?") {
		s += "."
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
