package dsl

import (
	"strings"
	"testing"
)

// Tests refused null for an object, and --update wrote a NaN that they then refused.
func TestUpdateWritesWhatTestsRead(t *testing.T) {
	const want = `{user: {name: ada, home: {city: null}}, x: NaN, y: -Infinity, xs: [{v: Infinity, w: 1.50}]}`
	text := `pipeline: p
sources: {rows: {topic: rows, schema: {user: {name: string|null, home: {city: string|null}}, x: float64, y: float64, xs: [{v: float64, w: decimal(2)}]}}}
sinks: {out: {from: rows, topic: out}}
tests:
  - name: t
    steps:
      - in: {rows: [` + want + `]}
      - expect: {out: [{user: null, x: 1, y: 1, xs: []}]}
`
	g, err := Parse("p.yaml", []byte(text), testCatalog())
	if err != nil {
		t.Fatal(err)
	}
	steps := g.Tests[0].Script
	updated, err := UpdateTests([]byte(text), []ExpectedRows{{Old: &steps[1].Expect[0], New: steps[0].In[0].Batch, Replace: map[int]int{0: 0}}})
	if err != nil || strings.Count(string(updated), want) != 2 {
		t.Errorf("the file became:\n%s%v", updated, err)
	}
}
