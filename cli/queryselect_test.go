package cli

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// withFiles returns a function that puts the paths of two files in the places of SALES and CITIES.
func withFiles(t *testing.T) func(string) string {
	return strings.NewReplacer(
		"SALES", "'"+file(t, "sales.csv", queriedSales)+"'",
		"CITIES", "'"+file(t, "cities.csv", "city,land\nLima,Peru\nRiga,Latvia\n")+"'",
	).Replace
}

func TestSelectOfFiles(t *testing.T) {
	t.Parallel()
	sql := withFiles(t)
	for _, c := range [][3]string{
		{"-- no source\nSELECT 1 + 1 AS two, '${PATH}' AS s;", "", "two,s;2,${PATH}"},
		{`SELECT city, sum("Unit price" * qty) FROM SALES GROUP BY 1`, "", "city,sum;Lima,18.00;Oslo,0.00;,4.00"},
		{"SELECT qty FROM SALES ORDER BY city, at DESC", "", "qty;5;2;0;1"},
		{"SELECT qty FROM SALES ORDER BY city DESC, qty", "", "qty;1;0;2;5"},
		{"SELECT qty FROM SALES ORDER BY city NULLS FIRST, qty", "", "qty;1;2;5;0"},
		{"SELECT qty FROM SALES ORDER BY city DESC NULLS LAST, qty", "", "qty;0;2;5;1"},
		{"SELECT qty FROM SALES ORDER BY qty LIMIT 1 OFFSET 1", "", "qty;1"},
		{"SELECT qty FROM SALES ORDER BY qty OFFSET 3", "", "qty;5"},
		{"SELECT qty FROM SALES LIMIT 2 OFFSET 1", "", "qty;0;5"},
		{"SELECT var_pop(x)::text AS v, covar_pop(1, x)::text AS c FROM (SELECT 'NaN'::float8 AS x) s", "", "v,c;NaN,NaN"},
		{"SELECT qty FROM SALES OFFSET 9", "", "qty"},
		{"SELECT sum(qty) / 16 AS part FROM SALES", "", "part;0.5"},
		{"SELECT window_start IS NULL AS none, count(*) FROM hop((SELECT NULL::timestamptz AS t FROM SALES), t, INTERVAL '1 hour', INTERVAL '3 hours') GROUP BY 1", "", "none,count;true,4"},
		{"SELECT qty FROM SALES LIMIT 3", "--limit 1", "qty;2"},
		{"SELECT * FROM SALES LIMIT 0", "", "at,city,Unit price,qty"},
		{"SELECT count(*) FROM SALES", "--from 2026-03-29 --zone Europe/Berlin", "count;3"},
		{"SELECT qty || '!' AS s FROM SALES LIMIT 1", "--schema qty: string", "s;2!"},
		{"SELECT max(length(qty)) FROM SALES, CITIES", "--schema sales.qty: string", "max;1"},
		{"SELECT land FROM '-' LEFT JOIN CITIES USING (city) WHERE qty > 1", "", "land;Peru;Peru"},

		// Each of these once needed a pipeline file with a schema.
		{"SELECT land, qty FROM SALES JOIN CITIES ON cities.city = sales.city ORDER BY 2", "", "land,qty;Peru,2;Peru,5"},
		{"SELECT city, sum(qty) * 1.0 / sum(sum(qty)) OVER () AS share FROM SALES GROUP BY 1 ORDER BY 2 DESC LIMIT 1", "", "city,share;Lima,0.875"},
		{"SELECT sum(qty) - lag(sum(qty)) OVER (ORDER BY at::date) AS growth FROM SALES GROUP BY at::date ORDER BY at::date OFFSET 1", "", "growth;-6"},
		{"SELECT qty FROM SALES QUALIFY rank() OVER (PARTITION BY city ORDER BY qty DESC) = 1 ORDER BY 1", "", "qty;0;1;5"},
		{"SELECT sum(qty) OVER (ORDER BY at ROWS 1 PRECEDING) FROM SALES ORDER BY at", "", "sum;2;7;5;1"},
	} {
		t.Run(c[0], func(t *testing.T) { query(t, sql(c[0]), c[1]).wantAnswer(t, c[2]) })
	}
	query(t, sql("SELECT qty / 2 AS half FROM SALES LIMIT 1"), "").wantAnswer(t, "half;1", "note:", "qty / 2")
	query(t, sql("SELECT sum(qty) / 3 AS part FROM SALES"), "--schema qty: int32").wantAnswer(t, "part;2", "note:", "sum(qty) / 3")
	// As in PostgreSQL, the quotient of a bigint's sum is a numeric. The message names the remedy.
	query(t, sql("SELECT repeat('#', sum(qty) / 3) AS bar FROM SALES"), "").want(t, 2, "div(a, b)")
	query(t, sql("SELECT repeat('#', div(sum(qty), 3)) AS bar FROM SALES"), "").wantAnswer(t, "bar;##")
	query(t, "SELECT 1 AS n", "").wantAnswer(t, "n;1", "of 0 read")
	log := file(t, "a.log", "Jan  5 10:00:00 web sshd[1]: hello\nJan  5 10:00:01 web sshd[1]: bye\n")
	query(t, "SELECT HOST, count(*) FROM '"+log+"' GROUP BY 1", "").wantAnswer(t, "host,count;web,2")
	pipeline := file(t, "p.yaml", sql("pipeline: p\nsources:\n  query: {file: SALES, schema: {city: string|null, qty: int64}}\n"))
	query(t, "SELECT sum(qty) FROM '"+pipeline+"'", "--node query").wantAnswer(t, "sum;8")
}

func TestSelectGroupsByTheIDOfAFile(t *testing.T) {
	t.Parallel()
	from := " FROM '" + file(t, "a.csv", "user_id,name,n\n1,a,1\n1,a,2\n2,a,4\n") + "' GROUP BY "
	query(t, "SELECT name, sum(n)"+from+"user_id ORDER BY 2", "").wantAnswer(t, "name,sum;a,3;a,4")
	query(t, "SELECT n"+from+"user_id HAVING count(*) > 1", "").want(t, 1, "several values of n")
	query(t, "SELECT n"+from+"name", "").want(t, 2, "neither in GROUP BY")
	query(t, "SELECT name"+from+"user_id", "--follow").want(t, 2, "neither in GROUP BY")
}

func TestSelectMistakes(t *testing.T) {
	t.Parallel()
	sql := withFiles(t)
	for _, c := range [][3]string{
		{"SELECT city,\n  qyt\nFROM SALES", "", "did you mean qty?\n    qyt\n    ^"},
		{"SELECT 'ü',\n'ü' FORM x", "", "sql:2:"},
		{"CREATE TABLE t (n int)", "", "sql:1:1: "},
		{"SELECT cuont(*) FROM SALES", "", "sql:1:8: unknown function cuont(*); did you mean count?"},
		{"SELECT sum(*) FROM SALES", "", "only count(*) takes a star"},
		{"SELECT * FROM SALES", "--where qty > 1", "--where: it does not apply to SQL; use WHERE"},
		{"SELECT * FROM SALES", "--records", "only to a topic"},
		{"SELECT * FROM SALES, CITIES", "--from -1h", "--from: it needs a single source"},
		{"SELECT * FROM SALES, CITIES", "--schema qty: string", "as in sales.qty"},
		{"SELECT * FROM SALES, CITIES", "--node n", "the only source"},
		{"SELECT * FROM SALES, CITIES", "--out " + strings.Trim(sql("CITIES"), "'"), "also the query's input"},
		{"SELECT * FROM SALES ORDER BY qty", "--follow", "add a LIMIT"},
		{"SELECT now() FROM SALES", "--follow", "sql:1:8: "},
		{"SELECT now() FROM SALES", "--as-pipeline", "a pipeline cannot have this query"},
	} {
		t.Run(c[0]+c[1], func(t *testing.T) { query(t, sql(c[0]), c[1]).want(t, 2, c[2]) })
	}
	query(t, "SELECT * FROM '"+filepath.Join(t.TempDir(), "no.csv")+"'", "").want(t, 1, "no.csv does not exist")
	query(t, sql("SELECT city::int FROM SALES"), "").want(t, 1, "sales.csv, line 2", "city::int", "TRY_CAST", "--skip-errors")
	query(t, sql("SELECT count(city::int) FROM SALES"), "--skip-errors").wantAnswer(t, "count;0", "rows skipped: 3")
}

func TestSelectCorrectsTheGuessOfEachSource(t *testing.T) {
	t.Parallel()
	csv := func(last string) string { return file(t, "a.csv", "k,n\n"+strings.Repeat("a,1\n", 20_000)+last) }
	sum := func(a, b string) string {
		return fmt.Sprintf("SELECT sum(n) FROM (SELECT n FROM '%s' UNION ALL SELECT n FROM '%s') u", csv(a), csv(b))
	}
	query(t, sum("b,0.125\n", "b,0.5\n"), "").wantAnswer(t, "sum;40000.625", "n: float64")
	query(t, sum("", "Total,20000\n"), "").wantAnswer(t, "sum;40000", "Total")
	query(t, sum("", "b,many\n"), "").want(t, 1, "line 20002", "--schema 'a_2.n: string'")
	tags := "SELECT unnest(tags) AS tag FROM '" + file(t, "a.json", `{"id":1,"tags":["a","b"]}`+"\n"+`{"id":2,"tags":[]}`) + "'"
	query(t, tags, "").wantAnswer(t, "tag;a;b")
	query(t, tags, "--schema tags: [string]").wantAnswer(t, "tag;a;b")
	json := file(t, "a.json", strings.Repeat(`{"amount":1}`+"\n", 1500)+`{"amount2":2}`)
	query(t, "SELECT sum(amount2) FROM '"+json+"'", "").wantAnswer(t, "sum;2")
}

func TestSelectAsPipelineGivesTheSameRows(t *testing.T) {
	t.Parallel()
	sql := withFiles(t)
	for text, flags := range map[string]string{
		"SELECT '${PATH}: #' AS a, -- ${B}\n\t'${{A}}' AS b, qty FROM SALES ORDER BY qty DESC;":                   "--from 2026-03-29",
		"SELECT land, sum(sales.qty) FROM SALES JOIN CITIES c USING (city) GROUP BY 1":                            "",
		"WITH sales AS (SELECT 2 AS qty) SELECT s.city FROM sales JOIN SALES s USING (qty)":                       "",
		"SELECT city, count(*) FROM SALES GROUP BY 1 ORDER BY 2 DESC LIMIT 1":                                     "",
		"WITH sales AS (SELECT sales.qty FROM SALES) SELECT * FROM sales":                                         "",
		"(SELECT qty FROM SALES ORDER BY abs(qty))":                                                               "",
		"SELECT DISTINCT ON (city) city, qty FROM SALES ORDER BY city, qty DESC":                                  "",
		"SELECT window_start, count(*) FROM tumble(SALES, at, INTERVAL '1 day') GROUP BY 1 ORDER BY window_start": "--zone Asia/Kolkata",
	} {
		t.Run(text, func(t *testing.T) {
			written := query(t, sql(text), strings.TrimSpace(flags+" --as-pipeline"))
			written.want(t, 0)
			pipeline := file(t, "p.yaml", written.stdout)
			millrace(t, "", "lint", pipeline).want(t, 0)
			lines := func(o outcome) []string { return slices.Sorted(strings.Lines(o.stdout)) }
			if want, got := query(t, sql(text), flags), query(t, pipeline, "--node query"); got.status != 0 || !slices.Equal(lines(got), lines(want)) {
				t.Errorf("the query gives %v, but its pipeline %v:\n%s", want, got, written.stdout)
			}
		})
	}
}

func TestSelectOfTopics(t *testing.T) {
	t.Parallel()
	sql := withFiles(t)
	p := newQueriedPipeline(t, queriedRows+`operators:
  daily: {from: in, aggregate: {by: city, window: {tumbling: 1d}, compute: {n: sum(n)}}}
  dated: {from: daily, map: {city: city, n: n}}
  totals: {from: in, aggregate: {by: city, compute: {total: sum(n)}}}
sinks:
  dated: {from: dated, topic: hours}
  totals: {from: totals, topic: totals}
`)
	p.produce("lima 01", "oslo 01")
	p.run()
	p.produce("oslo 02", "pisa 25")
	p.run()
	p.command("topic create shop.stock --config cleanup.policy=compact")
	p.send("shop.stock", `lima {"n":9}`, `oslo {"n":7}`, `riga {"n":7}`, `lima {"n":3}`)

	p.want("SELECT * FROM 'p:dated' JOIN 'p:totals' USING (city) ORDER BY 1", "", "city,n,total;lima,1,1;oslo,2,2")
	p.want("SELECT DISTINCT * FROM Shop.Stock", "", "n;3;7")
	p.want("SELECT count(*) FROM shop.stock", "--records", "count;4")
	p.want(`SELECT count(*) FROM "in" a, 'in' b, shop.stock`, "", "count;48")
	p.want(sql("SELECT land, stock.n FROM shop.stock JOIN CITIES ON lower(city) = record_key ORDER BY 1"), "", "land,n;Latvia,7;Peru,3")
	on := "--brokers " + p.addr
	query(t, "SELECT * FROM totals, nowhere", on).want(t, 1, "sql:1:23: the topic nowhere does not exist")
	query(t, "SELECT * FROM totals a, 'p:totals' b", on).want(t, 2, "both in the topic totals")
	query(t, `SELECT * FROM "in" JOIN shop.stock ON stock.record_key = city`, on+" --as-pipeline").want(t, 0, "keep_rows: true")

	following := start(t, "query", "SELECT city, n FROM 'p:totals' JOIN shop.stock s ON s.record_key = city ORDER BY n DESC LIMIT 1", "-b", p.addr, "--follow", "-o", "csv")
	await := func(line string) {
		following.waitFor(t, line, func() bool { return strings.Contains(following.stdout.String(), line) })
	}
	await("set,oslo,7,1") // the key is the rank
	p.send("shop.stock", `lima {"n":8}`)
	await("set,lima,8,1")
	if following.stop(t) != 0 {
		t.Errorf("interrupting --follow fails: %s", following.stderr.String())
	}
}

// A list was guessed as json, so t[1] was its second element.
func TestSelectGuessesArrays(t *testing.T) {
	from := " FROM '" + file(t, "a.json", `{"id":1,"t":["x","y"],"o":{"n":[10,null,9.5]},"mixed":[1,"x"]}`+"\n"+`{"id":2}`) + "' WHERE id = 1"
	query(t, `SELECT t[1] a, 'x' = ANY(t) b, o.n[3] c, t ->> 1 d, t @> '["y"]' e, t ? 'x' f`+from, "").wantAnswer(t, "a,b,c,d,e,f;x,true,9.5,y,true,true")
	query(t, "SELECT jsonb_array_elements_text(t) a"+from, "").wantAnswer(t, "a;x;y")
	query(t, "SELECT mixed[0] a"+from, "").wantAnswer(t, "a;1", "counts from 0")
	query(t, "SELECT 'x' = ANY(mixed)"+from, "").want(t, 2, "with @>")
	query(t, `SELECT mixed @> '["x"]' a`+from, "").wantAnswer(t, "a;true")
	long := file(t, "a.json", strings.Repeat(`{"id":1,"n":[1]}`+"\n", 20000)+`{"id":2,"n":[0.5]}`)
	query(t, "SELECT sum(n[1]) FROM '"+long+"'", "").wantAnswer(t, "sum;20000.5", "n: [float64")
}

func TestSelectAdvisesInSQL(t *testing.T) {
	from := " FROM '" + file(t, "a.csv", "id,shop,p\n1,north,\"$1,200.50\"\n2,south,$3.25\n") + "'"
	query(t, "SELECT sum(p)"+from, "").want(t, 2, "regexp_replace(…, '[^0-9.-]', '', 'g')::numeric")
	query(t, "SELECT sum(regexp_replace(p, '[^0-9.-]', '', 'g')::numeric)"+from, "").wantAnswer(t, "sum;1203.75", "read as text")
	query(t, "SELECT to_date(shop, 'YYYY')"+from, "").want(t, 1, "fit the pattern (in to_date(shop, 'YYYY')); guard the expression with CASE, or")
	query(t, "SELECT 'x'::json", "").want(t, 2, "row: the text is not JSON")
	query(t, "SELECT string_agg(a::text, ',' ORDER BY b) FROM generate_series(1, 400) a, generate_series(1, 300) b", "").want(t, 1, "use smaller")
}
