// Package scripts tests package translate with the expressions in testdata, and has what the tests of both share.
//
// The scripts run in pipelines. As tests of translate itself, they would make Go compile the engine a second time.
package scripts

import (
	"cmp"
	"errors"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// An expression is parsed as a part of this statement.
const (
	SelectWord   = "SELECT "
	WindowClause = " WINDOW w AS (PARTITION BY g ORDER BY id)"
)

// The flags of the tests.
var (
	Postgres = flag.String("postgres", "", "URL of a PostgreSQL that must give the scripts' values; conformance/sql starts one")
	Psql     = flag.String("psql", "psql", "its client")
	update   = flag.Bool("update", false, "rewrite testdata and docs/reference/sql-functions.md")
)

// Variables expands the variables that an expression may use.
var Variables = strings.NewReplacer("${N}", "3", "${F}", "2.5", "${SECRET}", "hunter2", "${DAY}", "2024-02-29", "${QUOTE}", `a"b`)

// Expression is a parsed expression.
type Expression struct {
	Tree    *syntax.Expr
	Columns []string // by ID
	Quote   func(syntax.Span) string
}

// Parse reads an expression, and resolves its names as the lowering does.
func Parse(sql string) (Expression, error) {
	s, err := syntax.Parse(SelectWord+sql+" FROM t"+WindowClause, func(raw string) (string, error) { return Variables.Replace(raw), nil })
	if err != nil || s.Query.Select == nil {
		return Expression{}, cmp.Or(err, errors.New("not one SELECT"))
	}
	var names []string
	var resolve func(e *syntax.Expr)
	resolve = func(e *syntax.Expr) {
		if e == nil {
			return
		}
		if last := len(e.Path) - 1; e.Kind == syntax.Name && last > 0 {
			*e = syntax.Expr{Span: e.Span, Kind: syntax.Member, Path: e.Path[last:], Args: []*syntax.Expr{{Span: e.Span, Kind: syntax.Name, Path: e.Path[:last]}}}
		} else if e.Kind == syntax.Name {
			e.Kind, e.ID = syntax.Column, len(names)
			names = append(names, e.Path[0].Name)
		}
		for _, a := range e.Args {
			resolve(a)
		}
		for _, o := range e.OrderBy {
			resolve(o.Expr)
		}
		resolve(e.Filter)
	}
	tree := s.Query.Select.Items[0].Expr
	resolve(tree)
	return Expression{Tree: tree, Columns: names, Quote: s.Quote}, nil
}

// Golden compares a text with a file, which -update rewrites first.
func Golden(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := append(strings.Split(ReadFile(t, path), "\n"), "the end")
	for i, line := range append(strings.Split(got, "\n"), "the end") {
		if line != want[i] {
			t.Fatalf("%s:%d differs; run with -update. Released code is part of stored state.\n got: %s\nwant: %s", path, i+1, line, want[i])
		}
	}
}

// ReadFile returns a file's text.
func ReadFile(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
