package syntax

import (
	"slices"
	"strings"
)

// groupBy reads what follows GROUP.
func (p *parser) groupBy(s *Select) {
	p.expect("by")
	if p.is("distinct") {
		refuse(p.here(), "GROUP BY DISTINCT", "list each set once in GROUPING SETS")
	}
	// Before keys, ALL is the standard's word for the default.
	if p.accept("all") && !p.isAlias() && !p.is("(") {
		s.GroupByAll = true
		return
	}
	s.GroupBy = [][]*Expr{{}}
	for more := true; more; more = p.accept(",") {
		start := p.here()
		sets := p.groupingSets()
		s.GroupBy = product(p.since(start), s.GroupBy, sets)
	}
}

// groupingSets reads an element of GROUP BY or of GROUPING SETS.
func (p *parser) groupingSets() [][]*Expr {
	p.enter()
	defer p.leave()
	start, sets := p.here(), [][]*Expr{{}}
	switch {
	case p.accept("(", ")"):
	case p.is("rollup", "("):
		p.next()
		for _, keys := range parenthesized(p, p.groupKeys) {
			sets = append(product(start, sets[:1], [][]*Expr{keys}), sets...)
			limitSets(start, len(sets))
		}
	case p.is("cube", "("):
		p.next()
		for _, keys := range parenthesized(p, p.groupKeys) {
			sets = product(start, sets, [][]*Expr{keys, {}})
		}
	case p.accept("grouping", "sets", "("):
		sets = p.groupingSets()
		for p.accept(",") {
			sets = append(sets, p.groupingSets()...)
			limitSets(start, len(sets))
		}
		p.expect(")")
	default:
		sets[0] = p.groupKeys()
	}
	return sets
}

// groupKeys reads a key, or several in parentheses.
func (p *parser) groupKeys() []*Expr {
	several := p.is("(")
	e := p.expr()
	if e.Kind == Call && windowKinds[e.Text] {
		refuse(e.Span, "GROUP BY "+strings.ToUpper(e.Text)+"(…)", windowsHint)
	}
	if several && e.Kind == Row {
		return e.Args
	}
	return []*Expr{e}
}

// product combines each of the left sets with each of the right ones.
func product(at Span, left, right [][]*Expr) [][]*Expr {
	limitSets(at, len(left)*len(right))
	var sets [][]*Expr
	for _, l := range left {
		for _, r := range right {
			limit(at, len(l)+len(r), maxNames, "keys in GROUP BY")
			sets = append(sets, slices.Concat(l, r))
		}
	}
	return sets
}

func limitSets(at Span, n int) { limit(at, n, maxGroupingSets, "grouping sets") }
