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
	r := &rewriter{Catalog: c}
	err = s.Rewrite(r)
	return s, cmp.Or(r.err, err)
}

type rewriter struct {
	*Catalog
	err error // the first
}

// Query replaces a select that is known to be empty with one of nulls. Clients ask about indexes, policies and the like
// with many functions and types that would never get a value.
func (*rewriter) Query(q *syntax.Query) {
	if !isEmpty(q) || slices.ContainsFunc(q.Select.Items, func(item syntax.Item) bool { return item.Expr.Kind == syntax.Star }) {
		return
	}
	none := &syntax.Select{Span: q.Select.Span, Where: &syntax.Expr{Span: q.Span, Kind: syntax.Bool, Text: "false"}}
	for _, item := range q.Select.Items {
		if x := item.Expr; x.Kind == syntax.Name {
			last := x.Path[len(x.Path)-1]
			item.Name = either(last.Quoted, last.Name, strings.ToLower(last.Name))
		}
		item.Expr = &syntax.Expr{Span: item.Expr.Span, Kind: syntax.Null}
		none.Items = append(none.Items, item)
	}
	q.Select = none
	q.OrderBy, q.WithTies = nil, false
}

// isEmpty reports whether a query has no rows because it reads a relation that never has any.
func isEmpty(q *syntax.Query) bool {
	s := q.Select
	if s == nil || s.From == nil || !hasNoRows(s.From) || s.GroupBy != nil || s.GroupByAll || s.Having != nil {
		return false
	}
	return !slices.ContainsFunc(s.Items, func(item syntax.Item) bool { return aggregates(item.Expr) }) &&
		!slices.ContainsFunc(q.OrderBy, func(o syntax.Order) bool { return aggregates(o.Expr) })
}

func hasNoRows(t *syntax.Table) bool {
	switch {
	case t.Source != nil:
		r, found := relations[qualified(t.Source)]
		return found && r.objects == nil
	case t.Query != nil:
		return isEmpty(t.Query)
	case t.Join != nil:
		kind := t.Join.Kind
		return (kind == "inner" || kind == "left") && hasNoRows(t.Join.Left) || (kind == "inner" || kind == "right") && hasNoRows(t.Join.Right)
	}
	return false
}

// aggregates reports whether an expression can give a row for no input.
func aggregates(x *syntax.Expr) bool {
	return x.Kind == syntax.Call && (x.Over != nil || translate.IsAggregate(x.Text)) || slices.ContainsFunc(x.Args, aggregates)
}

// Table turns a constant function in FROM into a subquery.
func (*rewriter) Table(t *syntax.Table) {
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
	if value != nil && r.err == nil {
		*x = *value
	}
}

// expand returns the expression of a template, in which a and b stand for the arguments of x. All of it has the place of x.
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
