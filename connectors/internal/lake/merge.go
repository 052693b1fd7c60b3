package lake

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// mergeVariants returns columns that read files of several schemas: those of the newest, and then those that
// only older ones have.
//
// A writer that has seen no value of a column gives it a type that is declared as text. So where text meets
// another type, that one is tried first, and the format's reader decides.
func mergeVariants(variants []variant, allRead func(*columnar.Schema) bool) (columns []columnar.Column) {
	var names []string
	byName := map[string][][]columnar.Column{} // a column or the members of an object, for each variant
	for i, v := range variants {
		for _, c := range v.schema.Columns {
			name := topName(c)
			if byName[name] == nil {
				names, byName[name] = append(names, name), make([][]columnar.Column, len(variants))
			}
			byName[name][i] = append(byName[name][i], c)
		}
	}
	for _, name := range names {
		columns = append(columns, mergeEntry(name, byName[name], allRead)...)
	}
	return columns
}

func mergeEntry(name string, versions [][]columnar.Column, allRead func(*columnar.Schema) bool) []columnar.Column {
	merged := func(m merger) []columnar.Column {
		columns := versions[0]
		for _, older := range versions[1:] {
			columns = m.columns(columns, older)
		}
		return columns
	}
	if !slices.ContainsFunc(versions, func(v []columnar.Column) bool { return !slices.EqualFunc(v, versions[0], sameColumn) }) {
		return versions[0]
	}
	for _, columns := range [][]columnar.Column{merged(merger{}), merged(merger{textWins: true})} {
		if schema, err := columnar.NewSchema(columns...); err == nil && allRead(schema) {
			return columns
		}
	}
	return []columnar.Column{{Name: name, Type: columnar.Type{Kind: columnar.JSON, Nullable: true}}}
}

func sameColumn(a, b columnar.Column) bool {
	return a.Name == b.Name && a.Type.Declaration() == b.Type.Declaration()
}

func topName(c columnar.Column) string {
	if path := c.Path(); path != nil {
		return path[0]
	}
	return c.Name
}

// merger combines two declarations into one that may hold the values of both.
type merger struct{ textWins bool }

// columns makes those nullable that one side lacks. A column gives way to an object of its name.
func (m merger) columns(a, b []columnar.Column) (merged []columnar.Column) {
	both := slices.Concat(a, b)
	for i, c := range both {
		named := func(other columnar.Column) bool { return other.Name == c.Name }
		within := func(other columnar.Column) bool {
			return c.Name == "" && other.Name != "" || other.Path() != nil && strings.HasPrefix(other.Name, c.Name+".")
		}
		switch older := slices.IndexFunc(b, named); {
		case i >= len(a) && slices.ContainsFunc(a, named), slices.ContainsFunc(both, within):
			continue
		case i < len(a) && older >= 0:
			c.Type = m.types(c.Type, b[older].Type)
		default:
			c.Type.Nullable = true
		}
		merged = append(merged, c)
	}
	return merged
}

// widths orders the kinds that are not text. A reader converts to a later one from those before it, if at all.
var widths = []columnar.Kind{columnar.Bool, columnar.Int64, columnar.Decimal, columnar.Float64, columnar.Date, columnar.Timestamp, columnar.Bytes, columnar.List}

func (m merger) types(a, b columnar.Type) columnar.Type {
	rank := func(t columnar.Type) int {
		if i := slices.Index(widths, t.Kind); i >= 0 {
			return i
		}
		text := slices.Index([]columnar.Kind{columnar.JSON, columnar.String}, t.Kind)
		if m.textWins {
			return len(widths) + text
		}
		return text - 2
	}
	t := a
	switch {
	case rank(b) > rank(a):
		t = b
	case a.Kind != b.Kind:
	case a.Kind == columnar.Decimal:
		t.Scale = max(a.Scale, b.Scale)
	case a.Map != nil && b.Map != nil:
		if values, err := columnar.NewSchema(m.columns(a.Map.Columns, b.Map.Columns)...); err == nil {
			t = columnar.MapOf(values)
		}
	case a.Kind == columnar.List && a.Map == nil && b.Map == nil:
		if elements, err := columnar.NewSchema(m.columns(a.Elem.Columns, b.Elem.Columns)...); err == nil {
			t = columnar.ListOf(elements)
		}
	}
	t.Nullable = a.Nullable || b.Nullable
	t.Narrow = a.Narrow && b.Narrow
	return t
}
