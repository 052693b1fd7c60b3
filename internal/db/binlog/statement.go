package binlog

import (
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// EffectKind is what a statement does to a table.
type EffectKind uint8

// The effects.
const (
	None            EffectKind = iota
	Truncates                  // it removes all rows
	Alters                     // it changes the definition
	Swaps                      // after its renaming, another table has the name
	Replaces                   // it removes the table, or exchanges or removes rows wholesale
	Writes                     // it is DML that may write the table, or is unknown and names it
	WritesElsewhere            // it is other DML, which could reach the table through a trigger, view or function
)

// Effect is what a statement does to a table.
type Effect struct {
	Kind        EffectKind
	Verb        string // for messages, as in "DROP PARTITION"
	AddsNothing bool   // a Replaces or Writes adds no row, and keeps the table

	Removes bool           // the table no longer exists
	Becomes mysqlconn.Name // its new name, if any

	// Of an ALTER TABLE. All clauses name the columns as they were before it.
	Dropped  []string          // the columns that it drops or renames
	Renamed  map[string]string // their new names
	Modified []Definition
	Added    []Definition
	Keys     [][]string // the columns of each primary key or unique index that it adds
	Strict   bool       // it would have failed rather than cut a text or replace a null
	Recodes  bool       // it may turn any text of the table into bytes, or lose characters
	Rewrites bool       // it may add or lose rows
	Cascades bool       // it adds a foreign key that changes rows

	Partitions   []string // those that it drops, truncates or reorganizes, if it does nothing else
	Repartitions bool     // it partitions the table in another way, or not at all
}

// Statement is what the binlog has as SQL. It hides the text, which can hold secrets.
type Statement struct {
	text, database, status []byte
	dialect                *Dialect
}

// Effect returns what the statement does to a table. foldsNames is that of mysqlconn.Conn.
func (s Statement) Effect(table mysqlconn.Name, foldsNames bool) Effect {
	p := parser{tokenizer: s.tokenizer(), table: table, database: string(s.database), foldsNames: foldsNames}
	generated := p
	if p.is("DROP", "CREATE") { // the server spells some of those itself, in UTF-8 whatever the event says
		generated.charset = Charset{Name: "utf8"}
		if e := generated.statement(); e.Kind != None {
			return e
		}
	}
	e := p.statement()
	if p.guessed && e.Kind == Truncates { // which must not empty the wrong table
		e.Kind, e.AddsNothing = Replaces, true
	}
	return e
}

// Introduces returns the names that the statement may give to tables, by creating or renaming them.
func (s Statement) Introduces() (names []mysqlconn.Name, creates bool) {
	p := parser{tokenizer: s.tokenizer(), database: string(s.database)}
	creates = p.is("CREATE")
	p.statement()
	return p.introduced, creates
}

// tokenizer reads the client's settings, which are the first of the event's status variables.
func (s Statement) tokenizer() tokenizer {
	const flags, sqlMode, autoIncrement, charsets, catalog = 0, 1, 3, 4, 6
	t := tokenizer{rest: string(s.text), mariaDB: s.dialect.MariaDB}
	for c := (cursor{rest: s.status}); c.more(); {
		switch c.int(1) {
		case flags, autoIncrement:
			c.take(4)
		case sqlMode:
			t.mode = c.uint(8)
		case catalog:
			c.take(c.int(1))
		case charsets:
			t.charset = s.dialect.Charsets[c.int(2)]
			c.take(4)
		default:
			c.fail()
		}
	}
	t.next()
	return t
}

// parser reads as much of a statement as concerns one table.
type parser struct {
	tokenizer
	table      mysqlconn.Name
	database   string // the default
	foldsNames bool
	guessed    bool // a name that it cannot convert may be the table's
	introduced []mysqlconn.Name
	defaulted  []string // the columns whose default a clause of its own sets or drops
}

func effectIf(concerned bool, kind EffectKind, verb string) Effect {
	if !concerned {
		return Effect{}
	}
	return Effect{Kind: kind, Verb: verb}
}

func (p *parser) statement() Effect {
	for p.accept("SET", "STATEMENT") && p.seek("FOR") {
		p.next()
	}
	if p.is("WITH", "ANALYZE") && !p.seek("TABLE", "TABLES", "INSERT", "REPLACE", "UPDATE", "DELETE", "SELECT") {
		return Effect{}
	}
	switch verb := strings.ToUpper(p.next()); verb {
	case "TRUNCATE":
		p.skip("TABLE")
		return effectIf(p.isTable(p.name()), Truncates, verb)
	case "DROP":
		return p.drop(verb)
	case "CREATE":
		replaces := p.accept("OR", "REPLACE")
		p.skip("ONLINE", "OFFLINE")
		if p.accept("UNIQUE", "INDEX") {
			return p.createIndex()
		}
		if ahead := *p; ahead.accept("TABLE") {
			ahead.accept("IF", "NOT", "EXISTS")
			p.introduced = append(p.introduced, ahead.name())
		}
		if replaces {
			return p.drop("CREATE OR REPLACE")
		}
	case "RENAME":
		if p.accept("TABLE") || p.accept("TABLES") {
			return p.rename()
		}
	case "ALTER":
		return p.alter()
	case "INSERT", "REPLACE", "LOAD", "UPDATE", "DELETE":
		return p.write(verb)
	case "SELECT", "DO", "CALL": // of a function that writes
		return Effect{Kind: WritesElsewhere, Verb: verb}
	case "TABLE", "TABLES": // after ANALYZE
	case "GRANT", "REVOKE", "SET", "FLUSH", "OPTIMIZE", "REPAIR":
	default:
		return effectIf(p.mentions(), Writes, "an unknown command")
	}
	return Effect{}
}

func (p *parser) drop(verb string) Effect {
	switch {
	case p.accept("DATABASE"), p.accept("SCHEMA"):
		p.accept("IF", "EXISTS")
		if p.same(p.identifier(), p.table.Database) {
			return Effect{Kind: Replaces, Verb: verb + " DATABASE", Removes: !p.guessed}
		}
	case p.accept("TABLE"), p.accept("TABLES"), p.accept("SEQUENCE"):
		p.accept("IF", "EXISTS")
		for more := true; more; more = p.accept(",") {
			if p.isTable(p.name()) {
				return Effect{Kind: Replaces, Verb: verb + " TABLE", Removes: !p.guessed}
			}
		}
	}
	return Effect{}
}

// rename follows the table through the statement's steps.
func (p *parser) rename() Effect {
	p.accept("IF", "EXISTS")
	kind, original := None, p.table
	for more := true; more; more = p.accept(",") {
		from := p.name()
		p.seek("TO")
		p.next()
		to, moves := p.newName(), p.sameTable(from, original)
		switch {
		case p.isTable(to) && moves && !p.guessed:
			kind = None
		case p.isTable(to):
			kind = Swaps
		case p.isTable(from):
			kind = Replaces
		}
		if moves {
			original = to
		}
	}
	e := effectIf(kind != None, kind, "RENAME TABLE")
	if !p.isTable(original) && !p.guessed {
		e.Becomes = original
	}
	return e
}

func (p *parser) write(verb string) Effect {
	if verb == "LOAD" {
		verb = "LOAD DATA"
		p.seek("INTO")
	}
	p.skip("LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED")
	if verb == "DELETE" {
		p.skip("QUICK")
	}
	p.skip("IGNORE", "INTO", "TABLE", "FROM")
	first := p.name()
	switch {
	case p.isTable(first), verb == "UPDATE" && p.mentions("SET"), verb == "DELETE" && p.mentions("WHERE"):
		return Effect{Kind: Writes, Verb: verb, AddsNothing: verb == "UPDATE" || verb == "DELETE"}
	default: // managed services write their heartbeats to the database mysql
		return effectIf(first.Database != "mysql", WritesElsewhere, verb)
	}
}

// mentions reports whether the table's name occurs before one of some keywords.
func (p *parser) mentions(until ...string) bool {
	for !p.reached(until...) {
		if p.isTable(p.name()) {
			return true
		}
	}
	return false
}

func (p *parser) name() mysqlconn.Name {
	p.accept(".") // MariaDB allows .table
	first := p.identifier()
	if p.accept(".") {
		return mysqlconn.Name{Database: first, Table: p.identifier()}
	}
	return mysqlconn.Name{Database: p.database, Table: first}
}

func (p *parser) newName() mysqlconn.Name {
	name := p.name()
	p.introduced = append(p.introduced, name)
	return name
}

// unconverted stands for a name that is not ASCII, in a character set that cannot be converted.
const unconverted = "\x00"

// identifier passes a token, and returns it in UTF-8.
func (p *parser) identifier() string {
	switch text, convert := p.next(), p.charset.printer(); {
	case isASCII(text), p.charset.Name == "binary":
		return text
	case convert == nil:
		return unconverted
	default:
		return string(convert(nil, []byte(text)))
	}
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
}

func (p *parser) isTable(name mysqlconn.Name) bool { return p.sameTable(name, p.table) }

func (p *parser) sameTable(a, b mysqlconn.Name) bool {
	return p.same(a.Database, b.Database) && p.same(a.Table, b.Table)
}

func (p *parser) same(name, known string) bool {
	if name == unconverted && !isASCII(known) {
		p.guessed = true
		return true
	}
	return name == known || p.foldsNames && strings.EqualFold(name, known)
}
