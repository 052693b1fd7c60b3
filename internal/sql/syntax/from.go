package syntax

import (
	"strings"

	"github.com/millrace/millrace/internal/contract/hints"
)

var windowKinds = wordSet("tumble hop cumulate session")

// from reads what follows FROM. A comma binds less tightly than JOIN.
func (p *parser) from() *Table {
	start := p.here()
	t := p.joins()
	for p.is(",") {
		j := &Join{Span: p.next().Span, Kind: "inner", Left: t}
		j.Right = p.joins()
		t = &Table{Span: p.since(start), Join: j}
	}
	return t
}

func (p *parser) joins() *Table {
	p.enter()
	defer p.leave()
	start := p.here()
	t := p.table()
	for p.isAny("join", "inner", "left", "right", "full", "cross", "outer") && p.foreign() == nil {
		j := p.join(t)
		t = &Table{Span: p.since(start), Join: j}
	}
	return t
}

func (p *parser) join(left *Table) *Join {
	start, cross := p.here(), p.is("cross")
	j := &Join{Kind: "inner", Left: left}
	switch {
	case p.is("outer"):
		fail(start, "an outer join needs a side", "write LEFT, RIGHT or FULL before OUTER")
	case p.isAny("left", "right", "full"):
		j.Kind = p.next().key
		p.accept("outer")
	default:
		p.acceptAny("inner", "cross")
	}
	p.expect("join")
	j.Span = p.since(start)
	if cross {
		j.Right = p.table()
		return j
	}
	// Joins before the condition belong to the right side: a JOIN b JOIN c ON … ON ….
	j.Right = p.joins()
	switch {
	case p.accept("on"):
		j.On = p.expr()
	case p.accept("using"):
		j.Using = parenthesized(p, p.name)
	case p.is("within") || p.peek(-1).key == "within":
		p.expected("ON or USING", "put time bounds into ON: b.at BETWEEN a.at AND a.at + INTERVAL '1 hour'")
	default:
		p.expected("ON or USING", "write CROSS JOIN to get all pairs")
	}
	return j
}

// table reads an operand of a join, with its alias.
func (p *parser) table() *Table {
	start := p.here()
	lateral := p.accept("lateral")
	t := p.bareTable()
	if lateral && t.Func == nil {
		refuse(start, "LATERAL, except before a function such as unnest,", lateralHint)
	}
	if t.Func != nil && p.accept("with", "ordinality") {
		t.Ordinality = true
	}
	p.asOf(t)
	if p.is("as", "of") {
		fail(p.here(), "AS OF needs FOR SYSTEM_TIME before it", "write FOR SYSTEM_TIME AS OF")
	}
	if p.accept("as") || p.isAlias() {
		if t.Join != nil || t.As.Name != "" { // the alias hides the names within the parentheses
			t = &Table{Query: selectAll(t)}
		}
		t.As = p.name()
		if p.is("(") {
			t.Columns = parenthesized(p, p.name)
		}
	}
	p.asOf(t)
	t.Span = p.since(start)
	return t
}

func (p *parser) asOf(t *Table) {
	if t.AsOf == nil && t.Join == nil && p.accept("for", "system_time") {
		p.expect("as", "of")
		t.AsOf = p.expr()
	}
}

func (p *parser) bareTable() *Table {
	var t *Table
	switch {
	case p.accept("table", "("):
		t = p.tableFunction()
	case p.is("rows", "from", "("):
		refuse(p.here(), "ROWS FROM", "call each function WITH ORDINALITY, and join on that")
	case p.is("values", "("):
		fail(p.here(), "VALUES in FROM takes parentheses", "write (VALUES (1), (2)) AS t(n)")
	case p.isName() && p.peek(1).key == "(", p.acceptFunctionSchema():
		return p.tableFunction()
	case !p.isSubquery() && p.accept("("):
		t = p.joins()
	default:
		return p.sourceOrSubquery()
	}
	p.expect(")")
	return t
}

func (p *parser) sourceOrSubquery() *Table {
	if !p.is("(") {
		return p.source()
	}
	start := p.here()
	q := p.subquery()
	return &Table{Span: p.since(start), Query: q}
}

func (p *parser) source() *Table {
	s := &Source{}
	switch t := p.peek(0); {
	case t.kind == stringToken:
		s.Ident, s.Literal = Ident{Span: p.next().Span, Name: t.text, Quoted: true}, true
	case p.isName():
		s.Ident = p.dottedName()
		s.CTE, _ = lookup(s.Ident, p.ctes, func(c *CTE) Ident { return c.Name })
	case p.isAny(".", "/"):
		p.expected("a table", "a path takes single quotes")
	default:
		p.missing("a table")
	}
	if t := p.peek(0); t.From == s.To && (t.kind == operatorToken || t.kind == numberToken || t.kind == badToken || t.key == ":") {
		fail(Span{s.From, t.To}, "this name needs quotes", `write a name as "page-views", and a path or URL as 'data/trips.csv'`)
	}
	if s.CTE == nil {
		p.statement.Inputs = append(p.statement.Inputs, s)
	}
	return &Table{Span: s.Span, Source: s}
}

func (p *parser) dottedName() Ident {
	start, quoted := p.here(), false
	var parts []string
	for _, part := range p.path() {
		parts = append(parts, part.Name)
		quoted = quoted || part.Quoted
	}
	return Ident{Span: p.since(start), Name: strings.Join(parts, "."), Quoted: quoted}
}

func (p *parser) tableFunction() *Table {
	if windowKinds[p.peek(0).key] {
		return &Table{Windows: p.windowsCall()}
	}
	return &Table{Func: p.call(p.name())}
}

// windowsCall reads tumble(input, time, length), or Flink's TUMBLE(TABLE input, DESCRIPTOR(time), length).
func (p *parser) windowsCall() *Windows {
	w := &Windows{Kind: p.next().key}
	p.expect("(")
	if !p.is("table", ",") {
		p.accept("table")
	}
	w.Input = p.sourceOrSubquery()
	if p.is("partition") && w.Kind != "session" {
		refuse(p.here(), "PARTITION BY in "+w.Kind, "put the keys into GROUP BY")
	}
	if p.accept("partition", "by") {
		w.PartitionBy = p.groupKeys()
		for !p.is(",", "descriptor", "(") && p.accept(",") {
			w.PartitionBy = append(w.PartitionBy, p.expr())
		}
	}
	p.expect(",")
	described := p.accept("descriptor", "(")
	w.Time = p.expr()
	if w.Time.Kind != Name {
		fail(w.Time.Span, "the second argument of "+w.Kind+" must be the name of a column with a time", windowsHint+"; "+hints.Arrival)
	}
	if described {
		p.expect(")")
	}
	if !p.accept(",") {
		p.expected("a comma and the window's length", windowsHint)
	}
	w.Lengths = list(p, p.expr)
	p.expect(")")
	return w
}
