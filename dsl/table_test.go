package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// The key of a table propagates through downstream verbs, and a sink that cannot replace rows
// has a column that says what a row is.
func TestTablesThroughVerbs(t *testing.T) {
	for _, test := range []struct{ verb, sink, want string }{
		{"filter: n > 1", "topic: out", "key a, b: {a: int64, b: string, n: int64}"},
		{"rename: {a: c, b: a}", "topic: out, key: [a, c]", "key a, c: {c: int64, a: string, n: int64}"},
		{"map: {b: b, first: a, a: a}", "stdout: {}", "key a, b: {change: string, b: string, first: int64, a: int64}"},
		{"set: {change: n}", "stdout: {}", "the rows of x have a column change"},
		{"set: {a: a + 1}", "topic: out", "x is a table that has lost its key"},
		{"dedup: {by: a, within: 1m}", "topic: out", "dedup takes only streams, but latest is a table"},
		{"drop: b", "stdout: {}", "x is a table that has lost its key"},
		{"split: {large: n > 5}", "topic: out, key: a", "x.large is keyed by a, b, but the sink's key is a;"},
	} {
		from := "x"
		if strings.HasPrefix(test.verb, "split") {
			from = "x.large"
		}
		g, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {topic: t, schema: {a: int64, b: string, n: int64}}\noperators:\n  latest: {from: s, table: [a, b]}\n  x: {from: latest, "+
			test.verb+"}\nsinks:\n  out: {from: "+from+", "+test.sink+"}\n"), catalog)
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			out, key := g.Nodes[len(g.Nodes)-1], []string{}
			for _, k := range out.Key {
				key = append(key, k.Text)
			}
			got = "key " + strings.Join(key, ", ") + ": " + out.Schema.String()
			if !g.Nodes[0].RecordTimes {
				t.Errorf("%s: the table has no times", test.verb)
			}
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s, %s: %s\nand not %s", test.verb, test.sink, got, test.want)
		}
	}
}

// A source can be a table itself: then everybody reads the table, and error rows of both come
// together.
func TestSourceTables(t *testing.T) {
	parse := func(source string) string {
		g, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {topic: t, "+source+"}\nsinks:\n  out: {from: s, topic: out}\n  bad: {from: s.errors, topic: bad}\n"), catalog)
		if err != nil {
			return err.Error()
		}
		out, bad := g.Nodes[len(g.Nodes)-2], g.Nodes[len(g.Nodes)-1]
		return fmt.Sprintf("by %v, %d error ports, %v", out.Table.Key, len(bad.Inputs[0]), dsl.Lint(g))
	}
	for source, want := range map[string]string{
		"record: {id: int(key)}, schema: {a: int64}, table: {key: id}": "by [id], 2 error ports, ",
		"record: {id: int(key)}, schema: {a: int64}, table: [id, a]":   "by [id a], 2 error ports, ",
		"schema: {a: int64}, table: {key: b}":                          `t.yaml:3:50: unknown column "b"`,
		"schema: {a: int64}, table: {key: a, order: a}":                `t.yaml:3:53: table has no key "order"`,
	} {
		if got := parse(source); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s\nand not %s", source, got, want)
		}
	}
}
