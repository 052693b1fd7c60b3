package dsl

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// schema reads a mapping from columns to types. The types are validated later.
func (f *file) schema(field spec.Field, t *tree, what string) []spec.Entry {
	if t.shape != isMapping {
		f.errorf(t.pos, "type", "%s takes a mapping, not %s", what, t.shape).Hint = exampleHint(field)
		return nil
	}
	var entries []spec.Entry
	for _, m := range t.entries {
		name := what + "." + m.key
		if m.value.bad {
			continue
		}
		v := m.value.value(spec.String)
		switch m.value.shape {
		case isNull:
		case isMapping:
			v.Type, v.Map = spec.Schema, f.schema(field, m.value, name)
		case isList:
			v.Type = spec.List
			for _, item := range m.value.items {
				element := &tree{shape: isMapping, pos: item.pos, entries: []member{{elementKey, item.pos, item}}}
				v.Names = append(v.Names, spec.Value{Type: spec.Schema, Pos: item.pos, Map: f.schema(field, element, name)})
			}
		default:
			f.isSingle(m.value, name)
		}
		entries = append(entries, spec.Entry{Key: m.key, Pos: m.pos, Value: v})
	}
	return entries
}

// SchemaOf returns the columns of a verb's field of the type spec.Schema. The error is a spec.Errors.
func SchemaOf(v spec.Value) (*columnar.Schema, error) {
	r := &reader{file: newFile("", nil, Catalog{})}
	s := r.declaredSchema(v)
	if r.count == 0 {
		return settleUndeclared(s, true), nil
	}
	return nil, r.sorted()
}

// declaredSchema reads `schema`.
func (r *reader) declaredSchema(v spec.Value) *columnar.Schema {
	s, err := columnar.NewSchema(r.columns(v.Map, nil)...)
	if err != nil {
		r.errorf(v.Pos, "duplicate-key", "schema: %s", err)
		return nil
	}
	return s
}

// columns returns the columns of a schema, or of the object at path.
func (r *reader) columns(entries []spec.Entry, path []string) []columnar.Column {
	columns := make([]columnar.Column, 0, len(entries))
	for _, e := range entries {
		path := append(slices.Clone(path), e.Key)
		name := strings.Join(path, ".")
		switch {
		case e.Key == "":
			r.errorf(e.Pos, "name", "a column needs a name")
		case e.Value.Type == spec.List && len(e.Value.Names) != 1:
			r.errorf(e.Value.Pos, "unknown-type", "column %s: a list takes one element type, not %d", name, len(e.Value.Names)).Hint = "write " + e.Key + ": [string]"
		case e.Value.Type == spec.List:
			if elem := r.elements(e.Value.Names[0].Map, path); elem != nil {
				columns = append(columns, columnar.Member(columnar.ListOf(elem), path...))
			}
		case len(e.Value.Map) == 1 && e.Value.Map[0].Key == undeclared.Member: // alone in an object, it makes a map
			if values := r.elements(e.Value.Map, path); values != nil {
				columns = append(columns, columnar.Member(columnar.MapOf(values), path...))
			}
		case len(e.Value.Map) > 0:
			columns = append(columns, r.columns(e.Value.Map, path)...)
		case e.Value.Text == "":
			r.errorf(e.Pos, "unknown-type", "column %s needs a type", name).Hint = typeHint("")
		default:
			text := e.Value.Text
			if rest, ok := strings.CutPrefix(text, undeclared.Literal); ok && e.Key == undeclared.Member {
				text = "json" + rest
			}
			typ, err := columnar.ParseType(text)
			if err != nil {
				r.errorf(e.Value.Pos, "unknown-type", "column %s: %s", name, err).Hint = typeHint(e.Value.Text)
				continue
			}
			c := columnar.Member(typ, path...)
			ofMap := len(path) > 1 && len(entries) == 1
			c.Type.Undeclared = undeclared.IsNamed(c) && !ofMap && text == e.Value.Text
			columns = append(columns, c)
		}
	}
	return columns
}

// elementKey is the placeholder column name for list elements.
const elementKey = "[]"

// elements returns the element schema of the list or map at path, or nil on error.
func (r *reader) elements(entries []spec.Entry, path []string) *columnar.Schema {
	before := r.count
	columns := r.columns(entries, path)
	if r.count != before || len(columns) == 0 {
		return nil
	}
	for i, c := range columns {
		if member := c.Path()[len(path)+1:]; len(member) > 0 {
			columns[i] = columnar.Member(c.Type, member...)
		} else {
			columns[i] = columnar.Column{Type: c.Type}
		}
	}
	elem, err := columnar.NewSchema(columns...)
	if err != nil {
		r.errorf(entries[0].Pos, "duplicate-key", "schema: %s", err)
		return nil
	}
	return elem
}

// withPrecision matches a SQL-style decimal(precision, scale).
var withPrecision = regexp.MustCompile(`^(?i:decimal|numeric|number|dec)\s*\(\s*\d+\s*,\s*(\d|1[0-8])\s*\)\s*(\|\s*null)?$`)

// decimalHint suggests our equivalent of a SQL-style decimal, or returns "".
func decimalHint(text string) string {
	m := withPrecision.FindStringSubmatch(text)
	if m == nil {
		return ""
	}
	return "decimal(" + m[1] + ")" + strings.ReplaceAll(m[2], " ", "") + " is enough"
}

// otherTypes are names for types in other languages and systems.
var otherTypes = map[string]string{
	"int": "int64", "integer": "int64", "long": "int64", "bigint": "int64", "uint64": "int64",
	"float": "float64", "double": "float64", "number": "float64", "decimal": "decimal(2)", "numeric": "decimal(2)", "money": "decimal(2)", "float32": "float64",
	"str": "string", "text": "string", "varchar": "string", "boolean": "bool", "binary": "bytes",
	"time": "timestamp(ms)", "datetime": "timestamp(ms)", "date": "date", "object": "json", "struct": "json", "array": "json", "any": "json",
}

func typeHint(text string) string {
	if hint := decimalHint(text); hint != "" {
		return hint
	}
	base, null, _ := strings.Cut(strings.ToLower(text), "|")
	base = strings.TrimSpace(base)
	if optional, ok := strings.CutSuffix(base, "?"); ok {
		base, null = optional, "null"
	}
	suffix := ""
	if strings.TrimSpace(null) == "null" {
		suffix = "|null"
	}
	if base == "map" || strings.HasPrefix(base, "map<") {
		return `did you mean {"*": string}, or json` + suffix + "?"
	}
	if ours, ok := otherTypes[base]; ok {
		return "did you mean " + ours + suffix + "?"
	}
	if best := spec.Nearest(base, columnar.TypeNames); best != "" {
		return "did you mean " + best + suffix + "?"
	}
	return "the types are " + strings.Join(columnar.TypeNames, ", ") + ", each optionally with |null"
}
