package upgrade

import (
	"slices"
	"testing"

	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
)

// TestBackfillOfRegularJoinScansItsTable: the table's topic may have lost rows that the table holds, and will retract.
func TestBackfillOfRegularJoinScansItsTable(t *testing.T) {
	g, err := dsl.Parse("p.yaml", []byte(`
pipeline: p
sources:
  clicks: {topic: clicks, schema: {user: int64}}
  users: {topic: users, schema: {user: int64, name: string}, table: user}
operators:
  named: {from: {left: clicks, right: users}, join: {on: user, regular: true}}
sinks:
  out: {from: named, topic: out}
`), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	join := slices.DeleteFunc(slices.Clone(g.Nodes), func(n *dsl.Node) bool { return n.Name != "named" })
	if read := newBackfillGraph(g, join, nil).sources(); len(read) != 1 || read[0].Name != "clicks" {
		t.Errorf("a rebuild reads %d sources, want only the stream", len(read))
	}
	if read := newBackfillGraph(g, nil, join).sources(); len(read) != 0 {
		t.Errorf("a reload reads %d sources, want none", len(read))
	}
}
