package syntax

import "strings"

// A precedence is how tightly an operator binds. The order is PostgreSQL's.
type precedence int

const (
	precNone precedence = iota
	precOr
	precAnd
	precNot
	precIs
	precComparison
	precLike  // also BETWEEN and IN
	precOther // any other symbol, such as ||
	precSum
	precProduct
	precPower
	precZone
	precSign
)

var precedences = map[string]precedence{
	"or": precOr, "and": precAnd,
	"is": precIs, "isnull": precIs, "notnull": precIs,
	"=": precComparison, "<>": precComparison, "<": precComparison, "<=": precComparison, ">": precComparison, ">=": precComparison,
	"between": precLike, "in": precLike, "like": precLike, "ilike": precLike,
	"+": precSum, "-": precSum,
	"*": precProduct, "/": precProduct, "%": precProduct,
	"^": precPower,
}

var opposites = map[string]string{"=": "<>", "<>": "=", "<": ">=", "<=": ">", ">": "<=", ">=": "<"}

// patternOperators maps the symbols that ! negates to their names in the tree.
var patternOperators = map[string]string{"~": "~", "~*": "~*", "~~": "like", "~~*": "ilike"}

func (p *parser) expr() *Expr { return p.above(precNone) }

// exprAfter reads a keyword and an expression, if that keyword comes next.
func (p *parser) exprAfter(keyword string) *Expr {
	if !p.accept(keyword) {
		return nil
	}
	return p.expr()
}

// above reads an expression whose operators bind more tightly than floor.
func (p *parser) above(floor precedence) *Expr {
	p.enter()
	defer p.leave()
	start := p.here()
	e := p.prefixed()
	for prec := p.precedence(); prec > floor; prec = p.precedence() {
		switch prec {
		case precOr, precAnd:
			e = p.junction(start, e, prec)
		case precIs:
			e = p.isTest(start, e)
		case precLike:
			e = p.predicate(start, e)
		case precZone:
			p.expect("at", "time", "zone")
			e = p.operator(start, "at time zone", e, p.above(prec))
			p.written[e] = "timezone"
		default:
			e = p.binary(start, e, prec)
		}
	}
	return e
}

// precedence returns that of the next token as an infix or postfix operator.
func (p *parser) precedence() precedence {
	t := p.peek(0)
	switch {
	case p.isQualifiedOperator():
		return precOther
	case p.is("at", "time"):
		return precZone
	case p.is("similar", "to"), p.is("not", "similar"), p.is("overlaps", "("), p.is("not") && precedences[p.peek(1).key] == precLike:
		return precLike
	case t.kind == operatorToken && precedences[t.key] == precNone && foreignOperators[t.key] == "":
		return precOther
	}
	return precedences[t.key]
}

func (p *parser) prefixed() *Expr {
	t := p.peek(0)
	switch {
	case p.accept("not"):
		return p.operator(t.Span, "not", p.above(precNot))
	case p.acceptAny("-", "+"):
		e := p.above(precSign)
		if t.key == "-" && e.Kind == Number && e.Shown == "" {
			return number(p.since(t.Span), negated(e.Text))
		}
		return p.operator(t.Span, t.key, e)
	case p.acceptAny("~", "@", "|/", "||/"):
		return p.operator(t.Span, t.key, p.above(precOther))
	}
	return p.suffixed()
}

// junction reads a chain of AND, or one of OR, into a single node.
func (p *parser) junction(start Span, e *Expr, prec precedence) *Expr {
	op := p.peek(0).key
	var terms []*Expr
	for {
		if e.Kind == Operator && e.Text == op {
			terms = append(terms, e.Args...)
		} else {
			terms = append(terms, e)
		}
		if !p.accept(op) {
			return p.operator(start, op, terms...)
		}
		e = p.above(prec)
	}
}

func (p *parser) isTest(start Span, e *Expr) *Expr {
	if key := p.next().key; key != "is" {
		return notIf(key == "notnull", p.operator(start, "is null", e))
	}
	not := p.accept("not")
	switch {
	case p.acceptAny("null", "unknown"):
		e = p.operator(start, "is null", e)
	case p.isAny("true", "false"):
		e = p.operator(start, "is "+p.next().key, e)
	case p.accept("distinct", "from"):
		e = p.operator(start, "is distinct from", e, p.above(precIs))
	default:
		p.expected("NULL, TRUE, FALSE or DISTINCT FROM", "compare values with = or IS NOT DISTINCT FROM")
	}
	return notIf(not, e)
}

func (p *parser) predicate(start Span, e *Expr) *Expr {
	not := p.accept("not")
	op := p.next().key
	switch op {
	case "between":
		return notIf(not, p.between(start, e))
	case "in":
		return notIf(not, p.in(start, e))
	case "overlaps":
		return p.overlaps(start, e)
	case "similar":
		p.expect("to")
		op = "similar to"
	}
	if p.isQuantifier() {
		return p.quantified(start, e, op, not)
	}
	args := []*Expr{e, p.above(precLike)}
	if p.accept("escape") {
		args = append(args, p.above(precLike))
	}
	return notIf(not, p.operator(start, op, args...))
}

func (p *parser) between(start Span, e *Expr) *Expr {
	symmetric := p.is("symmetric")
	p.acceptAny("symmetric", "asymmetric")
	low := p.above(precNot)
	p.expect("and")
	high := p.above(precLike)
	within := p.operator(start, "between", e, low, high)
	if symmetric {
		return p.operator(start, "or", within, p.operator(start, "between", e, high, low))
	}
	return within
}

func (p *parser) in(start Span, e *Expr) *Expr {
	if p.isSubquery() {
		return p.finish(start, &Expr{Kind: Any, Text: "=", Args: []*Expr{e}, Query: p.subquery()})
	}
	if !p.is("(") {
		p.expected(`"("`, "write IN (1, 2), IN (SELECT …), or = ANY (list)")
	}
	return p.operator(start, "in", append([]*Expr{e}, parenthesized(p, p.expr)...)...)
}

func (p *parser) overlaps(start Span, left *Expr) *Expr {
	right := parenthesized(p, p.expr)
	if left.Kind != Row || len(left.Args) != 2 || len(right) != 2 {
		fail(p.since(start), "OVERLAPS compares two periods", "write (start, end) OVERLAPS (start, end)")
	}
	return p.finish(start, &Expr{Kind: Call, Text: "overlaps", Args: append(left.Args, right...)})
}

// binary reads an operator that is a symbol, and its right operand.
func (p *parser) binary(start Span, left *Expr, prec precedence) *Expr {
	op, not := p.symbol(), false
	if name, ok := patternOperators[strings.TrimPrefix(op, "!")]; ok {
		op, not = name, op[0] == '!'
	}
	if p.isQuantifier() {
		return p.quantified(start, left, op, not)
	}
	e := p.operator(start, op, left, p.above(prec))
	if prec == precComparison && p.precedence() == precComparison {
		fail(p.here(), "comparisons cannot be chained", "write AND between them, or use BETWEEN")
	}
	return notIf(not, e)
}

func (p *parser) isQuantifier() bool { return p.isAny("any", "some", "all") && p.peek(1).key == "(" }

// quantified reads ANY (…) or ALL (…) after the operator op, which not negates.
func (p *parser) quantified(start Span, left *Expr, op string, not bool) *Expr {
	quantifier := p.next()
	all := quantifier.key == "all"
	e := &Expr{Kind: Any, Text: op, Args: []*Expr{left}}
	if p.isSubquery() {
		e.Query = p.subquery()
	} else {
		e.Args = append(e.Args, parenthesized(p, p.expr)...)
	}
	e.Span = p.since(start)
	if len(e.Args) > 2 {
		fail(p.since(quantifier.Span), "ANY and ALL take one list or a subquery", "write (ARRAY[1, 2])")
	}
	if opposite, ok := opposites[op]; ok {
		if all {
			e.Text = opposite
		}
		return notIf(all, e)
	}

	// Other operators have no opposite, so they are applied to each element.
	if e.Query != nil || e.Args[1].Kind != Array || len(e.Args[1].Args) == 0 {
		refuse(e.Span, strings.ToUpper(op+" "+quantifier.key)+" without ARRAY[…]", "list the values in ARRAY[…], or use EXISTS")
	}
	var terms []*Expr
	for _, element := range e.Args[1].Args {
		terms = append(terms, notIf(not, p.operator(start, op, left, element)))
	}
	switch {
	case len(terms) == 1:
		return terms[0]
	case all:
		return p.operator(start, "and", terms...)
	}
	return p.operator(start, "or", terms...)
}

// operator returns a node that ends at the last token that was read.
func (p *parser) operator(start Span, op string, args ...*Expr) *Expr {
	return p.finish(start, &Expr{Kind: Operator, Text: op, Args: args})
}

// finish gives e the span from start to the last token that was read.
func (p *parser) finish(start Span, e *Expr) *Expr {
	e.Span = p.since(start)
	return e
}

func notIf(not bool, e *Expr) *Expr {
	if !not {
		return e
	}
	return &Expr{Span: e.Span, Kind: Operator, Text: "not", Args: []*Expr{e}}
}
