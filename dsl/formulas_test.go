package dsl_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func TestFormulasAreChecked(t *testing.T) {
	for operator, want := range map[string]string{
		`aggregate: {compute: {x: n + count()}}`:                                       "6:47: column n has a value in each row, but stands outside of an aggregate function",
		`aggregate: {compute: {x: count(), y: x * 2}}`:                                 "the columns of compute do not see each other",
		`aggregate: {compute: {x: max(sum(n))}}`:                                       "6:51: sum cannot stand inside max",
		`aggregate: {compute: {x: count() where n > 1 / count()}}`:                     "to end the condition sooner, put the call in parentheses",
		`aggregate: {compute: {x: sum(n) / count() where n > 1}}`:                      "6:64: it is unclear which part this where belongs to",
		`aggregate: {compute: {x: count() + upper(count())}}`:                          "6:63: s of upper must be string",
		`aggregate: {compute: {x: 2 * avgg(n)}}`:                                       "did you mean avg?",
		`aggregate: {compute: {x: 1 + 1}}`:                                             "compute needs at least one aggregate function",
		`aggregate: {by: [n], compute: {n: count() + 1}}`:                              `column "n" is taken`,
		`aggregate: {by: [hour(at)], compute: {x: count()}}`:                           "give the expression a name: {name: 'hour(at)'}",
		`aggregate: {by: {n: n % 2}, compute: {x: sum(n)}}`:                            "the key n hides the column of that name, which compute reads",
		`aggregate: {by: [k: n % 2, k: n % 3], compute: {x: count()}}`:                 "[duplicate]",
		`aggregate: {by: {k: 'split(text, " ")'}, compute: {x: count()}}`:              "cannot be a key",
		`dedup: {by: {text: lower(text)}, within: 1h}`:                                 `column "text" already exists`,
		`aggregate: {window: {tumbling: 1h}, compute: {x: previous(n)}}`:               "previous needs a trailing window",
		`aggregate: {compute: {x: next(n)}}`:                                           "next needs a trailing window",
		`aggregate: {window: {last: unlimited}, compute: {x: next(n)}}`:                "next needs a time bound",
		`aggregate: {window: {last: 1h, next: 1h}, compute: {x: sum(n)}}`:              "no column of compute calls next",
		`aggregate: {window: {tumbling: 1h, next: 1h}, compute: {x: next(n)}}`:         "does not apply to a tumbling window",
		`aggregate: {window: {next: 1h}, compute: {x: next(n) + sum(n)}}`:              "sum reads earlier rows",
		`aggregate: {window: {next: 1h}, compute: {x: next(n) where n > 1}}`:           "next takes no condition",
		`aggregate: {window: {last_rows: 2}, compute: {x: 'previous(n, 2)'}}`:          "write last_rows: 3",
		`aggregate: {window: {last: 1h}, compute: {x: 'previous(n, 1001)'}}`:           "from 1 to 1000",
		`aggregate: {window: {last: 1h}, compute: {x: previous()}}`:                    "previous takes a value",
		`aggregate: {window: {last: 1h}, compute: {x: sum(n - previous(n))}}`:          "compute previous(n) in an aggregate before this one",
		`aggregate: {window: {last: 1h}, expire: 1d, compute: {x: n - previous(n)}}`:   "expire does not apply",
		`aggregate: {by: [n], window: {last: unlimited}, compute: {x: count()}}`:       "warning: this window keeps every key forever",
		`aggregate: {by: [n], window: {last_rows: 3}, compute: {x: count()}}`:          "warning: this window keeps every key forever",
		`aggregate: {window: {last: unlimited}, expire: 1d, compute: {x: collect(n)}}`: "warning: collect keeps the values of a key",
	} {
		got := ""
		if g, err := parseOperator("from: clicks, " + operator); err != nil {
			got = err.Error()
		} else {
			for _, w := range dsl.Lint(g) {
				got += "warning: " + w.Msg + "\n"
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s gives\n%s\nwant %q in it", operator, got, want)
		}
	}
}

// layoutOf returns the state layout of an aggregate of clicks.
func layoutOf(t *testing.T, settings string) string {
	t.Helper()
	g, err := parseOperator("from: clicks, aggregate: {" + settings + "}")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range g.Nodes {
		if n.Name == "it" {
			return n.Op.StateLayout.String()
		}
	}
	return ""
}

func TestStateDependsOnCallsAndKeysAlone(t *testing.T) {
	for _, same := range [][]string{
		{`compute: {x: avg(n)}`, `compute: {y: 'round(avg(n), 2)'}`, `compute: {x: avg(n), y: avg((n)) * avg( n )}`},
		{`compute: {a: count(), b: sum(n)}`, `compute: {x: sum(n) / count()}`, `compute: {x: 'max(count(), 1) / sum(n)', b: sum(n)}`},
		{`by: [n], compute: {x: count()}`, `by: {n: n}, compute: {x: count()}`},
		{`by: {k: n % 2}, compute: {x: count()}`, `by: [k: (n%2)], compute: {x: count()}`},
	} {
		for _, other := range same[1:] {
			if a, b := layoutOf(t, same[0]), layoutOf(t, other); a != b {
				t.Errorf("%s has the layout %q, and %s has %q", same[0], a, other, b)
			}
		}
	}
	if a := layoutOf(t, `by: {k: n % 2}, compute: {x: count()}`); a == layoutOf(t, `by: {k: n % 3}, compute: {x: count()}`) {
		t.Errorf("another key has the same layout, %q", a)
	}
}

// sum, max and first of a list were the arguments of aggregates before these could be nested in anything.
func TestFunctionsOfListsStayArguments(t *testing.T) {
	const list = `map(split(text, " "), len(#))`
	for _, call := range []string{"sum(sum(" + list + "))", "max(max(n, 3))", "avg(first(" + list + "))", "sum(count(" + list + ", # > 1))"} {
		if layout := layoutOf(t, "compute: {x: '"+call+"'}"); !strings.Contains(layout, "compute "+call[:len(call)-1]+": ") {
			t.Errorf("%s has the layout %q", call, layout)
		}
	}
}
