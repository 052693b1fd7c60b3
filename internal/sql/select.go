package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// A selection is a SELECT whose names are resolved, and whose plan reaches up to WHERE. Its expressions read the
// columns of its grouping, if it has one.
type selection struct {
	relation
	at         syntax.Span
	correlated []*expr   // the terms of WHERE and ON that read an outer query; they are not in the plan
	grouping   *grouping // nil for none
	having     []*expr
	qualify    []*expr
	distinct   bool
	distinctOn []*expr
}

// expressions lists what is computed after HAVING.
func (s *selection) expressions() []*expr {
	return slices.Concat(s.relation.expressions(), s.qualify, s.distinctOn)
}

// rewrite replaces those expressions.
func (s *selection) rewrite(f func(*expr) *expr) {
	s.relation.rewrite(f)
	s.qualify = each(s.qualify, f)
	s.distinctOn = each(s.distinctOn, f)
}

func (s *selection) contains(kind func(*expr) bool) bool {
	return slices.ContainsFunc(s.expressions(), func(x *expr) bool { return find(x, kind) != nil })
}

func (b *binder) bindSelect(q *syntax.Query, outer *names) *selection {
	written := q.Select
	from := tables{relation: relation{plan: b.oneRow(written.Span)}}
	if written.From != nil {
		from = b.table(written.From, outer)
	}
	in := &names{fields: from.fields, outer: outer}
	b.where(&from, termsOf(b.bindPlain(written.Where, in, "WHERE")))

	s := &selection{at: written.Span, correlated: from.correlated, distinct: written.Distinct}
	s.plan = from.plan
	for _, item := range written.Items {
		s.fields = append(s.fields, b.item(item, in)...)
		checkWidth(item.Expr.Span, len(s.fields))
	}
	in.aliases = s.fields
	sortKey := func(x *expr) *expr { return b.sortKey(x, s.fields, in) }
	s.order = mapOrder(q.OrderBy, sortKey)
	s.distinctOn = each(written.DistinctOn, sortKey)
	having, qualify := b.bind(written.Having, in), b.bind(written.Qualify, in)
	b.forbid(having, "HAVING", isWindowCall, returnsSet)
	b.forbid(qualify, "QUALIFY", returnsSet)
	s.qualify = termsOf(qualify)

	grouped := written.GroupBy != nil || written.GroupByAll || having != nil || s.contains(isAggregate)
	s.inherit(from.order, grouped)
	if grouped {
		s.grouping = b.bindGrouping(written, s.plan.head().has, in)
		regroup := func(x *expr) *expr { return b.regroup(s.grouping, x) }
		s.rewrite(regroup)
		if having != nil {
			s.having = termsOf(regroup(having))
		}
	}
	return s
}

// item returns the fields of an element of the select list.
func (b *binder) item(item syntax.Item, in *names) []field {
	x := item.Expr
	if x.Kind == syntax.Star {
		return in.star(x)
	}
	value := b.bind(x, in)
	for _, inner := range subqueriesIn([]*expr{value}) {
		b.subqueries[inner.ID].selected = true
	}
	name := item.Name
	switch {
	case value.Kind == syntax.Member:
		name = value.Path[0].Name
	case x.Kind == syntax.Name:
		name = strings.ToLower(x.Path[len(x.Path)-1].Name)
		if f, _ := in.lookup(x.Path); f != nil {
			name = f.name
		}
	case x.Kind == syntax.Scalar:
		name = b.subqueries[value.ID].fields[0].name
	}
	return []field{{name: cmp.Or(item.As.Name, name, "?column?"), value: value}}
}

// collecting lists the aggregates whose result shows the order of their rows.
var collecting = []string{"array_agg", "string_agg", "json_agg", "jsonb_agg"}

// positioned lists the window functions that depend on the order of rows, but not on peers or a frame.
var positioned = []string{"row_number", "lag", "lead", "ntile"}

// picking lists the window functions that take one row of the frame.
var picking = []string{"first_value", "last_value", "nth_value"}

var wholePartition = syntax.Frame{Unit: "rows", Start: syntax.Bound{Sign: -1}, End: syntax.Bound{Sign: 1}}

// showsOrder reports whether the result of a window function without ORDER BY depends on the order of its input.
func showsOrder(x *expr) bool {
	frame := x.Over.Frame
	moves := frame.Unit == "rows" && frame != wholePartition && frame != syntax.Frame{Unit: "rows"}
	return moves && translate.IsAggregate(x.Text) || slices.Contains(positioned, x.Text) || slices.Contains(picking, x.Text)
}

// requireOrder refuses a window function that relies on the order in which rows were stored, which operators do not keep.
// Numbering the rows of each key is allowed, since that is how queries pick any one of them.
func requireOrder(x *expr) {
	if x.Over.OrderBy == nil && showsOrder(x) && (x.Text != "row_number" || x.Over.PartitionBy == nil) {
		unsupported(x.Span, x.Text+" over rows without an order", "the input's order is not kept, so add ORDER BY to the window")
	}
}

// inherit gives the order of a subquery in FROM to whatever has none of its own.
func (s *selection) inherit(order []syntax.Order, grouped bool) {
	if order == nil {
		return
	}
	if s.order == nil && !grouped && !s.distinct {
		s.order = order
	}
	s.rewrite(func(x *expr) *expr {
		return replace(x, func(x *expr) *expr {
			ordered := *x
			switch {
			case isAggregate(x) && x.OrderBy == nil && !x.Distinct && slices.Contains(collecting, x.Text):
				ordered.OrderBy = order
			case isWindowCall(x) && x.Over.OrderBy == nil && !grouped && showsOrder(x):
				over := *x.Over
				over.OrderBy = order
				if over.Frame.Unit != "rows" && slices.Contains(picking, x.Text) { // all rows were peers
					over.Frame = wholePartition
				}
				ordered.Over = &over
			default:
				return nil
			}
			return &ordered
		})
	})
}

// planSelect plans the clauses after WHERE. Each applies to the rows that are equal in the columns of partition.
func (b *binder) planSelect(s *selection, partition []*expr) relation {
	if s.grouping != nil {
		s.plan = b.restrict(b.planGrouping(s.grouping, s.plan, partition), s.having)
	}
	s.plan = b.attach(s.plan, s.expressions())
	s.rewrite(b.inline)

	s.rewrite(withoutLagDefaults)
	var calls collector
	s.rewrite(b.extract(&calls, isWindowCall))
	for i, d := range calls.list {
		x := mapOperands(d.value, func(operand *expr) *expr {
			b.forbid(operand, "a window function", isWindowCall, returnsSet)
			return operand
		})
		requireOrder(x)
		x.Over.PartitionBy = append(x.Over.PartitionBy, partition...)
		calls.list[i].value = x
	}
	s.plan = filtered(b.over(s.plan, calls.list), s.qualify)
	s.qualify = nil

	var sets collector
	s.rewrite(b.extract(&sets, returnsSet))
	s.plan = b.expand(s.plan, sets.list)

	if s.distinctOn != nil {
		s.plan = b.firstOfEach(s, append(s.distinctOn, partition...))
	}
	if s.distinct {
		return b.distinct(s.relation, s.at, partition)
	}
	return s.relation
}

// firstOfEach plans DISTINCT ON.
func (b *binder) firstOfEach(s *selection, keys []*expr) node {
	at := keys[0].Span
	known := each(keys, identity)
	_, order := divide(s.order, func(o syntax.Order) bool { return slices.Contains(known, identity(o.Expr)) })
	position := b.define(ranking(at, "row_number", keys, order))
	return filtered(b.over(s.plan, definitions{position}), []*expr{operator(at, "<=", position.column(), number(at, 1))})
}

func (b *binder) distinct(r relation, at syntax.Span, partition []*expr) relation {
	var keys collector
	for _, x := range append(valuesOf(r.fields), partition...) {
		b.collect(&keys, x)
	}
	r.rewrite(func(x *expr) *expr {
		if keys.ids[identity(x)] == 0 {
			refuse(invalid(x.Span, "with DISTINCT, ORDER BY can use only the select list").WithHint("select %s too, or use GROUP BY", b.constants.Quote(x.Span)))
		}
		return b.collect(&keys, x)
	})
	r.plan = b.group(r.plan, at, "distinct", keys.list, nil)
	return r
}
