package translate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate/scripts"
	"github.com/millrace/millrace/internal/text/calendar"
	_ "github.com/millrace/millrace/operators/builtin" // registers the aggregate functions
	"github.com/millrace/millrace/operators/columnar"
)

// parse reads an expression, and resolves its names as the lowering does.
func parse(t testing.TB, schema *columnar.Schema, sql string) (Env, *syntax.Expr) {
	t.Helper()
	env, tree, err := tryParse(schema, sql)
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return env, tree
}

func tryParse(schema *columnar.Schema, sql string) (Env, *syntax.Expr, error) {
	e, err := scripts.Parse(sql)
	return Env{Schema: schema, Quote: e.Quote, Column: func(id int) (string, Type) { return e.Columns[id], Type{} }}, e.Tree, err
}

func translateAny(env Env, e *syntax.Expr) (Value, error) {
	switch {
	case e.Kind == syntax.Call && (IsAggregate(e.Text) || e.Over != nil):
		return env.Aggregate(e)
	case e.Kind == syntax.Call && ReturnsSet(e.Text):
		return env.List(e)
	}
	return env.Expr(e)
}

func schemaOf(t testing.TB) *columnar.Schema {
	s, err := columnar.ParseSchema(`i: int64, d: decimal(2), f: float64, s: string, p: bool, day: date, at: timestamp, j: json, l: [int64], o: {x: int64}, m: {"*": string}`)
	must(t, err)
	return s
}

func valueOf(t *testing.T, sql string) Value {
	t.Helper()
	v, err := translateAny(parse(t, schemaOf(t), sql))
	if err != nil {
		t.Fatalf("%.80s: %v", sql, err)
	}
	return v
}

func TestCodeGrowsLinearly(t *testing.T) {
	for _, around := range []string{"nullif(%s, 1)", "greatest(%s, i)", "i / (%s)", "(%s)::float::int", "(%s BETWEEN 1 AND 2)::int",
		"CASE %s WHEN 1 THEN 2 WHEN 2 THEN 1 END", "length(lpad(s, %s))", "(%s IN (i, 1, NULL))::int", "l[%s]", "extract(year FROM age(day + %s, at))::int"} {
		var lengths []int
		for sql := "i"; len(lengths) < 8; {
			sql = fmt.Sprintf(around, sql)
			lengths = append(lengths, len(valueOf(t, sql).Code))
		}
		if lengths[7] > 3*lengths[3] {
			t.Errorf("%s: the lengths are %d", around, lengths)
		}
	}
}

func TestLongExpressions(t *testing.T) {
	many := func(n int, format string) string {
		var out strings.Builder
		for i := range n {
			fmt.Fprintf(&out, format, i)
		}
		return out.String()
	}
	for sql, fits := range map[string]bool{
		"i IN (" + many(9000, "1000%d, ") + "0)":                               true,
		"count(*) FILTER (WHERE s NOT IN (" + many(9000, "'%036d', ") + "''))": true,
		"CASE i + 1" + many(600, " WHEN %d THEN 'name'") + " END":              true,
		many(1000, "i = %d OR ") + "p":                                         true,
		many(500, "%d * i + ") + "i":                                           true,
		"i IN (" + many(20000, "%d, ") + "0)":                                  false,
		strings.Repeat("abs(", 100) + "i" + strings.Repeat(")", 100):           false,
	} {
		_, err := translateAny(parse(t, schemaOf(t), sql))
		if fault, failed := errors.AsType[*syntax.Error](err); failed == fits || failed && fault.Rule != "too-large" {
			t.Errorf("%.40s: %v", sql, err)
		}
	}
}

func TestSpellingChangesNoCode(t *testing.T) {
	for a, b := range map[string]string{
		"SUM( (i) )": "sum(i)", "count(1)": "count(*)", "CAST(f AS INTEGER)": "f::int", "p AND (i != 1 AND p)": "p and i <> 1 and p",
		"at + INTERVAL '60' MINUTE": "at + '1h'", "day = '2024-1-2'": "day = DATE '2024-01-02'", "d * .5": "d * 0.5",
	} {
		if x, y := valueOf(t, a).Code, valueOf(t, b).Code; x != y {
			t.Errorf("%s is %s, but %s is %s", a, x, b, y)
		}
	}
}

func TestOriginsLeadToTheSQL(t *testing.T) {
	env, tree := parse(t, schemaOf(t), "length('é') / s::int")
	v, err := env.Expr(tree)
	must(t, err)
	wrapped := Join([]Text{{Code: "ü"}, v.Wrap("(", ")")}, " + ")
	var got []string
	for _, o := range wrapped.Origins {
		got = append(got, string([]rune(wrapped.Code)[o.From:o.To])+" from "+env.Quote(o.SQL))
	}
	want := []string{`"é" from 'é'`, `len("é") from length('é')`, "s from s", "int(s) from s::int", v.Code + " from length('é') / s::int"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAsGivesTheCommonType(t *testing.T) {
	for sql, want := range map[string]string{
		"i, d, 0.125, NULL, '1'": "decimal(3)", "i, f, 0.1": "float64", "day, at, '2024-01-02'": "timestamp", "NULL, 'a'": "string",
		"l, NULL": "[int64]", "o, NULL": "[{x: int64}]", "at - at, '1 day'": "int64", "j, NULL": "json",
	} {
		env, row := parse(t, schemaOf(t), "("+sql+")")
		var types []Type
		for _, e := range row.Args {
			types = append(types, valueOf(t, env.Quote(e.Span)).Type)
		}
		to, err := Common(row.Span, types...)
		must(t, err)
		for _, e := range row.Args {
			v, err := env.As(e, to)
			must(t, err)
			p, err := expr.Compile(v.Code, env.Schema, expr.Options{Objects: true})
			must(t, err)
			if got := p.Type().Values(); got != want {
				t.Errorf("%s is %s, want %s", v.Code, got, want)
			}
		}
	}
}

func TestConstants(t *testing.T) {
	env, row := parse(t, schemaOf(t), "(2 * 1.3, NULL, i, ${N} * INTERVAL '1 mon 2 days')")
	if n, null, err := env.Integer(row.Args[0]); n != 3 || null || err != nil {
		t.Errorf("got %d, %t, %v", n, null, err)
	}
	if _, null, err := env.Integer(row.Args[1]); !null || err != nil {
		t.Errorf("NULL: got %t, %v", null, err)
	}
	if _, _, err := env.Integer(row.Args[2]); err == nil {
		t.Error("a column is a constant")
	}
	if v, err := env.Interval(row.Args[3]); v != (Interval{Months: 3, Days: 6}) || err != nil {
		t.Errorf("got %v, %v", v, err)
	}
}

func TestCurrentTime(t *testing.T) {
	env, tree := parse(t, schemaOf(t), "at > now() - INTERVAL '1 day 2 hours' AND day < current_date")
	env.Zone, _ = calendar.Zone("Europe/Berlin")
	env.Clock = true
	want := `at > add_days(now(), -1) - duration("2h") and day < date(now())`
	for range 2 {
		if v, err := env.Condition(tree); v.Code != want {
			t.Errorf("got %s, %v; want %s", v.Code, err, want)
		}
		env.Now, want = time.Unix(60, 0), strings.ReplaceAll(want, "now()", `timestamp("1970-01-01T00:01:00Z")`)
	}
}

func TestLocalTimes(t *testing.T) {
	const skipped = "the zone Europe/Berlin skips this time, so a timestamp without time zone cannot hold it; run the query in the zone UTC"
	for _, c := range []struct {
		zone, sql string
		want      string // the code, or its message
	}{
		{"UTC", "at::timestamp", "at"},
		{"Asia/Tokyo", "at::timestamp", "at"},
		{"Europe/Berlin", "at AT TIME ZONE 'UTC'", skipped},
		{"Asia/Tokyo", "at > localtimestamp - INTERVAL '1 hour'", `at > now() - duration("1h")`},
		{"Asia/Tokyo", "localtimestamp AT TIME ZONE 'UTC'", `timestamp(format_time(now(), "%F %T.%f"), "UTC")`},
	} {
		env, tree := parse(t, schemaOf(t), c.sql)
		env.Zone, _ = calendar.Zone(c.zone)
		env.Clock = true
		v, err := env.Expr(tree)
		must(t, err)
		if v.Code != c.want && !strings.Contains(v.Code, `fail("`+c.want+`")`) {
			t.Errorf("%s in %s is %s, want %s", c.sql, c.zone, v.Code, c.want)
		}
	}
}

// The sum of a count is numeric in PostgreSQL, so count(*) * 100 / sum(count(*)) OVER () keeps its fraction.
func TestTypesPassThroughColumns(t *testing.T) {
	v := valueOf(t, "count(*)")
	for _, sql := range []string{"sum(i)", "100 / i"} {
		env, tree := parse(t, schemaOf(t), sql)
		env.Column = func(int) (string, Type) { return "i", v.Type }
		next, err := translateAny(env, tree)
		must(t, err)
		v = next
	}
	if !v.Type.isFloat() {
		t.Errorf("%s is %s", v.Code, v.Type)
	}
}

var registerFunctions = sync.OnceValue(func() error {
	never := func(int64) int64 { panic("a program's function ran while the query was checked") }
	return errors.Join(expr.Register("riskScore", "", never), expr.Register("factorial", "", never), expr.Register("lcm", "", never))
})

func TestProgramsFunctions(t *testing.T) {
	must(t, registerFunctions())
	for sql, want := range map[string]string{"i / RISKSCORE(1)": "riskScore(1)", "factorial(i)": "reduce("} {
		if got := valueOf(t, sql).Code; !strings.Contains(got, want) {
			t.Errorf("%s is %s", sql, got)
		}
	}
	if v, err := translateAny(parse(t, schemaOf(t), "lcm(i)")); err == nil {
		t.Errorf("a name of PostgreSQL became %s", v.Code)
	}
	env, tree := parse(t, schemaOf(t), "i")
	if x := env.begin(tree).build("riskScore($1)", integer(1)); x.Code != "" {
		t.Errorf("a template called the program's function: %s", x.Code)
	}
}

func FuzzTranslate(f *testing.F) {
	for _, sql := range []string{"to_char(at + INTERVAL '1 day 02:00', 'FMDay \"x\" HH')", "s SIMILAR TO 'a%' OR i = ANY ('{1,NULL}')", "round(d / 1.50, 2)::text",
		"string_agg(DISTINCT format('%s', o.x), ',')", `j @> '{"a": [1]}'`, "to_date(regexp_replace(s, '(a)', '\\1'), 'YYYY-MM') < '2024-01-02'"} {
		f.Add(sql)
	}
	schema := schemaOf(f)
	f.Fuzz(func(t *testing.T, sql string) {
		env, tree, err := tryParse(schema, sql)
		if err != nil {
			return
		}
		if v, err := translateAny(env, tree); err == nil && (v.Code == "" || v.Type.Kind == columnar.Invalid) {
			t.Errorf("got %q of the type %s", v.Code, v.Type)
		}
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
