package dsl

import "testing"

// An aggregate with a computed key was refused if it merged one with computed results, whose inner columns it saw.
func TestAComputedKeyMergesComputedResults(t *testing.T) {
	_, err := Parse("p.yaml", []byte(`pipeline: p
sources:
  s: {topic: in, schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  twice: {from: s, aggregate: {window: {tumbling: 1m}, compute: {n: 2 * count()}}}
  once: {from: s, aggregate: {window: {tumbling: 1m}, compute: {n: count()}}}
  both: {from: [once, twice], aggregate: {by: [odd: n % 2], compute: {windows: count()}}}
sinks:
  out: {from: both, topic: out}
`), Catalog{})
	if err != nil {
		t.Fatal(err)
	}
}
