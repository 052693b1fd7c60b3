package dsl

import (
	"strings"
	"testing"
)

// A window behind a regular join asked for an event_time that the source already had.
func TestWindowBehindRegularJoinNamesIt(t *testing.T) {
	_, err := Parse("p.yaml", []byte(`
pipeline: p
sources:
  in: {topic: in, schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  pairs: {from: {left: in, right: in}, join: {on: id, regular: true, prefix: r_}}
  later: {from: pairs, filter: at < r_at}
  counts: {from: later, aggregate: {window: {tumbling: 1m}, compute: {n: count()}}}
sinks:
  out: {from: counts, topic: out}
`), Catalog{})
	if err == nil || !strings.Contains(err.Error(), "give pairs within instead of regular") {
		t.Errorf("got %v", err)
	}
}
