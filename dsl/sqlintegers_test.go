package dsl_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

const integersFile = `
pipeline: p
sources:
  s: {topic: s, schema: {id: int64, wide: int64, narrow: int32|null, o: {wide: int64, narrow: int32}, ws: [int64], ns: [int32], items: [{wide: int64, narrow: int32}]}}
  t: {topic: t, schema: {id: int64, narrow: int32}, table: id}
operators:
  a: %s
  q: {sql: "SELECT %s AS x FROM %s"}
sinks:
  out: {from: q, stdout: {}}
  all: {from: s, stdout: {}}
  rows: {from: t, stdout: {}}
`

func kindOfX(g *dsl.Graph) columnar.Kind {
	q := g.Nodes[slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == "q" })]
	return q.Schema.Columns[0].Type.Kind
}

// A share of counts was 0, because every int64 of an input was taken for an integer. The wanted types are PostgreSQL's.
func TestQuotientsOfSums(t *testing.T) {
	const same = "{from: s, filter: id > 0}"
	for _, c := range []struct {
		a, x, from string
		fraction   bool
	}{
		{same, "sum(wide) / 2", "a", true},
		{same, "sum(narrow) / 2", "a", false},
		{same, "sum(narrow + 1) / count(*)", "a", false},
		{same, "sum(narrow * abs(wide)) / 2", "a", true},
		{same, "max(wide) / 2", "a", false},
		{same, "sum(o.wide) / 2", "a", true},
		{same, "sum(o.narrow) / 2", "a", false},
		{same, "sum(e) / 2", "a, unnest(ws) e", true},
		{same, "sum(ns[1]) / 2", "a", false},
		{same, "sum(i.wide) / 2", "a, unnest(items) i", true},
		{same, "sum(i.narrow) / 2", "a, unnest(items) i", false},
		{same, "sum(narrow) / 2", "t", false},
		{"{from: s, map: {n: narrow}}", "sum(n) / 2", "a", false},
		{"{from: s, aggregate: {compute: {n: sum(narrow)}}}", "sum(n) / 2", "a", true},
		{"{sql: SELECT count(*) AS n FROM s}", "n / sum(n) OVER ()", "a", true},
		{"{sql: SELECT sum(wide) AS n FROM s}", "n / 2", "a", true},
		{"{sql: SELECT sum(narrow) AS n FROM s}", "n / 2", "a", false},
		{`{sql: "SELECT wide::int AS n FROM s"}`, "sum(n) / 2", "a", false},
		{`{sql: "SELECT narrow::bigint AS n FROM s"}`, "sum(n) / 2", "a", true},
	} {
		g := mustParse(t, fmt.Sprintf(integersFile, c.a, c.x, c.from))
		if got := kindOfX(g) == columnar.Float64; got != c.fraction {
			t.Errorf("%s FROM %s, where a is %s: keeps the fraction: %t", c.x, c.from, c.a, got)
		}
	}
}
