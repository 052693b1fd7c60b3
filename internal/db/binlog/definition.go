package binlog

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

var (
	// synonyms are the usual other names of types.
	synonyms    = map[string]string{"integer": "int", "bool": "tinyint", "boolean": "tinyint", "numeric": "decimal", "dec": "decimal"}
	plainNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?$`)
)

// Definition is a column as a statement adds or redefines it.
type Definition struct {
	Column   string
	Optional bool           // IF NOT EXISTS
	As       mysqlconn.Kind // Text, Enum or Set; "" for all other types, and for the character set binary
	TypeName string         // much as the catalog spells it, but without labels; "" if the server computes or recodes values

	Null, NotNull bool // as declared
	Default       DefaultKind
	Literal       string
}

// DefaultKind is the form of a column's default.
type DefaultKind uint8

// The forms.
const (
	NoDefault     DefaultKind = iota // or null
	NumberDefault                    // Definition.Literal has digits, and perhaps a minus and a point
	StringDefault                    // Definition.Literal is the text
	OtherDefault
)

// definition reads what follows a column's name.
func (p *parser) definition(e *Effect, column string) Definition {
	d := Definition{Column: column}
	p.skip("NATIONAL")
	switch ahead := p.tokenizer; {
	case p.is("VARCHAR", "NVARCHAR", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT"), ahead.accept("CHARACTER", "VARYING"), ahead.accept("CHAR", "VARYING"):
		d.As = mysqlconn.Text
	case p.is("ENUM"):
		d.As = mysqlconn.Enum
	case p.is("SET"):
		d.As = mysqlconn.Set
	}
	if !p.is("SERIAL") {
		d.TypeName = p.typeName()
	}
	for !p.reached(",", ")") {
		switch {
		case p.depth > 0:
			p.next()
		case p.accept("UNIQUE", "KEY"), p.accept("UNIQUE"):
			e.Keys = append(e.Keys, []string{column})
		case p.accept("PRIMARY", "KEY"), p.accept("KEY"), p.accept("SERIAL"):
			e.Keys, d.TypeName = append(e.Keys, []string{column}), ""
		case p.accept("AUTO_INCREMENT"), p.accept("AS"), p.accept("VARYING"):
			d.TypeName = ""
		case p.passAction():
			e.Cascades = true
		case p.accept("NOT", "NULL"):
			d.NotNull = true
		case p.accept("NULL"):
			d.Null = true
		case p.accept("DEFAULT"):
			d.Default, d.Literal = p.defaultValue()
		case p.accept("BYTE"), p.passBinary():
			d.As, d.TypeName = "", ""
		}
	}
	return d
}

func (p *parser) typeName() string {
	name := strings.ToLower(p.next())
	name = cmp.Or(synonyms[name], name)
	p.skip("PRECISION")
	for p.kind != endToken && (p.is("(") || p.depth > 0) {
		name += p.next()
	}
	if p.is("UNSIGNED", "ZEROFILL") {
		name += " unsigned"
	}
	return name
}

// defaultValue reads what follows DEFAULT. It knows only the literals that mean the same under all settings.
func (p *parser) defaultValue() (kind DefaultKind, literal string) {
	switch {
	case p.accept("NULL"):
		return NoDefault, ""
	case p.accept("TRUE"):
		return NumberDefault, "1"
	case p.accept("FALSE"):
		return NumberDefault, "0"
	case p.kind == stringToken:
		literal = p.literal
		p.next()
		plain := isASCII(literal) && !strings.ContainsAny(literal, `\'"`) && (literal != "" || p.mode&modeEmptyIsNull == 0)
		if plain && p.kind != stringToken {
			return StringDefault, literal
		}
	case p.is("-"), p.kind == wordToken:
		if p.accept("-") {
			literal = "-"
		}
		literal += p.next()
		if p.accept(".") {
			literal += "." + p.next()
		}
		if plainNumber.MatchString(literal) {
			return NumberDefault, literal
		}
	}
	return OtherDefault, ""
}
