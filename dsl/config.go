package dsl

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/operators/spec"
)

// config reads t, the value of a verb or another key with fields, into a Config in which every
// field is present. Messages use the name what and the position at. It accepts three forms:
//
//   - a mapping from field names to values;
//   - a single value or a list, which is the primary field's value;
//   - a mapping, where the only field is the primary one and itself holds a
//     mapping with user-chosen keys (`map: {total: price * n}`): that field's value.
func (f *file) config(fields []spec.Field, t *tree, at spec.Pos, what string) spec.Config {
	c := spec.Config{Pos: at, Values: make(map[string]spec.Value, len(fields)), Logger: f.files.logger()}
	given := map[string]*tree{}
	primary := primaryField(fields)
	misspelt := map[string]bool{}
	switch {
	case t == nil || t.shape == isNull:
	case primary != nil && primary.Type == spec.Expr && looksLikeExpression(fields, t):
		given[primary.Name] = t
	case t.shape == isMapping && !takesUserMap(fields):
		misspelt = f.keys(fields, t, what, given)
	case primary == nil || t.shape == isList && !takesList(primary.Type) && !primary.Several && !takesUserMap(fields):
		f.errorf(t.pos, "type", "%s takes a mapping, not %s", what, t.shape).Hint = keysHint(fields)
		f.defaults(fields, &c, at)
		return c
	default:
		given[primary.Name] = t
	}
	for _, field := range fields {
		value, ok := given[field.Name]
		if ok && value.shape == isNull && field.Type == spec.Enum && slices.Contains(field.Values, value.text) {
			word := *value // null, as a word
			word.shape = isScalar
			value = &word
		}
		if !ok || value.shape == isNull && field.Type != spec.Any {
			if field.Required && !misspelt[field.Name] {
				p := at
				if ok {
					p = value.pos
				}
				e := f.errorf(p, "missing-key", "%s needs %q", orPipeline(what), field.Name)
				if field.Primary && len(given) == 0 && !strings.Contains(what, "[") {
					field.Name = what // the example uses the verb's shorthand
				}
				e.Hint = exampleHint(field)
			}
			c.Values[field.Name] = f.defaultValue(field, at)
			continue
		}
		inner := what + "." + field.Name
		switch {
		case what == "": // the top of the file
			inner = field.Name
		case value == t: // the verb's value is its primary field's
			inner = what
		}
		c.Values[field.Name] = f.value(field, value, inner)
	}
	return c
}

// looksLikeExpression reports whether t is an expression that YAML misread because of a
// leading bracket.
func looksLikeExpression(fields []spec.Field, t *tree) bool {
	return t.shape == isList || t.shape == isMapping && t.flow && len(t.entries) > 0 &&
		!slices.ContainsFunc(t.entries, func(m member) bool { return spec.Nearest(m.key, fieldNames(fields)) != "" })
}

// keys stores a mapping's values in given and reports unknown keys. It returns the fields that
// those keys probably misspell.
func (f *file) keys(fields []spec.Field, t *tree, what string, given map[string]*tree) map[string]bool {
	t.unordered = true
	misspelt := map[string]bool{}
	for _, m := range t.entries {
		if !slices.ContainsFunc(fields, func(fd spec.Field) bool { return fd.Name == m.key }) {
			if slices.ContainsFunc(fields, func(fd spec.Field) bool { return fd.Secret }) && f.straySecret(m, what) {
				continue
			}
			f.errorf(m.pos, "unknown-key", "%s has no key %q", orPipeline(what), m.key).Hint =
				cmp.Or(borrowedKeyHint(m.key, fieldNames(fields)), spec.DidYouMean(m.key, fieldNames(fields)))
			misspelt[spec.Nearest(m.key, fieldNames(fields))] = true
			continue
		}
		given[m.key] = m.value
	}
	return misspelt
}

// defaults sets every field of c to its default.
func (f *file) defaults(fields []spec.Field, c *spec.Config, at spec.Pos) {
	for _, field := range fields {
		c.Values[field.Name] = f.defaultValue(field, at)
	}
}

// defaultValue returns the value of an omitted field. A mapping gets its nested defaults, so a
// Plan needs no nil check.
func (f *file) defaultValue(field spec.Field, at spec.Pos) spec.Value {
	if field.Default != "" {
		v := f.value(field, parseDefault(field.Default, at), field.Name)
		v.Set = false
		return v
	}
	v := spec.Value{Type: field.Type, Pos: at, Secret: field.Secret}
	switch field.Type {
	case spec.Zone:
		v.Zone = f.zone
	case spec.Mapping:
		sub := spec.Config{Pos: at, Values: make(map[string]spec.Value, len(field.Fields))}
		f.defaults(field.Fields, &sub, at)
		v.Sub = &sub
	}
	return v
}

// parseDefault parses the YAML of a declared default. Most are one word, which needs no parser.
func parseDefault(text string, at spec.Pos) *tree {
	var doc yaml.Node
	isWord := !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	if isWord || yaml.Unmarshal([]byte(text), &doc) != nil || len(doc.Content) == 0 {
		return &tree{shape: isScalar, pos: at, text: text, locate: func(int) spec.Pos { return at }}
	}
	var convert func(n *yaml.Node) *tree
	convert = func(n *yaml.Node) *tree {
		t := &tree{pos: at}
		switch n.Kind {
		case yaml.SequenceNode:
			t.shape = isList
			for _, c := range n.Content {
				t.items = append(t.items, convert(c))
			}
		case yaml.MappingNode:
			t.shape = isMapping
			for i := 0; i+1 < len(n.Content); i += 2 {
				t.entries = append(t.entries, member{n.Content[i].Value, at, convert(n.Content[i+1])})
			}
		default:
			t.shape = isScalar
			t.text = n.Value
			t.locate = func(int) spec.Pos { return at }
		}
		return t
	}
	return convert(doc.Content[0])
}

// orPipeline returns what, or "a pipeline" at the top level.
func orPipeline(what string) string { return cmp.Or(what, "a pipeline") }

func primaryField(fields []spec.Field) *spec.Field {
	for i := range fields {
		if fields[i].Primary {
			return &fields[i]
		}
	}
	return nil
}

// takesUserMap reports whether a mapping under a verb is the value of its only field.
func takesUserMap(fields []spec.Field) bool {
	return len(fields) == 1 && fields[0].Primary && isUserMap(fields[0].Type)
}

// isUserMap reports whether t holds a mapping with user-chosen keys.
func isUserMap(t spec.Type) bool {
	return t == spec.ExprMap || t == spec.StringMap || t == spec.Schema || t == spec.Mappings || t == spec.Any
}

func takesList(t spec.Type) bool { return t == spec.Names || t == spec.List || t == spec.Any }

func fieldNames(fields []spec.Field) []string {
	names := make([]string, len(fields))
	for i, field := range fields {
		names[i] = field.Name
	}
	return names
}

func keysHint(fields []spec.Field) string {
	if len(fields) == 0 {
		return "it takes no options: write {}"
	}
	return "its keys are " + strings.Join(fieldNames(fields), ", ")
}

func exampleHint(field spec.Field) string {
	if field.Example == "" {
		return ""
	}
	return "for example " + field.Name + ": " + field.Example
}
