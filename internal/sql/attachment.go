package sql

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// An attachment joins the rows of an outer query with summaries of a subquery's rows.
type attachment struct {
	*subquery
	b     *binder
	x     *expr   // the subquery's expression
	left  []*expr // the left side of ANY
	rows  *shared
	outer node // grows with each summary
}

func (b *binder) attachment(outer node, x *expr) *attachment {
	s := b.subqueries[x.ID]
	a := &attachment{subquery: s, b: b, x: x, rows: b.share(s.plan), outer: outer}
	if x.Kind != syntax.Any {
		return a
	}
	a.left = elements(x.Args[0])
	if subqueriesIn(a.left) != nil {
		// The left side is read several times, so nested subqueries would multiply.
		left := definitions(each(a.left, b.define))
		a.outer = b.compute(b.attachAll(outer, left), left)
		a.left = each(left, definition.column)
	}
	return a
}

// value returns the value of the subquery's expression.
func (a *attachment) value() *expr {
	at := a.x.Span
	switch {
	case a.global:
		return a.aggregated()
	case a.x.Kind == syntax.Exists:
		return a.exists()
	case a.x.Kind == syntax.Any:
		return when(at, a.matches(), boolean(at, true), a.unknown(), null(at), boolean(at, false))
	case a.x.Kind == syntax.ArrayOf:
		all := call(at, "array_agg", a.fields[0].value)
		all.OrderBy = a.order
		return call(at, "coalesce", a.summarize(nil, all)[0], &expr{Span: at, Kind: syntax.String, Text: "{}"})
	case a.oneRow:
		a.joinWith(a.b.read(a.rows), a.correlated)
		return a.fields[0].value
	}
	summary := a.summarize(nil, call(at, "count"), call(at, "any_value", a.fields[0].value))
	failure := call(at, "fail", &expr{Span: at, Kind: syntax.String, Text: "the subquery has more than one row; aggregate it, or add LIMIT 1"})
	return when(at, operator(at, ">", summary[0], number(at, 1)), failure, summary[1])
}

// aggregated returns the value of a subquery that has one row, unless HAVING removes it.
func (a *attachment) aggregated() *expr {
	at := a.x.Span
	value, otherwise := a.fields[0].value, null(at)
	switch a.x.Kind {
	case syntax.Exists:
		value, otherwise = boolean(at, true), boolean(at, false)
	case syntax.Any:
		value, otherwise = a.comparison(), boolean(at, false)
	}
	if a.having != nil {
		value = when(at, chain("and", a.having), value, otherwise)
	}
	results := map[int]*expr{}
	for i, result := range a.summarize(nil, a.calls.values()...) {
		results[a.calls[i].id] = result
	}
	value = replace(value, func(x *expr) *expr {
		if x.Kind == syntax.Column {
			return results[x.ID]
		}
		return nil
	})
	a.outer = a.b.attach(a.outer, []*expr{value})
	return a.b.inline(value)
}

// comparison compares the left side of ANY with one row of the subquery.
func (a *attachment) comparison() *expr {
	at := a.x.Span
	if len(a.left) == 1 {
		return operator(at, a.x.Text, a.left[0], a.fields[0].value)
	}
	return operator(at, a.x.Text, &expr{Span: at, Kind: syntax.Row, Args: a.left}, &expr{Span: at, Kind: syntax.Row, Args: valuesOf(a.fields)})
}

// exists returns whether a row of the subquery satisfies further terms. Unlike a count, its summary seldom changes.
func (a *attachment) exists(terms ...*expr) *expr {
	at := a.x.Span
	return not(isNull(a.summarize(terms, call(at, "max", number(at, 1)))[0]))
}

// matches returns a condition that is true if the comparison of ANY is true for some row.
func (a *attachment) matches() *expr {
	if a.x.Text == "=" || len(a.left) > 1 {
		return a.exists(termsOf(a.comparison())...)
	}
	at := a.x.Span
	extremes := map[string][]string{"<": {"max"}, "<=": {"max"}, ">": {"min"}, ">=": {"min"}, "<>": {"min", "max"}}[a.x.Text]
	if extremes == nil {
		return a.exists(a.comparison())
	}
	calls := each(extremes, func(name string) *expr { return call(at, name, a.fields[0].value) })
	return chain("or", each(a.summarize(nil, calls...), func(extreme *expr) *expr { return operator(at, a.x.Text, a.left[0], extreme) }))
}

// unknown returns whether the comparison of ANY is null for some row. Only rows with a null are compared with all others.
func (a *attachment) unknown() *expr {
	at := a.x.Span
	nullLeft := chain("or", each(a.left, isNull))
	nullRight := chain("or", each(valuesOf(a.fields), isNull))
	if len(a.left) > 1 {
		undecided := isNull(a.comparison())
		return operator(at, "or", a.exists(nullLeft, undecided), a.exists(nullRight, undecided))
	}
	hasNull := a.summarize(nil, call(at, "max", when(at, nullRight, number(at, 1), number(at, 0))))[0]
	return operator(at, "and", not(isNull(hasNull)), operator(at, "or", nullLeft, operator(at, "=", hasNull, number(at, 1))))
}

// summarize returns aggregates over those rows of the subquery that also satisfy some terms.
func (a *attachment) summarize(terms []*expr, aggregates ...*expr) []*expr {
	b := a.b
	defer b.enter(a.scope)()
	var rows node = b.read(a.rows)
	own := rows.head().has
	local, terms := divide(slices.Concat(a.correlated, terms), own.cover)
	rows = filtered(rows, local)

	equalities, rest := correlatedEqualities(terms, own)
	if rest != nil || slices.ContainsFunc(aggregates, func(x *expr) bool { return !own.cover(x) }) {
		values, ids := a.outerValues(slices.Concat(terms, aggregates))
		inner := func(x *expr) *expr { return renumber(x, ids) }
		rows = filtered(b.product(a.x.Span, values, rows), each(terms, inner))
		aggregates = each(aggregates, inner)
		equalities = each(slices.Sorted(maps.Keys(ids)), func(id int) equality {
			return equality{left: columnAt(a.x.Span, id), right: columnAt(a.x.Span, ids[id]), nullsMatch: true}
		})
	}
	var keys definitions
	on := each(equalities, func(q equality) *expr {
		key := b.define(q.right)
		keys = append(keys, key)
		q.right = key.column()
		return q.term()
	})
	calls := each(aggregates, b.define)
	summary := b.group(rows, a.x.Span, "group", keys, calls)
	summary.label = a.plan.head().label
	summary.mayBeEmpty = true
	// A count can be null itself, if it was added after input was deleted. So another column shows a missing group.
	found := b.define(boolean(a.x.Span, true))
	a.joinWith(b.compute(summary, definitions{found}), on)
	return each(calls, func(d definition) *expr {
		if translate.ZeroIfEmpty(d.value.Text) {
			return when(d.value.Span, found.column(), d.column(), number(d.value.Span, 0))
		}
		return d.column()
	})
}

// outerValues returns the distinct values of the outer columns in some expressions, and their new numbers.
func (a *attachment) outerValues(list []*expr) (node, map[int]int) {
	b := a.b
	ids := map[int]int{}
	var keys definitions
	for _, id := range slices.Sorted(maps.Keys(reads(list...))) {
		if a.outer.head().has[id] {
			key := b.define(columnAt(a.x.Span, id))
			ids[id] = key.id
			keys = append(keys, key)
		}
	}
	outer := b.share(a.outer)
	a.outer = b.read(outer)
	return b.group(b.read(outer), a.x.Span, "distinct", keys, nil), ids
}

func (a *attachment) joinWith(summary node, on []*expr) {
	j := a.b.join(a.x.Span, "left", a.outer, summary, on)
	j.scope = a.scope
	j.ofSubquery = true
	a.outer = j
}
