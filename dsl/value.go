package dsl

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/text/bytesize"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/spec"
)

// value reads one field's value.
func (f *file) value(field spec.Field, t *tree, what string) spec.Value {
	if field.Type == spec.Expr && !t.bad {
		f.expression(t, what)
	}
	if t.bad && t.shape == isScalar {
		return f.defaultValue(field, t.pos)
	}
	if field.Secret {
		f.secrets = append(f.secrets, t)
		t.each(f.concealSecret)
	}
	if field.Secret && (field.Type == spec.String || field.Type == spec.StringMap) {
		t.each(f.files.follow)
	}
	v := t.value(field.Type)
	v.Secret = field.Secret
	switch field.Type {
	case spec.Names:
		v.Names, v.Map = f.names(field, t, what)
	case spec.ExprMap, spec.StringMap, spec.Mappings:
		v.Map = f.userMap(field, t, what)
	case spec.Schema:
		v.Map = f.schema(field, t, what)
	case spec.Mapping:
		sub := f.mappingValue(field, t, what)
		v.Sub = &sub
	case spec.List:
		v.List = f.list(field, t, what)
	case spec.Any:
		v = anyValue(t)
		v.Secret = field.Secret
	case spec.Expr: // read above
		v.Zone = f.zone
	default:
		if field.Several && t.shape == isList {
			f.joinItems(field, t, what, &v)
			break
		}
		f.scalarValue(field, t, what, &v)
	}
	return v
}

// value returns a Value with the fields common to all types.
func (t *tree) value(typ spec.Type) spec.Value {
	return spec.Value{Type: typ, Pos: t.pos, Set: true, Text: t.text, Shown: t.source, Locate: t.locate, Current: t.current}
}

// scalarValue reads a single value and checks it against the field's bounds.
func (f *file) scalarValue(field spec.Field, t *tree, what string, v *spec.Value) {
	if !f.isSingle(t, what) {
		return
	}
	if field.Type != spec.Enum && slices.Contains(field.Values, t.text) {
		return // a keyword such as never or unlimited
	}
	if err := readScalar(field, t.text, v); err != nil {
		if field.Secret { // the message must not reveal the value
			f.errorf(t.pos, "type", "%s is not a valid %s", what, field.Type)
			return
		}
		if unknown, ok := errors.AsType[*spec.Error](err); ok { // such as a zone
			unknown.Pos = t.pos
			f.report(unknown)
			v.Zone = f.zone
			return
		}
		msg := err.Error()
		if t.source != "" {
			msg = strings.ReplaceAll(msg, t.text, t.source)
		}
		e := f.errorf(t.pos, "type", "%s: %s", what, msg)
		switch {
		case field.Type == spec.Enum:
			e.Rule, e.Hint = "unknown-value", spec.DidYouMean(t.text, field.Values)
		case spec.Nearest(t.text, field.Values) != "":
			e.Hint = spec.DidYouMean(t.text, field.Values)
		case len(field.Values) > 0:
			e.Hint = "or write " + strings.Join(field.Values, " or ")
		}
		return
	}
	if err := checkBounds(field, *v); err != nil {
		f.errorf(t.pos, "range", "%s %s", what, err)
	}
}

// readScalar parses text into the member of v that matches the field's type.
func readScalar(field spec.Field, text string, v *spec.Value) (err error) {
	switch field.Type {
	case spec.Int:
		v.Int, err = parseInt(text)
	case spec.Float:
		v.Float, err = parseFloat(text)
	case spec.Boolean:
		v.Bool, err = parseBool(text)
	case spec.Duration:
		v.Duration, err = parseDuration(text)
	case spec.Size:
		v.Int, err = bytesize.Parse(text)
	case spec.Period:
		v.Int, v.Unit, err = parsePeriod(text)
	case spec.Zone:
		v.Zone, err = calendar.Zone(text)
	case spec.Enum:
		if !slices.Contains(field.Values, text) {
			err = fmt.Errorf("%q is not an allowed value", text)
		}
	}
	return err
}

// checkBounds compares a value with the field's Min and Max.
func checkBounds(field spec.Field, v spec.Value) error {
	for _, bound := range []struct {
		text, verb string
		sign       int
	}{{field.Min, "must be at least", -1}, {field.Max, "must be at most", 1}} {
		if bound.text == "" {
			continue
		}
		var limit spec.Value
		if err := readScalar(spec.Field{Type: field.Type}, bound.text, &limit); err != nil {
			return fmt.Errorf("has an unreadable bound %q", bound.text)
		}
		var c int
		switch field.Type {
		case spec.Int, spec.Size:
			c = cmp.Compare(v.Int, limit.Int)
		case spec.Float:
			c = cmp.Compare(v.Float, limit.Float)
		case spec.Duration:
			c = cmp.Compare(v.Duration, limit.Duration)
		}
		if c == bound.sign {
			if field.Secret {
				return fmt.Errorf("%s %s", bound.verb, bound.text)
			}
			return fmt.Errorf("%s %s, not %s", bound.verb, bound.text, v.Show())
		}
	}
	return nil
}

// isSingle reports whether t is a scalar without a custom tag, and records an error if not.
func (f *file) isSingle(t *tree, what string) bool {
	switch {
	case t.shape != isScalar:
		f.errorf(t.pos, "type", "%s takes a single value, not %s", what, t.shape)
		return false
	case t.tag != "" && !strings.HasPrefix(t.tag, "!!"):
		f.errorf(t.pos, "yaml-tag", "YAML reads %s as a tag, and tags mean nothing in a pipeline", t.tag).Hint = "quote the value"
		return false
	}
	return true
}

// names reads a list of names, and the expressions of those that have one. A single value is a list of one.
func (f *file) names(field spec.Field, t *tree, what string) (names []spec.Value, computed []spec.Entry) {
	items := t.items
	if t.shape != isList {
		items = []*tree{t}
	}
	names = make([]spec.Value, 0, len(items))
	for _, item := range items {
		switch {
		case item.bad:
		case field.Computed && item.shape == isMapping:
			for _, e := range f.userMap(spec.Field{Type: spec.ExprMap}, item, what) {
				names, computed = append(names, spec.Value{Type: spec.String, Pos: e.Pos, Set: true, Text: e.Key}), append(computed, e)
			}
		case f.isSingle(item, what):
			names = append(names, item.value(spec.String))
		}
	}
	return names, computed
}

// joinItems reads the list of a field with Several.
func (f *file) joinItems(field spec.Field, t *tree, what string, v *spec.Value) {
	items, _ := f.names(field, t, what)
	var texts, shown []string
	for _, item := range items {
		texts, shown = append(texts, item.Text), append(shown, item.Show())
	}
	v.Text = strings.Join(texts, ",")
	if !slices.Equal(texts, shown) {
		v.Shown = strings.Join(shown, ",")
	}
}

// userMap reads a mapping with user-chosen keys.
func (f *file) userMap(field spec.Field, t *tree, what string) []spec.Entry {
	if t.shape != isMapping {
		field.Name = what[strings.LastIndexByte(what, '.')+1:] // the verb's name, in shorthand form
		f.errorf(t.pos, "type", "%s takes a mapping, not %s", what, t.shape).Hint = exampleHint(field)
		return nil
	}
	entries := make([]spec.Entry, 0, len(t.entries))
	for _, m := range t.entries {
		if m.value.bad {
			continue
		}
		if field.Type == spec.Mappings {
			one := spec.Field{Type: spec.Mapping, Fields: field.Fields, Scalar: field.Scalar}
			entries = append(entries, spec.Entry{Key: m.key, Pos: m.pos, Value: f.value(one, m.value, what+"."+m.key)})
			continue
		}
		typ := spec.String
		if field.Type == spec.ExprMap {
			typ = spec.Expr
			f.expression(m.value, what+"."+m.key)
		} else if m.value.shape != isNull {
			f.isSingle(m.value, what+"."+m.key)
		}
		v := m.value.value(typ)
		v.Zone = f.zone
		entries = append(entries, spec.Entry{Key: m.key, Pos: m.pos, Value: v})
	}
	return entries
}

func (f *file) mappingValue(field spec.Field, t *tree, what string) spec.Config {
	if t.shape != isMapping && field.Scalar != "" {
		t = &tree{shape: isMapping, pos: t.pos, entries: []member{{field.Scalar, t.pos, t}}}
	}
	return f.config(field.Fields, t, t.pos, what)
}

func (f *file) list(field spec.Field, t *tree, what string) []spec.Config {
	if t.shape != isList {
		f.errorf(t.pos, "type", "%s takes a list, not %s", what, t.shape)
		return nil
	}
	configs := make([]spec.Config, len(t.items))
	for i, item := range t.items {
		configs[i] = f.config(field.Fields, item, item.pos, fmt.Sprintf("%s[%d]", what, i))
	}
	return configs
}

// anyValue converts t without validation; the verb interprets it.
func anyValue(t *tree) spec.Value {
	v := t.value(spec.Any)
	v.Set = t.shape != isNull
	for _, item := range t.items {
		v.Names = append(v.Names, anyValue(item))
	}
	for _, m := range t.entries {
		v.Map = append(v.Map, spec.Entry{Key: m.key, Pos: m.pos, Value: anyValue(m.value)})
	}
	return v
}

// expression expands an expression's variables and reports quoting mistakes that still parse
// as valid YAML. The verb compiles the expression.
func (f *file) expression(t *tree, what string) {
	f.quoteArguments(t, expressionEscaper)
	if t.source != "" && !t.bad && !t.lowered {
		f.literals(t)
		f.conceal(t)
	}
	switch {
	case t.tag != "" && !strings.HasPrefix(t.tag, "!!"):
		rest := strings.TrimSpace(t.tag + " " + t.text)
		f.errorf(t.pos, "yaml-quote", "YAML reads a leading ! as a tag, so %s would be %q", what, t.text).Hint =
			"quote this expression: " + yamlQuote(rest) + ", or write not instead of !"
	case t.shape == isNull:
		f.errorf(t.pos, "missing-key", "%s needs an expression", what)
	case t.shape != isScalar:
		f.errorf(t.pos, "yaml-quote", "YAML reads %s as %s, not as an expression", what, t.shape).Hint = "quote this expression"
	case t.cut && !balanced(t.text):
		end := t.locate(len([]rune(t.text)))
		f.errorf(end, "yaml-quote", "YAML reads ` #` as the start of a comment, so %s is only %q", what, t.text).Hint = "quote this expression"
	}
}
