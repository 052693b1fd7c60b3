package lifecycle

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

var suggestedEventTime = regexp.MustCompile(`event_time: \{[^{}]*out_of_order[^{}]*\}`)

// TestRefusals holds law 18 for the pipelines that cannot correct their results. They are few, so it draws none.
func TestRefusals(t *testing.T) {
	const counts = "compute: {n: count()}"
	queries := map[string]string{
		"SQL's cumulate":      "SELECT k, window_start, window_end, count(*) AS n FROM cumulate(rows, at, INTERVAL '1 minute', INTERVAL '1 hour') GROUP BY k, window_start, window_end",
		"SQL's running total": "SELECT id, sum(v) OVER (PARTITION BY k ORDER BY at) AS s FROM rows",
		"SQL's join by time":  "SELECT a.id, b.id AS other FROM rows a JOIN bound b ON a.k = b.k AND b.at BETWEEN a.at AND a.at + INTERVAL '1 minute'",
	}
	operators := map[string]string{
		"dedup":               "from: rows, dedup: {by: k, within: 1h}",
		"a join's left side":  "from: {left: rows, right: bound}, join: {on: k, within: 1m, keep: left, prefix: r_}",
		"a join's right side": "from: {left: bound, right: rows}, join: {on: k, within: 1m, prefix: r_}",
		"match":               "from: rows, match: {by: k, within: 1m, steps: {small: id < 5, large: id > 5}}",
		"last":                "from: rows, aggregate: {by: k, window: {last: 1m}, " + counts + "}",
		"last_rows":           "from: rows, aggregate: {by: k, window: {last_rows: 3}, " + counts + "}",
		"cumulative":          "from: rows, aggregate: {by: k, window: {cumulative: {size: 1h, step: 1m}}, " + counts + "}",
		"fill":                "from: rows, aggregate: {by: k, window: {tumbling: 1m}, fill: {for: 1h}, " + counts + "}",
		"top":                 "from: rows, top: {rows: 1, order: id, window: {tumbling: 1m}}",
		"SQL's dedup":         "sql: {query: 'SELECT * FROM rows QUALIFY row_number() OVER (PARTITION BY k ORDER BY at) = 1', expire: 1h}",
	}
	for name, query := range queries {
		operators[name] = fmt.Sprintf("sql: %q", query)
	}
	for _, rows := range []string{"from: unbound, filter: id > 0", "from: [bound, unbound], filter: id > 0"} {
		for name, operator := range operators {
			t.Run(name, func(t *testing.T) { checkRefusal(t, rows, operator, "topic: out") })
		}
		for _, kind := range []string{"tumbling", "hopping", "session"} {
			for _, inSQL := range []bool{false, true} {
				window := batchWindow{kind: kind, size: 2 * oneDay, slide: oneDay, calls: batchCalls[:1], inSQL: inSQL}
				for _, sink := range []string{"file: out.jsonl", "directory: out", "http: http://127.0.0.1:1/rows"} {
					t.Run(kind+" into "+sink, func(t *testing.T) { checkRefusal(t, rows, window.yaml("rows"), sink) })
				}
			}
		}
	}
}

// checkRefusal follows the advice of a refusal. The operator reads rows.
func checkRefusal(t *testing.T, rows, operator, sink string) {
	const file = `pipeline: p
sources:
  unbound: {topic: unbound, %s, event_time: at}
  bound: {topic: bound, %[1]s, event_time: {field: at, out_of_order: 5s}}
operators:
  rows: {%s}
  op: {%s}
sinks:
  out: {from: op, %s}
`
	text := fmt.Sprintf(file, disorderSchema, rows, operator, sink)
	var refusals spec.Errors
	if !errors.As(lintText(text), &refusals) {
		t.Fatalf("a pipeline without a bound is not refused:\n%s", text)
	}
	for _, line := range suggestedEventTime.FindAllString(refusals.Error(), 1) {
		text = strings.Replace(text, "event_time: at", line, 1)
	}
	if strings.Contains(refusals.Error(), "`on_silence: wait`") {
		text = strings.ReplaceAll(text, "out_of_order: 5s", "out_of_order: 5s, on_silence: wait")
	}
	if err := lintText(text); err != nil {
		t.Errorf("the refusal\n%v\nleads to\n%s\nwhich is refused too:\n%v", refusals, text, err)
	}
}
