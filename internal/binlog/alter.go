package binlog

import "strings"

// wholesale lists the clauses of ALTER TABLE that change rows without logging them, and whether they only remove some.
var wholesale = map[string]bool{
	"DROP PARTITION": true, "TRUNCATE PARTITION": true, "CONVERT PARTITION": true, "DISCARD PARTITION": true,
	"EXCHANGE PARTITION": false, "IMPORT PARTITION": false, "CONVERT TABLE": false, "DISCARD TABLESPACE": false, "IMPORT TABLESPACE": false,
}

func (p *parser) alter() Effect {
	p.skip("ONLINE")
	ignores := p.accept("IGNORE")
	p.skip("ONLINE")
	if !p.accept("TABLE") {
		return Effect{}
	}
	p.accept("IF", "EXISTS")
	e := effectIf(p.isTable(p.name()), Alters, "ALTER TABLE")
	clause := p.otherClause
	if e.Kind == Alters {
		e.Strict = p.mode&modeStrict != 0
		clause = p.ownClause
		if ignores { // it drops the rows that a new unique index rejects
			e = Effect{Kind: Replaces, Verb: "ALTER IGNORE TABLE"}
		}
	}
	p.skip("NOWAIT")
	if p.accept("WAIT") {
		p.next()
	}
	for clause(&e); p.seek(","); clause(&e) {
		p.next()
	}
	return e
}

// ownClause reads the beginning of a clause that alters the table itself.
func (p *parser) ownClause(e *Effect) {
	for verb, removes := range wholesale {
		if p.accept(strings.Fields(verb)...) {
			e.Kind = Replaces
			e.Verb = verb
			e.AddsNothing = removes
			return
		}
	}
	switch {
	case p.accept("DROP", "SYSTEM", "VERSIONING"), p.accept("DROP", "PERIOD", "FOR"):
	case p.accept("DROP"):
		if !p.is("INDEX", "KEY", "PRIMARY", "FOREIGN", "CHECK", "CONSTRAINT") {
			e.Dropped = append(e.Dropped, p.columnName())
		}
	case p.accept("MODIFY"):
		e.Modified = append(e.Modified, p.columnName())
	case p.accept("CHANGE"), p.accept("RENAME", "COLUMN"):
		was, onlyRenamed := p.columnName(), p.accept("TO")
		if !strings.EqualFold(was, p.columnName()) {
			e.Dropped = append(e.Dropped, was)
		} else if !onlyRenamed {
			e.Modified = append(e.Modified, was)
		}
	case p.renamesTable():
		if !p.isTable(p.name()) || p.guessed {
			e.Kind, e.Verb = Replaces, "RENAME TABLE"
		}
	}
}

// otherClause reads the beginning of a clause that alters another table.
func (p *parser) otherClause(e *Effect) {
	switch {
	case p.accept("EXCHANGE", "PARTITION") && p.seek("TABLE") && p.accept("TABLE"):
		*e = effectIf(p.isTable(p.name()), Replaces, "EXCHANGE PARTITION")
	case p.accept("CONVERT", "TABLE"):
		*e = effectIf(p.isTable(p.name()), Replaces, "CONVERT TABLE")
	case p.renamesTable():
		*e = effectIf(p.isTable(p.name()), Swaps, "RENAME TABLE")
	}
}

func (p *parser) renamesTable() bool {
	if !p.accept("RENAME") || p.is("COLUMN", "INDEX", "KEY") {
		return false
	}
	p.skip("TO", "AS", "=")
	return true
}

func (p *parser) columnName() string {
	p.skip("COLUMN")
	p.accept("IF", "EXISTS")
	name := p.identifier()
	for p.accept(".") {
		name = p.identifier()
	}
	return name
}
