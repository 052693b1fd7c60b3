package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

const boundsPipeline = `pipeline: p
sources:
  s: {topic: s, schema: {k: string, v: int64, at: timestamp}, event_time: %s}
  sorted: {topic: sorted, schema: {k: string, v: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  minutes: {from: s, aggregate: {by: k, window: {tumbling: 1m}, compute: {n: count()}}}
  x: %s
sinks:
  out: {from: x, %s}
`

func parseBounds(eventTime, operator, sink string) (*dsl.Graph, error) {
	return dsl.Parse("t.yaml", fmt.Appendf(nil, boundsPipeline, eventTime, operator, sink), catalog)
}

func TestResultsAreFinalOnlyIfTheFileSaysWhen(t *testing.T) {
	window := func(from, settings string) string {
		return "{from: " + from + ", aggregate: {compute: {n: count()}, window: " + settings + "}}"
	}
	for _, c := range []struct{ eventTime, operator, want string }{
		{"at", window("s", "{tumbling: 1m}"), "corrected"},
		{"at", window("s", "{hopping: {size: 1h, slide: 1m}}"), "corrected"},
		{"at", window("s", "{session: 1m}"), "corrected"},
		{"at", window("s", "{tumbling: 1m}, emit: on_change"), "corrected"},
		{"at", window("[sorted, s]", "{tumbling: 1m}"), "corrected"},
		{"{field: at, max_ahead: 1h}", window("s", "{tumbling: 1m}"), "corrected"},
		{"at", window("sorted", "{tumbling: 1m}"), "final"},
		{"at", window("s", "{tumbling: 1m, lateness: 0s}"), "final"},
		{"at", window("d", "{tumbling: 1m}") + "\n  d: {from: s, dedup: {by: k, within: 1h, lateness: 5s}}", "final"},
		{"{field: at, out_of_order: 0s}", window("s", "{tumbling: 1m}"), "final"},
		{"{field: at, idle: 1s}", window("s", "{tumbling: 1m}"), "final"},
		{"{field: at, on_silence: wait}", window("s", "{tumbling: 1m}"), "final"},
		{"{arrival: true}", window("s", "{tumbling: 1m}"), "final"},
	} {
		g, err := parseBounds(c.eventTime, c.operator, "topic: out")
		if err != nil {
			t.Errorf("%s, %s: %v", c.eventTime, c.operator, err)
			continue
		}
		var text strings.Builder
		if err := dsl.Explain(&text, g, dsl.Text); err != nil {
			t.Fatal(err)
		}
		_, x, _ := strings.Cut(text.String(), "\noperator x: ")
		x, _, _ = strings.Cut(x, "\n\n")
		if !strings.Contains(strings.Join(strings.Fields(x), " "), "results "+c.want+": ") {
			t.Errorf("%s, %s: want %s results, but explain says\n%s", c.eventTime, c.operator, c.want, x)
		}
	}
}

// With two seconds of disorder, dedup passed 287 of 1000 distinct rows, since the bound was 0s by default.
func TestWhatNeedsFinalResultsAsksForTheBound(t *testing.T) {
	const line = "event_time: {field: at, out_of_order: 5s}"
	for _, c := range []struct{ operator, sink string }{
		{operator: "{from: s, dedup: {by: k, within: 1h}}"},
		{operator: "{from: {left: sorted, right: s}, join: {on: k, within: 1m, prefix: r}}"},
		{operator: "{from: s, aggregate: {window: {last: 1m}, compute: {n: count()}}}"},
		{operator: "{from: s, aggregate: {window: {cumulative: {size: 1h, step: 1m}}, compute: {n: count()}}}"},
		{operator: "{from: s, aggregate: {window: {session: 1m, longest: 1h}, compute: {n: count()}}}"},
		{operator: "{from: s, aggregate: {window: {tumbling: 1m}, emit: on_close, compute: {n: count()}}}"},
		{operator: "{from: s, top: {rows: 1, order: v, window: {tumbling: 1m}}}"},
		{operator: `{sql: "SELECT k, sum(v) OVER (ORDER BY at) AS n FROM s"}`},
		{operator: "{from: minutes, aggregate: {window: {tumbling: 1h}, compute: {n: sum(n)}}}"},
		{operator: "{from: minutes, dedup: {by: k, within: 1h}}"},
		{operator: "{from: minutes, map: {k: k, n: n}}"},
		{"{from: minutes, filter: n > 1}", "topic: out, key: k"},
		{"{from: minutes, filter: n > 1}", "file: out.jsonl"},
		{`{sql: "SELECT window_start, count(*) AS n FROM tumble(s, at, INTERVAL '1 minute') GROUP BY 1"}`, "file: out.jsonl"},
	} {
		if c.sink == "" {
			c.sink = "topic: out"
		}
		if _, err := parseBounds("at", c.operator, c.sink); err == nil || !strings.Contains(err.Error(), line) {
			t.Errorf("%s, %s: got %v, want a refusal with %s", c.operator, c.sink, err, line)
		}
		if _, err := parseBounds(strings.TrimPrefix(line, "event_time: "), c.operator, c.sink); err != nil {
			t.Errorf("%s, %s: the remedy fails: %v", c.operator, c.sink, err)
		}
	}
}

func TestSinksThatTakeTheChangesOfCorrectedWindows(t *testing.T) {
	for operator, sink := range map[string]string{
		"{from: minutes, filter: n > 1}": "stdout: {}",
		"{from: minutes, changes: {}}":   "file: out.jsonl",
		"{from: s, aggregate: {window: {tumbling: 1m}, emit: on_change, compute: {n: count()}}}":                                   "file: out.jsonl",
		`{sql: {emit: on_change, query: "SELECT window_start, count(*) AS n FROM tumble(s, at, INTERVAL '1 minute') GROUP BY 1"}}`: "file: out.jsonl",
	} {
		if _, err := parseBounds("at", operator, sink); err != nil {
			t.Errorf("%s, %s: %v", operator, sink, err)
		}
	}
}
