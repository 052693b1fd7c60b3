package lake

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// A column that was all null in the newest file was declared string, whatever the others had.
func TestTheReaderDecidesBetweenTextAndAnotherType(t *testing.T) {
	for _, c := range []struct {
		newest, older string
		readable      []string
		want          string
	}{
		{"x: string|null", "x: int64", []string{"{x: int64|null}", "{x: string|null}"}, "{x: int64|null}"},
		{"x: string", "x: int64", []string{"{x: string}"}, "{x: string}"},
		{"x: string|null", "x: {a: bool}", []string{"{x: {a: bool|null}}"}, "{x: {a: bool|null}}"},
		{"x: [string|null]", "x: [{a: bool}]", []string{"{x: [{a: bool|null}]}"}, "{x: [{a: bool|null}]}"},
		{`x: {"*": int64}`, `x: {"*": float64}`, []string{`{x: {"*": float64}}`}, `{x: {"*": float64}}`},
		{"x: bool", "x: int64", nil, "{x: json|null}"},
	} {
		var variants []variant
		for _, text := range []string{c.newest, c.older} {
			schema, err := columnar.ParseSchema(text)
			if err != nil {
				t.Fatal(err)
			}
			variants = append(variants, variant{schema: schema})
		}
		got, err := columnar.NewSchema(mergeVariants(variants, func(s *columnar.Schema) bool { return slices.Contains(c.readable, s.String()) })...)
		if err != nil || got.String() != c.want {
			t.Errorf("{%s} and {%s} make %v (%v), want %s", c.newest, c.older, got, err, c.want)
		}
	}
}
