package avroschema

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Faults returns what Parse has let pass, but Avro's Java parser refuses. A fault has the same text in
// each version of a schema that has it. Imports are not checked.
func (s *Schema) Faults() []string {
	c := checker{defaults: defaultEncoder{budget: maxDefaults, anyText: true}}
	for _, t := range s.own {
		c.named(t)
	}
	return c.faults
}

type checker struct {
	faults   []string
	defaults defaultEncoder
}

func (c *checker) report(format string, args ...any) {
	c.faults = append(c.faults, fmt.Sprintf(format, args...))
}

const nameRule = "a name has only letters, digits and _, and no digit first"

func (c *checker) named(t *Type) {
	switch namespace, name := splitName(t.Name); {
	case namespace != "" && slices.ContainsFunc(strings.Split(namespace, "."), isInvalidName):
		c.report("the namespace %.200q is invalid: between its dots, %s", namespace, nameRule)
	case isInvalidName(name):
		c.report("the name %.200q is invalid: %s", name, nameRule)
	}
	if t.oddAliases {
		c.report("the aliases of %.200s are no array of strings", t.Name)
	}
	for _, symbol := range t.Symbols {
		if isInvalidName(symbol) {
			c.report("enum %.200s: the symbol %.200q is invalid: %s", t.Name, symbol, nameRule)
		}
	}
	if symbol, ok := t.Attributes["default"].(string); ok && t.Kind == Enum && !slices.Contains(t.Symbols, symbol) {
		c.report("enum %.200s: the default %.200q is none of its symbols", t.Name, symbol)
	}
	for _, f := range t.Fields {
		if fault := c.field(f); fault != "" {
			c.report("field %.200q of %.200s: %s", f.Name, t.Name, fault)
		}
	}
}

func (c *checker) field(f *Field) (fault string) {
	order, hasOrder := f.attributes["order"]
	v, hasDefault := f.attributes["default"]
	switch {
	case isInvalidName(f.Name):
		return nameRule
	case f.oddAliases:
		return "its aliases are no array of strings"
	case hasOrder && !slices.Contains([]string{"ascending", "descending", "ignore"}, strings.ToLower(fmt.Sprint(order))):
		return "its order is not ascending, descending or ignore"
	case !hasDefault || f.Default != nil || isQuotedReal(f.Type, v) || c.defaults.value(f.Type, v, 0):
		return ""
	case c.defaults.budget < 0:
		return fmt.Sprintf("the defaults have more than %d values and bytes in all", maxDefaults)
	case v == nil:
		return `its default is null, which needs a type such as ["null", "string"]`
	}
	text, _ := json.Marshal(v) // it was decoded from JSON
	return fmt.Sprintf("its default %.100s is no value of its type", text)
}

// isQuotedReal reports whether the default of a float or double is a number in a string, which Java converts.
func isQuotedReal(t *Type, v any) bool {
	text, _ := v.(string)
	_, err := strconv.ParseFloat(text, 64)
	return err == nil && (t.Kind == Float || t.Kind == Double)
}

// isInvalidName admits the letters of all scripts, as Java does.
func isInvalidName(name string) bool {
	for i, r := range name {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsDigit(r)) {
			return true
		}
	}
	return name == ""
}
