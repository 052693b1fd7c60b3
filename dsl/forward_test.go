package dsl_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func TestForwardingIsRefused(t *testing.T) {
	const source, sink = "topic: in, schema: {a: int64, at: timestamp}", "from: x, topic: {name: out, forward: true}"
	for _, c := range []struct{ source, operator, sink, want string }{
		{operator: "from: s, set: {a: a + 1}", want: "x (set) changes rows, and the sink has no format"},
		{operator: "from: s, drop: [a]", want: "x (drop) changes rows"},
		{operator: "from: s, table: a", want: "x is a table"},
		{operator: "sql: SELECT a FROM s", want: "the query x changes rows"},
		{source: "topic: in, schema: {l: [{a: int64}]}", operator: "from: s, unnest: l", sink: sink + ", format: json", want: "x (unnest) makes new rows"},
		{source: source + ", event_time: {field: at, out_of_order: 0s}", operator: "from: s, dedup: {by: [a], within: 1s}", sink: sink + ", format: json", want: "out of their partition's order"},
		{source: "topic: in", sink: sink + ", format: json", want: "needs a schema"},
		{source: source + ", event_time: {field: at, out_of_order: 0s}", operator: "from: s, dedup: {by: [a], within: 1s}", want: "out of their partition's order"},
		{source: source + ", table: a", want: "is a table"},
		{source: "file: a.json, schema: {a: int64}", want: "s reads no topic"},
		{source: source + ", format: {json: {rows: items}}", want: "holds several rows"},
		{sink: "from: errors, topic: {name: out, forward: true}", want: "errors holds failed"},
		{sink: sink + ", key: a", want: "takes no key"},
		{sink: sink + ", format: csv, key: a", want: "takes no key"},
		{sink: "from: x, topic: {name: out, forward: true, headers: {h: a}}", want: "takes no headers"},
		{sink: "from: x, topic: {name: in, forward: true}", want: "again and again"},
		{sink: sink + "}, second: {" + sink, want: "both forward from in to out"},
		{sink: "from: x, topic: {name: out, partition_by: key}", want: "without forward"},
		{source: "topic: in", sink: "from: x, topic: out", want: "needs a schema"},
	} {
		file := fmt.Sprintf("pipeline: p\nsources: {s: {%s}}\noperators: {x: {%s}}\nsinks: {o: {%s}}\n",
			cmp.Or(c.source, source), cmp.Or(c.operator, "from: s, filter: a > 0"), cmp.Or(c.sink, sink))
		if _, err := dsl.Parse("p.yaml", []byte(file), catalog); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%sgives %v, want %q", file, err, c.want)
		}
	}
}
