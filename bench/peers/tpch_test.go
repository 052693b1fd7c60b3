package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func TestTPCHWorks(t *testing.T) {
	for _, w := range selected(options{parts: choice{tpchPart}}) {
		if _, err := dsl.Parse(w.name+".yaml", []byte(w.file(".yaml")), dsl.Catalog{}); err != nil {
			t.Error(err)
		}
		oneRow := slices.Contains([]string{"tpch6", "tpch14", "tpch17", "tpch19"}, w.name)
		if sql := w.file(".duckdb.sql"); sql == "" || (orderFlags(sql) == nil) != oneRow {
			t.Errorf("%s is ordered by %q: %s", w.name, orderFlags(sql), sql)
		}
	}
	if got := orderFlags("FROM t\nORDER BY a DESC, b LIMIT 10\n"); !slices.Equal(got, []string{"--order", "a desc, b", "--limit", "10"}) {
		t.Errorf("the flags are %q", got)
	}
}

func TestCompareAnswers(t *testing.T) {
	const a, b = `{"revenue":12345678901.2340,"name":"x"}`, `{"share":0.3}`
	ours, err := parseAnswer([]byte(a + b))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, text, want string }{
		{"notation", `{"name":"x","revenue":12345678901.234,"row_id":7}` + b, ""},
		{"rounding", a + `{"share":0.30000000000000004}`, ""},
		{"quotient", a + `{"share":0.30000001}`, "row 2"},
		{"decimal", `{"revenue":12345678901.2341,"name":"x"}` + b, "row 1"},
		{"column", `{"name":"x"}` + b, "row 1"},
		{"order", b + a, "row 1"},
		{"twice", a + b + b, "3 rows, not 2"},
		{"empty", "", "no results"},
		{"sum of none", `{"revenue":null}`, "no results"},
	} {
		theirs, err := parseAnswer([]byte(c.text))
		if err == nil {
			err = theirs.compare(ours)
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}
