package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A subquery is a query inside an expression. For an outer row, its rows are those of the plan that satisfy the correlated terms.
//
// The bound expression has the subquery's index as its ID. Its Args are the left side of ANY, if any, and then the outer columns that it reads.
type subquery struct {
	relation
	correlated []*expr
	// If it aggregates all of those rows, fields and having read the columns of calls.
	global bool
	calls  definitions
	having []*expr

	oneRow   bool   // it has at most one row for an outer row
	selected bool   // it stands in the select list, so its value is needed even if HAVING names it too
	scope    string // of its parts
	words    string // orders the subqueries of a clause, whatever their written order
	value    *expr  // once it is attached
}

func (b *binder) bindSubquery(x *expr, in *names) *expr {
	bound := mapOperands(x, func(operand *expr) *expr { return b.bind(operand, in) })
	q := x.Query
	s := &subquery{scope: b.scope + "of_" + firstInput(q) + separator}
	defer b.enter(s.scope)()
	start := len(b.words)
	if q.Select == nil {
		s.relation = b.query(q, barred(in, "a reference to an outer query from a set operation or VALUES"))
	} else {
		b.with(q.With, in)
		record := func(column *expr) { bound.Args = append(bound.Args, column) }
		b.planSubquery(s, b.bindSelect(q, &names{outer: in, cross: record}), x)
	}
	s.words = s.scope + strings.Join(b.words[start:], " ")

	want := 1
	if x.Kind == syntax.Any {
		want = len(elements(bound.Args[0]))
	}
	if x.Kind != syntax.Exists && len(s.fields) != want {
		refuse(invalid(q.Span, "the subquery has %d columns", len(s.fields)).WithHint("select exactly %d", want))
	}
	bound.ID = len(b.subqueries)
	b.subqueries = append(b.subqueries, s)
	return bound
}

// planSubquery plans as much of a SELECT as does not depend on the outer row.
func (b *binder) planSubquery(s *subquery, sel *selection, x *expr) {
	q, g := x.Query, sel.grouping
	limit := b.count(q.Limit, "LIMIT")
	global := g != nil && g.isGlobal()
	limited := q.Offset != nil || limit == 0 || limit > 0 && !global && x.Kind != syntax.Exists
	distinct := sel.distinctOn != nil || sel.distinct && !global && x.Kind != syntax.Exists && x.Kind != syntax.Any
	plain := !limited && !distinct && sel.qualify == nil && !sel.contains(isWindowCall) && !sel.contains(returnsSet)
	s.correlated = sel.correlated
	switch {
	case plain && g == nil:
		sel.plan = b.attach(sel.plan, sel.expressions())
		sel.rewrite(b.inline)
		s.relation = sel.relation
	case plain && global && x.Kind != syntax.ArrayOf:
		sel.plan = b.attachAll(sel.plan, g.calls.list)
		s.relation = sel.relation
		s.global = true
		s.calls, s.having = g.calls.list, sel.having
	default:
		partition := b.partition(s, sel)
		s.relation = b.computed(b.limited(b.planSelect(sel, partition), q, partition))
		s.oneRow = limit == 1 && !q.WithTies
	}
}

// partition returns the columns that a subquery's correlated equalities read. GROUP BY and LIMIT then apply to each of their values.
func (b *binder) partition(s *subquery, sel *selection) []*expr {
	const what = "a reference to an outer query below GROUP BY, DISTINCT, OVER or LIMIT, other than an equality in WHERE,"
	own := sel.plan.head().has
	known := own
	others := slices.Concat(sel.expressions(), sel.having)
	if g := sel.grouping; g != nil {
		computed := slices.Concat(g.keys.list, g.calls.list, g.flags.list)
		for _, d := range computed {
			if d.value.Kind != syntax.Column {
				known = known.and(columns{d.id: true})
			}
		}
		others = append(others, computed.values()...)
		if g.isGlobal() || len(g.sets) > 1 {
			others = append(others, s.correlated...)
		}
	}
	equalities, rest := correlatedEqualities(s.correlated, own)
	for _, x := range append(others, rest...) {
		if outer := known.outside(x); outer != nil {
			unsupported(outer.Span, what, "write a join, or QUALIFY")
		}
	}
	var keys collector
	s.correlated = each(equalities, func(q equality) *expr {
		q.right = b.collect(&keys, q.right)
		return q.term()
	})
	sel.plan = b.compute(sel.plan, keys.list)
	return each(keys.list, definition.column)
}

// correlatedEqualities returns the terms that equate an outer value, on the left, with one of some columns; and the rest.
func correlatedEqualities(terms []*expr, own columns) (equalities []equality, rest []*expr) {
	outer := reads(terms...)
	for id := range outer {
		outer[id] = !own[id]
	}
	for _, term := range terms {
		if q, ok := equalityOf(term, outer, own); ok {
			equalities = append(equalities, q)
		} else {
			rest = append(rest, term)
		}
	}
	return equalities, rest
}

// subqueriesIn returns the outermost subqueries of some expressions.
func subqueriesIn(list []*expr) []*expr {
	var found []*expr
	for _, x := range list {
		if isSubquery(x) {
			found = append(found, x)
		} else {
			found = append(found, subqueriesIn(operands(x))...)
		}
	}
	return found
}

// attach joins the rows of plan with what the subqueries of some expressions need. inline then gives their values.
func (b *binder) attach(plan node, list []*expr) node {
	found := subqueriesIn(list)
	slices.SortStableFunc(found, func(x, y *expr) int { return strings.Compare(b.subqueries[x.ID].words, b.subqueries[y.ID].words) })
	for _, x := range found {
		s := b.subqueries[x.ID]
		if s.value != nil {
			continue
		}
		if outer := plan.head().has.outside(x); outer != nil {
			unsupported(outer.Span, "a subquery that reads two levels of queries, or both sides of an outer join,", "write a join, or QUALIFY")
		}
		if later := cmp.Or(find(x, isWindowCall), find(x, returnsSet)); later != nil {
			unsupported(later.Span, "comparing "+later.Text+" with the rows of a subquery", "compute it in a subquery in FROM")
		}
		a := b.attachment(plan, x)
		s.value = a.value()
		plan = a.outer
	}
	return plan
}

// attachAll attaches and inlines the subqueries of some definitions.
func (b *binder) attachAll(plan node, lists ...definitions) node {
	plan = b.attach(plan, slices.Concat(lists...).values())
	for _, list := range lists {
		for i, d := range list {
			list[i].value = b.inline(d.value)
		}
	}
	return plan
}

func (b *binder) inline(x *expr) *expr {
	return replace(x, func(x *expr) *expr {
		if isSubquery(x) {
			return b.subqueries[x.ID].value
		}
		return nil
	})
}

// restrict returns the rows of plan that satisfy some terms, which can have subqueries.
func (b *binder) restrict(plan node, terms []*expr) node {
	plain, others := divide(terms, func(term *expr) bool { return find(term, isSubquery) == nil })
	plan = filtered(plan, plain)
	for _, term := range others {
		x, negated := term, false
		for isOperator(x, "not") {
			x, negated = x.Args[0], !negated
		}
		if isSubquery(x) && b.subqueries[x.ID].filtersByJoin(x) && subqueriesIn(x.Args) == nil {
			plan = b.semiJoin(plan, x, negated)
			continue
		}
		plan = b.attach(plan, []*expr{term})
		plan = filtered(plan, termsOf(b.inline(term)))
	}
	return plan
}

// filtersByJoin reports whether a join that keeps the matched or unmatched rows can decide x.
func (s *subquery) filtersByJoin(x *expr) bool {
	isIn := x.Kind == syntax.Any && x.Text == "="
	return !s.global && !s.selected && (x.Kind == syntax.Exists || isIn)
}

// semiJoin applies [NOT] EXISTS or [NOT] IN.
func (b *binder) semiJoin(plan node, x *expr, negated bool) node {
	// An IN that concerns one input of a join goes first, like any condition.
	if p, ok := plan.(*product); ok && x.Kind == syntax.Any && len(x.Args) == 1 && !negated {
		for i, input := range p.inputs {
			if input.head().has.decide(x) {
				p.inputs[i] = b.semiJoin(input, x, false)
				return p
			}
		}
	}
	a := b.attachment(plan, x)
	terms := a.correlated
	if x.Kind == syntax.Any {
		terms = slices.Concat(terms, termsOf(a.comparison()))
	}
	if !negated {
		return b.join(x.Span, "matched", a.outer, b.read(a.rows), terms)
	}
	a.outer = b.join(x.Span, "unmatched", a.outer, b.read(a.rows), terms)
	if x.Kind == syntax.Exists {
		return a.outer
	}
	unknown := a.unknown()
	return filtered(a.outer, []*expr{not(unknown)})
}

// elements returns the values of a row, or else x alone.
func elements(x *expr) []*expr {
	if x.Kind == syntax.Row {
		return x.Args
	}
	return []*expr{x}
}
