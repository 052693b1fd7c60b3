package syntax

import (
	"cmp"
	"strings"
)

func (p *parser) selectClauses() *Select {
	start, uses := p.next().Span, len(p.uses)
	s := &Select{}
	switch {
	case p.accept("distinct", "on"):
		s.DistinctOn = parenthesized(p, p.expr)
	case p.accept("distinct"):
		s.Distinct = true
	default:
		p.accept("all")
	}
	if p.is("top") && p.peek(1).kind == numberToken || p.is("top", "(") && p.peek(2).kind == numberToken {
		refuse(p.here(), "TOP", "write LIMIT n at the end of the query")
	}
	if p.is("from") && p.peek(-3).key == "exists" {
		s.Items = []Item{{Expr: number(start, "1"), Name: unnamed}}
	} else {
		s.Items = list(p, p.item)
	}
	if p.accept("from") {
		s.From = p.from()
	}
	s.Where = p.exprAfter("where")
	if p.accept("group") {
		p.groupBy(s)
	}
	s.Having = p.exprAfter("having")
	// The dialects that have QUALIFY disagree on its place.
	s.Qualify = p.exprAfter("qualify")
	p.windows[s] = p.windowClause()
	if s.Qualify == nil {
		s.Qualify = p.exprAfter("qualify")
	}
	p.resolveWindows(uses, p.windows[s])
	s.Span = p.since(start)
	return s
}

func (p *parser) item() Item {
	if star := p.star(); star != nil {
		return Item{Expr: star}
	}
	item := Item{Expr: p.expr()}
	if kind := item.Expr.Kind; kind != Name && kind != Scalar {
		item.Name = p.columnName(item.Expr)
	}
	if p.is("as", "from") && p.peek(2).kind == wordToken && !reserved[p.peek(2).key] {
		p.next()
		p.missing("a name")
	}
	if p.accept("as") || p.isAlias() {
		item.As = p.label()
	}
	if p.client {
		item.As.Name = folded(item.As)
	}
	return item
}

// star reads * or table.*, if that comes next.
func (p *parser) star() *Expr {
	n := 0
	for p.peek(n+1).key == "." {
		n += 2
	}
	if p.peek(n).key != "*" {
		return nil
	}
	start, star := p.here(), &Expr{Kind: Star}
	for !p.accept("*") {
		star.Path = append(star.Path, p.label())
		p.expect(".")
	}
	star.Span = p.since(start)
	if p.isAny("exclude", "except", "replace", "rename") {
		refuse(p.here(), "* "+strings.ToUpper(p.peek(0).key), "list the columns")
	}
	return star
}

const unnamed = "?column?"

// columnName returns PostgreSQL's name for a result without an alias.
func (p *parser) columnName(e *Expr) string {
	fallback := unnamed
	switch e.Kind {
	case Cast:
		fallback = cmp.Or(typeNames[e.Type.Name], e.Type.Name)
	case Case, CaseOf:
		fallback = "case"
	}
	return cmp.Or(p.ownName(e), fallback)
}

// ownName returns the name that an expression keeps through a cast, a subscript or an ELSE, if it has one.
func (p *parser) ownName(e *Expr) string {
	for e.Kind == Cast || e.Kind == Operator && strings.HasPrefix(e.Text, "[") {
		e = e.Args[0]
	}
	switch e.Kind {
	case Name, Member:
		return e.Path[len(e.Path)-1].Name
	case Call:
		return cmp.Or(p.written[e], e.Text)
	case Case, CaseOf:
		return p.ownName(e.Args[len(e.Args)-1])
	case Array, ArrayOf:
		return "array"
	case Row:
		return "row"
	case Exists:
		return "exists"
	case Scalar:
		if s := e.Query.Select; s != nil {
			return cmp.Or(s.Items[0].As.Name, s.Items[0].Name, p.ownName(s.Items[0].Expr))
		}
	}
	return p.written[e]
}
