package syntax

import (
	"cmp"
	"strings"

	"github.com/millrace/millrace/operators/spec"
)

var trimFunctions = map[string]string{"both": "btrim", "leading": "ltrim", "trailing": "rtrim"}

// call reads what follows a function's name.
func (p *parser) call(name Ident) *Expr {
	e := &Expr{Kind: Call, Text: folded(name)}
	p.expect("(")
	switch e.Text {
	case "random":
		refuse(name.Span, "random()", "a query must give the same rows when it is replayed; filter or sort by a hash of a key, such as md5(id::text)")
	case "extract":
		p.extractArguments(e)
	case "position":
		p.positionArguments(e)
	case "substring":
		p.substringArguments(e)
	case "overlay":
		p.overlayArguments(e)
	case "trim":
		p.trimArguments(e)
	default:
		if p.is("*") && e.Text != "count" && spec.Nearest(e.Text, []string{"count"}) != "" {
			fail(name.Span, "unknown function "+e.Text+"(*)", "did you mean count?")
		}
		p.arguments(e)
	}
	p.expect(")")
	p.callClauses(e)
	return p.finish(name.Span, e)
}

func (p *parser) arguments(e *Expr) {
	if p.is(")") || e.Text == "count" && p.accept("*") {
		return
	}
	e.Distinct = p.is("distinct")
	p.acceptAny("distinct", "all")
	if p.is("*") {
		fail(p.here(), "only count(*) takes a star", "name a column")
	}
	e.Args = list(p, p.expr)
	e.OrderBy = p.orderBy()
}

// callClauses reads what aggregates and window functions take after their arguments.
func (p *parser) callClauses(e *Expr) {
	start := p.here()
	if p.accept("within", "group", "(") {
		if e.OrderBy != nil || e.Distinct {
			fail(start, "a call with WITHIN GROUP cannot have DISTINCT or another ORDER BY", "remove one of them")
		}
		if !p.is("order") {
			p.unexpected("ORDER BY")
		}
		e.OrderBy, e.WithinGroup = p.orderBy(), true
		p.expect(")")
	}
	if p.accept("filter") {
		p.expect("(", "where")
		e.Filter = p.expr()
		p.expect(")")
	}
	if p.accept("over") {
		e.Over = p.over()
	}
}

func (p *parser) extractArguments(e *Expr) {
	if p.peek(0).kind != stringToken && !p.isName() || p.peek(1).key != "from" {
		p.expected("a field and FROM", "write extract(year FROM t)")
	}
	field := p.literal(String)
	field.Text = strings.ToLower(field.Text)
	e.Args = []*Expr{field, p.exprAfter("from")}
}

func (p *parser) positionArguments(e *Expr) {
	part := p.above(precLike)
	p.expect("in")
	e.Text, e.Args = "strpos", []*Expr{p.expr(), part}
	p.written[e] = "position"
}

func (p *parser) substringArguments(e *Expr) {
	e.Args = list(p, p.expr)
	if len(e.Args) > 1 || !p.isAny("from", "for") {
		return
	}
	from, length := p.exprAfter("from"), p.exprAfter("for")
	if from == nil {
		from = cmp.Or(p.exprAfter("from"), number(length.Span, "1"))
	}
	e.Args = append(e.Args, from)
	if length != nil {
		e.Args = append(e.Args, length)
	}
}

func (p *parser) overlayArguments(e *Expr) {
	e.Args = list(p, p.expr)
	if len(e.Args) > 1 {
		return
	}
	for _, keyword := range []string{"placing", "from"} {
		p.expect(keyword)
		e.Args = append(e.Args, p.expr())
	}
	if p.accept("for") {
		e.Args = append(e.Args, p.expr())
	}
}

func (p *parser) trimArguments(e *Expr) {
	e.Text = "btrim"
	if name, ok := trimFunctions[p.peek(0).key]; ok {
		e.Text = name
		p.next()
	}
	if !p.is("from") {
		e.Args = list(p, p.expr)
	}
	if len(e.Args) < 2 && p.accept("from") {
		e.Args = append(list(p, p.expr), e.Args...)
	}
}
