package dsl_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

const chartedSource = `pipeline: p
sources:
  s: {topic: in, schema: {city: string, v: int64, paid: timestamp, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
`

func TestResults(t *testing.T) {
	const hourly, same = "aggregate: {by: city, window: {tumbling: 1h}, compute: {n: count()}}", `filter: city != ""`
	for _, c := range []struct{ first, second, want string }{
		{same, same, "[] at"},
		{hourly, same, "[city window_start] window_start closed 1h"},
		{hourly, "drop: city", "[] window_start closed 1h"},
		{hourly, "set: {city: lower(city)}", "[] window_start closed 1h"},
		{hourly, "map: {town: city, hour: window_start}", "[town hour] hour closed 1h"},
		{hourly, "table: city", "[city] window_start closed 1h"},
		{hourly, "top: {rows: 2, order: n, window: input}", "[] window_start closed"},
		{"aggregate: {by: city, window: {tumbling: 1d}, compute: {n: count() * 2}, emit: on_change}", same, "[city window_start] window_start open 1d final"},
		{"aggregate: {by: city, window: {hopping: {size: 1h, slide: 5m}}, compute: {n: count()}}", same, "[city window_start] window_start closed 5m"},
		{"aggregate: {by: city, window: {cumulative: {size: 1h, step: 5m}}, compute: {n: count()}}", same, "[city window_end] window_end closed 5m"},
		{"aggregate: {by: city, window: {session: 1h}, compute: {n: count()}}", same, "[] window_start closed"},
		{"aggregate: {by: city, window: {last: 1h}, compute: {n: count()}}", same, "[] at"},
		{"aggregate: {by: city, window: {tumbling: 1h}, compute: {l: collect(v)}}", "unnest: l", "[] window_start closed 1h"},
		{"aggregate: {by: city, compute: {n: count()}}", same, "[city]"},
	} {
		g, err := dsl.Parse("t.yaml", fmt.Appendf(nil, "%soperators:\n  a: {from: s, %s}\n  b: {from: a, %s}\nsinks: {out: {from: b, topic: out}}", chartedSource, c.first, c.second), catalog)
		if err != nil {
			t.Error(err)
			continue
		}
		r := g.Results(g.Nodes[len(g.Nodes)-1])
		if got := strings.TrimSpace(fmt.Sprintln(r.Key, r.Time, r.Windows, r.Step, r.Final)); got != c.want || r.From != "b" {
			t.Errorf("%s, then %s: %+v", c.first, c.second, r)
		}
	}
}

func TestCharts(t *testing.T) {
	const file = chartedSource + `operators:
  hourly: {from: s, aggregate: {by: city, window: {tumbling: 1h}, compute: {v: sum(v)}, emit: on_change}}
  totals: {from: s, aggregate: {by: city, compute: {v: sum(v)}}}
sinks:
  hours: {from: hourly, topic: hours}
  cities: {from: totals, topic: cities}
charts:
  c: `
	for chart, want := range map[string]string{
		`from: hourly, show: line, y: v, by: city, last: 1h`:     "from=-3600s&order=window_start&select=window_start&select=city&select=v&select=final",
		`from: hours, show: line, compute: {v: sum(v)}`:          "by=window_start&compute=v: sum(v)&compute=final: (count() where not final) == 0&order=window_start&",
		`from: hours, show: line, window: 1d`:                    "compute=count: count()&order=window_start&select=window_start&select=count&window=1d",
		`from: hours, show: number, y: v, where: city == "Lima"`: "limit=1&order=window_start desc&",
		`from: hours, show: number, compute: {v: sum(v)}`:        "compute=v: sum(v)&limit=1&select=v",
		`from: hours, show: line, y: v, by: city, limit: 9`:      "limit=9&order=window_start desc",
		`from: hours, show: number, compute: {in $: sum(v)}`:     `compute="in $": sum(v)&`,
		`from: totals, show: bar, y: v, by: city`:                "limit=20&order=v desc&select=city&select=v",
		`from: totals, show: table, order: city, limit: 5`:       "limit=5&order=city",

		`from: hours, show: line, y: v, where: v > 0 and "a and b" == city and (v < 9 or v > 99)`: "order=window_start&",
		`from: hours, show: line, y: v, where: city == nil`:                                       "order=window_start&",
		`from: hours, show: line, y: v, where: city != "x"`:                                       "choose one with ==",
		`from: hours, show: line, y: v, where: city == "x" or city == "y"`:                        "a row for each city",
		`from: hours, show: line, y: v, where: city == "x" and v > 0 or v > 9`:                    "a row for each city",

		`sql: "SELECT hours.city, sum(v) AS v FROM Hours GROUP BY 1", show: bar, last: 1d`: "from=-86400s&limit=20&sql=SELECT hours.city, sum(v) AS v FROM 'p:hours' GROUP",
		`sql: "SELECT hours.v FROM 'p:hours' JOIN totals USING (city)", show: table`:       "FROM 'p:hours' JOIN 'p:totals' USING",
		`sql: "WITH hours AS (SELECT v FROM hours) SELECT * FROM hours", show: table`:      "FROM 'p:hours') SELECT * FROM hours",
		`sql: "SELECT '${{X}}', record_time FROM hours", show: table`:                      "SELECT '${X}'",
		`sql: "SELECT '${X:x}' FROM hours", show: table`:                                   "environment variable",
		`sql: SELECT vv FROM hours, show: table`:                                           "t.yaml:11:19: chart c:",
		`sql: SELECT v FROM hourz, show: table`:                                            "t.yaml:11:26: chart c: there is no sink",
		`sql: "SELECT v FROM 'other:hours'", show: table`:                                  "there is no sink",
		`sql: SELECT v FROM s, show: table`:                                                "write FROM s_topic",
		`sql: SELECT 1, show: number`:                                                      "reads no sink",
		`sql: SELECT v FROM hours, show: stacked`:                                          "a stacked chart needs a time column",
		`sql: SELECT v FROM hours, show: bar`:                                              "have no names",
		`sql: SELECT v FROM hours, show: number, y: w`:                                     `no column "w"`,
		`sql: SELECT v FROM hours, show: table, limit: 3`:                                  "use LIMIT",
		`sql: "SELECT 1 FROM hours, hourly", show: table`:                                  "the same sink",
		`sql: "SELECT 1 FROM hours, cities", show: table, last: 1h`:                        "last needs a single sink",
		`show: table`: "name a topic sink in from",

		`from: hours, show: stacked, y: v, by: city, compare: true`:                     "only a number has compare",
		`from: hours, show: number, compute: {v: sum(v)}, compare: true`:                "last: 24h",
		`from: totals, show: number, compute: {v: sum(v)}, compare: true`:               "no time column",
		`from: hours, show: number, y: v, order: v, compare: true`:                      "remove order",
		`from: hours, show: number, window: 1d, warn: {}`:                               "no bound",
		`from: hours, show: number, window: 1d, warn: {above: 1, below: 2}`:             "swap them",
		`from: hours, show: number, window: 1d, warn: {above: 2}, critical: {above: 1}`: "never warns",

		`from: hours, show: number, compute: {v: last(v)}`: "max_by",
		`from: hourli, show: table`:                        "did you mean hourly?",
		`from: s, show: table`:                             "add the sink s_topic: {from: s, topic: p-s}",
		`from: hours, show: line, y: v`:                    "hours has a row for each city, where the line needs one",
		`from: hours, show: bar, y: v, by: city`:           "a row for each window_start",
		`from: hours, show: line, y: city, by: city`:       "city is not a column of numbers",
		`from: hours, show: line`:                          "has no values",
		`from: hours, show: line, y: v, order: v`:          "a line has no order",
		`from: totals, show: line, y: v`:                   "needs a time column",
		`from: totals, show: bar, y: v`:                    "have no names",
		`from: totals, show: table, title: "${T:x}"`:       "environment variable",
		`from: hours, show: line, y: vv`:                   "t.yaml:11:35: chart c:",
		`from: hours, show: table, where: 1 < vv`:          "t.yaml:11:44: chart c:",
		`from: hours, show: number, compute: {v: sum(vv)}`: "t.yaml:11:51: chart c:",
	} {
		g, err := dsl.Parse("t.yaml", []byte(file+"{"+chart+"}"), catalog)
		got := fmt.Sprint(err)
		if err == nil {
			got, _ = url.QueryUnescape(g.Charts[0].Query)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s\n got %s\nwant %s", chart, got, want)
		}
	}
	many := file + "&c {from: hours, show: table}\n"
	for i := range dsl.MaxCharts {
		many += fmt.Sprintf("  c%d: *c\n", i)
	}
	if _, err := dsl.Parse("t.yaml", []byte(many), catalog); !strings.Contains(fmt.Sprint(err), "13 charts") {
		t.Errorf("too many charts: %v", err)
	}
}

// Such charts were accepted without a word, and their files must stay valid.
func TestLintOfCharts(t *testing.T) {
	const file = chartedSource + `zone: Asia/Kolkata
operators:
  local: {from: s, aggregate: {window: {tumbling: 1h, zone: Asia/Kolkata}, compute: {v: sum(v)}}}
  halves: {from: s, aggregate: {window: {tumbling: 30m}, compute: {v: sum(v)}}}
  hourly: {from: s, aggregate: {by: city, window: {tumbling: 1h}, compute: {v: sum(v)}}}
  totals: {from: s, aggregate: {by: city, compute: {all: sum(v)}}}
  days: {from: s, aggregate: {by: {day: date(at)}, compute: {v: sum(v)}}}
  shares: {from: {left: hourly, right: totals}, join: {on: city, lookup: true}}
sinks:
  cities: {from: totals, topic: cities}
  daily: {from: days, topic: daily}
  joined: {from: shares, topic: joined}
  local: {from: local, topic: local}
  halves: {from: halves, topic: halves}
charts:
  c: `
	for chart, want := range map[string]string{
		`from: cities, show: number, compute: {v: sum(all)}, last: 7d`:                    "chart-time",
		`from: cities, show: number, compute: {v: sum(all)}, last: 7d, time: record_time`: "",
		`from: daily, show: line, y: v, last: 7d`:                                         "",
		`from: joined, show: line, y: v, by: city, last: 59m`:                             "chart-range",
		`from: joined, show: line, y: v, by: city, last: 1h`:                              "",
		`from: joined, show: line, window: 1d`:                                            "chart-zone",
		`from: joined, show: line, window: 6h`:                                            "chart-zone",
		`from: halves, show: line, window: 1d`:                                            "",
		`show: number, sql: SELECT 100 * count(*) / 7 AS r FROM daily`:                    "sql-division",
		`show: number, sql: SELECT 100.0 * count(*) / 7 AS r FROM daily`:                  "",
		`show: table, sql: SELECT v FROM daily`:                                           "",
		`from: local, show: line, window: 1d, last: 6h`:                                   "chart-range",
		`from: joined, show: line, y: v`:                                                  "chart-rows",
		`from: joined, show: line, y: v, by: city`:                                        "",
		`from: joined, show: number, compute: {v: last(v)}`:                               "",
	} {
		g, err := dsl.Parse("t.yaml", []byte(file+"{"+chart+"}"), catalog)
		if err != nil {
			t.Errorf("%s: %v", chart, err)
			continue
		}
		got := ""
		for _, w := range dsl.Lint(g) {
			if strings.HasPrefix(w.Msg, "chart") {
				got += w.Rule
			}
		}
		if got != want {
			t.Errorf("%s: the warnings are %q, want %q", chart, got, want)
		}
	}
}

// A chart could not read the topics of a copy, and the advice named a sink that lint refused.
func TestChartsOfACopy(t *testing.T) {
	const (
		source = "pipeline: p\nzone: Asia/Tokyo\nsources:\n  shop: {postgres: {url: 'postgres://u@localhost/shop', tables: '*'}}\nsinks:\n"
		topics = "  copy: {from: shop, topic: 'db.{table}'}\n"
		other  = "  copy: {from: shop, postgres: {url: 'postgres://u@localhost/reports', tables: '{table}'}}\n"
	)
	for _, c := range []struct{ sink, chart, want string }{
		{topics, `from: db.orders, show: bar, by: city, compute: {v: sum(v)}`, "[db.orders] by=city&compute=v: sum(v)&limit=20&order=v desc&select=city&select=v&zone=Asia/Tokyo"},
		{topics, `from: db.orders, show: line, window: 1d, time: at, last: 7d`, "time=at&window=1d"},
		{topics, `show: bar, sql: 'SELECT * FROM DB.orders JOIN "db.Users" USING (id)'`, `[db.Users db.orders] limit=20&sql=SELECT * FROM DB.orders JOIN "db.Users"`},
		{topics, `show: table, sql: SELECT * FROM db.orders LIMIT 50`, "[db.orders] sql="},
		{topics, `from: db.orders, show: table, last: 1d`, "last needs the time column of db.orders"},
		{topics, `from: db.orders, show: line, y: v`, "a line needs the time column"},
		{topics, `from: db.orders, show: number, y: v`, "compute: {v: sum(v)}"},
		{topics, `show: table, sql: "SELECT 1 FROM db.a, db.b", last: 1d, time: at`, "needs a single sink"},
		{topics, `from: db.millrace_tables, show: table`, "there is no sink"},
		{topics, `from: orders, show: table`, "db.orders"},
		{topics, `from: shop.orders, show: table`, "write from: db.orders"},
		{topics, `show: table, sql: SELECT * FROM copy`, `write FROM "db.TABLE"`},
		{other, `show: table, sql: SELECT * FROM copy`, `add the sink shop_topics: {from: shop, topic: "shop.{table}"}, and write FROM "shop.TABLE"`},
		{other + `  shop_topics: {from: shop, topic: "shop.{table}"}` + "\n", `show: table, sql: SELECT * FROM "shop.orders"`, "[shop.orders]"},
	} {
		g, err := dsl.Parse("t.yaml", []byte(source+c.sink+"charts:\n  c: {"+c.chart+"}"), catalog)
		got := fmt.Sprint(err)
		if err == nil {
			got, _ = url.QueryUnescape(fmt.Sprint(g.Charts[0].Topics, " ", g.Charts[0].Query))
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s\n got %s\nwant %s", c.chart, got, c.want)
		}
	}
}
