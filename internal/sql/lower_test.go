package sql_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	_ "github.com/millrace/millrace/connectors/file"
	_ "github.com/millrace/millrace/connectors/generate"
	_ "github.com/millrace/millrace/connectors/stdout"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/operators"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var update = flag.Bool("update", false, "rewrite the results in testdata, except PostgreSQL's")

const files = `
  staff: {file: testdata/staff.csv, format: csv, schema: {id: int64, name: string, team: int64|null, boss: int64|null, pay: int64|null, rank: int64|null}%[1]s}
  teams: {file: testdata/teams.csv, format: csv, schema: {id: int64, name: string, budget: decimal(2)|null}%[1]s}`

const topics = `
  clicks: {topic: clicks, schema: {user: int64, price: int64, at: timestamp, sent: timestamp}, event_time: {field: at, out_of_order: 0s}}
  views: {topic: views, schema: {user: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  events: {topic: events, schema: {meta: {kind: string, at: timestamp}}, event_time: {field: meta.at, out_of_order: 0s}}
  users: {topic: users, schema: {id: int64, city: string, born: timestamp}, table: id, event_time: {idle: 1s}}`

const indent = "      "

func plan(sources, query string) (*dsl.Graph, error) {
	file := "pipeline: p\noptions: {state_partitions: 2}\nsources:" + sources + "\noperators:\n  q:\n    sql: |\n" + indent + query + "\n"
	nothing := func(dsl.Edge, *operators.Table, bool) ([]*dsl.Node, error) { return nil, nil }
	return dsl.ParseUpTo("p.yaml", []byte(file), dsl.Catalog{}, dsl.UpTo{From: "q", Source: func(*dsl.Node) error { return nil }, Then: nothing})
}

// script compares the lines after each query of a file with those that run returns.
func script(t *testing.T, name string, rewrite bool, run func(query string) []string) {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(strings.TrimSpace(string(text)), "\n\n")
	for i, block := range blocks[1:] {
		head, _, _ := strings.Cut(block, "\n----")
		query := head[strings.LastIndexByte(head, '\n')+1:]
		got := strings.Join(append([]string{head, "----"}, run(query)...), "\n")
		if got != block && !rewrite {
			t.Errorf("got\n%s\nwant%s", got, block[len(head):])
		}
		blocks[i+1] = got
	}
	if !rewrite {
		return
	}
	if err := os.WriteFile(name, []byte(strings.Join(blocks, "\n\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestAnswers(t *testing.T) {
	for kind, setting := range map[string]string{"streams": "", "tables": ", table: id"} {
		t.Run(kind, func(t *testing.T) {
			script(t, "testdata/answers.txt", false, func(query string) []string { return answer(t, fmt.Sprintf(files, setting), query) })
		})
	}
}

// answer returns the rows of a query, the failed ones too, or its error.
func answer(t *testing.T, sources, query string) []string {
	g, err := plan(sources, query)
	return answerOf(t, g, err)
}

// answerOf is answer for the results of planning a query.
func answerOf(t *testing.T, g *dsl.Graph, err error) (lines []string) {
	if err == nil {
		_, err = engine.Once(t.Context(), engine.OnceOptions{Graph: g, TempDir: t.TempDir(), Rows: func(sink *dsl.Node, b *columnar.Batch) error {
			for row := range b.Rows {
				if b.Sel == nil || slices.Contains(b.Sel, int32(row)) {
					lines = append(lines, line(b, row))
				}
			}
			return nil
		}})
	}
	if err != nil {
		return []string{err.Error()}
	}
	slices.Sort(lines)
	return lines
}

// line writes a row as psql does.
func line(b *columnar.Batch, row int) string {
	var values []string
	for i, c := range b.Schema.Columns {
		switch column := b.Cols[i]; {
		case c.Name == "row_id":
		case column.IsNull(row):
			values = append(values, "NULL")
		case c.Type.Kind == columnar.Bool:
			values = append(values, column.ValueStr(row)[:1])
		case c.Type.Kind == columnar.Decimal:
			values = append(values, fmt.Sprint(columnar.DecimalToFloat(int64(column.(*array.Decimal64).Value(row)), c.Type.Scale)))
		default:
			values = append(values, strings.Clone(column.ValueStr(row)))
		}
	}
	return strings.Join(values, "|")
}

func TestSubqueryWithTwoRowsFailsItsRow(t *testing.T) {
	got := answer(t, fmt.Sprintf(files, ""), "SELECT (SELECT name FROM staff WHERE team = t.id) FROM teams t WHERE id = 2")
	if len(got) != 1 || !strings.Contains(got[0], "more than one row") {
		t.Errorf("got %q", got)
	}
}

// A subquery with two rows failed a query whose LIMIT 0 asks for no row. PostgreSQL computes nothing below that limit.
func TestNothingFailsBelowLimitZero(t *testing.T) {
	const failing = "(SELECT id, (SELECT name FROM staff WHERE team = t.id) AS x FROM teams t)"
	for query, want := range map[string]string{
		"SELECT x FROM " + failing + " f ORDER BY x LIMIT 0":                                                          "",
		"SELECT count(*) FROM (SELECT x FROM " + failing + " f GROUP BY x LIMIT 0) g":                                 "0",
		"SELECT id FROM staff WHERE name::int > 0 LIMIT 0 OFFSET 1":                                                   "",
		"SELECT ('x' || count(*))::int AS n FROM staff ORDER BY n LIMIT 0":                                            "",
		"SELECT name::int FROM staff UNION SELECT name::int FROM teams LIMIT 0":                                       "",
		"SELECT 1 FROM staff s FULL JOIN teams t ON s.name::int = t.name::int LIMIT 0":                                "",
		"SELECT 1 FROM staff s, teams t WHERE s.name::int = t.name::int LIMIT 0":                                      "",
		"SELECT rank() OVER (ORDER BY name::int) AS r FROM staff ORDER BY r LIMIT 0":                                  "",
		"VALUES ((SELECT name FROM staff)) LIMIT 0":                                                                   "",
		"SELECT (SELECT name::int FROM staff WHERE team = t.id LIMIT 0) FROM teams t WHERE id = 2":                    "NULL",
		"WITH f AS " + failing + " SELECT 1 FROM f a JOIN f b USING (x) LIMIT 0":                                      "",
		"WITH s AS (SELECT id FROM staff) SELECT count(*) FROM ((SELECT id FROM s LIMIT 0) UNION SELECT id FROM s) u": "6",
	} {
		for _, setting := range []string{"", ", table: id"} {
			if got := strings.Join(answer(t, fmt.Sprintf(files, setting), query), "\n"); got != want {
				t.Errorf("%s%s: got %q, want %q", query, setting, got, want)
			}
		}
	}
}

func TestRefusals(t *testing.T) {
	script(t, "testdata/refusals.txt", *update, func(query string) []string {
		_, err := plan(topics, query)
		all, ok := errors.AsType[spec.Errors](err)
		if !ok {
			return []string{fmt.Sprint(err)}
		}
		e := all[0]
		return []string{strings.Repeat(" ", e.Pos.Col-1-len(indent)) + "^", fmt.Sprintf("%s; %s [%s]", e.Msg, e.Hint, e.Rule)}
	})
}

// None of these queries has keep_rows, so each must forget its stream's rows.
func TestParts(t *testing.T) {
	script(t, "testdata/parts.txt", *update, func(query string) (lines []string) {
		g, err := plan(topics, query)
		if err != nil {
			return []string{err.Error()}
		}
		for _, n := range g.Nodes {
			switch {
			case n.Name == "q" && n.Table == nil:
				lines = append(lines, "a stream")
			case n.Name == "q":
				lines = append(lines, fmt.Sprint("a table with the key ", n.Table.Key))
			case n.PartOf == "q" && n.Op.Key != nil:
				lines = append(lines, fmt.Sprintf("%s: %s %s", n.Name, n.Verb, n.Op.StateLayout))
			}
		}
		return lines
	})
}

func TestComputedEventTime(t *testing.T) {
	const file = `
pipeline: p
sources:
  lines: {topic: lines, schema: {line: string}, event_time: {expr: timestamp(line), out_of_order: 0s}}
operators:
  timed: {from: lines, set: {at: %s}}
  q: {sql: "SELECT count(*) FROM tumble(timed, at, INTERVAL '1 hour') GROUP BY window_start"}
sinks:
  out: {from: q, stdout: {}}`
	for code, isEventTime := range map[string]bool{"timestamp(line)": true, "timestamp(date(line))": false} {
		g, err := dsl.Parse("p.yaml", fmt.Appendf(nil, file, code), dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		if closes := slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool { return n.Op != nil && n.Op.Timing != nil }); closes != isEventTime {
			t.Errorf("%s: the watermark closes the windows: %t", code, closes)
		}
	}
}

func TestLimits(t *testing.T) {
	doubling := "WITH t0 AS (SELECT * FROM users)"
	for i := range 40 {
		doubling += fmt.Sprintf(", t%d AS (SELECT * FROM t%d a, t%[2]d b)", i+1, i)
	}
	for query, want := range map[string]string{
		doubling + " SELECT 1 FROM t40":                                            "10000 columns",
		"SELECT 1" + strings.Repeat(" UNION ALL SELECT 1", 600):                    "500 operators",
		"SELECT 1" + strings.Repeat(", (SELECT max(id) FROM users)", 5000):         "500 operators",
		"SELECT * FROM hop(clicks, at, INTERVAL '1 second', INTERVAL '100 hours')": "2000 windows",
	} {
		if _, err := plan(topics, query); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %.200v, want the limit of %s", query, err, want)
		}
	}
}

func TestLongValues(t *testing.T) {
	rows := strings.Repeat("(NULL, NULL), ", 2000) + strings.Repeat("(1, 'a'), ", 3000)
	got := answer(t, fmt.Sprintf(files, ""), "SELECT count(*), sum(column1), max(column2) FROM (VALUES "+rows+"(0.5, 'b')) v")
	if !slices.Equal(got, []string{"5001|3000.5|b"}) {
		t.Errorf("got %.300q", got)
	}
}

// No query may panic, and no message may show a name that the lowering has made.
func FuzzLower(f *testing.F) {
	for _, name := range []string{"answers", "refusals", "parts"} {
		text, err := os.ReadFile("testdata/" + name + ".txt")
		if err != nil {
			f.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, "SELECT ") {
				f.Add(line)
			}
		}
	}
	f.Fuzz(func(t *testing.T, query string) {
		_, err := plan(topics+fmt.Sprintf(files, ""), query)
		if err != nil && strings.Contains(err.Error(), "__") && !strings.Contains(query, "__") {
			t.Error(err)
		}
	})
}

// A file has no times that a lookup could contradict.
func TestLookupOfAFileTakesEitherTime(t *testing.T) {
	for _, at := range []string{"c.at", "proctime()"} {
		if _, err := plan(topics+fmt.Sprintf(files, ", table: id"), "SELECT name FROM clicks c JOIN staff FOR SYSTEM_TIME AS OF "+at+" ON id = user"); err != nil {
			t.Error(err)
		}
	}
}
