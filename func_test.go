package millrace_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// After the key of hmac was rotated, `plan` printed the old one: it was in the stored layout.
func TestLayoutsHoldNoKey(t *testing.T) {
	g, err := dsl.Parse("p.yaml", []byte(strings.ReplaceAll(`
pipeline: p
sources:
  in: {topic: in, schema: {s: string, at: timestamp}, event_time: at}
operators:
  a: {from: in, aggregate: {by: {k: 'KEYED'}, compute: {n: 'count_distinct(KEYED) where KEYED != ""', m: 'max(KEYED) + ""'}}}
  b: {from: in, aggregate: {by: s, window: {last: 1m}, compute: {n: 'max(KEYED)'}}}
  c: {from: in, top: {rows: 1, window: {tumbling: 1m}, order: 'KEYED'}}
sinks:
  out: {from: a, topic: out}
`, "KEYED", `hmac(s, "sesame")`)), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range g.Nodes {
		if n.Kind == dsl.Operator && strings.Contains(n.Op.StateLayout+n.Schema.String(), "sesame") {
			t.Errorf("%s has the layout %s, and the columns %s", n.Name, n.Op.StateLayout, n.Schema)
		}
	}
}
