package console_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
)

const (
	asBars  = `axes={"y":["revenue"],"by":["city"]}`
	asLines = `axes={"x":"window_start","y":["revenue"],"by":["city"]}`
	revenue = "compute=revenue: sum(total)"
)

const shopHours = `pipeline: shop
sources:
  sales: {topic: sales, schema: {city: string, total: decimal(2), at: timestamp}, event_time: at}
operators:
  hourly: {from: sales, aggregate: {by: city, window: {tumbling: 1h}, compute: {total: sum(total), span: max(at) - min(at)}}}
sinks:
  hours: {from: hourly, topic: shop-hours}
`

type paste struct {
	Text  string
	Notes []string
}

// startSales returns a console with the topic sales, and with the results of shopHours.
func startSales(t *testing.T, o consoletest.Options) fixture {
	f, _ := startQueries(t, o)
	f.topic("sales", 1, 0)
	for i, city := range []string{"Lima", "Oslo", "Lima", "${HOME}", "Lima", "Oslo"} {
		f.put("sales", 0, nil, fmt.Appendf(nil, `{"city":%q,"total":%d.25,"at":"2020-01-01T%02d:%02d:00Z"}`, city, i, i/3, i))
	}
	stop := f.Run(shopHours)
	f.Until("the shop has its results", func() bool { return f.body(ask(".csv", "shop:hours", "compute=n: sum(total)")) == "n\n16.50\n" })
	stop()
	return f
}

// figures returns some columns of the answer to a query, in sorted rows.
func (f fixture) figures(path string, columns []string) (rows []string) {
	var answer struct{ Rows []map[string]any }
	f.Do("GET", path, nil, &answer)
	for _, row := range answer.Rows {
		var values []any
		for _, name := range columns {
			values = append(values, row[name])
		}
		rows = append(rows, fmt.Sprint(values))
	}
	slices.Sort(rows)
	return rows
}

// awaitCharts waits until each chart of a file has the figures of a query, and returns their kinds and values.
func (f fixture) awaitCharts(file string, parameters []string) (kinds []string) {
	f.t.Helper()
	g, err := dsl.Parse("pasted.yaml", []byte(file), dsl.Catalog{})
	f.must(err)
	for _, c := range g.Charts {
		columns := slices.Concat(c.By, c.Y)
		if c.Show == "line" {
			columns = append(columns, c.X)
		}
		path := "/v1/query?" + c.Query
		if c.Sinks == nil {
			path += "&source=" + url.QueryEscape(g.Name+":"+c.Sink)
		}
		want := f.figures(ask("", "", slices.DeleteFunc(slices.Clone(parameters), func(p string) bool { return strings.HasPrefix(p, "axes=") })...), columns)
		f.t.Logf("%v: the chart %s must show %v", parameters, c.Name, want)
		f.Until("the chart has the query's figures", func() bool { return want != nil && slices.Equal(f.figures(path, columns), want) })
		kinds = append(kinds, c.Show+" of "+strings.Join(c.Y, "+"))
	}
	return kinds
}

// The pipeline only printed its rows, and had no chart.
func TestCopiedPipelineDrawsTheFiguresOfItsQuery(t *testing.T) {
	f := startSales(t, consoletest.Options{})
	for _, c := range [][]string{
		{"[line of revenue line of count()]", "source=sales", "by=city", "window=1h", revenue + ", count()", asLines},
		{"[line of revenue]", "source=sales", "by=city", "window=1h", revenue, "order=revenue desc", "limit=2", asLines},
		{"[bar of revenue]", "source=sales", "by=city", revenue, "order=revenue", "limit=2", `where=city != "${HOME}"`, asBars},
		{"[line of revenue]", "source=sales", "by=city", "window=1h", revenue, "select=window_start, revenue", `axes={"x":"window_start","y":["revenue"]}`},
		{"[number of revenue+n]", "source=sales", revenue + ", n: count()"},
		{"[table of city+twice]", "source=sales", "select=city, twice: 2 * total"},
		{"[bar of revenue]", "source=shop:hours", "by=city", revenue, asBars},
		{"[number of count]", "sql=SELECT count(*) FROM sales"},
		{"[bar of revenue]", "sql=SELECT city, sum(total) AS revenue FROM sales GROUP BY 1 ORDER BY 2 DESC LIMIT 2", asBars},
		{"[line of revenue]", "sql=SELECT date_trunc('hour', at) AS window_start, city, sum(total) AS revenue FROM sales GROUP BY 1, 2 ORDER BY 1", asLines},
		{"[bar of revenue bar of n]", "sql=SELECT city, sum(hours.total) AS revenue, count(*) AS n FROM shop.hours JOIN sales USING (city) GROUP BY 1", asBars},
	} {
		var p paste
		f.Get(ask("/pipeline", "", c[1:]...), &p)
		stop := f.Run(p.Text)
		f.equal(c[0], f.awaitCharts(p.Text, c[1:]))
		stop()
	}
}

// A join with a topic gave a chart with which the pipeline did not start, FROM shop.hours was refused, and a second
// computed column was left out.
func TestCopiedChartDrawsTheFiguresOfItsQuery(t *testing.T) {
	f := startSales(t, consoletest.Options{})
	for _, c := range [][]string{
		{"[bar of revenue bar of n]", "sql=SELECT city, sum(hours.total) AS revenue, count(*) AS n FROM shop.hours GROUP BY 1", asBars},
		{"[table of total]", "sql=WITH hours AS (SELECT 1) SELECT city, total FROM hours, 'shop:hourly' h"},
		{"[bar of revenue bar of count()]", "source=shop:hours", "by=city", revenue + ", count()", `match={"city":"${HOME}"}`, "to=2021-01-01", asBars},
		{"[bar of revenue]", "source=shop:hours", "by=city", revenue, "having=revenue > 1", "order=revenue", "limit=2", "from=-36500d", asBars},
		{"[line of revenue]", "source=shop:hours", "by=city", "window=1d", revenue, asLines},
		{"[line of revenue]", "source=shop:hours", "by=window_start, city", revenue, "order=window_start desc", "limit=2", asLines},
		{"[line of total]", "source=shop:hourly", `axes={"x":"window_start","y":["total"],"by":["city"]}`},
		{"[number of revenue]", "source=shop:hours", revenue},
		{"[table of city+total]", "source=shop:hours", "select=city, total", "order=total desc", "limit=3"},
	} {
		var p paste
		f.Get(ask("/chart", "", c[1:]...), &p)
		f.equal(c[0], f.awaitCharts(shopHours+p.Text, c[1:]))
	}
}

func TestCopySaysWhatCannotBe(t *testing.T) {
	f := startSales(t, consoletest.Options{})
	for _, c := range [][]string{
		{"/chart", "sales is a topic; copy it as a pipeline", "sql=SELECT count(*) FROM shop.hours JOIN sales USING (city)"},
		{"/chart", "groups only by columns", "source=shop:hours", "by=city: lower(city)", revenue, asBars},
		{"/chart", "twice is computed", "source=shop:hours", "select=twice: 2 * total"},
		{"/chart", "zone of its pipeline", "source=shop:hours", "zone=Asia/Tokyo"},
		{"/chart", "has a row for each city", "source=shop:hours", `axes={"x":"window_start","y":["total"]}`},
		{"/pipeline", "now()", "sql=SELECT now() FROM sales"},
		{"/pipeline", "x has a NaN", "source=t", "select=x: sqrt(float(n - 1))"},
		{"/pipeline", "select what the query sorts by", "source=sales", "select=city", "order=total", "limit=1"},
		{"/pipeline", "no column", "source=t", asBars},
		{"/pipeline", "JSON object", "source=t", "axes=y"},
	} {
		f.refuses(ask(c[0], "", c[2:]...), nil, 400, c[1])
	}
	var p paste
	f.Get(ask("/pipeline", "sales", "by=city", revenue+", last: max(at)", "from=-36500d", asBars), &p)
	f.equal("[The column last is not drawn. The pipeline's range is fixed as it is now, and does not move with the clock.]", p.Notes)
}

// One NaN refused the whole answer.
func TestAnswerHasNaNAndInfinities(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	query := []string{"select=x: ln(float(n - 1)), l: [-ln(float(n - 1))]", "where=n < 3", "order=n"}
	f.equal("x,l\n"+`NaN,"[""NaN""]"`+"\n"+`-Infinity,"[""Infinity""]"`+"\n0,[-0]", f.body(ask(".csv", "t", query...)))
	f.equal("[[-Infinity] [0] [NaN]]", f.figures(ask("", "t", query...), []string{"x"}))
	f.equal("true", strings.HasPrefix(f.body(ask(".json", "t", query...)), `[{"x":"NaN"`))
	f.equal("PAR1", f.body(ask(".parquet", "t", query...))[:4])
}

// The difference of two times was a bare number.
func TestAnswerMarksDurations(t *testing.T) {
	f := startSales(t, consoletest.Options{})
	for _, c := range [][]string{
		{"[{true} {false} {false}]", "source=sales", "compute=max(at) - min(at), max(total) - min(total), count() - 1"},
		{"[{true} {false}]", "sql=SELECT max(at) - min(at) AS a, count(*) - 1 AS b FROM sales"},
		{"[{true} {false}]", "source=shop:hours", "select=span, span / 1000"},
		{"[{true} {false}]", "sql=SELECT max(span), count(span) FROM shop.hours"},
	} {
		var answer struct {
			Columns []struct{ Duration bool }
			Notes   []string
		}
		f.Get(ask("", "", c[1:]...), &answer)
		f.equal(c[0]+" true", answer.Columns, strings.Contains(fmt.Sprint(answer.Notes), "microseconds"))
	}
}

func TestNamesAreThoseThatTheVisitorCanRead(t *testing.T) {
	f := startSales(t, consoletest.Options{Authorize: true})
	sources := func(f fixture) []string {
		var names struct{ Sources []string }
		f.Get("/v1/query/names", &names)
		return names.Sources
	}
	anna := f.as(f.As("anna"))
	f.equal("[sales shop-hours t shop:hours] []", sources(f), sources(anna))
	f.allowAnna(read, topic, "t")
	f.allowAnna(read, topic, "shop.pipeline-status")
	f.allowAnna(describe, topic, "sales")
	f.equal("[t]", sources(anna))
	f.allowAnna(read, topic, "shop-hours")
	f.equal("[shop-hours t shop:hours]", sources(anna))
}
