package binlog

import (
	"strings"

	"github.com/millrace/millrace/internal/mysqlconn"
)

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
		p.redefine(e, p.columnName())
	case p.accept("ADD"):
		p.add(e)
	case p.accept("CHANGE"), p.accept("RENAME", "COLUMN"):
		was, onlyRenamed := p.columnName(), p.accept("TO")
		if !strings.EqualFold(was, p.columnName()) {
			e.Dropped = append(e.Dropped, was)
		} else if !onlyRenamed {
			p.redefine(e, was)
		}
	case p.renamesTable():
		if !p.isTable(p.name()) || p.guessed {
			e.Kind, e.Verb = Replaces, "RENAME TABLE"
		}
	default: // the table's options, whose character set applies to the columns that are redefined later
		for !p.reached(",") {
			converts := p.accept("CONVERT", "TO")
			if p.passBinary() || converts && !e.Strict {
				e.Recodes = true
			}
		}
	}
}

// redefine reads the definition of a column.
func (p *parser) redefine(e *Effect, column string) {
	var as mysqlconn.Kind
	p.skip("NATIONAL")
	switch {
	case p.is("VARCHAR", "NVARCHAR", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT"), p.accept("CHARACTER", "VARYING"), p.accept("CHAR", "VARYING"):
		as = mysqlconn.Text
	case p.is("ENUM"):
		as = mysqlconn.Enum
	case p.is("SET"):
		as = mysqlconn.Set
	}
	for !p.reached(",") {
		switch {
		case p.accept("PRIMARY", "KEY"), p.accept("UNIQUE", "KEY"), p.accept("UNIQUE"), p.accept("KEY"), p.accept("SERIAL"):
			e.Keys = append(e.Keys, []string{column})
		case p.accept("BYTE"), p.passBinary():
			as = ""
		}
	}
	e.Modified = append(e.Modified, Redefined{column, as})
}

// passBinary passes at least one token, and reports whether they choose the character set binary. It assumes so of a
// character set in quotes, whose text the tokenizer does not keep.
func (p *parser) passBinary() bool {
	charset := p.accept("CHARSET") || p.accept("CHARACTER", "SET") || p.accept("CHAR", "SET")
	if !charset && !p.accept("COLLATE") {
		p.next()
		return false
	}
	p.skip("=")
	return charset && p.kind == stringToken || strings.EqualFold(p.text, "binary")
}

// add reads what follows ADD, if that is a key.
func (p *parser) add(e *Effect) {
	if p.is("CONSTRAINT") {
		p.seek("PRIMARY", "UNIQUE", ",")
	}
	if p.is("PRIMARY", "UNIQUE") {
		e.Keys = append(e.Keys, p.keyColumns())
	}
}

// createIndex reads what follows CREATE UNIQUE INDEX.
func (p *parser) createIndex() Effect {
	p.seek("ON")
	p.next()
	e := effectIf(p.isTable(p.name()), Alters, "CREATE INDEX")
	if e.Kind == Alters {
		e.Keys = [][]string{p.keyColumns()}
	}
	return e
}

// keyColumns reads the names in the next parentheses.
func (p *parser) keyColumns() (names []string) {
	p.seek("(")
	for p.next(); p.depth > 0 && p.kind != endToken; p.next() {
		names = append(names, p.identifier())
		for p.kind != endToken && !(p.depth == 1 && p.is(",", ")")) {
			p.next()
		}
	}
	return names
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
