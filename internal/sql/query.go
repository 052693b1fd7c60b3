package sql

import (
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A relation is a bound query or table. Its fields are computed by whatever reads it, so a literal can still get its type.
type relation struct {
	plan   node
	fields []field
	// order is that in which PostgreSQL would deliver the rows, if the query says so. A LIMIT or string_agg around it relies on that.
	order []syntax.Order
}

func (r relation) expressions() []*expr {
	return append(valuesOf(r.fields), each(r.order, func(o syntax.Order) *expr { return o.Expr })...)
}

// rewrite replaces the relation's expressions.
func (r *relation) rewrite(f func(*expr) *expr) {
	r.fields = each(r.fields, func(one field) field {
		one.value = f(one.value)
		return one
	})
	r.order = mapOrder(r.order, f)
}

// computed returns r with a column for each of its expressions.
func (b *binder) computed(r relation) relation {
	var c collector
	r.rewrite(func(x *expr) *expr {
		if x.Typeless {
			return x
		}
		return b.collect(&c, x)
	})
	// Equal fields must not share a column, since a grouping set can make one of them null.
	var copies definitions
	seen := columns{}
	for i, f := range r.fields {
		if seen[f.value.ID] && !f.value.Typeless {
			d := b.define(f.value)
			copies = append(copies, d)
			r.fields[i].value = d.column()
		}
		seen[f.value.ID] = true
	}
	r.plan = b.compute(b.compute(r.plan, c.list), copies)
	return r
}

// outermost binds the whole statement. At the prompt it leaves the limit to the caller.
func (b *binder) outermost(q *syntax.Query, prompt bool, result *Result) relation {
	r := b.unlimited(q, nil)
	if prompt && !q.WithTies {
		result.Limit = b.count(q.Limit, "LIMIT")
		result.Offset = max(b.count(q.Offset, "OFFSET"), 0)
		return r
	}
	r = b.limited(r, q, nil)
	if prompt {
		return r
	}
	if q.OrderBy != nil && q.Limit == nil && q.Offset == nil && (q.Select == nil || q.Select.DistinctOn == nil) {
		unsupported(q.OrderAt, "a pipeline's outermost ORDER BY without LIMIT", "its rows keep changing, so sort where you read them, or add LIMIT")
	}
	r.order = nil
	return r
}

func (b *binder) query(q *syntax.Query, outer *names) relation {
	return b.limited(b.unlimited(q, outer), q, nil)
}

// unlimited binds a query apart from its LIMIT and OFFSET.
func (b *binder) unlimited(q *syntax.Query, outer *names) relation {
	b.with(q.With, outer)
	var r relation
	switch {
	case q.Select != nil:
		return b.planSelect(b.bindSelect(q, outer), nil)
	case q.Set != nil:
		r = b.setOperation(q.Set, outer)
	case q.Nested != nil:
		r = b.query(q.Nested, outer)
	default:
		r = b.values(q, outer)
	}
	if q.OrderBy != nil {
		r = b.computed(r)
		r.order = mapOrder(q.OrderBy, func(x *expr) *expr {
			x = b.sortKey(x, r.fields, &names{fields: r.fields, outer: outer})
			b.forbid(x, "this ORDER BY", isAggregate, isWindowCall, returnsSet, isSubquery)
			return x
		})
	}
	return r
}

// sortKey binds an element of ORDER BY or DISTINCT ON, where a name of the select list comes before one of the input.
func (b *binder) sortKey(x *expr, results []field, in *names) *expr {
	if x.Kind == syntax.Name && len(x.Path) == 1 {
		if f := pick(results, x.Path[0], nameOf); f != nil {
			return f.value
		}
	}
	return b.positional(x, results, in)
}

// positional binds an expression that can be a position in the select list.
func (b *binder) positional(x *expr, results []field, in *names) *expr {
	switch x.Kind {
	case syntax.String:
		refuse(invalid(x.Span, "text in single quotes is the same for all rows").WithHint("write a column's name without quotes, or in double quotes"))
	case syntax.Number:
		n, err := strconv.Atoi(x.Text)
		if err != nil || n < 1 || n > len(results) {
			refuse(invalid(x.Span, "the select list has no column %s", b.constants.Quote(x.Span)).WithHint("write a number from 1 to %d", len(results)))
		}
		return results[n-1].value
	}
	return b.bind(x, in)
}

// count returns the value of LIMIT or OFFSET, or -1 for none.
func (b *binder) count(x *expr, clause string) int64 {
	if x == nil {
		return -1
	}
	n, isNull, err := b.constants.Integer(constant(x, clause))
	switch {
	case err != nil:
		refuse(err)
	case isNull:
		return -1
	case n < 0:
		refuse(invalid(x.Span, "%s must not be negative", clause).WithHint("leave it out to get all rows"))
	}
	return n
}

// limited applies a query's LIMIT and OFFSET to each partition of r.
func (b *binder) limited(r relation, q *syntax.Query, partition []*expr) relation {
	limit, offset := b.count(q.Limit, "LIMIT"), b.count(q.Offset, "OFFSET")
	if limit < 0 && offset <= 0 {
		return r
	}
	at := q.Span
	position := b.define(ranking(at, "row_number", partition, r.order))
	calls := definitions{position}
	var terms []*expr
	if offset > 0 {
		terms = append(terms, operator(at, ">", position.column(), integer(q.Offset)))
	}
	if limit >= 0 {
		last := integer(q.Limit)
		if offset > 0 && limit > 0 {
			last = operator(q.Limit.Span, "+", last, integer(q.Offset))
		}
		if q.WithTies {
			position = b.define(ranking(at, "rank", partition, r.order))
			calls = append(calls, position)
		}
		terms = append(terms, operator(at, "<=", position.column(), last))
	}
	if limit == 0 {
		terms = append(terms, noRows(at))
	}
	r.plan = filtered(b.over(r.plan, calls), terms)
	return r
}

// integer returns x as a whole number.
func integer(x *expr) *expr {
	if _, err := strconv.Atoi(x.Text); err == nil && x.Kind == syntax.Number {
		return x
	}
	return &expr{Span: x.Span, Kind: syntax.Cast, Args: []*expr{x}, Type: syntax.Type{Name: "bigint"}}
}

func ranking(at syntax.Span, function string, partition []*expr, order []syntax.Order) *expr {
	x := call(at, function)
	x.Over = &syntax.Over{Span: at, PartitionBy: slices.Clone(partition), OrderBy: order, Frame: defaultFrame}
	return x
}
