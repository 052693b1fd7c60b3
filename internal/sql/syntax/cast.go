package syntax

import (
	"strconv"
	"strings"
)

// typeNames has the types that can precede a literal, with the name that PostgreSQL gives to the result of a cast.
var typeNames = map[string]string{
	"bool": "bool", "boolean": "bool",
	"smallint": "int2", "int2": "int2", "int": "int4", "integer": "int4", "int4": "int4", "bigint": "int8", "int8": "int8",
	"real": "float4", "float4": "float4", "float": "float8", "float8": "float8", "double precision": "float8",
	"numeric": "numeric", "decimal": "numeric", "dec": "numeric",
	"text": "text", "char": "bpchar", "character": "bpchar", "varchar": "varchar", "character varying": "varchar",
	"bytea": "bytea", "json": "json", "jsonb": "jsonb", "uuid": "uuid",
	"date": "date", "time": "time", "timetz": "timetz", "interval": "interval",
	"timestamp": "timestamp", "timestamp without time zone": "timestamp",
	"timestamptz": "timestamptz", "timestamp with time zone": "timestamptz",
}

var (
	standardUnits = wordSet("year month day hour minute second")
	otherUnits    = wordSet("quarter week millisecond microsecond")
)

// cast reads what follows CAST.
func (p *parser) cast(try bool) *Expr {
	p.expect("(")
	e := &Expr{Kind: Cast, Try: try, Args: []*Expr{p.expr()}}
	p.expect("as")
	e.Type = p.castType()
	p.expect(")")
	return e
}

func (p *parser) castType() Type {
	t := p.typeName()
	if t.Name == "interval" && standardUnits[p.peek(0).key] {
		t.Unit = p.unit()
	}
	t.Array = p.accept("[", "]") || p.accept("array")
	if p.is("[") {
		refuse(p.here(), "an array type with a size or several dimensions", "write the type as int[]; a cast before a subscript takes parentheses")
	}
	return t
}

func (p *parser) typeName() Type {
	p.accept("pg_catalog", ".")
	var t Type
	switch {
	case p.isAny("time", "timetz"):
		refuse(p.here(), "the type TIME", timeHint)
	case p.accept("double", "precision"):
		t.Name = "double precision"
	case p.accept("character", "varying"), p.accept("char", "varying"):
		t.Name = "character varying"
	case p.isName():
		t.Name = strings.ToLower(p.next().text)
	default:
		p.unexpected("a type")
	}
	if p.is("(") {
		t.Modifiers = parenthesized(p, p.modifier)
	}
	if t.Name == "timestamp" && p.isAny("with", "without") {
		t.Name += " " + p.next().key + " time zone"
		p.expect("time", "zone")
	}
	return t
}

func (p *parser) modifier() int {
	t := p.peek(0)
	n, err := strconv.ParseUint(t.text, 10, 31)
	if t.kind != numberToken || err != nil {
		p.expected("a length or a number of digits", "write a type as text, varchar(20) or numeric(10, 2)")
	}
	p.next()
	return int(n)
}

// isTypedLiteral reports whether a type and its literal come next. Otherwise a type's name is a column or a function.
func (p *parser) isTypedLiteral() bool {
	if p.is("double", "precision") || p.is("character", "varying") {
		return p.peek(2).kind == stringToken
	}
	if typeNames[p.peek(0).key] == "" {
		return false
	}
	n := 1
	if end := p.peek(1).close; end > 0 {
		n = end + 1 - p.at
	}
	t := p.peek(n)
	if p.is("interval") && !reserved[t.key] && (n > 1 && intervalUnit(t.key) != "" || t.text != "" && intervalUnit(p.peek(2).key) != "") {
		return true
	}
	return t.kind == stringToken || (t.key == "with" || t.key == "without") && p.peek(n+1).key == "time"
}

func (p *parser) typedLiteral() *Expr {
	if p.accept("interval") {
		return p.interval()
	}
	t := p.typeName()
	if p.peek(0).kind != stringToken {
		p.unexpected("text in single quotes")
	}
	if t.Modifiers == nil && typeNames[t.Name] == "bpchar" { // only a cast defaults to one character
		t.Name = "text"
	}
	return &Expr{Kind: Cast, Type: t, Args: []*Expr{p.literal(String)}}
}

// interval reads what follows INTERVAL. Other dialects' 1 DAY and '2' WEEKS are read as they are meant, and not as an alias.
func (p *parser) interval() *Expr {
	if kind := p.peek(0).kind; kind != stringToken && kind != numberToken {
		refuse(p.here(), "INTERVAL before an expression", "multiply: n * INTERVAL '1 day'")
	}
	value := p.literal(String)
	e := &Expr{Kind: Cast, Type: Type{Name: "interval"}, Args: []*Expr{value}}
	_, err := strconv.ParseFloat(strings.TrimSpace(value.Text), 64)
	if key := p.peek(0).key; standardUnits[key] || err == nil && intervalUnit(key) != "" {
		e.Type.Unit = p.unit()
	}
	return e
}

func (p *parser) unit() string {
	t := p.next()
	unit := intervalUnit(t.key)
	// The standard needs DAY(3) to allow three digits, whereas SECOND(3) rounds.
	if unit != "second" && p.accept("(") {
		p.modifier()
		p.expect(")")
	}
	if p.isAny("to", "(") {
		refuse(Span{t.From, p.here().To}, "an interval with a range of units or a precision", "put the units into the text: INTERVAL '1 day 2 hours'")
	}
	return unit
}

// intervalUnit returns the singular of a word that is a unit of time, or "".
func intervalUnit(word string) string {
	if unit := strings.TrimSuffix(word, "s"); standardUnits[unit] || otherUnits[unit] {
		return unit
	}
	return ""
}
