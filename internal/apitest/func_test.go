package apitest_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/dsl"
)

func init() { millrace.Func("collect_distinct", func(n int) int { return n + 1 }) }

func TestFuncWinsOverNewerAggregate(t *testing.T) {
	type row struct{ N int }
	got, err := millrace.Try[row](`
pipeline: p
sources:
  in: {app: {}, schema: {n: int64}}
operators:
  a: {from: in, aggregate: {compute: {n: collect_distinct(sum(n))}}}
sinks:
  out: {from: a, app: {}}
`, row{1}, row{2})
	if err != nil || len(got) != 1 || got[0].N != 4 {
		t.Errorf("got %v, %v; want one row of 4", got, err)
	}
}

// After the key of hmac was rotated, `plan` printed the old one: it was in the stored layout.
func TestLayoutsHoldNoKey(t *testing.T) {
	g, err := dsl.Parse("p.yaml", []byte(strings.ReplaceAll(`
pipeline: p
sources:
  in: {topic: in, schema: {s: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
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
		if n.Kind == dsl.Operator && strings.Contains(n.Op.StateLayout.Encode()+n.Schema.String(), "sesame") {
			t.Errorf("%s has the layout %s, and the columns %s", n.Name, n.Op.StateLayout, n.Schema)
		}
	}
}
