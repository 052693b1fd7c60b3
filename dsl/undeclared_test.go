package dsl

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func passingOn(schema, in, expect string) string {
	return `pipeline: p
sources: {rows: {topic: rows, schema: ` + schema + `}}
sinks: {out: {from: rows, topic: out}}
tests: [{name: t, steps: [{in: {rows: [` + in + `]}}, {expect: {out: [` + expect + `]}}]}]
`
}

// A test refused a record that was pasted from a topic, because the schema did not name all of its fields.
func TestUndeclaredMembersInTests(t *testing.T) {
	for _, c := range []struct{ schema, in, expect, fault string }{
		{`{price: int64}`, `{"price": 1, "prices": [1], "note": {"a": 1}}`, `{price: 1}`, ""},
		{`{price: int64}`, `{prise: 1}`, `{}`, "did you mean price? If not, give the row that column too"},
		{`{u: {price: int64, "*": json}}`, `{u: {prise: 1}}`, `{}`, "did you mean u.price?"},
		{`{u: {price: int64, "*": json}}`, `{u: {prise: 1, price: 0}}`, `{u: {prise: 1}}`, ""},
		{`{u: {price: int64}}`, `{u: 1}`, `{}`, "u is an object"},
		{`{price: int64}`, `{}`, `{note: 1}`, `the rows of out have no column "note"`},
		{`{"*": json}`, `{"*": {a: 1}, b: 2}`, `{}`, "b belongs in there"},
	} {
		_, err := Parse("p.yaml", []byte(passingOn(c.schema, c.in, c.expect)), testCatalog())
		if (err == nil) != (c.fault == "") || err != nil && !strings.Contains(err.Error(), c.fault) {
			t.Errorf("%s, %s, %s: got %v, want %q", c.schema, c.in, c.expect, err, c.fault)
		}
	}
}

func TestUpdateReplacesUndeclaredMembers(t *testing.T) {
	const schema, in = `{id: int64, "*": json}`, `{id: 1, a: 1.10, b: x, c: [1]}`
	text := passingOn(schema, in, `{a: 2, id: 2, b: x, gone: 1}`)
	g, err := Parse("p.yaml", []byte(text), testCatalog())
	if err != nil {
		t.Fatal(err)
	}
	steps := g.Tests[0].Script
	updated, err := UpdateTests([]byte(text), []ExpectedRows{{Old: &steps[1].Expect[0], New: steps[0].In[0].Batch, Replace: map[int]int{0: 0}}})
	if err != nil || string(updated) != passingOn(schema, in, `{a: 1.10, id: 1, b: x, gone: null}`) {
		t.Errorf("the file became:\n%s%v", updated, err)
	}
}

func TestLintWarnsOfALiteralStar(t *testing.T) {
	for schema, want := range map[string]bool{`{id: int64, "*": string}`: true, `{id: int64, "*": json}`: false, `{m: {"*": string}}`: false,
		`{id: int64, "*": json(literal)}`: false, `{id: int64, "*": json}, format: csv`: true} {
		g, err := Parse("p.yaml", []byte(passingOn(schema, "", "")), testCatalog())
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(Lint(g), func(e *spec.Error) bool { return e.Rule == "literal-star" }); got != want {
			t.Errorf("%s: a warning is %v", schema, got)
		}
	}
}

// The values of a map became nullable, which changed the layout of the state that held it.
func TestAMapOfJSONKeepsItsType(t *testing.T) {
	g, err := Parse("p.yaml", []byte(passingOn(`{m: {"*": json}}`, "", "")), testCatalog())
	if err != nil {
		t.Fatal(err)
	}
	if got := g.Nodes[0].Schema.String(); got != `{m: {"*": json}}` {
		t.Errorf("the schema is %s", got)
	}
}

// State and other workers get a schema as text, in which an object with only "*" must not become a map.
func TestTheTextOfUndeclaredMembers(t *testing.T) {
	const want = `{u: {*: json, a: int64}, v: {*: json}, m: {"*": json}, l: [{*: json, a: int64}], *: json}`
	for _, text := range []string{want, `{u: {"*": json, a: int64}, v: {*: json}, m: {"*": json}, l: [{"*": json, a: int64}], "*": json}`} {
		if s, err := columnar.ParseSchema(text); err != nil || s.String() != want {
			t.Errorf("%s is read as %v, %v", text, s, err)
		}
	}
}
