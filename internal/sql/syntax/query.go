package syntax

import (
	"slices"
	"strings"
)

// query reads [WITH …] body [ORDER BY …] [LIMIT …].
func (p *parser) query() *Query {
	p.enter()
	defer p.leave()
	start, scope := p.here(), len(p.ctes)
	with := p.with()
	q := p.union()
	// Clauses after parentheses join the query within them, unless that has its own.
	limited := q.Limit != nil || q.Offset != nil
	if with != nil && q.With != nil || p.is("order") && q.OrderBy != nil || limited && p.isAny("order", "limit", "offset", "fetch") {
		q = &Query{Nested: q}
	}
	if with != nil {
		q.With = with
	}
	uses := len(p.uses)
	if p.is("order") {
		q.OrderAt = Span{p.here().From, p.peek(1).To}
		q.OrderBy = p.orderBy()
	}
	p.limitAndOffset(q)
	p.resolveWindows(uses, p.windows[q.Select])
	p.ctes = p.ctes[:scope]
	q.Span = p.since(start)
	return q
}

// isSubquery reports whether a query in parentheses comes next, rather than an expression or a join that begins with one.
func (p *parser) isSubquery() bool {
	for n := 0; p.peek(n).key == "("; n++ {
		if end := p.peek(n).close; n > 0 && end > 0 {
			switch p.tokens[end+1].key {
			case ")", "union", "intersect", "except", "order", "limit", "offset", "fetch":
			default:
				return false
			}
		}
		if key := p.peek(n + 1).key; key == "select" || key == "with" || key == "values" && p.peek(n+2).key == "(" {
			return true
		}
	}
	return false
}

func (p *parser) subquery() *Query {
	p.expect("(")
	q := p.query()
	p.expect(")")
	return q
}

// with reads a WITH clause, and brings its queries into scope.
func (p *parser) with() []*CTE {
	if !p.accept("with") {
		return nil
	}
	if p.is("recursive") && !p.is("recursive", "as") {
		remedy := "write a join for each level, or generate_series for a sequence"
		if p.client { // asyncpg asks so about every array but text[]
			remedy += "; if a driver has sent this to look up an array's type, pass and select that array as text[]"
		}
		refuse(p.here(), "WITH RECURSIVE", remedy)
	}
	scope := len(p.ctes)
	return list(p, func() *CTE {
		if p.is("select") && len(p.ctes) > scope {
			p.expected("a name", "remove the comma before it")
		}
		cte := &CTE{Name: p.name()}
		if slices.ContainsFunc(p.ctes[scope:], func(c *CTE) bool { return sameName(c.Name, cte.Name) }) {
			fail(cte.Name.Span, "WITH defines "+p.statement.Quote(cte.Name.Span)+" twice", "rename one of them")
		}
		if p.is("(") && !p.isSubquery() {
			cte.Columns = parenthesized(p, p.name)
		}
		p.expect("as")
		// No function is volatile, so either way gives the same rows.
		if !p.accept("materialized") {
			p.accept("not", "materialized")
		}
		cte.Query = p.subquery()
		p.ctes = append(p.ctes, cte)
		limit(cte.Name.Span, len(p.ctes), maxNames, "queries in WITH")
		return cte
	})
}

func (p *parser) union() *Query { return p.setOperations(p.intersection, "union", "except") }

func (p *parser) intersection() *Query { return p.setOperations(p.simpleQuery, "intersect") }

func (p *parser) setOperations(operand func() *Query, ops ...string) *Query {
	start := p.here()
	q := operand()
	for p.isAny(ops...) {
		op := p.next()
		set := &SetOperation{Op: op.key, Left: q, All: p.is("all")}
		p.acceptAny("all", "distinct")
		set.Span = p.since(op.Span)
		if set.All && set.Op != "union" {
			refuse(set.Span, strings.ToUpper(set.Op)+" ALL", "remove ALL; to keep equal rows, number them on both sides with row_number() OVER (PARTITION BY …)")
		}
		set.Right = operand()
		q = &Query{Span: p.since(start), Set: set}
	}
	return q
}

func (p *parser) simpleQuery() *Query {
	start, q := p.here(), &Query{}
	switch {
	case p.is("("):
		return p.subquery()
	case p.is("select"):
		q.Select = p.selectClauses()
	case p.accept("values"):
		q.Values = p.values()
	case p.accept("table"):
		q = selectAll(p.source())
	default:
		if err := p.refusal(otherStatements); err != nil {
			panic(err)
		}
		p.unexpected("SELECT")
	}
	q.Span = p.since(start)
	return q
}

// selectAll returns SELECT * FROM t.
func selectAll(t *Table) *Query {
	star := Item{Expr: &Expr{Span: t.Span, Kind: Star}}
	return &Query{Span: t.Span, Select: &Select{Span: t.Span, Items: []Item{star}, From: t}}
}

func (p *parser) values() [][]*Expr {
	width, uses := 0, len(p.uses)
	rows := list(p, func() []*Expr {
		start := p.here()
		row := parenthesized(p, p.expr)
		if width > 0 && len(row) != width {
			fail(p.since(start), "the rows of VALUES differ in length", "write NULL for a missing value")
		}
		width = len(row)
		return row
	})
	p.resolveWindows(uses, nil)
	return rows
}

// orderBy reads an ORDER BY, if one comes next.
func (p *parser) orderBy() []Order {
	if !p.accept("order") {
		return nil
	}
	p.expect("by")
	if p.is("all") {
		refuse(p.here(), "ORDER BY ALL", "list the columns, or their numbers: ORDER BY 1, 2")
	}
	return list(p, func() Order {
		o := Order{Expr: p.expr()}
		if p.is("using") {
			refuse(p.here(), "ORDER BY with USING", "write ASC or DESC")
		}
		o.Desc = p.is("desc")
		p.acceptAny("asc", "desc")
		o.NullsFirst = o.Desc
		if p.accept("nulls") {
			o.NullsFirst = p.is("first")
			if !p.acceptAny("first", "last") {
				p.unexpected("FIRST or LAST")
			}
		}
		return o
	})
}

// limitAndOffset reads LIMIT or FETCH, and OFFSET before or after it.
func (p *parser) limitAndOffset(q *Query) {
	p.offset(q)
	start := p.here()
	switch {
	case p.accept("limit", "all"):
	case p.accept("limit"):
		q.Limit = p.expr()
		if p.accept(",") {
			count := p.expr()
			refuse(p.since(start), "LIMIT with a comma", "write LIMIT "+p.statement.Quote(count.Span)+" OFFSET "+p.statement.Quote(q.Limit.Span))
		}
	case p.accept("fetch"):
		p.fetch(q)
	}
	p.offset(q)
}

func (p *parser) offset(q *Query) {
	if q.Offset == nil && p.accept("offset") {
		q.Offset = p.expr()
		p.acceptAny("row", "rows")
	}
}

func (p *parser) fetch(q *Query) {
	if !p.accept("next") {
		p.expect("first")
	}
	q.Limit = number(p.here(), "1")
	if !p.isAny("row", "rows") {
		q.Limit = p.expr()
	}
	if !p.accept("row") {
		p.expect("rows")
	}
	start := p.here()
	q.WithTies = p.accept("with", "ties")
	if !q.WithTies {
		p.expect("only")
	} else if q.OrderBy == nil {
		fail(p.since(start), "WITH TIES needs an order", "add ORDER BY, or write ONLY")
	}
}
