package dsl_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

const (
	wholeShop = `shop: {postgres: {url: "postgres://u:hunter2@db/shop", tables: ["*", "hr.*"], exclude: [tmp_*], exclude_columns: ["*.hash"]}}`
	sales     = "sales: {from: shop.orders, schema: {id: int64}, table: id}"
	copySink  = `copy: {from: shop, postgres: {url: "postgres://db/reports", tables: "shop.{table}"}}`
)

func parseCopy(sources, operators, sinks, rest string) (*dsl.Graph, error) {
	text := "pipeline: p\nsources:\n  " + sources + "\n  " + wholeShop + "\noperators:\n  " + operators + "\nsinks:\n  " + sinks + "\n" + rest
	return dsl.Parse("t.yaml", []byte(text), catalog)
}

func TestOneTableOfManyIsAnOrdinaryMember(t *testing.T) {
	const (
		staff = `staff: {from: 'shop.hr."A.b"', schema: {id: int64}, table: id, postgres: {toast: error}}`
		query = "n: {sql: SELECT count(*) AS n FROM sales JOIN staff USING (id)}"
		out   = "out: {from: n, topic: out}"
	)
	for sinks, want := range map[string]string{
		out + "\n  " + copySink: `(?s)tables +\*, hr\.\*; exclude tmp_\*; exclude_columns \*\.hash\n.*changefeed +shop, sales, staff\n.*tables +shop\.\{table\}\n`,
		out:                     `changefeed +sales, staff\n`, // nothing needs the other tables
	} {
		g, err := parseCopy(sales+"\n  "+staff, query, sinks, "")
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		if err := dsl.Explain(&text, g, dsl.Text); err != nil || !regexp.MustCompile(want).MatchString(text.String()) || len(dsl.Lint(g)) > 0 {
			t.Errorf("want %s, got %v, %v\n%s", want, err, dsl.Lint(g), &text)
		}
		for _, n := range g.Nodes {
			if strings.Contains(g.YAML(n), "hunter2") {
				t.Errorf("the password shows in %s", g.YAML(n))
			}
			if n.Name == "staff" && (n.Config.Get("table").Text != `hr."A.b"` || n.Config.Get("toast").Text != "error") {
				t.Errorf("staff has %+v", n.Config)
			}
		}
	}
}

func TestManyTablesAreNotOne(t *testing.T) {
	for _, c := range []struct{ sources, operators, sinks, rest, want string }{
		{operators: "f: {from: shop, filter: 'true'}", want: "only a sink can read"},
		{operators: "f: {sql: SELECT * FROM shop}", want: "only a sink can read"},
		{operators: "f: {from: shop.orders, filter: id > 1}", want: "the columns of shop.orders are not declared"},
		{operators: "f: {sql: SELECT id FROM shop.orders}", want: "the columns of shop.orders are not declared"},
		{sinks: "o: {from: shop.orders, stdout: {}}", want: "lint --connect"},
		{sinks: "o: {from: shop, stdout: {}}", want: "writes only one"},
		{sinks: "o: {from: shop, file: '{table}.json'}", want: "writes only one"},
		{sinks: "o: {from: shop, topic: all}", want: "{table}"},
		{sinks: "o: {from: shop, postgres: {url: 'postgres://db/x', table: t}}", want: "tables"},
		{sources: "crm: {mysql: {url: 'mysql://u@db/crm', tables: '*'}}", sinks: "o: {from: [shop, crm], topic: 'a.{table}'}", want: "cannot be merged"},
		{sources: "crm: {postgres: {url: 'postgres://db/crm', tables: '*'}, event_time: {arrival: true}}", want: "has no schema, table"},
		{sources: "s: {from: shop, schema: {id: int64}}", want: "must name one table"},
		{sources: "s: {from: [shop.a], schema: {id: int64}}", want: "must name one table"},
		{sources: "s: {from: s.a, schema: {id: int64}}", want: "must name one table"},
		{sources: "s: {from: shop.tmp_a, postgres: {changes: inserts}, schema: {id: int64}}", want: "leaves out the table tmp_a"},
		{sources: "s: {from: shop.other.a, postgres: {changes: inserts}, schema: {id: int64}}", want: "leaves out the table"},
		{sources: "s: {from: shop.users, postgres: {changes: inserts}, schema: {hash: string}}", want: "leaves out the column users.hash"},
		{sources: "s: {from: shop.a, schema: {id: int64}, postgres: {table: b}}", want: "cannot set table"},
		{sources: "s: {from: shop.a}", want: "schema"},
		{rest: "tests: [{name: a, steps: [{in: {shop: [{id: 1}]}}]}]", want: "a test has no rows for it"},
	} {
		_, err := parseCopy(c.sources, c.operators, c.sinks+"\n  "+copySink, c.rest)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestFollowersKnowTheirUsedColumns(t *testing.T) {
	const sources = `pipeline: p
sources:
  shop: {postgres: {url: "postgres://db/shop", tables: "*"}}
  t: {from: shop.t, schema: {id: int64, a: int64, b: int64, at: timestamp}, table: id}
  u: {from: shop.u, schema: {id: int64}, table: id}
  s: {from: shop.s, postgres: {changes: inserts}, schema: {id: int64}}
sinks:
  out: {from: q, stdout: {}}
  rest: {from: u, stdout: {}}
  more: {from: s, stdout: {}}
operators:
`
	for operator, want := range map[string]string{
		`sql: "SELECT * FROM t"`: "",
		`sql: "SELECT a, count(*) AS n FROM t WHERE b > 0 GROUP BY a"`:                                            "at",
		`sql: "SELECT a, count(*) AS n FROM t JOIN u ON u.id = t.b GROUP BY a"`:                                   "at",
		`sql: "SELECT u.id FROM u WHERE EXISTS (SELECT 1 FROM t WHERE t.a = u.id)"`:                               "b at",
		`map: {id: id, a: a}, from: j}` + "\n" + `  j: {from: {left: s, right: t}, join: {on: id, where: b > id}`: "at",
		`sql: "SELECT id, sum(a) OVER (PARTITION BY b) AS total FROM t"`:                                          "at",
		`sql: "SELECT id FROM t ORDER BY a LIMIT 3"`:                                                              "b at",
		`sql: "SELECT id, rank() OVER (ORDER BY b) AS r FROM t"`:                                                  "a at",
		`sql: "SELECT a, count(*) AS n FROM t WHERE at > now() - INTERVAL '1 day' GROUP BY a"`:                    "b",
	} {
		g, err := dsl.Parse("p.yaml", []byte(sources+"  q: {"+operator+"}\n"), dsl.Catalog{})
		if err != nil {
			t.Errorf("%s: %v", operator, err)
			continue
		}
		for _, n := range g.Nodes {
			if n.Name != "t" {
				continue
			}
			if got := strings.Join(n.Source.Origin.(interface{ Unused() []string }).Unused(), " "); got != want {
				t.Errorf("%s: unused are %q, want %q", operator, got, want)
			}
		}
	}
}
