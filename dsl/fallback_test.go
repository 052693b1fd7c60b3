package dsl_test

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

// Files that a release accepted compile, although corrections give their columns other types.
func TestFormerTypes(t *testing.T) {
	const head = `pipeline: p
sources:
  a: {topic: a, format: json, schema: {id: int64, price: decimal(2), fine: decimal(16), f: float64}}
sinks: {out: {from: last, topic: out}}
operators:
`
	for operators, former := range map[string]bool{
		"  x: {from: a, map: {v: price * (1 + 0.15)}}\n  y: {from: a, map: {v: f}}\n  last: {from: [x, y], filter: v > 0}":         true,
		"  x: {from: a, map: {v: float(price * (1 + 0.15))}}\n  y: {from: a, map: {v: f}}\n  last: {from: [x, y], filter: v > 0}":  false,
		"  x: {from: a, set: {v: price * (1 + 0.15)}}\n  last: {from: x, map: {v: v * fine}}":                                      true,
		"  last: {from: a, map: {v: fine * (1 + 0.125)}}":                                                                          false,
		"  t: {from: a, table: {key: id}}\n  x: {from: t, aggregate: {compute: {s: sum(id)}}}\n  last: {from: x, map: {v: s + 1}}": false,
	} {
		g, err := dsl.Parse("p.yaml", []byte(head+operators), dsl.Catalog{})
		if err != nil {
			t.Errorf("%s: %v", operators, err)
		} else if slices.ContainsFunc(dsl.Lint(g), func(w *spec.Error) bool { return w.Rule == "former-types" }) != former {
			t.Errorf("%s: lint says %v", operators, dsl.Lint(g))
		}
	}
}
