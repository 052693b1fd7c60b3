package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func parseAlerts(eventTime, operator, sink string) (*dsl.Graph, error) {
	return dsl.Parse("p.yaml", fmt.Appendf(nil, `pipeline: p
sources:
  a: {topic: a, schema: {id: int64, at: timestamp}, %s}
  b: {topic: b, schema: {id: int64, paid: timestamp}, event_time: {field: paid, out_of_order: 0s}}
operators:
  o: {%s}
sinks:
  page: {topic: out, %s}
`, eventTime, operator, sink), dsl.Catalog{})
}

func TestMaxAgeNeedsRowsThatCanBeRecent(t *testing.T) {
	const (
		bounded  = "event_time: {field: at, out_of_order: 5m}"
		filter   = "from: a, filter: id > 0"
		hourly   = "from: a, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}"
		patient  = "from: a, aggregate: {window: {tumbling: 1h, lateness: 10m}, compute: {n: count()}}"
		join     = "from: {left: a, right: b}, join: {on: id, within: 1h}"
		unpaid   = "from: {left: a, right: b}, join: {on: id, within: 1h, keep: unmatched}"
		accepted = "<nil>"
	)
	for _, c := range []struct{ eventTime, operator, sink, want string }{
		{"event_time: at", filter, "from: o, max_age: 1s", accepted},
		{bounded, filter, "from: o, max_age: 1s", accepted},
		{bounded, hourly, "from: o, max_age: 6m", accepted},
		{bounded, join, "from: o, max_age: 1s", accepted},
		{bounded, unpaid, "from: o, max_age: 70m", accepted},
		{bounded, hourly, "from: o, max_age: 5m", "hold them back for 5m; add 5m to max_age"},
		{bounded, patient, "from: o, max_age: 10m", "add 15m to max_age"},
		{bounded, unpaid, "from: o, max_age: 10m", "add 1h5m to max_age"},
		{"", filter, "from: o, max_age: 1s", "p.yaml:8:40: max_age needs event time, but the rows of page have none; name a timestamp column"},
		{bounded, filter, "from: errors, max_age: 1s", "error rows have no age"},
		{"event_time: at", hourly, "from: o, max_age: 1s", "state out_of_order"},
		{bounded, "from: a, table: {key: id}", "from: o, max_age: 1s", "put the operator changes before the sink"},
		{bounded, filter, "from: o, max_age: 0s", "[range]"},
	} {
		if _, err := parseAlerts(c.eventTime, c.operator, c.sink); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestMaxAgeIsExplainedAsNonDeterministic(t *testing.T) {
	g, err := parseAlerts("event_time: at", "from: a, filter: id > 0", "from: o, max_age: 10m")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := dsl.Explain(&out, g, dsl.Text); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	if !strings.Contains(text, "pipeline p class non-deterministic") || !strings.Contains(text, "max age 10m class non-deterministic") {
		t.Errorf("explain prints\n%s", &out)
	}
}
