package binlog

import (
	"slices"
	"strings"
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
		e.Repartitions = p.repartitions()
		clause = p.ownClause
		if ignores { // it drops the rows that a new unique index rejects
			e = Effect{Kind: Replaces, Verb: "ALTER IGNORE TABLE", Rewrites: true}
		}
	}
	p.skip("NOWAIT")
	if p.accept("WAIT") {
		p.next()
	}
	for clause(&e); p.seek(","); clause(&e) {
		p.next()
	}
	for i, d := range e.Added {
		if slices.Contains(p.defaulted, strings.ToLower(d.Column)) {
			e.Added[i].Default, e.Added[i].Literal = OtherDefault, ""
		}
	}
	return e
}

// ownClause reads the beginning of a clause that alters the table itself.
func (p *parser) ownClause(e *Effect) {
	if p.accept("TRUNCATE", "PARTITION", "ALL") {
		*e = Effect{Kind: Truncates, Verb: "TRUNCATE PARTITION"}
		return
	}
	for verb, removes := range wholesale {
		if p.accept(strings.Fields(verb)...) {
			e.Kind = Replaces
			e.Verb = verb
			e.AddsNothing = removes
			if verb == "DROP PARTITION" || verb == "TRUNCATE PARTITION" {
				e.Partitions = p.partitionNames()
			}
			return
		}
	}
	switch {
	case p.accept("DROP", "SYSTEM", "VERSIONING"), p.accept("ADD", "SYSTEM", "VERSIONING"):
		e.Rewrites = true
	case p.accept("REORGANIZE", "PARTITION"):
		e.Rewrites, e.Partitions = true, p.partitionNames()
	case p.accept("DROP", "PERIOD", "FOR"), p.accept("ADD", "PERIOD", "FOR"):
	case p.accept("ALTER"):
		p.defaulted = append(p.defaulted, strings.ToLower(p.columnName()))
	case p.accept("DROP"):
		if !p.is("INDEX", "KEY", "PRIMARY", "FOREIGN", "CHECK", "CONSTRAINT") {
			e.Dropped = append(e.Dropped, p.columnName())
		}
	case p.accept("MODIFY"):
		e.Modified = append(e.Modified, p.definition(e, p.columnName()))
	case p.accept("ADD"):
		p.add(e)
	case p.accept("CHANGE"), p.accept("RENAME", "COLUMN"):
		p.change(e)
	case p.renamesTable():
		if name := p.newName(); !p.isTable(name) || p.guessed {
			e.Kind, e.Verb = Replaces, "RENAME TABLE"
			if !p.guessed {
				e.Becomes = name
			}
		}
	default: // the table's options, whose character set applies to the columns that are redefined later
		for !p.reached(",") {
			if p.accept("ENGINE") {
				p.skip("=")
				e.Rewrites = e.Rewrites || !p.is("InnoDB")
				continue
			}
			converts := p.accept("CONVERT", "TO")
			if p.passBinary() || converts && !e.Strict {
				e.Recodes = true
			}
		}
	}
}

// repartitions looks ahead for a clause that needs no comma before it.
func (p *parser) repartitions() bool {
	for ahead := p.tokenizer; ahead.kind != endToken; ahead.next() {
		if ahead.accept("PARTITION", "BY") || ahead.accept("REMOVE", "PARTITIONING") {
			return true
		}
	}
	return false
}

// partitionNames reads a list of them. It returns nil for ALL, or if the table itself is only guessed.
func (p *parser) partitionNames() (names []string) {
	p.accept("IF", "EXISTS")
	if p.is("ALL") || p.kind == endToken || p.guessed {
		return nil
	}
	for more := true; more; more = p.accept(",") {
		names = append(names, p.identifier())
	}
	return names
}

// change reads what follows CHANGE or RENAME COLUMN.
func (p *parser) change(e *Effect) {
	was, onlyRenamed := p.columnName(), p.accept("TO")
	if now := p.columnName(); !strings.EqualFold(was, now) {
		if e.Renamed == nil {
			e.Renamed = map[string]string{}
		}
		e.Dropped, e.Renamed[was] = append(e.Dropped, was), now
	}
	if !onlyRenamed {
		e.Modified = append(e.Modified, p.definition(e, was))
	}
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

// add reads what follows ADD: a column or constraint, or a list of them.
func (p *parser) add(e *Effect) {
	p.skip("COLUMN")
	optional := p.accept("IF", "NOT", "EXISTS")
	if !p.accept("(") {
		p.addOne(e, optional)
		return
	}
	p.depth = 0 // so that the list's commas count
	for more := true; more; more = p.accept(",") {
		p.addOne(e, optional)
	}
	p.depth = 1
}

func (p *parser) addOne(e *Effect, optional bool) {
	if p.is("CONSTRAINT") {
		p.seek("PRIMARY", "UNIQUE", "FOREIGN", "CHECK", ",")
	}
	switch {
	case p.is("PRIMARY", "UNIQUE"):
		e.Keys = append(e.Keys, p.keyColumns())
	case !p.is("FOREIGN", "CHECK", "INDEX", "KEY", "FULLTEXT", "SPATIAL", "PARTITION"):
		d := p.definition(e, p.columnName())
		d.Optional = optional
		e.Added = append(e.Added, d)
	}
	for !p.reached(",", ")") {
		if p.passAction() {
			e.Cascades = true
		} else {
			p.next()
		}
	}
}

// passAction passes the action of a foreign key, if it is one that changes rows.
func (p *parser) passAction() bool { return p.accept("CASCADE") || p.accept("SET", "NULL") }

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
		e.Removes = e.Kind != None && !p.guessed
	case p.renamesTable():
		*e = effectIf(p.isTable(p.newName()), Swaps, "RENAME TABLE")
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
