package syntax

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

var update = flag.Bool("update", false, "rewrite the results in testdata")

var variables = strings.NewReplacer("${N}", " 5\n", "${MINUS}", "-2", "${YES}", "TRUE", "${TEXT}", `x' OR '\n`, "${TOPIC}", "a b")

func expand(raw string) (string, error) {
	if strings.Contains(raw, "${UNSET}") {
		return "", errors.New("UNSET is not set")
	}
	return variables.Replace(raw), nil
}

// A script has a query on each line, and its result indented below it.
func readScript(t testing.TB, name string) string {
	script, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(script)
}

func runScript(t *testing.T, name string, result func(query string) string) {
	script := readScript(t, name)
	var got strings.Builder
	for line := range strings.Lines(script) {
		switch line[0] {
		case '\t':
		case '\n', '#':
			got.WriteString(line)
		default:
			entry := line + "\t" + result(strings.TrimSuffix(line, "\n")) + "\n"
			if !*update && !strings.Contains(script, entry) {
				t.Errorf("%s differs; run with -update if this is right:\n%s", name, entry)
			}
			got.WriteString(entry)
		}
	}
	if *update {
		if err := os.WriteFile("testdata/"+name, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func mustParse(t *testing.T, query string) *Statement {
	t.Helper()
	s, err := Parse(query, expand)
	if err != nil {
		t.Fatalf("%.200s: %v", query, err)
	}
	return s
}

// show prints a tree without its spans and empty fields.
func show(tree any) string {
	switch n := tree.(type) {
	case Ident:
		if n.Quoted {
			return `"` + n.Name + `"`
		}
		return n.Name
	case Item:
		return strings.TrimSuffix(show(n.Expr)+" as "+show(n.As), " as ")
	case *Source:
		if n.CTE != nil {
			return fmt.Sprintf("cte@%d", n.CTE.Name.From)
		}
		return show(n.Ident) + showFields(Source{Literal: n.Literal})
	case *Expr:
		return showExpr(*n)
	}
	switch v := reflect.Indirect(reflect.ValueOf(tree)); v.Kind() {
	case reflect.Struct:
		return showFields(v.Interface())
	case reflect.Slice:
		var all []string
		for _, element := range v.Seq2() {
			all = append(all, show(element.Interface()))
		}
		return "(" + strings.Join(all, ", ") + ")"
	}
	return fmt.Sprint(tree)
}

func showExpr(e Expr) string {
	kinds := map[Kind]string{Null: "null", Star: "*", Cast: "cast", Case: "case", CaseOf: "case of", Row: "row", Array: "array",
		Member: "member ", Scalar: "scalar", Exists: "exists", Any: "any", ArrayOf: "array"}
	text := kinds[e.Kind] + e.Text
	if e.Kind == String {
		text = "'" + text + "'"
	}
	for _, name := range e.Path {
		text += show(name) + "."
	}
	if e.Path != nil {
		text = strings.TrimSuffix(text, ".")
	}
	if e.Args != nil || e.Kind == Call {
		text += show(e.Args)
	}
	e.Kind, e.Text = 0, ""
	e.Path, e.Args = nil, nil
	return text + showFields(e)
}

func showFields(node any) string {
	var all []string
	for field, v := range reflect.ValueOf(node).Fields() {
		if !v.IsZero() && field.Type != reflect.TypeFor[Span]() {
			all = append(all, field.Name+":"+show(v.Interface()))
		}
	}
	if all == nil {
		return ""
	}
	return "{" + strings.Join(all, " ") + "}"
}

func TestExpressions(t *testing.T) {
	runScript(t, "expressions.txt", func(text string) string {
		return show(mustParse(t, "SELECT "+text).Query.Select.Items)
	})
}

func TestQueries(t *testing.T) {
	runScript(t, "queries.txt", func(query string) string { return show(mustParse(t, query).Query) })
}

func TestErrors(t *testing.T) {
	runScript(t, "errors.txt", func(query string) string {
		_, err := Parse(query, expand)
		e, ok := errors.AsType[*Error](err)
		if !ok {
			t.Fatalf("%s: got %v, want an *Error", query, err)
		}
		return fmt.Sprintf("%d «%s» %s: %v", e.From, string([]rune(query)[e.From:e.To]), e.Rule, e)
	})
}

func TestSpellingsGiveTheSameTree(t *testing.T) {
	for _, pair := range [][2]string{
		{"\uFEFFselect\u00a0a -- x\r\nFROM\u200b /* /* y */ */t;; -- z", "SELECT a FROM t"},
		{"SELECT 'a' -- x\n 'b', E'\\n\\t'", "SELECT 'ab', '\n\t'"},
		{"SELECT a+--x\n1, a*/**/2", "SELECT a + 1, a * 2"},
		{"TABLE t", "((SELECT ALL*FROM t LIMIT ALL))"},
		{"SELECT a OFFSET 2 ROWS FETCH NEXT ROW ONLY", "SELECT a LIMIT 1 OFFSET 2"},
		{"(SELECT a ORDER BY b ASC NULLS LAST) LIMIT 1", "SELECT a ORDER BY b LIMIT 1"},
		{"SELECT 1 FROM a CROSS JOIN b", "SELECT 1 FROM a, b"},
		{"SELECT 1 FROM (a JOIN b ON c) x", "SELECT 1 FROM (SELECT * FROM a INNER JOIN b ON c) AS x"},
		{"SELECT 1 FROM a JOIN b JOIN c ON x ON y", "SELECT 1 FROM a JOIN (b JOIN c ON x) ON y"},
		{"SELECT 1 FROM TABLE(HOP(TABLE t, DESCRIPTOR(at), a, b))", "SELECT 1 FROM hop(t, at, a, b)"},
		{"SELECT 1 GROUP BY ALL (a, b), ()", "SELECT 1 GROUP BY a, b"},
		{"SELECT EXISTS (SELECT FROM t)", "SELECT EXISTS (SELECT 1 FROM t)"},
		{"SELECT f() OVER (ORDER BY a)", "SELECT f() OVER (ORDER BY a RANGE UNBOUNDED PRECEDING EXCLUDE NO OTHERS)"},
		{
			"SELECT f() OVER V WINDOW w AS (PARTITION BY a), v AS (w ORDER BY b ROWS 1 PRECEDING) ORDER BY g() OVER (w ORDER BY c)",
			"SELECT f() OVER (PARTITION BY a ORDER BY b ROWS 1 PRECEDING) ORDER BY g() OVER (PARTITION BY a ORDER BY c)",
		},
	} {
		if got, want := show(mustParse(t, pair[0]).Query), show(mustParse(t, pair[1]).Query); got != want {
			t.Errorf("%s:\n got %s\nwant %s", pair[0], got, want)
		}
	}
}

func TestColumnNames(t *testing.T) {
	for text, want := range map[string]string{
		"a": "", "(SELECT 1)": "", "a + 1": "?column?", "COUNT(*)": "count", "t.a::int": "a", "1::text::int": "int4", "DATE 'x'": "date",
		"a[1]": "a", "(a).b": "b", "CASE WHEN a THEN b END": "case", "CASE WHEN a THEN b ELSE c END": "c", "trim(a)": "btrim",
		"position(a IN b)": "position", "current_timestamp": "current_timestamp", "a AT TIME ZONE b": "timezone",
		"EXISTS (SELECT 1)": "exists", "ARRAY[1]": "array", "(SELECT max(a))::int": "max",
	} {
		if got := mustParse(t, "SELECT "+text).Query.Select.Items[0].Name; got != want {
			t.Errorf("%s is named %q, want %q", text, got, want)
		}
	}
}

func TestSpans(t *testing.T) {
	s := mustParse(t, "SELECT 'é${TEXT}', (a +\r\n  ${N}) * -b::int, sum(x) OVER (), a NOT IN (SELECT 1) FROM t u LEFT JOIN v ON true ORDER BY 1")
	items, from := s.Query.Select.Items, s.Query.Select.From
	for want, at := range map[string]Span{
		"'é${TEXT}'":           items[0].Expr.Span,
		"(a + ${N}) * -b::int": items[1].Expr.Span,
		"a + ${N}":             items[1].Expr.Args[0].Span,
		"b::int":               items[1].Expr.Args[1].Args[0].Span,
		"sum(x) OVER ()":       items[2].Expr.Span,
		"a NOT IN (SELECT 1)":  items[3].Expr.Span,
		"t u":                  from.Join.Left.Span,
		"LEFT JOIN":            from.Join.Span,
		"ORDER BY":             s.Query.OrderAt,

		"SELECT 'é${TEXT}', (a + ${N}) * -b::int, sum(x) OVER (), a N…": s.Query.Span,
	} {
		if got := s.Quote(at); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestInputs(t *testing.T) {
	s := mustParse(t, `WITH a AS (TABLE a), b AS (SELECT 1 FROM A, c), c AS (WITH d AS (TABLE b) TABLE d) SELECT (SELECT 1 FROM d) FROM c, 'a', "B", w.late`)
	if got, want := show(s.Inputs), `(a, c, d, "a"{Literal:true}, "B", w.late)`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWithoutVariables(t *testing.T) {
	if s, err := Parse("SELECT '${N}'", nil); err != nil || s.Query.Select.Items[0].Expr.Text != "${N}" {
		t.Errorf("the text was not kept: %v", err)
	}
	if _, err := Parse("SELECT ${N}", nil); err == nil {
		t.Error("a variable was accepted")
	}
}

func TestIsQuery(t *testing.T) {
	for text, want := range map[string]bool{
		"select 1": true, "\uFEFF-- a\n/* b */ ((WITH\na": true, "SELECT ‘": true,
		"": false, "select": false, "select.csv": false, "with-tax": false, "selected rows.csv": false, "/*.csv": false, `"select" a`: false,
	} {
		if IsQuery(text) != want {
			t.Errorf("IsQuery(%q) is not %v", text, want)
		}
	}
}

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		start, before, middle, after string
		fits, exceeds                int
	}{
		{"SELECT ", "(", "1", ")", 900, 1100},
		{"SELECT ", "NOT ", "a", "", 900, 1100},
		{"SELECT ", "1 + ", "1", "", 900, 1100},
		{"SELECT ", "", "a", "::int", 900, 1100},
		{"SELECT ", "a = 1 OR ", "b", "", 10_000, 120_000},
		{"SELECT ", "(", "a", " BETWEEN SYMMETRIC 1 AND 2)", 5, 100},
		{"", "(", "SELECT 1", ")", 900, 1100},
		{"", "SELECT 1 UNION ", "SELECT 1", "", 900, 1100},
		{"", "SELECT * FROM (", "SELECT 1", ") t", 400, 600},
		{"SELECT 1 FROM ", "t, ", "t", "", 900, 1100},
		{"SELECT 1 FROM ", "t JOIN ", "t", " ON a", 900, 1100},
		{"SELECT 1 GROUP BY ", "GROUPING SETS (", "a", ")", 900, 1100},
		{"SELECT 1 GROUP BY ", "ROLLUP (a), ", "a", "", 8, 9},
		{"SELECT 1 GROUP BY CUBE (", "a, ", "a)", "", 7, 70},
		{"SELECT 1 GROUP BY ROLLUP (", "a, ", "a)", "", 254, 255},
	} {
		query := func(n int) string {
			return c.start + strings.Repeat(c.before, n) + c.middle + strings.Repeat(c.after, n)
		}
		mustParse(t, query(c.fits))
		_, err := Parse(query(c.exceeds), nil)
		if e, ok := errors.AsType[*Error](err); !ok || e.Rule != "too-large" {
			t.Errorf("%s, %d times: got %v", query(1), c.exceeds, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for name, prefix := range map[string]string{"expressions.txt": "SELECT ", "queries.txt": "", "errors.txt": ""} {
		for line := range strings.Lines(readScript(f, name)) {
			if !strings.ContainsAny(line[:1], "\t\n#") {
				f.Add(prefix + line)
			}
		}
	}
	f.Add("SELECT '\xff'")
	f.Fuzz(func(t *testing.T, text string) {
		IsQuery(text)
		s, err := Parse(text, expand)
		if err != nil {
			e, ok := errors.AsType[*Error](err)
			if !ok || e.Rule == "" || e.From < 0 || e.From > e.To || e.To > utf8.RuneCountInString(text) {
				t.Fatalf("%#v", err)
			}
			return
		}
		// The query's span holds all that matters.
		again := mustParse(t, strings.Repeat(" ", s.Query.From)+string([]rune(text)[s.Query.From:s.Query.To]))
		if !reflect.DeepEqual(s.Query, again.Query) {
			t.Fatalf("got %s, then %s", show(s.Query), show(again.Query))
		}
	})
}
