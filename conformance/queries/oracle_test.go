package queries

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// phrase is an expression in our language, and in SQL if that differs.
type phrase [2]string

func (p phrase) sql() string { return cmp.Or(p[1], p[0]) }

var (
	filters = []phrase{{"n > 3"}, {"not paid"}, {"paid or n < 0"}, {"not (paid and price >= 50.25)"}, {"price * n < 100"},
		{`city != "Lima"`, "city <> 'Lima'"}, {"city == nil", "city is null"}, {`city not in ["Oslo", "東京"]`, "city not in ('Oslo', '東京')"}}
	scalars = []phrase{{"city"}, {"paid"}, {"n"}, {"price"}, {"lower(city)"}, {"hour(sold)"}, {"price > 100"}, {"price * n"},
		{"n ?? 0", "coalesce(n, 0)"}, {"date(sold)", "sold::date"}}
	// Floats are compared with single precision.
	aggregates = []phrase{{"count(price)"}, {"sum(n)"}, {"sum(price)"}, {"sum(price * n)"}, {"min(city)"}, {"max(sold)"}, {"max(price) - min(price)"},
		{"avg(n)", "avg(n)::float"}, {"median(n)", "median(n)::float"}, {"count_distinct(city)", "count(distinct city)"},
		{"sum(price) where paid", "sum(price) filter (paid)"}, {"max_by(id, sold)"}}
	// Only a stream has a first and a last row.
	streamAggregates = []phrase{{"first(city)", "min_by(city, sold)"}, {"last(n)", "max_by(n, sold)"}}
	windows          = []phrase{{"15m", "to_timestamp(epoch(sold)::bigint // 900 * 900)"}, {"1h", "to_timestamp(epoch(sold)::bigint // 3600 * 3600)"},
		{"1d", "date_trunc('day', sold)"}, {"1w", "date_trunc('week', sold)"}, {"1mo", "date_trunc('month', sold)"}}
)

// randomQuery returns the parameters of a query whose rows have one order, and the same in SQL.
func randomQuery(rng *rand.Rand, table string) (url.Values, string) {
	params := url.Values{"zone": {pick(rng, "UTC", "Europe/Berlin", "America/New_York")}}
	sometimes := func() bool { return rng.IntN(5) < 2 }
	where := "true"
	if f := pick(rng, filters...); !sometimes() {
		params.Set("where", f[0])
		where = "(" + f.sql() + ")"
	}
	for i, bound := range []phrase{{"from", ">="}, {"to", "<"}} {
		at := firstSale.Add(time.Duration(i*saleCount*2/3+rng.IntN(saleCount/3)) * saleGap).Format(pick(rng, time.RFC3339, time.DateOnly))
		if sometimes() {
			params.Set(bound[0], at)
			where += fmt.Sprintf(" and sold %s '%s'::timestamptz", bound.sql(), at)
		}
	}
	var columns, names, order []string
	add := func(param string, p phrase) string {
		name := fmt.Sprint("c", len(columns))
		params.Add(param, name+": "+p[0])
		columns, names = append(columns, p.sql()+" as "+name), append(names, name)
		return name
	}
	groups := ""
	if rng.IntN(4) == 0 {
		order = append(order, add("select", phrase{"id"}))
		params.Set("order", "id")
		add("select", pick(rng, scalars...))
		add("select", pick(rng, scalars...))
	} else {
		if w := pick(rng, windows...); !sometimes() {
			params.Set("window", w[0])
			columns, order = append(columns, w.sql()+" as window_start"), append(order, "window_start")
		}
		for range rng.IntN(3) {
			order = append(order, add("by", pick(rng, scalars...)))
		}
		groups = "group by all"
		if count := add("compute", phrase{"count()"}); sometimes() {
			params.Set("having", count+" > 1")
			groups += " having count() > 1"
		}
		add("compute", pick(rng, aggregates...))
		if add("compute", pick(rng, aggregates...)); table == "sales" && sometimes() {
			add("compute", pick(rng, streamAggregates...))
		}
	}
	if first := pick(rng, names...) + pick(rng, "", " desc"); sometimes() || order == nil {
		params["order"], order = append([]string{first}, params["order"]...), append([]string{first}, order...)
	}
	if sometimes() {
		params.Set("limit", pick(rng, "1", "7", "300"))
	}
	return params, fmt.Sprintf("select %s from %s where %s %s order by %s limit %s",
		strings.Join(columns, ", "), table, where, groups, strings.Join(order, ", "), cmp.Or(params.Get("limit"), "all"))
}

// oracle collects answers, which one process of DuckDB then compares with its own, row by row.
type oracle struct {
	*site
	script  strings.Builder
	answers int
}

func (o *oracle) add(t *testing.T, source string, params url.Values, sql string) {
	t.Helper()
	args := o.query(source, params)
	o.expect(t, fmt.Sprintf("%s %q", t.Name(), args), o.output(t, args...), cmp.Or(params.Get("zone"), "UTC"), sql)
}

// expect notes that an answer must have the rows of a statement, in the columns that it selects.
func (o *oracle) expect(t *testing.T, name, answer, zone, sql string) {
	o.answers++
	file := fmt.Sprintf("answer-%d.jsonl", o.answers)
	o.write(t, file, answer)
	fmt.Fprintf(&o.script, `set TimeZone = '%s';
create or replace table want as %s;
create or replace table got as from want limit 0;
copy got from '%s' (format json);
insert into faults select concat($$%s: row $$, i, ' is ', g, ', not ', w)
from (select rowid i, got g from got) full join (select rowid i, want w from want) using (i) where g::varchar is distinct from w::varchar order by i limit 1;
`, zone, sql, file, name)
}

func (o *oracle) check(t *testing.T) {
	t.Helper()
	must(t, rig.DuckDB(t, o.dir, tables+"create table faults (fault varchar);\n"+o.script.String()+
		"create table verdict as select error(string_agg(fault, chr(10))) from faults having count() > 0"))
}

// longKey makes the sales too large to be sorted in memory.
const longKey = "repeat(string(id % 89 + 10), 5000)"

func (s *site) agreeWithDuckDB(t *testing.T) {
	o := &oracle{site: s}
	for seed := range testseed.Range(24) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			source, table := []string{"sales", "latest", "ordered", "sales.jsonl", "sales.csv", "sales.parquet"}[seed%6], "sales"
			if source == "latest" {
				table = source
			}
			params, sql := randomQuery(rand.New(rand.NewPCG(seed, 0)), table)
			o.add(t, source, params, sql)
		})
	}
	o.add(t, "sales", url.Values{"select": {"id, price"}, "order": {longKey + " desc, id"}}, "select id, price from sales order by id % 89 desc, id")
	s.write(t, "small.yaml", `pipeline: small
options: {state_memory: 1MiB}
sources: {many: {file: many.csv, schema: {k: int64, id: int64}}}
sinks: {out: {from: many, stdout: {}}}`)
	o.add(t, "small.yaml", url.Values{"node": {"many"}, "by": {"k"}, "compute": {"total: sum(id)"}}, "select k, sum(id) total from 'many.csv' group by k order by k")
	o.check(t)
}
