package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// lintReader returns the warnings about a source with these keys. A writer is the keys of a source, "=>", and those of its sink.
func lintReader(t *testing.T, reader string, writers ...string) string {
	t.Helper()
	var graphs []*dsl.Graph
	for i, keys := range append([]string{reader + " => topic: out"}, writers...) {
		source, sink, _ := strings.Cut(keys, "=>")
		if !strings.Contains(source, "topic:") {
			source = "topic: " + []string{"t", "raw"}[min(i, 1)] + ", " + source
		}
		if !strings.Contains(sink, "topic:") {
			sink = "topic: t, " + sink
		}
		text := fmt.Sprintf("pipeline: p%d\nsources:\n  in: {%s}\nsinks:\n  out: {from: in, %s}\n", i, source, sink)
		g, err := dsl.Parse(fmt.Sprintf("p%d.yaml", i), []byte(text), dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		graphs = append(graphs, g)
	}
	return dsl.LintTopics(graphs)[0].Error()
}

func TestReadersThatFitTheirWriters(t *testing.T) {
	const id, table = "schema: {id: int64}", "schema: {id: int64, n: int64}, table: id =>"
	for _, c := range [][]string{
		{id, "schema: {id: int64|null, more: string} =>"},
		{id, "schema: {other: int64} => topic: elsewhere"},
		{"schema: {a: float64, b: decimal(4), c: string|null, d: json, e: timestamp, f: timestamp(s)}",
			"schema: {a: int64, b: decimal(2), c: timestamp, d: [int64], e: string, f: timestamp(us)} =>"},
		{id + ", record: {k: key}, event_time: {arrival: true, field: seen}", id + " =>"},
		{"schema: {id: int64, tip: int64|null}", id + " =>", "schema: {id: int64, tip: int64} =>"},
		{"schema: {id: int64, tip: int64|null}", id + " =>", "=> topic: {name: t, forward: true}"},
		{id, `schema: {a: int64, "*": json} =>`},
		{`schema: {id: int64, "*": json}`, id + " =>"},
		{`schema: {a: {b: int64}, c: json, d: {e: int64}, f: {"*": int64}}`, `schema: {a: json, c: {x: int64}, d: {"*": int64}, f: {x: int64}} =>`},
		{"schema: {a: [{x: float64}], b: [json]}", "schema: {a: [{x: int64, y: bool}], b: [{z: int64}]} =>"},
		{id, "schema: {text: string} => format: lines"},
		{"format: bytes", id + " => format: avro"},
		{id + ", format: {json: {rows: items}}", "schema: {items: [{id: int64}]} =>"},
		{"schema: {orderId: int64}, format: protobuf", "schema: {order_id: int64} => format: protobuf"},
		{"schema: {x: int64, y: string}, format: csv", "schema: {a: int64, b: bool} => format: csv"},
		{id + ", table: id", table},
		{id + ", table: id", id + " =>"},
		{id + ", record: {k: key}, table: k", table},
		{id + ", topic: {name: t, changes: true}", table},
		{id + ", topic: 't-*'", id + " => topic: t-a", "schema: {other: int64} => topic: u-a"},
		{id + ", topic: ['t-*', '!t-b']", id + " => topic: t-a", "schema: {other: int64} => topic: t-b"},
		{id + ", topic: t-raw", "schema: {k: string} => topic: {name: t-, suffix: k}", id + " => topic: t-raw"},
	} {
		if got := lintReader(t, c[0], c[1:]...); got != "" {
			t.Errorf("%q: %s", c, got)
		}
	}
}

func TestReadersThatDoNotFitTheirWriters(t *testing.T) {
	const id, table = "schema: {id: int64}", "schema: {id: int64, n: int64}, table: id =>"
	for want, c := range map[string][]string{
		"p0.yaml:3:3: source in declares the column tip, but sink out of pipeline p1 (p1.yaml:5:3) does not write it; did you mean tips? [topic-mismatch]": {
			"schema: {tip: int64|null}", "schema: {tips: int64} =>", id + " =>"},
		"the column tip, but sink out of pipeline p2": {"schema: {tip: int64}", "schema: {tip: int64} =>", id + " =>"},
		"the column n, but sink out of pipeline p2":   {"schema: {n: int64|null}, topic: 't-*'", "schema: {n: int64} => topic: t-a", id + " => topic: t-b", id + " => topic: t-c"},
		"the column m, but sink out of pipeline p2":   {"schema: {m: int64}, topic: [a, b]", "schema: {m: int64} => topic: a", id + " => topic: b"},
		"the column a.c,":                              {"schema: {a: {c: int64}}", "schema: {a: {b: int64}} =>"},
		"the column a[].y,":                            {"schema: {a: [{y: int64}]}", "schema: {a: [{x: int64}]} =>"},
		"the column id,":                               {id + ", topic: t-eu", "schema: {k: string} => topic: {name: t-, suffix: k}"},
		"the column n,":                                {"schema: {n: int64}, topic: 't*'", id + " =>"},
		"the column m,":                                {"schema: {m: int64}, topic: 't-e*'", "schema: {k: string} => topic: {name: t-, suffix: k}"},
		"declares id as int64, but sink":               {id, "schema: {id: string} =>"},
		"writes float64":                               {id, "schema: {id: float64} =>"},
		"writes decimal(4)":                            {"schema: {a: decimal(2)}", "schema: {a: decimal(4)} =>"},
		"writes an object":                             {id, "schema: {id: {n: int64}} =>"},
		"declares a[] as bool":                         {"schema: {a: [bool]}", "schema: {a: [int64]} =>"},
		"writes timestamp(ms)":                         {"schema: {a: timestamp(s)}", "schema: {a: timestamp(ms)} => format: {json: {time_format: epoch}}"},
		"writes avro; give both the same format":       {id, id + " => format: avro"},
		"reads the fields b, a":                        {"schema: {b: int64, a: int64}, format: csv", "schema: {a: int64, b: int64} => format: csv"},
		"writes id, n; records in CSV":                 {id + ", format: csv", "schema: {id: int64, n: int64} => format: csv"},
		"a table; give the source table: {key: [id]},": {id, table},
		"writes a table with the key id":               {"schema: {n: int64}, table: n", table},
	} {
		if got := lintReader(t, c[0], c[1:]...); !strings.Contains(got, want) || strings.Count(got, "[topic-mismatch]") != 1 {
			t.Errorf("%q: got %q, want %q", c, got, want)
		}
	}
}
