package dsl_test

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func TestUnprefixedObjectsGiveTheReleasedLayout(t *testing.T) {
	g, err := dsl.Parse("p.yaml", []byte(`
pipeline: p
sources:
  a: {file: a.jsonl, schema: {k: int64, o: {x: int64}}, table: k}
  b: {file: b.jsonl, schema: {k: int64, u: {x: int64}}, table: k}
operators:
  j: {from: {left: a, right: b}, join: {on: k, prefix: r_}}
  t: {from: j, top: {rows: 2, order: k}}
sinks:
  out: {from: t, topic: out}
`), catalog)
	if err != nil {
		t.Fatal(err)
	}
	g = g.WithLegacy(dsl.Legacy{UnprefixedObjects: true})
	if g == nil {
		t.Fatal("the rule changes nothing")
	}
	top := g.Nodes[slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == "t" })]
	if want := "top 2 by {} of {k: int64, o: {x: int64}, u: {x: int64}} order k"; top.Op.StateLayout.String() != want {
		t.Errorf("the layout is %q, want %q", top.Op.StateLayout, want)
	}
}
