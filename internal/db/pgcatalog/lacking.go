package pgcatalog

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

var (
	// catalogFunction matches the names that PostgreSQL gives to the functions of its catalog.
	catalogFunction = regexp.MustCompile(`^_?pg_|_description$|^has_.*_privilege$`)
	// actingFunction matches the functions that do something, for which a null would pass for success, and pg_typeof.
	actingFunction = regexp.MustCompile(`^pg_((try_)?advisory_|cancel|terminate|sleep|notify|reload|create|drop|stat_reset|typeof)`)
)

// A survey finds out whether a statement reads only the catalog. It changes nothing.
//
// A statement without a table does not read the catalog, so that SELECT pg_typo() fails, unless it casts to regclass.
type survey struct {
	*Catalog
	catalog bool           // the statement reads the catalog
	other   bool           // it reads another table, or acts
	casts   []*syntax.Expr // of parameters that are being described
	err     error
}

// Query implements syntax.Rewriter.
func (*survey) Query(*syntax.Query) {}

// Table implements syntax.Rewriter.
func (s *survey) Table(t *syntax.Table) {
	switch {
	case t.Source != nil && t.Source.CTE == nil:
		name, err := s.relationName(t.Source)
		s.err = cmp.Or(s.err, err)
		s.catalog = s.catalog || name != ""
		s.other = s.other || name == ""
	case t.Func != nil && strings.HasPrefix(t.Func.Text, "pg_get_"):
		s.catalog = true
	}
}

// Expr implements syntax.Rewriter.
func (s *survey) Expr(x *syntax.Expr) {
	s.catalog = s.catalog || x.Kind == syntax.Cast && x.Type.Name == "regclass"
	s.other = s.other || isLackingCall(x) && actingFunction.MatchString(x.Text)
	if x.Kind == syntax.Cast && x.Args[0].Parameter != nil {
		s.casts = append(s.casts, x)
	}
}

// inferParameters gives each parameter the type to which it is cast, since the translation never meets a part that is skipped.
func (s *survey) inferParameters() {
	for _, x := range s.casts {
		p := x.Args[0].Parameter
		name := either(x.Type.Name == "oid", "bigint", x.Type.Name)
		i := slices.IndexFunc(baseTypes, func(t dataType) bool { return t.short == name || t.standard == name })
		if i >= 0 && p.Inferred.OID == 0 {
			p.Inferred = pgtypes.Type{Base: baseTypes[i].Base, Array: x.Type.Array}
		}
	}
}

func isLackingCall(x *syntax.Expr) bool {
	_, found := functions[x.Text]
	return x.Kind == syntax.Call && !found && catalogFunction.MatchString(x.Text)
}

// isLacking reports whether a table is a relation or a function that the catalog lacks.
func (r *rewriter) isLacking(t *syntax.Table) bool {
	if t.Source == nil {
		return t.Func != nil && isLackingCall(t.Func)
	}
	name, _ := r.relationName(t.Source) // the survey has met any error
	return name != "" && relations[name].columns == nil
}

// nullIfLacking returns what replaces an expression, or nil. A name gets a null for the case that no column has it.
func (r *rewriter) nullIfLacking(x *syntax.Expr) *syntax.Expr {
	switch {
	case x.Kind == syntax.Name:
		if len(x.Path) == 3 && strings.EqualFold(x.Path[0].Name, systemSchema) { // FROM may have the relation without its schema
			x.Path = x.Path[1:]
		}
		x.Otherwise = cmp.Or(x.Otherwise, typeless(x.Span))
	case x.Kind == syntax.Cast && x.Type.Name == "char" && x.Type.Modifiers == nil: // the type of relkind and the like
		x.Type.Name, x.Type.Modifiers = "varchar", []int{1}
	case isLackingCall(x), x.Kind == syntax.Scalar && r.isEmpty(x.Query):
		return typeless(x.Span)
	case (x.Kind == syntax.Exists || x.Kind == syntax.Any) && x.Query != nil && r.isEmpty(x.Query):
		return falseAt(x.Span)
	}
	return nil
}

// skipEmptySelect replaces a select that is known to be empty with one of nulls. Clients ask about indexes, policies and the
// like with many functions and types that would never get a value.
func (r *rewriter) skipEmptySelect(q *syntax.Query) {
	s := q.Select
	if s == nil {
		return
	}
	for i, item := range s.Items {
		s.Items[i].Name = nameOf(item) // its expression may be replaced
	}
	if !r.hasNoRows(s.From) {
		return
	}
	s.Where = nil
	if !r.isEmpty(q) || slices.ContainsFunc(s.Items, func(item syntax.Item) bool { return item.Expr.Kind == syntax.Star }) {
		return
	}
	for i, item := range s.Items {
		s.Items[i].Expr = typeless(item.Expr.Span)
	}
	q.Select = &syntax.Select{Span: s.Span, Items: s.Items, Where: falseAt(s.Span)}
	q.OrderBy, q.WithTies = nil, false
}

// nameOf returns the name that an item's column has without an alias.
func nameOf(item syntax.Item) string {
	switch x := item.Expr; {
	case x.Kind == syntax.Name:
		last := x.Path[len(x.Path)-1]
		return either(last.Quoted, last.Name, strings.ToLower(last.Name))
	case x.Kind == syntax.Scalar && x.Query.Select != nil && len(x.Query.Select.Items) > 0:
		inner := x.Query.Select.Items[0]
		return cmp.Or(inner.As.Name, nameOf(inner))
	}
	return item.Name
}

// skipEmptyTable replaces what the catalog lacks with an empty subquery, and drops the condition of a join with an empty side.
func (r *rewriter) skipEmptyTable(t *syntax.Table) {
	if j := t.Join; j != nil && (r.hasNoRows(j.Left) || r.hasNoRows(j.Right)) {
		j.On, j.Using = falseAt(j.Span), nil
	}
	if !r.isLacking(t) {
		return
	}
	as := t.As
	if t.Source != nil {
		as.Name = cmp.Or(as.Name, t.Source.Name[strings.LastIndex(t.Source.Name, ".")+1:])
	} else {
		as.Name = cmp.Or(as.Name, t.Func.Text)
	}
	none := &syntax.Select{Span: t.Span, Items: []syntax.Item{{Expr: typeless(t.Span)}}, Where: falseAt(t.Span)}
	*t = syntax.Table{Span: t.Span, As: as, Query: &syntax.Query{Span: t.Span, Select: none}}
	r.empty[t.Query] = true
}

// isEmpty reports whether a query has no rows because it reads what the catalog lacks.
func (r *rewriter) isEmpty(q *syntax.Query) bool {
	empty, known := r.empty[q]
	if !known {
		empty = q.Select != nil && r.hasNoRows(q.Select.From) && !hasTotal(q)
		r.empty[q] = empty
	}
	return empty
}

func (r *rewriter) hasNoRows(t *syntax.Table) bool {
	switch {
	case t == nil:
		return false
	case t.Source != nil && t.Source.CTE != nil:
		return r.isEmpty(t.Source.CTE.Query)
	case t.Query != nil:
		return r.isEmpty(t.Query)
	case t.Join != nil:
		kind := t.Join.Kind
		return (kind == "inner" || kind == "left") && r.hasNoRows(t.Join.Left) || (kind == "inner" || kind == "right") && r.hasNoRows(t.Join.Right)
	}
	return r.isLacking(t)
}

// hasTotal reports whether a select can give a row for no input.
func hasTotal(q *syntax.Query) bool {
	s := q.Select
	if s.GroupBy != nil {
		return slices.ContainsFunc(s.GroupBy, func(set []*syntax.Expr) bool { return len(set) == 0 })
	}
	return s.Having != nil || slices.ContainsFunc(s.Items, func(item syntax.Item) bool { return aggregates(item.Expr) }) ||
		slices.ContainsFunc(q.OrderBy, func(o syntax.Order) bool { return aggregates(o.Expr) })
}

func aggregates(x *syntax.Expr) bool {
	return x.Kind == syntax.Call && x.Over == nil && translate.IsAggregate(x.Text) || slices.ContainsFunc(x.Args, aggregates)
}

func typeless(at syntax.Span) *syntax.Expr {
	return &syntax.Expr{Span: at, Kind: syntax.Null, Typeless: true}
}

func falseAt(at syntax.Span) *syntax.Expr {
	return &syntax.Expr{Span: at, Kind: syntax.Bool, Text: "false"}
}
