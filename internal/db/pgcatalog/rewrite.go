package pgcatalog

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// keywords are the functions that need no parentheses. Unlike in PostgreSQL, a column of that name comes first:
// pipelines often have one named user.
var keywords = []string{"user", "current_user", "session_user", "current_schema", "current_catalog"}

// Parse is syntax.ParseWith, and returns a tree that needs nothing of the catalog except its relations.
func (c *Catalog) Parse(text string, parameters []*syntax.Parameter) (*syntax.Statement, error) {
	s, err := syntax.ParseWith(text, parameters)
	if err != nil {
		return nil, err
	}
	found := &survey{Catalog: c}
	if err := s.Rewrite(found); err != nil || found.err != nil {
		return nil, cmp.Or(found.err, err)
	}
	r := &rewriter{Catalog: c, lenient: found.catalog && !found.other, empty: map[*syntax.Query]bool{}}
	if r.lenient {
		found.inferParameters()
	}
	err = s.Rewrite(r)
	return s, cmp.Or(r.err, err)
}

type rewriter struct {
	*Catalog
	lenient bool                   // the statement reads only the catalog, so what the catalog lacks is empty or null
	empty   map[*syntax.Query]bool // the answers of isEmpty
	err     error                  // the first
}

// Query implements syntax.Rewriter.
func (r *rewriter) Query(q *syntax.Query) {
	if r.lenient {
		r.skipEmptySelect(q)
	}
}

// Table turns a constant function in FROM into a subquery.
func (r *rewriter) Table(t *syntax.Table) {
	if r.lenient {
		r.skipEmptyTable(t)
	}
	if t.Func == nil || t.Ordinality || translate.ReturnsSet(t.Func.Text) || readsColumn(t.Func) {
		return
	}
	t.As.Name = cmp.Or(t.As.Name, t.Func.Text)
	t.Query = &syntax.Query{Span: t.Span, Select: &syntax.Select{Span: t.Span, Items: []syntax.Item{{Expr: t.Func, As: t.As}}}}
	t.Func = nil
}

func readsColumn(x *syntax.Expr) bool {
	return x.Kind == syntax.Name || slices.ContainsFunc(x.Args, readsColumn)
}

// Expr replaces the functions and casts that only a session has.
func (r *rewriter) Expr(x *syntax.Expr) {
	var value *syntax.Expr
	switch {
	case r.err != nil:
	case x.Kind == syntax.Name && len(x.Path) == 1 && !x.Path[0].Quoted:
		if name := strings.ToLower(x.Path[0].Name); slices.Contains(keywords, name) {
			x.Otherwise, r.err = r.call(&syntax.Expr{Span: x.Span, Kind: syntax.Call, Text: name})
		}
	case x.Kind == syntax.Call && x.Over == nil && x.Filter == nil && x.OrderBy == nil && !x.Distinct:
		value, r.err = r.call(x)
	case x.Kind == syntax.Cast:
		value, r.err = r.cast(x)
	}
	if value == nil && r.lenient {
		value = r.nullIfLacking(x)
	}
	if value != nil && r.err == nil {
		*x = *value
	}
}

// expand returns the expression of a template, in which a, b and so on stand for the arguments of x. All of it has the place of x.
func expand(x *syntax.Expr, template string) (*syntax.Expr, error) {
	s, err := syntax.Parse("SELECT "+template, nil)
	if fault, ok := errors.AsType[*syntax.Error](err); ok { // a name in it is not valid text
		fault.Span = x.Span
		return nil, fault
	}
	var fill func(e *syntax.Expr) *syntax.Expr
	fill = func(e *syntax.Expr) *syntax.Expr {
		if e.Kind == syntax.Name {
			return x.Args[e.Path[0].Name[0]-'a']
		}
		e.Span = x.Span
		for i, arg := range e.Args {
			e.Args[i] = fill(arg)
		}
		return e
	}
	return fill(s.Query.Select.Items[0].Expr), nil
}
