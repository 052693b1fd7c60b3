package syntax

import "slices"

// Clients of PostgreSQL qualify operators, functions and collations, so that no schema in the search path can replace them.
// Only ParseWith accepts these spellings.

// bytewiseCollations compare text as we do.
var bytewiseCollations = []string{"default", "C", "POSIX"}

// isQualifiedOperator reports whether something like OPERATOR(pg_catalog.~) comes next.
func (p *parser) isQualifiedOperator() bool {
	return p.client && p.is("operator", "(", "pg_catalog", ".") && p.peek(4).kind == operatorToken && p.peek(5).key == ")"
}

// symbol reads an operator, which can be qualified.
func (p *parser) symbol() string {
	if !p.isQualifiedOperator() {
		return p.next().key
	}
	p.expect("operator", "(", "pg_catalog", ".")
	op := p.next().key
	p.expect(")")
	return op
}

// acceptFunctionSchema skips pg_catalog before the name of a function.
func (p *parser) acceptFunctionSchema() bool {
	return p.client && p.peek(3).key == "(" && p.accept("pg_catalog", ".")
}

// acceptCollation skips a COLLATE that changes nothing.
func (p *parser) acceptCollation() bool {
	n := 1
	if p.is("collate", "pg_catalog", ".") {
		n = 3
	}
	name := p.peek(n)
	if !p.client || !p.is("collate") || name.key != "default" && (name.kind != quotedToken || !slices.Contains(bytewiseCollations, name.text)) {
		return false
	}
	p.at += n + 1
	return true
}
