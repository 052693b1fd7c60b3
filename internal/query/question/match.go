package question

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// parseMatch returns the text of each column's value, or nil for null. A number keeps its digits.
func parseMatch(text string) (map[string]*string, error) {
	if text == "" {
		return nil, nil
	}
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &members) != nil {
		return nil, Invalid("match", `write a JSON object of columns and values, as in {"city": "Lima"}`)
	}
	values := map[string]*string{}
	for name, raw := range members {
		if raw[0] == '{' || raw[0] == '[' {
			return nil, Invalid("match", "%q takes one value: text, a number, true, false or null", name)
		}
		var value *string
		if json.Unmarshal(raw, &value) != nil {
			value = new(string(raw))
		}
		values[name] = value
	}
	return values, nil
}

// planMatch keeps the rows that have the values of match. A value that its column cannot hold matches no row.
// An input of SQL can lack a column; see CheckMatched.
func (p *planner) planMatch() error {
	var terms []string
	for _, name := range slices.Sorted(maps.Keys(p.settings.match)) {
		i := p.Schema.Index(name)
		if i < 0 {
			continue
		}
		t := p.Schema.Columns[i].Type
		if t.Nested() {
			return Invalid("match", "%s holds lists, objects or json; compare it in where", name)
		}
		terms = append(terms, equals(expression(p.Schema, name), t, p.settings.match[name]))
	}
	p.chain.matchable = p.Schema.Names()
	if p.q.SQL == "" {
		if err := p.settings.CheckMatched(&p.chain); err != nil {
			return err
		}
	}
	return p.filter(MatchStep, item{param: "match", text: strings.Join(terms, " and ")})
}

// equals returns the condition that a column has a value. The value only ever becomes a string literal.
func equals(column string, t columnar.Type, value *string) string {
	if value == nil {
		return column + " == nil"
	}
	switch t.Kind {
	case columnar.Float64:
		return fmt.Sprintf("%s != nil and %[1]s == try(float(%q))", column, *value)
	case columnar.Bool:
		return fmt.Sprintf("%s != nil and %[1]s == try(bool(%q))", column, *value)
	case columnar.Timestamp:
		return fmt.Sprintf("%s != nil and %[1]s == try(timestamp(%q))", column, *value)
	case columnar.Decimal:
		return fmt.Sprintf("string(%s) == %q", column, withScale(*value, int(t.Scale)))
	}
	return fmt.Sprintf("string(%s) == %q", column, *value)
}

// withScale adds or removes zeros at the end of a fraction. A conversion would round 1.504 to 1.50.
func withScale(number string, scale int) string {
	whole, fraction, _ := strings.Cut(number, ".")
	fraction = strings.TrimRight(fraction, "0")
	fraction += strings.Repeat("0", max(scale-len(fraction), 0))
	return strings.TrimSuffix(whole+"."+fraction, ".")
}

// CheckMatched refuses a column of match that the input of none of the chains has. The error is an *Error.
func (s Settings) CheckMatched(chains ...*Chain) error {
	var known []string
	for _, c := range chains {
		known = append(known, c.matchable...)
	}
	for _, name := range slices.Sorted(maps.Keys(s.match)) {
		if !slices.Contains(known, name) {
			e := Invalid("match", "unknown column %q", name).WithHint(spec.DidYouMean(name, known))
			e.Rule = "unknown-column"
			return diagnosis.With(e, diagnosis.Diagnosis{Kind: diagnosis.UnknownColumn, Name: name})
		}
	}
	return nil
}
