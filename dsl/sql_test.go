package dsl_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
)

const secretCity = `o'x" or 1=1 \`

var shopCatalog = dsl.Catalog{Getenv: func(name string) (string, bool) {
	value, ok := map[string]string{"CITY": secretCity, "LEAST": "-98765", "PREFIX": "hush.hush", "WAIT": "4321s"}[name]
	return value, ok
}}

// shop returns a pipeline whose operators begin on line 2, and include q.
func shop(operators string) string {
	return "operators:\n  " + strings.ReplaceAll(operators, "\n", "\n  ") + `
pipeline: shop
sources:
  orders: {topic: orders, schema: {id: int64, customer: int64, city: string, total: int64, at: timestamp}, event_time: &time {field: at, out_of_order: 0s}}
  payments: {topic: payments, schema: {id: int64, amount: int64, at: timestamp}, event_time: *time}
  customers: {topic: customers, schema: {name: string, city: string}, record: {id: int(key)}, table: id, event_time: {idle: 1s}}
sinks:
  out: {from: q, topic: out}
`
}

func shopQuery(query string) string {
	return shop(fmt.Sprintf("q: {sql: {query: %q, keep_rows: true}}", query))
}

func mustParse(t *testing.T, file string) *dsl.Graph {
	t.Helper()
	g, err := dsl.Parse("t.yaml", []byte(file), shopCatalog)
	if err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	return g
}

func explained(t *testing.T, g *dsl.Graph, format dsl.Format) string {
	t.Helper()
	var b strings.Builder
	if err := dsl.Explain(&b, g, format); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func paragraphs(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n\n")
}

// storedPlan describes the operators of q that decide what it stores: the keyed ones, and all before them.
func storedPlan(g *dsl.Graph) string {
	var lines []string
	feeds := map[*dsl.Node]bool{}
	for _, n := range slices.Backward(g.Nodes) {
		if n.Kind != dsl.Operator || n.PartOf == "" || !feeds[n] && (n.Op.Key == nil || n.Op.Regroups) {
			continue
		}
		line := fmt.Sprintf("%s: %s of %v\n", n.Name, n.Verb, n.Inputs)
		for _, note := range n.Op.Notes {
			line += "    " + note.String() + "\n"
		}
		if n.Op.Key != nil {
			line += fmt.Sprintf("    columns %v\n    layout %s\n", n.Schema.Names(), n.Op.StateLayout)
		}
		lines = slices.Insert(lines, 0, line)
		for _, e := range slices.Concat(n.Inputs...) {
			feeds[e.From] = true
		}
	}
	return strings.Join(lines, "")
}

// Each paragraph of plans.sql has spellings of one query, which must all store the same. The golden file is a storage
// format: once a plan is released, a change to it edits users' pipelines, and needs an upgrade step.
func TestSQLPlans(t *testing.T) {
	var all strings.Builder
	for _, paragraph := range paragraphs(t, "testdata/sql/plans.sql") {
		spellings := strings.Split(paragraph, "\n")
		g := mustParse(t, shopQuery(spellings[0]))
		fmt.Fprintf(&all, "-- %s\n%s\n", spellings[0], storedPlan(g))
		checkYAML(t, g)
		for _, other := range spellings[1:] {
			if got := storedPlan(mustParse(t, shopQuery(other))); got != storedPlan(g) {
				t.Errorf("%s\nstores\n%s\nwant\n%s", other, got, storedPlan(g))
			}
		}
	}
	dsl.Golden(t, "testdata/sql/plans.golden", all.String())
}

// checkYAML checks that the file with the parts gives the same nodes as the file with the queries.
func checkYAML(t *testing.T, g *dsl.Graph) {
	t.Helper()
	nodes := func(g *dsl.Graph) (all []string) {
		var d struct{ Nodes []map[string]any }
		if err := json.Unmarshal([]byte(explained(t, g, dsl.JSON)), &d); err != nil {
			t.Fatal(err)
		}
		for _, n := range d.Nodes {
			delete(n, "sql")
			delete(n, "part_of")
			all = append(all, fmt.Sprintln(n))
		}
		slices.Sort(all)
		return all
	}
	file := explained(t, g, dsl.YAML)
	if got, want := nodes(mustParse(t, file)), nodes(g); !slices.Equal(got, want) || strings.Contains(file, "sql:") {
		t.Errorf("%s\nhas the nodes\n%s\nwant\n%s", file, got, want)
	}
}

// Each paragraph of messages.txt has operators. The golden file has their errors or warnings.
func TestSQLMessages(t *testing.T) {
	var all strings.Builder
	for _, operators := range paragraphs(t, "testdata/sql/messages.txt") {
		g, err := dsl.Parse("t.yaml", []byte(shop(operators)), shopCatalog)
		fmt.Fprintln(&all, operators)
		if err != nil {
			fmt.Fprintf(&all, "%v\n\n", err)
			continue
		}
		for _, w := range dsl.Lint(g) {
			if w.Pos.Line <= 2+strings.Count(operators, "\n") {
				fmt.Fprintln(&all, "warning:", w)
			}
		}
		fmt.Fprintln(&all)
	}
	dsl.Golden(t, "testdata/sql/messages.golden", all.String())
}

func TestSQLKeysApplyToAllParts(t *testing.T) {
	g := mustParse(t, shop(`# Orders by minute.
q:
  description: busy minutes
  was: old
  parallelism: 3
  on_error: route
  sql:
    lateness: ${WAIT}
    query: >
      SELECT upper(city) AS city, window_start, count(*) AS n
      FROM tumble(orders, at, INTERVAL '1 minute')
      WHERE city <> '${CITY}' AND total > ${LEAST} GROUP BY 1, 2`)+`  late: {from: q.late, stdout: }
  failed: {from: [q.errors, orders.errors], topic: failed}
`)
	checkYAML(t, g)
	dsl.Golden(t, "testdata/sql/explain.golden", explained(t, g, dsl.YAML)+"\n"+explained(t, g, dsl.Mermaid)+"\n"+explained(t, g, dsl.Text))
}

func TestSQLVariablesAreNotShown(t *testing.T) {
	g := mustParse(t, shopQuery(`SELECT count(*) FILTER (WHERE city LIKE '_${PREFIX}%x'), sum(total + ${LEAST}), max(city || '${CITY}')
		FROM tumble(orders, at, INTERVAL '${WAIT}') GROUP BY window_start`))
	shown := explained(t, g, dsl.Text) + explained(t, g, dsl.JSON)
	var file strings.Builder
	err := dsl.Explain(&file, g, dsl.YAML)
	if !strings.Contains(fmt.Sprint(err), "write the value into the query") {
		t.Errorf("a file whose expressions would differ is not refused: %v", err)
	}
	for _, value := range []string{"hush", "98765", "1=1"} {
		if all := fmt.Sprint(shown, file.String(), err); strings.Contains(all, value) {
			t.Errorf("%s is shown in\n%s", value, all)
		}
	}
}

// A part whose name is shortened must find its state too.
func TestSQLWasWithLongNames(t *testing.T) {
	const query = `sql: "WITH orders_of_each_city_in_the_whole_world AS (SELECT DISTINCT city FROM orders) SELECT count(*) FROM orders_of_each_city_in_the_whole_world"`
	long := strings.Repeat("n", 40)
	parse := func(name, was string) *dsl.Graph {
		return mustParse(t, shop(fmt.Sprintf("%s: {%s, was: %s}\nq: {from: %[1]s, filter: 'true'}", name, query, was)))
	}
	for old, now := range map[string]string{"a": long, long: "a"} {
		before, after := parse(old, "null"), parse(now, old)
		checkYAML(t, after)
		for i, n := range after.Nodes {
			if n.PartOf != "" && n.Op.Key != nil && n.Was != before.Nodes[i].Name {
				t.Errorf("%s was %s, want %s", n.Name, n.Was, before.Nodes[i].Name)
			}
		}
	}
}

func TestSQLInTheJSONSchema(t *testing.T) {
	schema, err := dsl.JSONSchema(catalog)
	if err != nil {
		t.Fatal(err)
	}
	compiled := dsl.CompileSchema(t, schema)
	for operator, valid := range map[string]bool{
		"sql: SELECT 1": true, "sql: {query: SELECT 1, lateness: 1s}": true, "from: orders, sql: SELECT 1": false, "filter: id > 1": false,
	} {
		var file map[string]any
		if err := yaml.Unmarshal([]byte(shop("q: {"+operator+"}")), &file); err != nil {
			t.Fatal(err)
		}
		if err := compiled.Validate(file); valid != (err == nil) {
			t.Errorf("%s: %v", operator, err)
		}
	}
}

// A program could register an operator of this name before there were queries.
func TestOwnOperatorNamedSQL(t *testing.T) {
	filter, _ := operators.Default.Lookup("filter")
	own, registry := *filter, &operators.Registry{}
	own.Name = "sql"
	for _, s := range append(operators.Default.List(), &own) {
		if err := registry.Add(s); err != nil {
			t.Fatal(err)
		}
	}
	g, err := dsl.Parse("t.yaml", []byte(shop("q__a: {from: orders, sql: total > 1}\nq: {from: q__a, sql: id > 1}")), dsl.Catalog{Operators: registry})
	if err != nil || !strings.Contains(explained(t, g, dsl.Text), "operator q: sql") {
		t.Fatalf("the operator is not used: %v", err)
	}
}
