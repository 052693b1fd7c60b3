package dsl_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

const earlyPipeline = `pipeline: p
sources:
  sales: {topic: sales, schema: {shop: string, v: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  shops: {topic: shops, schema: {shop: string, town: string}, table: shop}
sinks:
  out: {from: x, topic: out}
operators:
  hours: {from: sales, aggregate: {by: shop, window: {tumbling: 1h}, compute: {v: sum(v)}, emit: on_change}}
  peaks: {from: sales, aggregate: {by: shop, window: {tumbling: 1h, lateness: 1h}, compute: {v: max(v)}, emit: on_change}}
  days: {from: sales, aggregate: {by: shop, window: {tumbling: 1d}, compute: {v: sum(v)}, emit: on_change}}
  visits: {from: sales, aggregate: {by: shop, window: {session: 1h}, compute: {v: sum(v)}, emit: on_change}}
  placed: {from: {left: hours, right: shops}, join: {on: shop}}
  moved: {from: hours, set: {window_start: 'truncate(window_start, "1d")'}}
  x: `

func TestWhichOperatorsForgetWindows(t *testing.T) {
	const best = "top: {rows: 1, by: window_start, order: v}}"
	for operator, want := range map[string]string{
		"{from: hours, " + best:          "forgets",
		"{from: [hours, peaks], " + best: "forgets",
		"{from: hours, aggregate: {by: {end: window_end}, compute: {v: max(v)}}}":        "forgets",
		"{from: {left: hours, right: peaks}, join: {on: [shop, window_end], prefix: r}}": "forgets",
		"{from: hours, " + best + "\n  y: {from: x, changes: {}}":                        "forgets",

		"{from: [hours, days], " + best:           "warns",
		"{from: visits, " + best:                  "warns",
		"{from: placed, " + best:                  "warns",
		"{from: moved, " + best:                   "warns",
		"{from: hours, top: {rows: 1, order: v}}": "warns",
		"{from: {left: hours, right: peaks}, join: {on: {left: window_start, right: window_end}, prefix: r}}": "warns",
		"{from: hours, " + best + "\n  y: {from: x, aggregate: {compute: {n: count()}}}":                      "warns",

		"{from: hours, aggregate: {by: shop, compute: {v: sum(v)}}}": "",
	} {
		g, err := dsl.Parse("t.yaml", []byte(earlyPipeline+operator), catalog)
		if err != nil {
			t.Errorf("%s: %v", operator, err)
			continue
		}
		got := ""
		for _, n := range g.Nodes {
			if n.Name == "x" && n.ByWindow.Forgets() {
				got = "forgets"
			}
		}
		for _, w := range dsl.Lint(g) {
			if w.Rule == "keeps-windows" && strings.HasPrefix(w.Msg, "x ") {
				got += "warns"
			}
		}
		if got != want {
			t.Errorf("%s: %q, want %q", operator, got, want)
		}
	}
}
