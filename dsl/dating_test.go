package dsl_test

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/dsl"
)

const datedPipeline = `pipeline: p
sources:
  sales: {topic: sales, schema: {born: timestamp, shop: string, v: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  shops: {topic: shops, schema: {opened: timestamp, shop: string, town: string}, table: {key: shop}, event_time: {idle: 1s}}
operators:
  sums: {from: sales, aggregate: {by: shop, window: {tumbling: 1h}, compute: {v: sum(v)}}}
  counts: {from: sales, aggregate: {by: shop, window: {tumbling: 1h}, compute: {n: count()}}}
  others: {from: sales, aggregate: {by: shop, window: {tumbling: 1h}, compute: {v: max(v)}}}
  live: {from: sales, aggregate: {by: shop, window: {tumbling: 1d}, compute: {v: sum(v)}, emit: on_change}}
  x: {%s}
sinks:
  out: {from: x, topic: out}
  rest: {from: [sums, others], topic: rest}
`

// Behind a join a query took a date of birth for the time, and knew no key. A table by day had no time at all.
func TestDatingIsCarriedToSinks(t *testing.T) {
	for operator, want := range map[string]string{
		`from: {left: shops, right: sales}, join: {on: shop}`:                                                    "at []",
		`from: {left: shops, right: sales}, join: {on: shop, regular: true}`:                                     "at [row_id shop]",
		`from: {left: sums, right: shops}, join: {on: shop}`:                                                     "window_start [shop window_start] of sums",
		`from: {left: sums, right: shops}, join: {on: {left: shop, right: town}, prefix: s_}`:                    "window_start [] of sums",
		`from: {left: sums, right: counts}, join: {on: [shop, window_start, window_end], within: 0s}`:            "window_start [shop window_start] of sums of counts",
		`from: {left: sums, right: counts}, join: {on: [shop, window_start], within: 0s, keep: full, prefix: r}`: "window_start [] of sums of counts",
		`from: {left: sales, right: live}, join: {on: shop, lookup: true, prefix: day_}`:                         "at []",
		`from: [sums, others], filter: v > 0`:                                                                    "window_start [] of sums of others",
		`from: sums, map: {day: date(window_start), v: v}`:                                                       "day [] of sums",
		`from: live, top: {rows: 1, by: window_start, order: v}`:                                                 "window_start [window_start rank] of live",
		`from: live, aggregate: {by: {begin: window_start}, compute: {v: max(v)}}`:                               "begin [begin] of live",
		`from: sales, aggregate: {by: {year: 'truncate(born, "1y")', day: date(at)}, compute: {n: count()}}`:     "day [year day]",
		`from: sales, aggregate: {by: {day: date(born)}, compute: {n: count()}}`:                                 "day [day] guessed",
		`from: sales, drop: at`: "born [] guessed",
	} {
		g, err := dsl.Parse("t.yaml", fmt.Appendf(nil, datedPipeline, operator), catalog)
		if err != nil {
			t.Errorf("%s: %v", operator, err)
			continue
		}
		for _, n := range g.Nodes {
			if n.Name != "out" {
				continue
			}
			r := g.Results(n)
			got := fmt.Sprint(r.Time, " ", r.Key)
			for _, w := range n.Dating.Windows {
				got += " of " + w.Name
			}
			if r.Guessed {
				got += " guessed"
			}
			if got != want {
				t.Errorf("%s:\n got %s\nwant %s", operator, got, want)
			}
		}
	}
}
