package dsl_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

// The aggregate recognizes these functions by the code that SQL generates for them, so the two must stay in step.
func TestSQLReachesExcerpts(t *testing.T) {
	for selected, want := range map[string]string{
		"mode() WITHIN GROUP (ORDER BY city)":                                "mode asc",
		"mode() WITHIN GROUP (ORDER BY total DESC) FILTER (WHERE id > 1)":    "mode desc",
		"percentile_disc(0.25) WITHIN GROUP (ORDER BY city DESC)":            "percentile desc 0.25",
		"sum(DISTINCT total) FILTER (WHERE id > 1)":                          "sum",
		"avg(DISTINCT total)":                                                "mean",
		"(array_agg(city ORDER BY at DESC, id) FILTER (WHERE id > 1))[1]":    "first f2:null f2:desc f3:asc",
		"(array_agg(total ORDER BY total))[1] + 1":                           "first f1:asc",
		"(array_agg(city ORDER BY at))[2]":                                   "",
		"(array_agg(city ORDER BY at))[1], array_agg(city ORDER BY at) AS l": "",
		"(array_agg(DISTINCT city))[1]":                                      "",
	} {
		plan := storedPlan(mustParse(t, shop(fmt.Sprintf("q: {sql: %q}", "SELECT "+selected+" FROM orders"))))
		_, got, _ := strings.Cut(plan, " keeping {")
		if got, _, _ = strings.Cut(got, "}"); got != want {
			t.Errorf("%s keeps %q, want %q", selected, got, want)
		}
	}
}

// A SELECT of 200 sums and maxima without GROUP BY failed with "at most 127 functions that keep values".
func TestSQLTotalsOfManyFunctions(t *testing.T) {
	var calls []string
	for i := range 100 {
		calls = append(calls, fmt.Sprintf("sum(total + %d) AS s%[1]d, max(total + %[1]d) AS m%[1]d", i))
	}
	g := mustParse(t, shop(fmt.Sprintf("q: {sql: %q}", "SELECT "+strings.Join(calls, ", ")+" FROM orders")))
	if plan := storedPlan(g); !strings.Contains(plan, "min_by({") {
		t.Errorf("the only row is not copied as objects:\n%s", plan)
	}
}

func TestLintNamesRemediesThatApply(t *testing.T) {
	for query, want := range map[string]string{
		"SELECT city, array_agg(id) FROM orders GROUP BY city":                             "set expire to forget",
		"SELECT id, id / sum(id) OVER (PARTITION BY city) AS share FROM customers":         "GROUP BY, and join",
		"SELECT id, rank() OVER (PARTITION BY city ORDER BY name) AS place FROM customers": "rank or row_number with top",
	} {
		if got := dsl.Lint(mustParse(t, shop(fmt.Sprintf("q: {sql: %q}", query)))).Error(); !strings.Contains(got, want) {
			t.Errorf("%s: lint gives %s, want %q", query, got, want)
		}
	}
	const untimed = `pipeline: p
sources: {ev: {topic: ev, schema: {g: string, s: string}}}
operators: {q: {sql: "SELECT g, array_agg(s) FROM ev GROUP BY g"}}
sinks: {o: {from: q, topic: o}}`
	if got := dsl.Lint(mustParse(t, untimed)).Error(); !strings.Contains(got, "expire: never") || strings.Contains(got, "set expire to") {
		t.Errorf("without event time, lint gives %s", got)
	}
}

func TestLintNamesCostsThatGrow(t *testing.T) {
	const early = `q: {from: orders, aggregate: {window: {tumbling: 1h, lateness: 1m}, emit: on_change, compute: {v: '%s(total, 50)'}}}`
	const earlySum = `q: {from: orders, aggregate: {window: {tumbling: 1h, lateness: 1m}, emit: on_change, compute: {v: '%s(collect_distinct(id))'}}}`
	const trailing = `q: {from: orders, aggregate: {by: [city], window: {%s}, compute: {v: '%s'}}}`
	const distinctSum = "sum(collect_distinct(id))"
	for operator, want := range map[string]bool{
		fmt.Sprintf(earlySum, "sum"):                                                                                              true,
		fmt.Sprintf(earlySum, ""):                                                                                                 false,
		fmt.Sprintf(trailing, "last: 1d", distinctSum):                                                                            true,
		fmt.Sprintf(trailing, "last_rows: 9", distinctSum):                                                                        false,
		fmt.Sprintf(trailing, "last: unlimited", distinctSum):                                                                     false,
		fmt.Sprintf(trailing, "last: unlimited", "exact_percentile(id, 50)"):                                                      true,
		`q: {sql: "SELECT string_agg(DISTINCT city, ',') FROM orders"}`:                                                           true,
		`q: {sql: "SELECT array_agg(n) FROM (SELECT id, count(*) AS n FROM orders GROUP BY id)"}`:                                 true,
		`q: {sql: "SELECT city, array_agg(n) FROM (SELECT id, city, count(*) AS n FROM orders GROUP BY id, city) GROUP BY city"}`: false,
		`q: {sql: "SELECT city, array_agg(id) FROM orders GROUP BY city"}`:                                                        true,
		`q: {sql: {query: "SELECT city, array_agg(id) FROM orders GROUP BY city", expire: never}}`:                                false,
		`q: {sql: "SELECT (array_agg(id ORDER BY at))[1], sum(DISTINCT id) FROM orders"}`:                                         false,
		`q: {from: orders, aggregate: {by: [city], compute: {v: collect(id)}}}`:                                                   true,
		`q: {from: orders, aggregate: {by: [city], expire: 1d, compute: {v: collect(id)}}}`:                                       false,
		`q: {from: orders, aggregate: {window: {tumbling: 1h}, compute: {v: collect(id)}}}`:                                       false,
		fmt.Sprintf(early, "exact_percentile"):                                                                                    true,
		fmt.Sprintf(early, "percentile"):                                                                                          false,
	} {
		if got := dsl.Lint(mustParse(t, shop(operator))).Error(); strings.Contains(got, "[cost-grows]") != want {
			t.Errorf("%s: the warning is wanted: %t, but lint gives %s", operator, want, got)
		}
	}
}
