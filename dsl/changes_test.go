package dsl_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func TestWhichTablesAreDated(t *testing.T) {
	const pipeline = `
pipeline: p
sources:
  sales: {topic: sales, schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  rates: {schema: {id: int64, at: timestamp}, %s}
operators:
  priced: {from: {left: sales, right: rates}, join: {on: id, prefix: r_}}
sinks:
  out: {from: priced, topic: out}
`
	const timed = ", event_time: {field: at, idle: 1s}, table: {key: id}"
	for _, c := range []struct {
		source string
		dated  bool
	}{
		{"topic: r" + timed, true},
		{"topic: r, format: debezium" + timed, true},
		{"file: {path: r.jsonl, follow: true}" + timed, true},
		{"file: r.jsonl" + timed, false},
		{"postgres: {url: 'postgres://u@localhost/d', table: r}" + timed, false},
		{"mysql: {url: 'mysql://u@localhost/d', table: r}" + timed, false},
		{"topic: r, event_time: {idle: 1s}, table: {key: id}", false},
		{"topic: r, event_time: {arrival: true}, table: {key: id}", false},
		{"topic: r, event_time: {field: at, idle: 1s}, table: {key: id, history: false}", false},
	} {
		g, err := dsl.Parse("p.yaml", fmt.Appendf(nil, pipeline, c.source), dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool { return n.Op != nil && n.Op.Dated }); got != c.dated {
			t.Errorf("%s: dated is %t", c.source, got)
		}
	}
}
