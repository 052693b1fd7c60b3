package dsl_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// TestTimes checks what the time of arrival, expire and changes make of a pipeline, and what they refuse.
func TestTimes(t *testing.T) {
	const count = "compute: {n: count()}"
	for operator, want := range map[string]string{
		"from: now, filter: id > 0":                                                    "exact:",
		"from: now, aggregate: {" + count + "}":                                        "convergent:",
		"from: now, aggregate: {" + count + ", expire: 1h}":                            "arrival: class",
		"from: now, aggregate: {" + count + ", window: {tumbling: 1s}}":                "arrival: class",
		"from: timed, aggregate: {" + count + ", expire: 1h}":                          "convergent:",
		"from: [now, timed], aggregate: {" + count + ", window: {session: 1s}}":        "arrival: class",
		"from: {left: timed, right: fading}, join: {on: id, lookup: true, prefix: r_}": "arrival:", // not exact: it must see the deletes

		"from: untimed, table: {key: id, expire: 1h}":                                 "expire needs event time, but the input has none",
		"from: fading, aggregate: {" + count + ", expire: 1h}":                        "set expire on the table itself",
		"from: timed, aggregate: {" + count + ", window: {tumbling: 1s}, expire: 1h}": "expire does not apply",
		"from: timed, changes: {}":                                                    "changes takes a table",
		"from: fading, changes: {before: ''}":                                         "choose another prefix",
	} {
		sources := ""
		for name, keys := range map[string]string{
			"now": ", event_time: {arrival: true}", "untimed": "", "timed": ", event_time: {field: at, out_of_order: 0s, idle: 1m}",
			"fading": ", event_time: {field: at, out_of_order: 0s, idle: 1m}, table: {key: id, expire: 1h}",
		} {
			if strings.Contains(strings.NewReplacer("[", " ").Replace(operator), " "+name) {
				sources += "  " + name + ": {topic: " + name + ", schema: {id: int64, at: timestamp}" + keys + "}\n"
			}
		}
		g, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n"+sources+"operators:\n  x: {"+operator+"}\nsinks:\n  out: {from: x, topic: out}\n"), catalog)
		if err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", operator, err, want)
			}
			continue
		}
		got := g.Class().String() + ":"
		for _, w := range dsl.Lint(g) {
			got += " " + w.Rule
		}
		if class, rules, _ := strings.Cut(want, ":"); !strings.HasPrefix(got, class) || rules != "" && got != want {
			t.Errorf("%s: %s, want %s", operator, got, want)
		}
	}
}
