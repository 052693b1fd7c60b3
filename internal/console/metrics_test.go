package console_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
)

const scraped = `pipeline: 1-shop
sources:
  orders:
    topic: orders
    schema: {city: string|null, price: decimal(2)|null, text: string, at: timestamp}
    event_time: {field: at, out_of_order: 0s}
operators:
  named: {from: orders, map: {__city: 'city ?? "none"', price: price, dear: price > 5, f: float(text), text: text}}
  last: {from: named, table: __city}
  all: {from: orders, aggregate: {compute: {a_n: count()}}}
  all_a: {from: all, map: {n(): a_n}}
  twins: {from: all, map: {a-b: a_n, a_b: a_n}}
  nulls: {from: orders, table: city}
  texts: {from: last, drop: [price, dear, f]}
  best: {from: last, top: {rows: 2, order: text}}
  hourly: {from: named, aggregate: {by: __city, window: {tumbling: 1h}, compute: {x: count()}}}
  latest: {from: hourly, table: {key: [__city]}}
  early: {from: named, aggregate: {window: {tumbling: 1h}, compute: {x: count()}, emit: on_change}}
  newest: {from: early, aggregate: {by: [], compute: {x: 'max_by(x, window_start)'}}}
sinks:
  last: {from: last, stdout: {}, on_error: drop}
  nulls: {from: nulls, stdout: {}}
  latest: {from: latest, stdout: {}}
  newest: {from: newest, stdout: {}}
  all_a: {from: all_a, stdout: {}}
`

func TestTablesAsMetrics(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{Authorize: true})
	produce(t, s,
		`{"city":"Łódź \"a\\b\"\n","price":7.5,"text":"NaN","at":"2020-01-01T00:00:00Z"}`,
		`{"city":"","price":1,"text":"-Infinity","at":"2020-01-01T00:00:00Z"}`,
		`{"price":2,"text":"0.5","at":"2020-01-01T00:00:00Z"}`,
		`{"city":"Lima","text":"1","at":"2020-01-01T02:00:00Z"}`)
	stop := s.Run(scraped)
	const path = "/1-shop/metrics?table="
	s.Until("the tables that the errors suggest have the windows", func() bool {
		resp, body := s.Send(http.MethodGet, "/v1/pipelines"+path+"latest&table=newest", nil)
		return strings.Contains(string(body), "_1_shop_latest_x{_city=\"none\"} 1\n") && strings.Contains(string(body), "_1_shop_newest_x 1\n") &&
			strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain; version=0.0.4")
	})
	const odd = `{_city="Łódź \"a\\b\"\n"} `
	want(t, s, path+"last&table=all&table=all&limit=11", 200, "# TYPE _1_shop_all_a_n gauge\n_1_shop_all_a_n 4\n",
		"last_price"+odd+"7.50\n", "last_dear"+odd+"1\n", "last_f"+odd+"NaN\n", "last_f -Inf\n", "last_dear 0\n",
		`last_f{_city="Lima"} 1`, `!last_price{_city="Lima"}`, "!text")
	want(t, s, path+"last&table=all&limit=10", 422, "too_many_series", "with last the answer has more than 10 series", "!gauge")
	for table, why := range map[string]string{
		"hourly":          "latest: {from: hourly, table: {key: [__city]}}",
		"early":           "{from: early, aggregate: {by: [], compute: {x: 'max_by(x, window_start)'}}}",
		"best":            "several rows",
		"texts":           "no column of numbers",
		"nulls":           "null from the empty text",
		"twins":           "both be called _1_shop_twins_a_b",
		"all&table=all_a": "both have the metric _1_shop_all_a_n",
	} {
		want(t, s, path+table, 422, "no_metrics", why)
	}
	want(t, s, path+"lasst", 404, "did you mean last?")
	want(t, s, path+"last&city=Lima", 400, "no other parameter")
	want(t, s, "/1-shop/metrics", 400, "give table=NAME")
	want(t, s, "/1-shop/tables", 200, `"metrics":["_1_shop_all_a_n"]`, "!_1_shop_hourly")

	want(t, s.With("X-Forwarded-For", "192.0.2.1"), path+"all", 401)
	want(t, s.As("anna"), path+"all", 403, "read on topic 1-shop.changelog")
	want(t, s.With("Authorization", "Bearer "+consoletest.ReadToken), path+"all", 200, "all_a_n 4")
	stop()
	want(t, s, path+"all", 503, "unavailable")
}
