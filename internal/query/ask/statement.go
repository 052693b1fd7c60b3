package ask

import (
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/db/pgcatalog"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// Statement is a parsed SELECT, with what its inputs must know before they can declare their columns.
type Statement struct {
	tree        *syntax.Statement
	names       map[string]bool         // in lower case: all that can name a column, an object or a member
	star        bool                    // it may use columns without naming them
	uses        map[string]question.Use // by useName
	casts       bool                    // it has a cast
	mayTruncate bool                    // it may divide integers
	aliased     []syntax.Item
	compared    []*syntax.Expr // the operands of comparisons with a number
	ctes        []string
	windows     []*syntax.Windows
	bare        map[*syntax.Source]*syntax.Table // those that could have an alias, but were written without

	inspected map[string]bool // by useName; see Plan.inspects
}

// Parse parses q.SQL, and refuses the parameters whose place it takes. The error is an *Error.
func Parse(q Query) (*Statement, error) { return parse(q, nil, nil) }

// parse is Parse for the query of a session with its catalog. Both may be nil.
func parse(q Query, session *Session, catalog *pgcatalog.Catalog) (_ *Statement, err error) {
	for _, p := range []struct {
		name, instead string
		set           bool
	}{
		{"source", "FROM", q.Source != ""},
		{"where", "WHERE", q.Where != ""},
		{"by", "GROUP BY", q.By != nil},
		{"window", "GROUP BY with date_trunc or tumble", q.Window != ""},
		{"compute", "the select list", q.Compute != nil},
		{"having", "HAVING", q.Having != ""},
		{"select", "the select list", q.Select != nil},
		{"order", "ORDER BY", q.Order != nil},
	} {
		if p.set {
			return nil, question.Invalid(p.name, "it does not apply to SQL; use %s", p.instead)
		}
	}
	var tree *syntax.Statement
	if session != nil {
		tree, err = catalog.Parse(q.SQL, session.Parameters)
	} else {
		tree, err = syntax.Parse(q.SQL, nil)
	}
	if err != nil {
		return nil, (&Statement{tree: &syntax.Statement{Text: q.SQL}}).explain(err)
	}
	s := &Statement{tree: tree, names: map[string]bool{}, uses: map[string]question.Use{}, bare: map[*syntax.Source]*syntax.Table{}}
	s.inspected = map[string]bool{}
	w := walker{s, map[*syntax.Expr]bool{}}
	w.query(tree.Query, question.Shown)
	s.followAliases()
	return s, nil
}

// Sources returns each place at which the statement names a source.
func (s *Statement) Sources() []*syntax.Source { return s.tree.Inputs }

// MayEndEarly reports whether the answer is likely to be complete before the input has ended.
func (s *Statement) MayEndEarly(q Query) bool {
	top := s.tree.Query
	return (top.Limit != nil || q.Limit != "") && top.OrderBy == nil && top.Select != nil && top.Select.GroupBy == nil && !top.Select.GroupByAll
}

// mentions reports whether the statement may name a column, which can be an object's member.
func (s *Statement) mentions(column string) bool {
	column = strings.ToLower(column)
	object, _, _ := strings.Cut(column, ".")
	return s.names[column] || s.names[object]
}

// explain returns a *syntax.Error as an *Error, and any other as it is.
func (s *Statement) explain(err error) error {
	if fault, ok := errors.AsType[*syntax.Error](err); ok {
		e := &Error{Kind: question.BadQuery, Message: fault.Error(), Rule: fault.Rule, Fact: fault.Msg}
		return s.errorAt(fault.Span, diagnosis.With(e, diagnosis.Of(fault)))
	}
	return err
}

// errorAt places an *Error in the statement, unless it concerns another parameter.
func (s *Statement) errorAt(at syntax.Span, err error) error {
	if fault, ok := errors.AsType[*Error](err); ok && (fault.Param == "" || fault.Param == "source") {
		fault.Param = "sql"
		fault.Text = s.tree.Text
		fault.At, fault.To = at.From, at.To
	}
	return err
}

// walker fills in a Statement.
type walker struct {
	*Statement
	seen map[*syntax.Expr]bool // grouping sets and named windows share their expressions
}

// query walks a query. use is what is done with its columns, other than by their names.
func (w walker) query(q *syntax.Query, use question.Use) {
	if q == nil {
		return
	}
	for _, cte := range q.With {
		w.ctes = append(w.ctes, cte.Name.Name)
		w.query(cte.Query, useOfRenamed(cte.Columns))
	}
	if q.Select != nil {
		w.selection(q.Select, use)
	} else if q.OrderBy != nil {
		use |= question.Sorted
	}
	if q.Set != nil { // the two sides need a common type
		w.query(q.Set.Left, use|question.Matched)
		w.query(q.Set.Right, use|question.Matched)
	}
	w.query(q.Nested, use)
	w.exprs(question.Computed, slices.Concat(q.Values...)...)
	w.order(q.OrderBy, q.Select)
}

func (w walker) selection(s *syntax.Select, use question.Use) {
	w.table(s.From)
	if s.Distinct || s.GroupByAll {
		use |= question.Grouped
	}
	for _, item := range s.Items {
		w.exprs(use, item.Expr)
		if use&question.Computed != 0 { // the column is used under a name that is not followed
			w.inspected[useName(item.Expr)] = true
		}
		if item.As.Name != "" {
			w.aliased = append(w.aliased, item)
		}
	}
	w.exprs(question.Computed, s.Where, s.Having, s.Qualify)
	for _, key := range append(slices.Concat(s.GroupBy...), s.DistinctOn...) {
		w.exprs(question.Grouped, resolve(key, s)...)
	}
}

func (w walker) table(t *syntax.Table) {
	if t == nil {
		return
	}
	if t.Columns != nil && t.Query == nil && t.Func == nil {
		w.exprs(question.Computed, &syntax.Expr{Kind: syntax.Star})
	}
	w.query(t.Query, useOfRenamed(t.Columns))
	w.exprs(question.Computed, t.Func, t.AsOf)
	switch {
	case t.Source != nil && t.As.Name == "":
		w.bare[t.Source] = t
	case t.Join != nil:
		w.table(t.Join.Left)
		w.table(t.Join.Right)
		w.exprs(question.Computed, t.Join.On)
		for _, id := range t.Join.Using {
			w.exprs(question.Matched, &syntax.Expr{Kind: syntax.Name, Path: []syntax.Ident{id}})
		}
	case t.Windows != nil:
		w.windows = append(w.windows, t.Windows)
		w.table(t.Windows.Input)
		w.exprs(question.Computed, t.Windows.Time)
		delete(w.bare, t.Windows.Input.Source)
	}
}

func (w walker) exprs(use question.Use, all ...*syntax.Expr) {
	for _, e := range all {
		if e == nil {
			continue
		}
		w.uses[useName(e)] |= use
		if w.seen[e] {
			continue
		}
		w.seen[e] = true
		w.star = w.star || e.Kind == syntax.Star
		w.casts = w.casts || e.Kind == syntax.Cast
		w.mayTruncate = w.mayTruncate || mayTruncate(e)
		for _, id := range e.Path {
			w.names[strings.ToLower(id.Name)] = true
		}
		w.noteInspected(e)
		if ranksByNumber(e) {
			w.compared = append(w.compared, e.Args...)
		}
		w.exprs(useOfArguments(e), e.Args...)
		w.exprs(question.Computed, e.Filter)
		w.query(e.Query, useOfSubquery(e))
		for _, term := range e.OrderBy { // WITHIN GROUP computes with them
			w.exprs(question.Computed, term.Expr)
		}
		if e.Over != nil {
			w.exprs(question.Grouped, e.Over.PartitionBy...)
			w.order(e.Over.OrderBy, nil)
		}
	}
}

func (w walker) order(terms []syntax.Order, s *syntax.Select) {
	for _, term := range terms {
		w.exprs(question.Sorted, resolve(term.Expr, s)...)
	}
}
