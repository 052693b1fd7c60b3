package syntax

import "strings"

// lastSubscript stands for the missing end of a slice. It is PostgreSQL's highest.
const lastSubscript = "2147483647"

var literalKinds = map[tokenKind]Kind{numberToken: Number, stringToken: String, boolToken: Bool}

// suffixed reads an operand with its casts, subscripts and members.
func (p *parser) suffixed() *Expr {
	start := p.here()
	e := p.operand()
	for {
		switch {
		case p.accept("::"):
			e = p.finish(start, &Expr{Kind: Cast, Args: []*Expr{e}, Type: p.castType()})
		case p.acceptCollation():
		case p.accept("["):
			e = p.subscript(start, e)
		case p.accept(".", "*"):
			refuse(p.since(start), ".* within an expression", "name a column, or write count(*) to count all rows")
		case p.accept("."):
			e = p.finish(start, &Expr{Kind: Member, Args: []*Expr{e}, Path: []Ident{p.label()}})
		default:
			return e
		}
	}
}

func (p *parser) subscript(start Span, e *Expr) *Expr {
	from, to := number(p.here(), "1"), number(p.here(), lastSubscript)
	if !p.is(":") {
		from = p.expr()
	}
	if !p.accept(":") {
		p.expect("]")
		return p.operator(start, "[]", e, from)
	}
	if !p.is("]") {
		to = p.expr()
	}
	p.expect("]")
	return p.operator(start, "[:]", e, from, to)
}

func (p *parser) operand() *Expr {
	t := p.peek(0)
	if kind, ok := literalKinds[t.kind]; ok {
		return p.literal(kind)
	}
	var e *Expr
	switch {
	case t.kind == parameterToken:
		return p.parameter()
	case p.accept("null"):
		e = &Expr{Kind: Null}
	case p.acceptAny("true", "false"):
		e = &Expr{Kind: Bool, Text: t.key}
	case p.isSubquery():
		e = &Expr{Kind: Scalar, Query: p.subquery()}
	case p.is("("):
		e = &Expr{Kind: Row, Args: parenthesized(p, p.expr)}
		if len(e.Args) == 1 {
			return e.Args[0]
		}
	case p.accept("case"):
		e = p.caseBranches()
	case p.accept("array", "[", "]"):
		e = &Expr{Kind: Array}
	case p.accept("array", "["):
		e = &Expr{Kind: Array, Args: list(p, p.expr)}
		p.expect("]")
	case p.isAny("current_date", "current_timestamp", "localtimestamp", "current_time", "localtime"):
		e = p.clock()
	case p.isTypedLiteral():
		e = p.typedLiteral()
	case p.isName():
		e = p.named()
	default:
		p.missing("an expression")
	}
	return p.finish(t.Span, e)
}

func (p *parser) literal(kind Kind) *Expr {
	t := p.next()
	return &Expr{Span: t.Span, Kind: kind, Text: t.text, Shown: t.shown}
}

func number(at Span, text string) *Expr { return &Expr{Span: at, Kind: Number, Text: text} }

// named reads a column, a call, or what is written like a call.
func (p *parser) named() *Expr {
	first := p.peek(0)
	path := p.path()
	switch {
	case !p.is("("):
		return &Expr{Kind: Name, Path: path}
	case p.accept("(", "+", ")"):
		refuse(p.since(first.Span), "(+)", "write LEFT JOIN")
	case len(path) == 2 && (first.key == "pg_catalog" || p.client && first.key == "information_schema"):
		return p.call(path[1])
	case len(path) > 1:
		refuse(p.since(first.Span), "a function's name with a dot", "write the name alone, with all arguments in the parentheses")
	}
	switch first.key {
	case "cast", "try_cast":
		return p.cast(first.key == "try_cast")
	case "safe_cast":
		refuse(first.Span, "SAFE_CAST", "write TRY_CAST")
	case "exists":
		return &Expr{Kind: Exists, Query: p.subquery()}
	case "array":
		if !p.isSubquery() {
			p.expected(`"[" or a subquery`, "write ARRAY[1, 2]")
		}
		return &Expr{Kind: ArrayOf, Query: p.subquery()}
	case "row":
		return &Expr{Kind: Row, Args: parenthesized(p, p.expr)}
	}
	return p.call(path[0])
}

// path reads names with dots between them.
func (p *parser) path() []Ident {
	path := []Ident{p.name()}
	for !p.is(".", "*") && p.accept(".") {
		path = append(path, p.label())
	}
	return path
}

// caseBranches reads what follows CASE.
func (p *parser) caseBranches() *Expr {
	e := &Expr{Kind: Case}
	if !p.is("when") {
		e.Kind, e.Args = CaseOf, []*Expr{p.expr()}
	}
	p.expect("when")
	for more := true; more; more = p.accept("when") {
		e.Args = append(e.Args, p.expr())
		p.expect("then")
		e.Args = append(e.Args, p.expr())
	}
	otherwise := p.exprAfter("else")
	if otherwise == nil {
		otherwise = &Expr{Span: p.here(), Kind: Null}
	}
	p.expect("end")
	e.Args = append(e.Args, otherwise)
	return e
}

// clock reads one of the functions that need no parentheses.
func (p *parser) clock() *Expr {
	t := p.next()
	e := &Expr{Kind: Call, Text: "now"}
	switch t.key {
	case "current_time", "localtime":
		refuse(t.Span, strings.ToUpper(t.key), timeHint)
	case "current_date", "localtimestamp":
		e.Text = t.key
	}
	if !p.accept("(", ")") && p.is("(") {
		refuse(t.Span, strings.ToUpper(t.key)+" with a precision", "write date_trunc('second', now())")
	}
	p.written[e] = t.key
	return e
}
